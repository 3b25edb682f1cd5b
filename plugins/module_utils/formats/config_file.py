# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read and write /etc/bcd/config.toml.

The result is flat: each table under its dotted name, and the top-level keys under "".
"""

from __future__ import annotations

import re
import sys
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from ..errors import Refused
from ..installation import CONFIG
from . import toml_parser
from .toml import key_text, value_text

if sys.version_info >= (3, 11):
    import tomllib

Tables = Mapping[str, Mapping[str, Any]]

HEADER = (
    "# Kept by bettercompute.bcd (host_config): root's own values stay until it is given others, comments do not.\n"
)
# Version 0.1.0 accepted any file of these lines, including some that TOML forbids: leading zeros, Unicode spaces,
# control characters, and a key with the name of a table.
LENIENT_LINE = (
    r"(?:\[\s*([A-Za-z0-9_.-]+)\s*\]"
    r"""|([A-Za-z0-9_-]+)\s*=\s*("(?:[^"\\]|\\["\\])*"|'[^']*'|true|false|[+-]?[0-9]{1,18}))?\s*(?:#.*)?"""
)


def parse_config(text: str) -> dict[str, dict[str, Any]]:
    """Return the tables of a config.toml. Raises Refused with the line of the first error."""
    text = text.removeprefix("\ufeff")
    if sys.version_info >= (3, 11):
        with suppress(ValueError, RecursionError):  # the reader below words errors the same on every Python
            return _flatten(tomllib.loads(text))
    lenient = _parse_lenient(text)
    if lenient is not None:
        return lenient
    document = toml_parser.read(text, CONFIG)
    try:
        return _flatten(document.table)
    except _Unsupported as error:
        path = error.args[0]
        starts = [span[0] for key, span in document.values.items() if key[: len(path)] == path[: len(key)]]
        line = text.count("\n", 0, min(starts, default=max(0, text.find("[[")))) + 1
        raise Refused(
            f"{CONFIG} line {line}: {'.'.join(path)} has an unsupported value: use a string, a 64-bit number, a "
            "boolean or an array of these, and single brackets for a [table]."
        ) from None


class _Unsupported(ValueError):
    """Valid TOML that config.toml does not take. The argument is the path of the key."""


def _flatten(root: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    tables = {}
    queue: list[tuple[tuple[str, ...], Mapping[str, Any]]] = [((), root)]
    while queue:
        path, table = queue.pop()
        values = {}
        for key, value in table.items():
            if isinstance(value, dict):
                queue.append(((*path, key), value))
            elif _is_supported(value):
                values[key] = value
            else:
                raise _Unsupported((*path, key))
        if values or not table or not path:
            tables[".".join(map(key_text, path))] = values
    return tables


def _is_supported(value: Any) -> bool:
    """Reject dates, which only tomllib reads, and arrays of tables, in which a restriction would be overlooked."""
    if isinstance(value, list):
        return all(map(_is_supported, value))
    return isinstance(value, (str, float)) or (isinstance(value, int) and value.bit_length() <= 64)


def _parse_lenient(text: str) -> dict[str, dict[str, Any]] | None:
    """Return the tables of a file that version 0.1.0 accepted, and None for any other file."""
    tables: dict[str, dict[str, Any]] = {"": {}}
    current = tables[""]
    for line in text.split("\n"):
        match = re.fullmatch(LENIENT_LINE, line.strip())
        if match is None or match[1] in tables or match[2] in current:
            return None
        table, key, value = match.groups()
        if table:
            current = tables[table] = {}
        elif key and value[0] in "'\"":
            current[key] = value[1:-1] if value[0] == "'" else re.sub(r"\\(.)", r"\1", value[1:-1])
        elif key:
            current[key] = value == "true" if value.isalpha() else int(value)
    return tables


def list_entries(value: Any) -> list[str] | None:
    """Return the entries of an array of strings or a comma-separated string, and None for any other value.

    In a multi-line string, a line break separates entries too.
    """
    if isinstance(value, str):
        if "\n" in value:
            return [entry.strip() for entry in re.split("[,\n]", value) if entry.strip()]
        value = value.split(",") if value.strip() else []
    if isinstance(value, list) and all(isinstance(entry, str) for entry in value):
        return [entry.strip() for entry in value]
    return None


def render_config(tables: Tables) -> str:
    """Return the file's text, escaped so that the parser that will take it, lenient or strict, reads it back."""
    lenient = _render(tables, escape=False)
    return lenient if _parse_lenient(lenient) is not None and not _has_newline(tables) else _render(tables, escape=True)


def _has_newline(tables: Tables) -> bool:
    return any(isinstance(value, str) and "\n" in value for table in tables.values() for value in table.values())


def _render(tables: Tables, escape: bool) -> str:
    lines = [HEADER]
    for name, table in sorted(tables.items()):
        if name and table:
            lines.append(f"\n[{name}]\n")
        for key, value in sorted(table.items()):
            if isinstance(value, str) and not escape:
                text = '"' + value.replace("\\", "\\\\").replace('"', '\\"') + '"'
            else:
                text = value_text(value)
            lines.append(f"{key_text(key)} = {text}\n")
    return "".join(lines)
