# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which services have failed for good, by the real systemd's states."""

from __future__ import annotations

import pytest

from tests.real.container import CHECKOUT, Container, wait_until

pytestmark = pytest.mark.matrix

FAILS = "[Service]\nExecStart=false\n"
UNITS = {
    "plain.service": FAILS,
    "limited.service": f"[Unit]\nStartLimitBurst=2\n{FAILS}Restart=on-failure\n",
    "retrying.service": f"{FAILS}Restart=on-failure\nRestartSec=1h\n",
    "queued.service": f"[Unit]\nAfter=loading.service\n{FAILS}",
    "lazy.service": FAILS,
    "lazy.socket": "[Socket]\nListenStream=127.0.0.1:8000\n",
    "loading.service": "[Service]\nType=notify\nExecStart=sleep inf\nTimeoutStartSec=infinity\n",
}
STATES = {
    "plain": "failed failed",
    "limited": "failed failed",
    "retrying": "activating auto-restart",
    "queued": "failed failed",
    "lazy": "failed failed",
}
FIND = """
import sys
sys.path.insert(0, "/opt/plugins")
from module_utils.operations.clients.failures import find_failed
from module_utils.engine.host import Host
from module_utils.system.maintenance.paused import Entry
for entry in find_failed(Host(), [Entry("service", f"{name}.service") for name in sys.argv[1:]]):
    print(entry.name)
"""


def states(host):
    query = "systemctl show --value --property=ActiveState,SubState"
    return {name: " ".join(host.run(f"{query} {name}").stdout.split()) for name in STATES}


def test_a_failed_service_is_final_unless_systemd_will_start_it_again():
    with Container(binds={"/opt/plugins": CHECKOUT / "plugins"}) as host:
        for name, text in UNITS.items():
            host.write(f"/etc/systemd/system/{name}", text)
        host.run(f"systemctl daemon-reload; systemctl start --no-block lazy.socket {' '.join(STATES)}")
        wait_until(lambda: states(host) == STATES, "the services to fail")
        host.run("systemctl start --no-block loading; systemctl start --no-block queued")

        assert states(host) == STATES
        assert host.run("python3", "-c", FIND, *STATES, "loading").stdout.split() == [
            "plain.service",
            "limited.service",
        ]
