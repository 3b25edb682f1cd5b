# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`starts_at_boot` predicts which units the real systemd starts."""

from __future__ import annotations

import json

from tests.real.container import Container
from tests.real.patching import CODE

ETC = "/etc/systemd/system"
SERVICE = "[Service]\nExecStart=sleep infinity\n"
GENERATOR = f"""#!/bin/sh
mkdir "$1/usual.service.wants"
ln -s {ETC}/part@.service "$1/usual.service.wants/part@a.service"
"""
UNITS = {
    "usual.service": "[Unit]\nWants=named.service\n[Install]\nWantedBy=multi-user.target",
    "ollama.service": "[Install]\nWantedBy=default.target",
    "required.service": "[Install]\nRequiredBy=basic.target\n[Unit]\nDefaultDependencies=no",
    "asleep.service": "[Install]\nWantedBy=sleep.target",
    "in-app.service": "[Install]\nWantedBy=app.target",
}
NOT_ENABLED = ("named.service", "disabled.service", "runtime.service", "part@.service")
PREDICT = """
import json, sys
from plugins.module_utils.engine.host import Host
from plugins.module_utils.system.systemd.boot import starts_at_boot
print(json.dumps([unit for unit in sys.argv[1:] if starts_at_boot(Host(), unit)]))
"""


def test_the_prediction_is_what_a_boot_starts():
    with Container(binds=CODE) as host:
        for name, text in {**UNITS, **dict.fromkeys(NOT_ENABLED, "[Install]\nWantedBy=multi-user.target")}.items():
            host.write(f"{ETC}/{name}", f"{SERVICE}{text}\n")
        host.write(f"{ETC}/app.target", "[Unit]\nDescription=Not enabled\n")
        host.write("/etc/systemd/system-generators/parts", GENERATOR, 0o755)
        host.run(f"systemctl enable {' '.join(UNITS)}; systemctl enable --runtime --now runtime.service")
        names = [*UNITS, *NOT_ENABLED[:-1], "part@a.service", "part@b.service", "systemd-journald.service"]

        predicted = json.loads(host.run(f"cd /opt/bcd; python3 -B - {' '.join(names)}", stdin=PREDICT).stdout)
        host.reboot()

        states = host.run("systemctl", "is-active", *names, check=False).stdout.split()
        assert predicted == [name for name, state in zip(names, states) if state == "active"]
        assert len(predicted) == 6
