# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The size of a disruption budget or of a canary."""

from __future__ import annotations

import re
from typing import Any, NamedTuple

LIMIT_PATTERN = re.compile(r"0*([1-9][0-9]{0,8})(?:\.0+)? ?(%?)")


class Limit(NamedTuple):
    """A number of hosts, or a percentage of a pool."""

    number: int
    percent: bool = False


def parse_limit(value: Any, name: str = "bcd_reboot_max_unavailable") -> Limit:
    """Parse a limit such as 3, "3" or "10%". Raises ValueError for anything else, including 0 and over 100%."""
    match = LIMIT_PATTERN.fullmatch(str(value).strip())
    if match is None or (match.group(2) and int(match.group(1)) > 100):
        raise ValueError(
            f"Invalid {name} {value!r}: use a number of hosts (1 or more) or a percentage of the "
            "pool (1% to 100%), such as 3 or 10%."
        )
    return Limit(int(match.group(1)), bool(match.group(2)))


def allowed_hosts(budget: Limit, size: int) -> int:
    """Return how many hosts of a pool may be unavailable. A percentage is rounded down, to at least one host."""
    return max(1, size * budget.number // 100) if budget.percent else budget.number
