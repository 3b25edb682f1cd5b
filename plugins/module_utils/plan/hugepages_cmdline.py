# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How the kernel reads the huge page arguments of its command line (mm/hugetlb.c, Linux 5.8 and later)."""

from __future__ import annotations

import re
from collections.abc import Iterable

from .cmdline import Group, edited, words
from .pages import M2
from .unit_names import HUGEPAGES as UNIT

UNSIZED = 0  # the size of a count that comes before any size


def size_in_kib(text: str) -> int | None:
    """Parse a page size such as 2M or 1G."""
    found = re.fullmatch(r"(\d{1,20})([KMG]?)B?", text.upper())
    return int(found.group(1)) * 1024 ** ("", "K", "M", "G").index(found.group(2)) // 1024 if found else None


def default_size(line: str) -> int:
    """Return the default page size in KiB."""
    given = (word.partition("=")[2] for word in words(line) if word.startswith("default_hugepagesz="))
    return size_in_kib(next(given, "")) or M2.kib


def reserved_pages(line: str) -> dict[int, str]:
    """Return the hugepages= value that takes effect for each page size in KiB.

    A count applies to the size named last. The kernel ignores a second count for a size, and a size that is named twice
    together with its count.
    """
    counts: dict[int, str] = {}
    named: set[int] = set()
    current, default, valid = UNSIZED, UNSIZED, True
    for name, _equals, value in (word.partition("=") for word in words(line)):
        size = size_in_kib(value) or UNSIZED
        if name == "hugepages":
            if valid:
                counts.setdefault(current, value)
            valid = True
        elif name == "hugepagesz":
            valid = bool(size) and (size not in named or (size == default and size not in counts))
            if valid:
                current = size
                named.add(size)
        elif name == "default_hugepagesz":
            valid = bool(size) and not default
            if valid:
                default, current = size, current if size in named else size
                named.add(size)
                if UNSIZED in counts:
                    counts[size] = counts.pop(UNSIZED)
    if UNSIZED in counts:
        counts[M2.kib] = counts.pop(UNSIZED)
    return counts


def ignored_pairs(line: str, pairs: Iterable[Group]) -> list[str]:
    """Return a message for each of our size and count pairs that is on the line and has no effect."""
    counts = reserved_pages(line)
    return [
        f"{UNIT}: the kernel ignores {size} {count} because another boot argument names that page size first. "
        "Remove the other argument."
        for size, count in pairs
        if f"{size} {count}" in line
        and counts.get(size_in_kib(size.partition("=")[2]) or UNSIZED) != count.partition("=")[2]
    ]


def displaced_counts(line: str, pairs: tuple[Group, ...]) -> list[str]:
    """Return a message for each count of someone else that would take effect without our pairs."""
    counts = reserved_pages(line)
    return [
        f"{UNIT}: the kernel ignores hugepages={count} (pages of {size >> 10} MiB) because it follows the boot "
        "arguments managed by bcd. Remove it, and set that count in pages2m or pages1g."
        for size, count in reserved_pages(edited(line, pairs, ())).items()
        if counts.get(size) != count
    ]
