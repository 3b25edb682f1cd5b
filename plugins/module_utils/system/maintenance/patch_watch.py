# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file patch-watch.json: when a host's patch is overdue, and why the last unattended run left it out."""

from __future__ import annotations

from typing import NamedTuple

from ...engine.state_format import PATCH_WATCH, Fields, StateFile, is_unix_time
from .patch_record import PatchRecord

DAY = 86400
MAX_DAYS = 9999
SHAPE = {"since": int, "overdue_days": int, "expects_patch": bool, "request": str, "code": str, "message": str}


class PatchWatch(NamedTuple):
    """What unattended patch runs expect of the host."""

    since: int  # the Unix time of the first such run
    overdue_days: int  # 0 for never
    expects_patch: bool = True  # otherwise the site installs its updates itself, and any finished request counts
    # The last request that the host was found to lack, and its own blocker then, if it had one
    request: str = ""
    code: str = ""
    message: str = ""
    cutoff: int = 0  # the latest one of the playbook patch, which takes the place of a request

    def patched_at(self, record: PatchRecord) -> int:
        """Return the Unix time of the host's last patch, or 0 if it has no date."""
        return (
            record.complete_as_of.any_patch
            if self.expects_patch
            else max(record.complete_as_of.any_patch, record.requests.finished_at)
        )

    def is_met(self, record: PatchRecord) -> bool:
        """Return whether the host has been handled for the request, or else since the cutoff."""
        if self.request:
            return self.request in record.requests.finished
        return max(record.complete_as_of.any_patch, record.last.installed_at) >= self.cutoff

    def overdue_at(self, record: PatchRecord) -> int | None:
        """Return the Unix time from which the host is overdue, or None for never."""
        if not self.overdue_days:
            return None
        return (self.patched_at(record) or self.since) + self.overdue_days * DAY


def _decode(fields: Fields) -> PatchWatch:
    return PatchWatch(**{name: fields[name] for name in SHAPE}, cutoff=fields.get("cutoff") or 0)


# Disposable, because the next run writes it again.
FILE = StateFile(
    PATCH_WATCH,
    shape={**SHAPE, "cutoff": (int, None)},
    is_valid=lambda fields: is_unix_time(fields["since"]) and 0 <= fields["overdue_days"] <= MAX_DAYS,
    decode=_decode,
    encode=PatchWatch._asdict,
    disposable=True,
)
