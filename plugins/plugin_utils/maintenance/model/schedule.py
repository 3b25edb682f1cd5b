# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The cutoff of the playbook patch: a host whose last patch is older may be due.

Dates are in the controller's time zone, like the month that a timer passes to the playbook reboot.
"""

from __future__ import annotations

import re
from datetime import datetime, timedelta
from typing import Any

OVERDUE_DAYS = {"week": 21, "month": 45, "quarter": 106}  # the longest such period, and two weeks for a round
ALWAYS = 2**33 - 1  # later than any patch
# fromisoformat alone takes 14.30 for a fraction of a second after 14:00, and the end of 14-15 for a time zone.
TIME = r"\d\d(?!-)(:?\d\d(:?\d\d([.,]\d+)?)?)?"
OFFSET = r"[+-](0\d|1[0-4])(:?\d\d)?"
MOMENT = re.compile(rf"2\d{{3}}-\d\d-\d\d([T ]{TIME}( ?{OFFSET})?)?")


def parse_period(value: Any, name: str) -> str:
    """Raise ValueError unless the value names a calendar period."""
    if str(value) not in OVERDUE_DAYS:
        raise ValueError(f"Invalid {name} {value!r}: use week, month or quarter.")
    return str(value)


def parse_moment(value: Any, name: str) -> int:
    """Return the Unix time of a date or time, which YAML may have parsed already. Raises ValueError."""
    text = re.sub(r"(Z| UTC)$", "+00:00", str(value).strip())
    problem = f"Invalid {name} {str(value)!r}: use a date such as 2027-01-15, or a time such as 2027-01-15T14:30Z."
    if not MOMENT.fullmatch(text):
        raise ValueError(problem)
    try:
        return int(datetime.fromisoformat(text).timestamp())
    except ValueError:
        raise ValueError(problem) from None


def format_moment(moment: float) -> str:
    """Return a time as `parse_moment` takes it."""
    return datetime.fromtimestamp(moment).astimezone().isoformat(timespec="seconds")


def period_start(period: str, moment: float) -> int:
    """Return when the week, month or quarter of this moment began. A week begins on Monday."""
    local = datetime.fromtimestamp(moment)  # noqa: DTZ006 a fixed offset would ignore daylight saving time
    day = local.replace(hour=0, minute=0, second=0, microsecond=0)
    starts = {
        "week": day - timedelta(days=day.weekday()),
        "month": day.replace(day=1),
        "quarter": day.replace(month=day.month - (day.month - 1) % 3, day=1),
    }
    return int(starts[period].timestamp())


def find_cutoff(period: str, since: int, now: float) -> int:
    """Return the later of the two settings. Raises ValueError for a time that no patch could satisfy yet."""
    if since > now:
        raise ValueError(f"Invalid bcd_patch_since {format_moment(since)}: use a time up to now, {format_moment(now)}.")
    if not period:
        return since or ALWAYS
    return max(since, period_start(period, now))
