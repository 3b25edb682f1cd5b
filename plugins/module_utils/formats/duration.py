# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read a duration as seconds."""

from __future__ import annotations

import re
from typing import Any

from .coercion import to_int, to_text

SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
PART = r"([0-9]{1,9}(?:\.[0-9]{1,9})?) ?(s(?:ec(?:ond)?s?)?|m(?:in(?:ute)?s?)?|h(?:(?:ou)?rs?)?|d(?:ays?)?) ?"


def to_seconds(value: Any) -> Any:
    """Return 90, "90s", "10m", "1h30m" and "2 hours" as whole seconds, and any other value unchanged."""
    text = to_text(value).lower() if isinstance(value, str) else ""
    if not re.fullmatch(f"(?:{PART})+", text):
        return to_int(value)
    seconds = round(sum((float(number) * SECONDS[unit[0]] for number, unit in re.findall(PART, text)), 0.0), 6)
    return int(seconds) if seconds.is_integer() else value


def parse_seconds(value: Any, name: str, lowest: int = 0) -> int:
    """Return the duration in the option or variable of this name. Raises ValueError."""
    seconds = to_seconds(value)
    if isinstance(seconds, bool) or not isinstance(seconds, int) or not lowest <= seconds < 10**9:
        raise ValueError(
            f"Invalid {name} {value!r}: use a number of seconds, {lowest} or more, or a duration such as 10m or 1h30m."
        )
    return int(seconds)


def format_duration(seconds: float) -> str:
    """Format a duration: "12 s", "2 min 5 s", "1 h 2 min"."""
    whole = max(0, int(seconds))
    if whole < 120:
        return f"{whole} s"
    if whole < 3600:
        return f"{whole // 60} min {whole % 60} s"
    return f"{whole // 3600} h {whole % 3600 // 60} min"
