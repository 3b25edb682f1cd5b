# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reduce the two sides of a file's diff to what bcd changes, so that the site's other settings stay on the host."""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Callable
from typing import Any

from ..errors import Refused
from . import foreign, toml
from .foreign import Fields, is_managed, select

NOT_SHOWN = "(the site's content is not shown)\n"
OTHER_CHANGES = "(other keys are not shown)\n"
FIELDS = {
    **foreign.CONTAINERD,
    **foreign.CRIO,
    **foreign.DOCKER,
    **foreign.TOOLKIT,
    **foreign.CDI,
    **foreign.BOOT_RECORD,
}
LISTS = re.compile(r".*/(gres\.conf|versionlock\.\w+|fstab)")  # bcd adds, removes or disables whole lines of these
COPIED_CMDLINE = "/etc/kernel/cmdline"  # bcd creates it from the running kernel's arguments
LABEL = re.compile(r"\s*(?:[A-Z_]+=|options\s)|")
WORD = re.compile(r"""[^\s"']+""")


def shown_change(path: str, before: str, after: str) -> tuple[str, str]:
    """Return the texts that a diff may show. A missing file has the text ""."""
    if is_managed(path, before) or is_managed(path, after):
        return before, after
    if LISTS.fullmatch(path):
        return _without_remarks(_own_lines(before, after)), _without_remarks(_own_lines(after, before))
    try:
        if path.endswith(".toml") or path.startswith("/etc/crio/"):
            return _changed_keys(toml.parse(before, path), toml.parse(after, path), toml.render)
        if path.endswith(".json") or (after or before).startswith("{"):
            return _changed_keys(json.loads(before.strip() or "{}"), json.loads(after or "{}"), _render_json)
    except (Refused, ValueError, TypeError, RecursionError):
        return before and NOT_SHOWN, after and f"{NOT_SHOWN}(content changed)\n"
    if not after or (path == COPIED_CMDLINE and not before):
        return before and NOT_SHOWN, after and NOT_SHOWN
    return _own_words(before, after), _own_words(after, before)


def _changed_keys(before: Any, after: Any, render: Callable[[Fields], str]) -> tuple[str, str]:
    if not (isinstance(before, dict) and isinstance(after, dict)):
        raise TypeError("The document is no mapping.")
    old = select(before, FIELDS)
    new = select(after, FIELDS)
    old_text = render(_own_keys(old, new))
    new_text = render(_own_keys(new, old))
    if _own_keys(before, old) != _own_keys(after, new):
        if after:
            new_text += OTHER_CHANGES
        else:
            old_text += OTHER_CHANGES
    return old_text, new_text


def _render_json(table: Fields) -> str:
    return json.dumps(table, indent=2) + "\n" if table else ""


def _own_keys(table: Fields, other: Any) -> Fields:
    """Return the keys that the other table lacks, or has with another value. Empty tables and lists do not count."""
    own = {}
    for key, value in table.items():
        theirs = other.get(key) if isinstance(other, dict) else None
        part = _own_keys(value, theirs) if isinstance(value, dict) else value
        if value != theirs and part not in ({}, []):
            own[key] = part
    return own


def _own_lines(text: str, other: str) -> list[str]:
    """Return the lines that the other text lacks."""
    shared = Counter(other.splitlines())
    own = []
    for line in text.splitlines():
        shared[line] -= 1
        if shared[line] < 0:
            own.append(line)
    return own


def _without_remarks(lines: list[str]) -> str:
    """Drop the comments at the ends of lines, except the UUIDs that bcd writes there."""
    return "".join(re.sub(r"(?<=\S)\s*#(?! (GPU|MIG)-[\w/-]+$).*", "", line) + "\n" for line in lines)


def _own_words(text: str, other: str) -> str:
    """Return the changed lines, with "..." for the words that the other text's changed lines have too."""
    shared = {word for line in _own_lines(text=other, other=text) for word in WORD.findall(_split_label(line)[1])}
    lines = []
    for label, rest in map(_split_label, _own_lines(text, other)):
        elided = WORD.sub(lambda word: "..." if word[0] in shared else word[0], rest)
        lines.append(label + re.sub(r"\.\.\.(\s+\.\.\.)+", "...", elided))
    return "\n".join(lines) + ("\n" if lines and text.endswith("\n") else "")


def _split_label(line: str) -> tuple[str, str]:
    rest = LABEL.sub("", line, count=1)
    return line.removesuffix(rest), rest
