# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Remove the account and the group that enrolment created."""

from __future__ import annotations

import re

from ...engine.host import Host
from ...engine.plan import PlanBuilder
from ...engine.step import run
from ...installation import CONFIG, GROUP

ACCOUNT = "bcd"
HOME = "/var/lib/bcd"
NO_SUCH_GROUP = 6  # userdel may have removed it


def plan_account(builder: PlanBuilder, host: Host) -> None:
    """The home goes first and the configuration later, so that a repeated run still recognizes both as bcd's."""
    accounts = _entries(host, "/etc/passwd")
    own = accounts.pop(ACCOUNT) if accounts.get(ACCOUNT, [])[5:6] == [HOME] else None
    if own and _has_processes(host, own[2]):
        builder.note(
            f"The account {ACCOUNT}, its group and {HOME} stay, because it is logged in. Once it has logged out, run "
            "uninstall again as another account."
        )
        return
    if own and host.exists(HOME):
        builder.add(run(("rm", "-rf", HOME), f"Remove {HOME}"))
    if own:
        builder.add(run(("userdel", ACCOUNT), f"Remove the account {ACCOUNT}"))
    group = _entries(host, "/etc/group").get(GROUP)
    if not group or not (own or host.exists(CONFIG)):
        return
    if users := [name for name, fields in accounts.items() if fields[3:4] == group[2:3]]:
        builder.note(f"The group {GROUP} stays, because it is the primary group of {', '.join(users)}.")
    else:
        builder.add(run(("groupdel", GROUP), f"Remove the group {GROUP}", ok=(0, NO_SUCH_GROUP)))


def _entries(host: Host, path: str) -> dict[str, list[str]]:
    rows = (line.split(":") for line in (host.read(path) or "").splitlines())
    return {fields[0]: fields for fields in rows}


def _has_processes(host: Host, uid: str) -> bool:
    statuses = (host.read(f"/proc/{pid}/status") or "" for pid in host.names("/proc") if pid.isdigit())
    return any(re.search(rf"^Uid:\s+{re.escape(uid)}\s", status, re.MULTILINE) for status in statuses)
