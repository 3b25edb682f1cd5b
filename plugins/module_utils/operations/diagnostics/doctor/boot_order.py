# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor's check that no service of bcd is part of an ordering cycle at the next boot."""

from __future__ import annotations

import re

from ....engine.host import Host
from ....system.systemd.model import SYSTEMD_RUN_DIR
from .state import FAILURE, CheckResult

# It loads the unit files as a boot does, and starts nothing. Its other messages may quote a unit's secrets.
# It touches /run/systemd/systemd-units-load, by which mount tells whether to advise a daemon-reload.
CYCLES_QUERY = (
    "sh",
    "-c",
    "systemd-analyze verify --man=no default.target 2>&1 | grep -oE 'Found (ordering cycle|dependency on).*'",
)


def check_boot_order(host: Host) -> tuple[CheckResult, ...]:
    """Return a result that names the units of those cycles, if there are any."""
    if not (host.exists(SYSTEMD_RUN_DIR) and host.which("systemd-analyze")):
        return ()
    units: set[str] = set()
    for cycle in host.ask(CYCLES_QUERY).out.split("Found ordering cycle"):
        names = re.findall(r"(\S+)/(?:start|verify-active)\b", cycle)
        if any(name.startswith("bcd-") for name in names):
            units.update(names)
    if not units:
        return ()
    message = (
        f"{', '.join(sorted(units))} are ordered in a cycle, so systemd skips some of them at each boot. Converge the "
        "host. If the cycle stays, remove your own After= or Before= between them, which systemctl cat shows."
    )
    return (CheckResult(FAILURE, message),)
