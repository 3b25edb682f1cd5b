# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse a kernel command line, and edit one without changing any other byte.

Units manage groups of arguments. `hugepages=` counts pages of the size in the `hugepagesz=` before it, so the two
form one group. Every other argument is a group by itself.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

Group = tuple[str, ...]

# Quotes keep spaces within an argument. An unclosed quote extends to the end of the line.
WORD = re.compile(r'(?:[^\s"]|"[^"]*(?:"|$))+')
# The kernel reads these in order, so they can only be moved together.
PAGE_ARGUMENTS = frozenset(("default_hugepagesz", "hugepagesz", "hugepages"))


def words(line: str) -> tuple[str, ...]:
    """Return the arguments of a command line, in order."""
    return tuple(WORD.findall(line))


def name(word: str) -> str:
    """Return an argument's name as the kernel compares it: without quotes, and with _ for -."""
    return unquoted(word.partition("=")[0]).replace("-", "_")


def unquoted(text: str) -> str:
    """Return the text without the quotes and backslashes that GRUB or the kernel removes."""
    return re.sub(r"""['"\\]""", "", text)


def groups(arguments: Iterable[str]) -> tuple[Group, ...]:
    """Split arguments into groups, in order."""
    result: list[Group] = []
    for word in arguments:
        if (
            word.startswith("hugepages=")
            and result
            and len(result[-1]) == 1
            and result[-1][0].startswith("hugepagesz=")
        ):
            result[-1] = (*result[-1], word)
        else:
            result.append((word,))
    return tuple(result)


def flatten_groups(parts: Iterable[Group]) -> tuple[str, ...]:
    """Return the arguments of the groups."""
    return tuple(word for part in parts for word in part)


def key(group: Group) -> str:
    """Return the setting that a group changes: "isolcpus", or "hugepagesz=1G hugepages" for a pair.

    If a key is repeated, the kernel uses the last group, or the first one for hugepagesz=.
    """
    return " ".join((*group[:-1], name(group[-1])))


def missing_groups(line: str, wanted: Iterable[Group]) -> tuple[Group, ...]:
    """Return the wanted groups that are missing from the command line."""
    present = groups(words(line))
    return tuple(group for group in wanted if group not in present)


def repeats_key(wanted: tuple[Group, ...]) -> bool:
    """Return whether two groups have the same key, so that their order matters."""
    return len({key(group) for group in wanted}) < len(wanted)


def misordered_groups(line: str, wanted: tuple[Group, ...]) -> tuple[Group, ...]:
    """Return the wanted groups of each key whose values the line has in another order. The last occurrence counts."""
    if not repeats_key(wanted):
        return ()
    place = {group: index for index, group in enumerate(groups(words(line)))}
    present = [group for group in wanted if group in place]
    ordered = sorted(present, key=key)
    keys = {
        key(one) for one, after in zip(ordered, ordered[1:]) if key(one) == key(after) and place[one] > place[after]
    }
    return tuple(group for group in present if key(group) in keys)


def same_name_arguments(line: str, arguments: Iterable[str]) -> tuple[str, ...]:
    """Return the line's arguments that share a name with one of these; all huge page arguments count as one name."""
    names = {name(word) for word in arguments}
    if names & PAGE_ARGUMENTS:
        names |= PAGE_ARGUMENTS
    return tuple(word for word in words(line) if name(word) in names)


def edit_cmdline(line: str, drop: Iterable[Group], add: Iterable[Group]) -> str:
    """Remove the last occurrence of each group in `drop`, and add the groups of `add` that are missing.

    They are appended, unless `insert_ahead` places them. All other bytes are kept, so removing the added groups
    restores the original line.
    """
    for group in drop:
        line = _without(line, group)
    wanted = tuple(add)
    line = insert_ahead(line, missing_groups(line, wanted), wanted)
    added = " ".join(flatten_groups(missing_groups(line, wanted)))
    if not (line and added):
        return line or added
    # An open quote would swallow appended arguments, and every pass would append them again.
    return f"{added} {line}" if line.count('"') % 2 else f"{line} {added}"


def insert_ahead(line: str, missing: Iterable[Group], wanted: tuple[Group, ...]) -> str:
    """Insert each missing group ahead of the line's first argument that has its key and follows it in `wanted`."""
    for group in missing:
        later = {other for other in wanted[wanted.index(group) + 1 :] if key(other) == key(group)}
        match = next((match for match in WORD.finditer(line) if (match.group(),) in later), None) if later else None
        if match:
            line = f"{line[: match.start()]}{' '.join(group)} {line[match.start() :]}"
    return line


def _without(line: str, group: Group) -> str:
    spans = [(match.group(), *match.span()) for match in WORD.finditer(line)]
    size = len(group)
    for index in range(len(spans) - size, -1, -1):
        if tuple(word for word, _start, _end in spans[index : index + size]) == group:
            start = spans[index][1]
            end = spans[index + size - 1][2]
            if start:
                start -= 1
            elif end < len(line):
                end += 1
            return line[:start] + line[end:]
    return line
