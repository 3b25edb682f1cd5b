# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Prepare text for people to read: escape terminal controls, group repeated lines and shorten long messages."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import groupby
from typing import Any, TypeVar

from ..errors import sentence

SPACES_AND_JOINERS = "\u00a0\u2000-\u200a\u200c\u200d\u202f\u3000"  # ordinary in text, although not `isprintable`

Line = TypeVar("Line")
MAX_UNGROUPED = 2  # runs of up to this many similar lines are shown line by line

MESSAGE_BYTES = 1024  # for the message of the RebootRequired condition
REBOOT_PHRASE = "reboot the node"

GPU_INDEX = re.compile(r"\bGPU (\d+)\b(?!:\w)")
GPU_ID = re.compile(r"GPU-[0-9a-f-]{36}|\b[0-9A-Fa-f]{4,8}(?::[0-9A-Fa-f]{2}){2}\.\d")  # a UUID or a PCI address


def printable(text: str, keep: str = "") -> str:
    """Escape the characters that could control a terminal or hide text, as Python does, except those in `keep`."""

    def escape(match: re.Match[str]) -> str:
        character = match[0]
        return character if character.isprintable() or character in keep else ascii(character)[1:-1]

    return text if text.isprintable() else re.sub(f"[^ -~{SPACES_AND_JOINERS}]", escape, text)


def printable_line(text: Any) -> str:
    """Return the text on one line, with characters that could control a terminal escaped."""
    return printable(" ".join(str(text).split()))


def printable_text(text: str) -> str:
    """Escape characters that could control a terminal, but keep line breaks and tabs."""
    return printable(text, keep="\n\t")


def is_utf8(text: str) -> bool:
    """Return whether a file's text was valid UTF-8. `Host.read` keeps each other byte as a surrogate."""
    return not re.search("[\udc80-\udcff]", text)


def shorten(text: str, limit: int) -> str:
    """Cut a text to `limit` characters, of which the last are then "..."."""
    return text if len(text) <= limit else f"{text[: limit - 3]}..."


def counted(count: int, noun: str) -> str:
    """Return a number with its noun: "1 step", "2 steps"."""
    return f"1 {noun}" if count == 1 else f"{count:,} {noun}s"


def join_words(words: Iterable[str], conjunction: str = "and") -> str:
    """Join one or more words as "a", "a and b" or "a, b and c"."""
    *others, last = words
    return f"{', '.join(others)} {conjunction} {last}" if others else last


def join_first(items: Iterable[str], limit: int, separator: str = ", ", rest: str = " and {} more") -> str:
    """Join up to `limit` items, as in "a, b and 3 more". `rest` gets the number of the others, if there are any."""
    listed = list(items)
    text = separator.join(listed[:limit])
    if len(listed) > limit:
        text += rest.format(len(listed) - limit)
    return text


def group_similar(lines: Iterable[Line], key: Callable[[Line], object]) -> Iterator[list[Line]]:
    """Yield each long run of lines with the same key as one list, and every other line in a list by itself."""
    for _key, run in groupby(lines, key):
        similar = list(run)
        yield from [similar] if len(similar) > MAX_UNGROUPED else ([line] for line in similar)


def without_cpu_numbers(text: str) -> str:
    """Remove CPU numbers from a text, so that the same step for different CPUs compares equal."""
    return re.sub(r"\bcpu ?[0-9]+", "cpu", text, flags=re.IGNORECASE)


def merge_gpu_messages(messages: Iterable[str]) -> list[str]:
    """Return the distinct messages. Of those that differ only in their GPU, a sentence stands for all but the first."""
    alike: dict[str, list[str]] = {}
    for message in dict.fromkeys(messages):
        is_on_one_gpu = len(set(GPU_INDEX.findall(message))) == 1
        key = GPU_ID.sub("", GPU_INDEX.sub("GPU", message)) if is_on_one_gpu else message
        alike.setdefault(key, []).append(message)
    merged = []
    for first, *others in alike.values():
        merged.append(first)
        if others:
            indexes = ", ".join(GPU_INDEX.findall(message)[0] for message in others)
            merged.append(f"The same applies to GPU {indexes}.")
    return merged


def with_reboot_postponed(message: str) -> str:
    """Reword a message that asks for a reboot, for a host whose next boot is broken."""
    message = message.replace("Run the reboot playbook", "Repair the next boot before you run the reboot playbook")
    return message.replace(REBOOT_PHRASE, f"repair the next boot before you {REBOOT_PHRASE}")


def join_reboot_reasons(messages: Sequence[str]) -> str:
    """Join reboot reasons within MESSAGE_BYTES of UTF-8. A shortened one keeps its start and "reboot the node"."""
    return join_within(messages, MESSAGE_BYTES, f" ... {REBOOT_PHRASE}.")


def join_within(messages: Sequence[str], limit: int = MESSAGE_BYTES, tail: str = " ...") -> str:
    """Join messages within `limit` bytes of UTF-8. A shortened one keeps its start, and ends with `tail`."""
    messages = [*map(sentence, messages[:-1]), *messages[-1:]]
    whole = " ".join(messages)
    if len(_bytes(whole)) <= limit:
        return whole
    share = (limit - (len(messages) - 1)) // len(messages)
    return " ".join(_truncate(message, share, tail) for message in messages)


def _truncate(message: str, limit: int, tail: str) -> str:
    if len(_bytes(message)) <= limit:
        return message
    return _bytes(message)[: max(0, limit - len(tail))].decode("utf-8", "ignore") + tail


def _bytes(text: str) -> bytes:
    return text.encode("utf-8", "replace")


def unescape_octal(field: str) -> str:
    """Decode the octal escapes in a field of fstab, /proc/swaps or mountinfo."""
    return re.sub(r"\\([0-7]{3})", lambda match: chr(int(match.group(1), 8)), field)
