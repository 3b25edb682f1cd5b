# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""ufw and Apport set kernel parameters at boot. The values are those of ufw 0.36 and Apport 2.28."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.redact import redact
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.tape import TapeHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kernel.parameters import find_overrides
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.sysctl.plan import FILE
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.sysctl.unit import UNIT
from tests.unit.fakes import promises
from tests.unit.fakes.fake_host import FakeHost

WANTS = "/etc/systemd/system/multi-user.target.wants"
SETTINGS = {"net.ipv4.conf.all.log_martians": 1, "fs.suid_dumpable": 0}
LIVE = {"/proc/sys/net/ipv4/conf/all/log_martians": "0\n", "/proc/sys/fs/suid_dumpable": "2\n"}
UFW = {
    f"{WANTS}/ufw.service": "",
    "/etc/ufw/ufw.conf": "ENABLED=yes\n",
    "/etc/default/ufw": "IPT_SYSCTL=/etc/ufw/sysctl.conf\n",
    "/etc/ufw/sysctl.conf": "net/ipv4/conf/all/log_martians=0\n",
}
PROGRAM = {"/usr/share/apport/apport": ""}
APPORT = {
    **PROGRAM,
    "/usr/lib/systemd/system/apport.service": "",
    f"{WANTS}/apport.service": "",
    "/etc/default/apport": "enabled=0\n",
}
INIT_SCRIPT = {**PROGRAM, "/etc/rc3.d/S01apport": "", "/etc/default/apport": "enabled=1\n"}


@pytest.mark.parametrize(
    ("files", "advice", "path"),
    [
        (UFW, "Remove the setting from /etc/ufw/sysctl.conf", "/etc/ufw/sysctl.conf"),
        (APPORT, "systemctl disable apport", f"{WANTS}/apport.service"),
        (INIT_SCRIPT, "systemctl disable apport", "/etc/rc3.d/S01apport"),
    ],
)
def test_the_unit_waits_for_a_service_that_resets_its_value(files, advice, path):
    host = FakeHost({**LIVE, **files})
    [wait] = promises.converge_unit(UNIT, host, SETTINGS).pending
    assert wait.by_site
    assert wait.in_spec == "converged"
    assert advice in wait.message

    tape = {}
    recorded = find_overrides(TapeHost(tape, host), LIVE, FILE)
    assert find_overrides(TapeHost(redact(tape, {}, ())[0]), LIVE, FILE) == recorded

    del host.files[path]
    assert promises.converge_unit(UNIT, host, SETTINGS).state == "converged"


@pytest.mark.parametrize(
    "files",
    [
        {**UFW, "/etc/ufw/ufw.conf": "ENABLED=no\n"},
        {**UFW, "/etc/default/ufw": "#IPT_SYSCTL=/etc/ufw/sysctl.conf\n"},
        {**UFW, "/etc/ufw/sysctl.conf": "net/ipv4/conf/all/log_martians=1\n"},
        {**INIT_SCRIPT, "/etc/default/apport": "enabled=0\n"},
        {"/etc/rc3.d/S01apport": ""},
    ],
)
def test_a_service_that_is_off_or_agrees_is_no_obstacle(files):
    assert promises.converge_unit(UNIT, FakeHost({**LIVE, **files}), SETTINGS).state == "converged"


def test_masked_services_are_no_obstacle():
    host = FakeHost({**LIVE, **UFW, **APPORT})
    for name in ("ufw", "apport"):
        host.links[f"/etc/systemd/system/{name}.service"] = "/dev/null"
    assert promises.converge_unit(UNIT, host, SETTINGS).state == "converged"
