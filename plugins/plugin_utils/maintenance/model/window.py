# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The maintenance window, such as "Mon-Fri 22:00-04:00 Europe/Berlin". Its hours are those of the local wall clock."""

from __future__ import annotations

import re
from datetime import datetime
from typing import Any, NamedTuple
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

ALWAYS = "always"
DAILY = "daily"
DAYS = ("monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday")
MINUTES_A_DAY = 24 * 60
FORM = re.compile(r"(?:(.+) )?(\d?\d:\d\d) ?[-\N{EN DASH}] ?(\d?\d:\d\d) (\S+)", re.ASCII)
EXPECTED = f"use days, hours and a time zone, such as 'Sat,Sun 22:00-04:00 Europe/Berlin', or {ALWAYS}"


class Window(NamedTuple):
    """It opens on `days`, of which Monday is 0. `start` and `end` are minutes after midnight."""

    text: str
    days: frozenset[int]
    start: int
    end: int
    zone: ZoneInfo

    def is_open(self, now: float) -> bool:
        """Return whether a Unix time is in the window."""
        local = datetime.fromtimestamp(now, self.zone)
        day = local.weekday()
        minute = local.hour * 60 + local.minute
        if self.start < self.end:
            return day in self.days and self.start <= minute < self.end
        if minute < self.end:  # it opened yesterday
            return (day - 1) % 7 in self.days
        return day in self.days and minute >= self.start


def parse_windows(value: Any, name: str) -> tuple[Window, ...]:
    """Parse one window or a list. An empty value could mean always or never, so it is invalid. Raises ValueError."""
    if value == ALWAYS:
        return ()
    texts = value if value and isinstance(value, (list, tuple)) else [value]
    try:
        return tuple(_parse(" ".join(str(text).split())) for text in texts)
    except ValueError as error:
        raise ValueError(f"Invalid {name} {value!r}: {error}.") from None


def _parse(text: str) -> Window:
    match = FORM.fullmatch(text)
    if match is None:
        raise ValueError(EXPECTED)
    days, start, end, zone = match.groups()
    window = Window(text, _parse_days(days or DAILY), _parse_time(start), _parse_time(end), _parse_zone(zone))
    if window.start in (window.end, MINUTES_A_DAY):
        raise ValueError("begin before 24:00 and end at another time; a whole day is 00:00-24:00")
    return window


def _parse_days(text: str) -> frozenset[int]:
    if text.lower() == DAILY:
        return frozenset(range(7))
    days: set[int] = set()
    for part in text.split(","):
        ends = [_parse_day(word.strip()) for word in re.split(r"[-\N{EN DASH}]|\.\.", part, maxsplit=1)]
        length = (ends[-1] - ends[0]) % 7 + 1
        days.update((ends[0] + offset) % 7 for offset in range(length))
    return frozenset(days)


def _parse_day(word: str) -> int:
    for number, day in enumerate(DAYS):
        if len(word) >= 3 and day.startswith(word.lower()):
            return number
    raise ValueError(f"{word!r} is no day; write Sat, Sat,Sun, Mon-Fri or {DAILY}")


def _parse_time(text: str) -> int:
    hours, minutes = map(int, text.split(":"))
    if minutes >= 60 or hours * 60 + minutes > MINUTES_A_DAY:
        raise ValueError(f"{text} is no time between 00:00 and 24:00")
    return hours * 60 + minutes


def _parse_zone(key: str) -> ZoneInfo:
    try:
        return ZoneInfo("UTC" if key.upper() == "UTC" else key)
    except (ZoneInfoNotFoundError, OSError, ValueError):
        raise ValueError(f"the controller has no time zone {key}; use an IANA name, or install tzdata") from None
