# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Xid lines in the kernel's own log. Root reads /dev/kmsg, and the helper, whose sandbox closes it, the journal."""

from __future__ import annotations

import pytest

from tests.lab.program import MODULE_UTILS

# What the module gpu_health calls.
CHECK = f"""
import json
from {MODULE_UTILS}.operations.health.check import health_result
print(json.dumps(health_result(False, [])))
"""
# Without monitoring, the passes of the other tests stay as they are.
CONFIG = '\n[health]\nmonitor = false\n\n[health.verdicts]\nxid-64 = "replace"\n'


def log_xid(guest, number):
    line = f"<4>NVRM: Xid (PCI:0000:b4:00): {number}, pid=9962, name=python, Written by a test"
    guest.run(f"echo '{line}' >/dev/kmsg; until journalctl -qkg 'Xid.*: {number},'; do sleep 1; done")


def check(account):
    """Return the codes of the new lines, and the count of each finding."""
    result = account.script(CHECK)
    return [event["code"] for event in result["events"]], {it["code"]: it["count"] for it in result["findings"]}


@pytest.mark.matrix
def test_root_and_the_helper_find_each_line_once_between_them(guest, root, bcd):
    assert guest.read("/proc/sys/kernel/dmesg_restrict") == "1\n"
    guest.run("mkdir -p /var/log/journal; journalctl --flush; cat >>/etc/bcd/config.toml", stdin=CONFIG.encode())
    log_xid(guest, 64)
    assert check(root) == (["xid-64"], {"xid-64": 1})
    log_xid(guest, 79)
    assert check(bcd) == (["xid-79"], {"xid-64": 1, "xid-79": 1})
    log_xid(guest, 95)  # no check sees this one before the reboot


@pytest.mark.matrix
def test_a_reboot_neither_repeats_nor_hides_a_line(guest, root, bcd, rebooted):
    log_xid(guest, 48)
    assert check(bcd) == (["xid-95", "xid-48"], {"xid-64": 1, "xid-48": 1})
    assert check(root) == ([], {"xid-64": 1, "xid-48": 1})
