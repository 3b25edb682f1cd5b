# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read and write /etc/bcd/config.toml.

The result is flat: each table under its dotted name, and the top-level keys under "". `tomllib` is not used,
because the syntax that it accepts depends on the version of Python.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from ..errors import Refused
from ..installation import CONFIG
from . import toml_parser
from .toml import key_text, value_text

Tables = Mapping[str, Mapping[str, Any]]

HEADER = (
    "# Kept by bettercompute.bcd (host_config): root's own values stay until it is given others, comments do not.\n"
)
TABLE_LINE = r"\[([A-Za-z0-9_.-]+)\]"
CONTROL_CHARACTER = r"[\x00-\x08\x0b-\x1f\x7f]"


def parse_config(text: str) -> dict[str, dict[str, Any]]:
    """Return the tables of a config.toml. Raises Refused with the line of the first error."""
    text = text.removeprefix("\ufeff")
    try:
        document = toml_parser.read(text, CONFIG)
    except Refused:
        if text.startswith(HEADER) and (tables := _read_written(text)):
            return tables
        raise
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
    """Reject arrays of tables, in which a restriction would be overlooked."""
    if isinstance(value, list):
        return all(map(_is_supported, value))
    return isinstance(value, (str, float)) or (isinstance(value, int) and value.bit_length() <= 64)


def _read_written(text: str) -> dict[str, dict[str, Any]] | None:
    """Return the tables of a file that host_config wrote although TOML forbids it, or None for any other error.

    It keeps unknown keys, so one may have the name of a table. Up to release 2.0.0, it also kept an empty part of a
    table's name, and a raw control character in a string.
    """
    tables: dict[str, dict[str, Any]] = {"": {}}
    current = tables[""]
    for line in text.split("\n"):
        header = re.fullmatch(TABLE_LINE, line)
        if header and header[1] not in tables:
            current = tables[header[1]] = {}
            continue
        escaped = re.sub(CONTROL_CHARACTER, lambda match: f"\\u{ord(match[0]):04X}", line)
        try:
            pair = toml_parser.read(escaped, CONFIG).table
        except Refused:
            return None
        if any(key in current or not _is_supported(value) for key, value in pair.items()):
            return None
        current.update(pair)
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
    """Return the file's text, with one key on each line."""
    lines = [HEADER]
    for name, table in sorted(tables.items()):
        if name and table:
            lines.append(f"\n[{name}]\n")
        lines += [f"{key_text(key)} = {value_text(value)}\n" for key, value in sorted(table.items())]
    return "".join(lines)
