# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read, write and edit the TOML files of containerd, CRI-O and the NVIDIA Container Toolkit.

`render` writes a whole file that bcd manages. `with_key` sets one key in another program's file and keeps every other
byte.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import lru_cache
from typing import Any

from ..errors import Refused
from .toml_parser import BARE, Document, Span, Table, read

CACHED_DOCUMENTS = 16  # a pass parses the same few files many times
INDENT = "  "
SHORT_ESCAPES = {"\b": "\\b", "\t": "\\t", "\n": "\\n", "\f": "\\f", "\r": "\\r", '"': '\\"', "\\": "\\\\"}
TO_ESCAPE = re.compile(r'[\x00-\x1f\x7f"\\]')


def parse(text: str, source: str) -> Table:
    """Return the root table of a text. Raises Refused, naming the file `source` and the line, for invalid TOML.

    The result is cached and shared between callers, so do not modify it.
    """
    return document(text, source).table


@lru_cache(CACHED_DOCUMENTS)
def document(text: str, source: str) -> Document:
    """Like `parse`, but also return the position of each value."""
    return read(text, source)


def render(table: Table) -> str:
    """Return the text of a whole file: values first, then subtables, indented by their depth."""
    return "".join(f"{line}\n" for line in _lines(table, ())).lstrip("\n")


def _lines(table: Table, path: tuple[str, ...]) -> list[str]:
    indent = INDENT * len(path)
    lines = []
    for name, value in table.items():
        if not _needs_header(value):
            lines.append(f"{indent}{key_text(name)} = {value_text(value)}")
    for name, value in table.items():
        subpath = (*path, name)
        header = ".".join(key_text(word) for word in subpath)
        if isinstance(value, dict):
            lines += ["", f"{indent}[{header}]", *_lines(value, subpath)]
        elif _needs_header(value):
            for element in value:
                lines += ["", f"{indent}[[{header}]]", *_lines(element, subpath)]
    return lines


def _needs_header(value: Any) -> bool:
    """Return whether the value is written under its own header, as a table or an array of tables."""
    if isinstance(value, dict):
        return True
    return isinstance(value, list) and bool(value) and all(isinstance(element, dict) for element in value)


def value_text(value: Any) -> str:
    """Return a value on one line. A mapping becomes an inline table."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int):
        return str(value)
    if isinstance(value, float):
        return repr(value) if "e" not in repr(value) or "." in repr(value) else repr(value).replace("e", ".0e")
    if isinstance(value, str):
        return f'"{TO_ESCAPE.sub(lambda match: _escape(match.group()), value)}"'
    if isinstance(value, list):
        return f"[{', '.join(value_text(element) for element in value)}]"
    if isinstance(value, dict):
        pairs = ", ".join(f"{key_text(name)} = {value_text(inner)}" for name, inner in value.items())
        return f"{{{pairs}}}"
    raise TypeError(f"{value!r} cannot be written as TOML")


def _escape(character: str) -> str:
    return SHORT_ESCAPES.get(character, f"\\u{ord(character):04X}")


def key_text(name: str) -> str:
    """Return a key, in quotes if TOML requires them."""
    return name if BARE.fullmatch(name) else value_text(name)


def with_key(text: str, key: str, value: Any, source: str) -> str:
    """Set a bare top-level key, and leave the rest of the text unchanged.

    An existing value is replaced in place. If the key is commented out, it is added below that comment, and
    otherwise before the first table. Raises Refused like `parse`.
    """
    parsed = document(text, source)
    span = parsed.values.get((key,))
    if span:
        return text[: span[0]] + value_text(value) + text[span[1] :]
    line = f"{key} = {value_text(value)}\n"
    top = text[: parsed.header]
    comment = re.search(rf"^[ \t]*#[ \t]*{re.escape(key)}[ \t]*=.*(?:\n|\Z)", top, re.MULTILINE)
    offset = comment.end() if comment and _between_values(parsed.values.values(), comment.start()) else len(top)
    before = text[:offset]
    if before and not before.endswith("\n"):
        before += "\n"
    if offset == len(top) and offset < len(text) and before.endswith("\n\n"):
        return before[:-1] + line + "\n" + text[offset:]
    return before + line + text[offset:]


def with_table_key(text: str, table: str, key: str, value: Any, source: str) -> str:
    """Like `with_key`, for a key of a top-level table. A new key follows the table's header.

    Raises Refused if the table exists without a header of its own.
    """
    parsed = document(text, source)
    if span := parsed.values.get((table, key)):
        return text[: span[0]] + value_text(value) + text[span[1] :]
    line = f"{key} = {value_text(value)}"
    for header in re.finditer(rf"""^[ \t]*\[[ \t]*["']?{re.escape(table)}["']?[ \t]*\].*""", text, re.MULTILINE):
        if _between_values(parsed.values.values(), header.start()):
            return f"{text[: header.end()]}\n{line}{text[header.end() :]}"
    extended = f"{text}\n[{table}]\n{line}\n"
    try:
        document(extended, source)
    except Refused:
        raise Refused(f"{source}: Cannot add a key to {table}, which has no header. Set {line} in it.") from None
    return extended


def _between_values(spans: Iterable[Span], offset: int) -> bool:
    """Return whether an offset is outside all values. A multi-line string can contain text that resembles a comment."""
    return not any(start <= offset < end for start, end in spans)
