# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse and render the kernel's CPU lists, such as "4-63,68-127".

The syntax is the kernel's: numbers, ranges, `N` for the last CPU, and `0-15:2/4` for the first 2 of every 4. The
words `all` and `none` are not accepted, because no setting may mean either.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

MAX_CPUS = 8192  # the kernel's limit

ITEM = re.compile(r"(\d+|N)(?:-(\d+|N)(?::(\d{1,10})/(\d{1,10}))?)?", re.ASCII)


def parse(text: str, last: int | None = None) -> tuple[int, ...]:
    """Return the sorted CPUs of a list, which may be empty. `last` is the value of `N`.

    Raises ValueError, naming the item, for invalid syntax, a reversed range, a number beyond the kernel's limit, or
    `N` when `last` is None.
    """
    mask = 0
    for item in text.strip().split(",") if text.strip() else ():
        mask |= _mask(item, last)
    return tuple(cpu for cpu, bit in enumerate(reversed(f"{mask:b}")) if bit == "1")


def check_syntax(text: str) -> None:
    """Raise ValueError for a list that is invalid on every host, whatever its last CPU is."""
    for item in text.strip().split(",") if text.strip() else ():
        first = item.partition("-")[0]
        assumed_last = int(first) if first.isdecimal() and len(first) <= 4 else 0
        _mask(item, assumed_last)


def _mask(item: str, last: int | None) -> int:
    """Return the CPUs of one item as a bit mask, so that a wide range costs little more than one CPU."""
    match = ITEM.fullmatch(item)
    if not match:
        raise ValueError(f"{item!r} is not a CPU number or a range such as 4-63")
    first = _number(match.group(1), last, item)
    end = first if match.group(2) is None else _number(match.group(2), last, item)
    if end < first:
        raise ValueError(
            f"the range {item} ends before it starts" + (f" (N is {last} on this host)" if "N" in item else "")
        )
    count = end - first + 1
    if match.group(3) is None:
        return ((1 << count) - 1) << first
    used = int(match.group(3))
    group = int(match.group(4))
    if not 0 < used <= group:
        raise ValueError(f"{item} selects {used} of every {group} CPUs")
    bits = ("1" * min(used, count)).ljust(min(group, count), "0") * (count // group + 1)
    return int(bits[:count][::-1], 2) << first


def _number(text: str, last: int | None, item: str) -> int:
    if text == "N":
        if last is None:
            raise ValueError(f"{item} refers to the last CPU, which is unknown")
        return last
    if len(text) > 4 or int(text) >= MAX_CPUS:
        raise ValueError(f"{item} exceeds the highest possible CPU number, {MAX_CPUS - 1}")
    return int(text)


def render(cpus: Iterable[int]) -> str:
    """Return the shortest list of ranges: "4-6,9" for (4, 5, 6, 9)."""
    parts: list[list[int]] = []
    for cpu in sorted(set(cpus)):
        if parts and cpu == parts[-1][1] + 1:
            parts[-1][1] = cpu
        else:
            parts.append([cpu, cpu])
    return ",".join(str(first) if first == last else f"{first}-{last}" for first, last in parts)
