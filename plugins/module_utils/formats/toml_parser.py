# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A parser for TOML 1.0 without dates and times, which none of the files that bcd reads contain.

`tomllib` cannot replace it: Python 3.9 and 3.10 lack that module, and it does not report the positions of values,
which editing in place needs.
"""

from __future__ import annotations

import re
from typing import Any, NamedTuple, NoReturn

from ..errors import Refused
from ..limits import MAX_DIGITS, NUMBER_BOUND, parse_int
from .text import is_utf8

BLANK = re.compile(r"[ \t]*")
COMMENT = re.compile(r"#[^\x00-\x08\x0a-\x1f\x7f]*")
ARRAY_SPACE = re.compile(r"(?:[ \t]|\r?\n|#[^\x00-\x08\x0a-\x1f\x7f]*(?=\r?\n))*")  # in an array
LITERAL = re.compile(r"'([^'\x00-\x08\x0a-\x1f\x7f]*)'")
LONG_LITERAL = re.compile(r"'''(?:\r?\n)?((?:[^'\x00-\x08\x0b-\x0c\x0e-\x1f\x7f]|'{1,2}(?!'))*'{0,2}?)'''(?!')")
BASIC = re.compile(r'"((?:[^"\\\x00-\x08\x0a-\x1f\x7f]|\\.)*)"')
LONG_BASIC = re.compile(
    r'"""(?:\r?\n)?((?:[^"\\\x00-\x08\x0b-\x0c\x0e-\x1f\x7f]|\\(?:.|\r?\n)|"{1,2}(?!"))*"{0,2}?)"""(?!")'
)
STRINGS = {'"""': LONG_BASIC, "'''": LONG_LITERAL, '"': BASIC, "'": LITERAL}  # by opening quote
ESCAPE = re.compile(r"\\(?:[ \t]*\r?\n[ \t\r\n]*|u[0-9a-fA-F]{4}|U[0-9a-fA-F]{8}|.)", re.DOTALL)
ESCAPES = {"b": "\b", "t": "\t", "n": "\n", "f": "\f", "r": "\r", '"': '"', "\\": "\\"}
WORD = re.compile(r"[A-Za-z0-9_.:+-]+")
DECIMAL = r"(?:0|[1-9](?:_?[0-9])*)"
INTEGER = re.compile(rf"[+-]?{DECIMAL}")
PREFIXED_INTEGER = re.compile(r"0(?:x[0-9a-fA-F](?:_?[0-9a-fA-F])*|o[0-7](?:_?[0-7])*|b[01](?:_?[01])*)")
DIGITS = r"[0-9](?:_?[0-9])*"
FLOAT = re.compile(rf"[+-]?(?:{DECIMAL}(?:\.{DIGITS})?(?:[eE][+-]?{DIGITS})?|inf|nan)")

Table = dict[str, Any]
Span = tuple[int, int]

BARE = re.compile(r"[A-Za-z0-9_-]+")
MAX_DEPTH = 100  # levels of tables and arrays


class Document(NamedTuple):
    """A parsed text with the positions that editing in place needs.

    `values` maps the full path of each key to the span of its value. `header` is the offset of the line with the
    first table header, or the length of the text if there is none.
    """

    text: str
    table: Table
    values: dict[tuple[str, ...], Span]
    header: int


def read(text: str, source: str) -> Document:
    """Parse a text. Raises Refused, naming the file `source` and the line, for invalid TOML."""
    return _Reader(text, source).document()


class _Reader:
    """The state of one parse. Tables that may not be extended are tracked by their `id`."""

    def __init__(self, text: str, source: str) -> None:
        self.text = text
        self.source = source
        self.offset = 0
        self.root: Table = {}
        self.named: set[int] = set()  # opened by a header, which may happen only once
        self.dotted: set[int] = set()  # created by a dotted key, so no header may open them
        self.closed: set[int] = set()  # inline tables and arrays, which cannot be extended
        self.table_path: tuple[str, ...] = ()
        self.values: dict[tuple[str, ...], Span] = {}

    def document(self) -> Document:
        if self.text.startswith("\ufeff"):
            self._fail("the file starts with a byte order mark (U+FEFF), which some programs reject. Remove it")
        table = self.root
        header = -1
        while self.offset < len(self.text):
            start = self.offset
            self._skip(BLANK)
            if self.text.startswith("[", self.offset):
                header = start if header < 0 else header
                table = self._header()
            elif not self._at_end_of_line():
                self._pair(table, self.table_path, depth=len(self.table_path))
            self._end_of_line()
        return Document(self.text, self.root, self.values, len(self.text) if header < 0 else header)

    def _fail(self, problem: str, position: int | None = None) -> NoReturn:
        """The problem must quote no value: it may be a password."""
        line = self.text.count("\n", 0, self.offset if position is None else position) + 1
        if not is_utf8(self.text[self.offset : self.offset + 1]):
            problem = "invalid UTF-8. Save the file as UTF-8"
        raise Refused(f"{self.source} line {line}: {problem}.")

    # Lines

    def _skip(self, pattern: re.Pattern[str]) -> None:
        match = pattern.match(self.text, self.offset)
        self.offset = match.end() if match else self.offset

    def _at_end_of_line(self) -> bool:
        return (
            self.offset >= len(self.text)
            or self.text[self.offset] in "#\n"
            or self.text.startswith("\r\n", self.offset)
        )

    def _end_of_line(self) -> None:
        self._skip(BLANK)
        self._skip(COMMENT)
        if self.text.startswith("\r\n", self.offset):
            self.offset += 2
        elif self.text.startswith("\n", self.offset):
            self.offset += 1
        elif self.offset < len(self.text):
            self._fail("expected the end of the line")

    # Tables

    def _header(self) -> Table:
        is_array = self.text.startswith("[[", self.offset)
        self.offset += 2 if is_array else 1
        path = self._key(0)
        if not self.text.startswith("]]" if is_array else "]", self.offset):
            self._fail("unterminated table header")
        self.offset += 2 if is_array else 1
        self.table_path = path
        parent = self.root
        for word in path[:-1]:
            parent = self._descend(parent, word)
        return self._append_table(parent, path[-1]) if is_array else self._open_table(parent, path[-1])

    def _descend(self, table: Table, word: str) -> Table:
        """Return a subtable, creating it if necessary. For an array of tables, return the last one."""
        child = table.setdefault(word, {})
        if isinstance(child, list) and child and id(child) not in self.closed:
            child = child[-1]
        if not isinstance(child, dict) or id(child) in self.closed:
            self._fail(f"{word} is a value and cannot contain a table")
        return child

    def _open_table(self, parent: Table, word: str) -> Table:
        child = parent.setdefault(word, {})
        if not isinstance(child, dict) or any(id(child) in ids for ids in (self.named, self.dotted, self.closed)):
            self._fail(f"duplicate key {word!r}")
        self.named.add(id(child))
        return child

    def _append_table(self, parent: Table, word: str) -> Table:
        array = parent.setdefault(word, [])
        if not isinstance(array, list) or id(array) in self.closed:
            self._fail(f"duplicate key {word!r}")
        fresh: Table = {}
        array.append(fresh)
        self.named.add(id(fresh))
        return fresh

    # Keys and values

    def _key(self, depth: int) -> tuple[str, ...]:
        words: list[str] = []
        while True:
            self._check_depth(depth + len(words))
            self._skip(BLANK)
            bare = BARE.match(self.text, self.offset)
            if bare:
                words.append(bare.group())
                self.offset = bare.end()
            elif self.text.startswith(('"', "'"), self.offset) and not self.text.startswith(
                ('"""', "'''"), self.offset
            ):
                words.append(self._string())
            else:
                self._fail("expected a key")
            self._skip(BLANK)
            if not self.text.startswith(".", self.offset):
                return tuple(words)
            self.offset += 1

    def _pair(self, table: Table, prefix: tuple[str, ...], inline: bool = False, depth: int = 0) -> None:
        path = self._key(depth)
        if not self.text.startswith("=", self.offset):
            self._fail("expected = and a value after the key")
        for word in path[:-1]:
            if word not in table:
                table[word] = {}
                self.dotted.add(id(table[word]))
            child: Any = table[word]
            if not isinstance(child, dict) or id(child) not in self.dotted or id(child) in self.closed:
                self._fail(f"duplicate key {word!r}")
            table = child
        if path[-1] in table:
            self._fail(f"duplicate key {'.'.join(path)!r}")
        self.offset += 1
        self._skip(BLANK)
        start = self.offset
        table[path[-1]] = self._value(depth + len(path) - 1)
        if not inline:
            self.values[prefix + path] = (start, self.offset)

    def _check_depth(self, depth: int) -> None:
        if depth > MAX_DEPTH:
            self._fail(f"values are nested more than {MAX_DEPTH} levels deep")

    def _value(self, depth: int) -> Any:
        self._check_depth(depth)
        first = self.text[self.offset : self.offset + 1]
        if first in ('"', "'"):
            return self._string()
        if first == "[":
            return self._array(depth)
        if first == "{":
            return self._inline(depth)
        word = WORD.match(self.text, self.offset)
        if not word:
            self._fail("missing value")
        try:
            value = _scalar(word.group())
        except ValueError as error:
            self._fail(str(error))
        if value is None:
            self._fail("invalid or unsupported value (strings need quotes)")
        self.offset = word.end()
        return value

    def _string(self) -> str:
        start = self.offset
        quote = next(quote for quote in STRINGS if self.text.startswith(quote, start))
        match = STRINGS[quote].match(self.text, start)
        if not match:
            self._fail("unterminated string")
        self.offset = match.end()
        inside = match.group(1)
        if len(quote) == 3:
            inside = inside.replace("\r\n", "\n")
        if "\r" in inside:
            self._fail("bare carriage return in a string", start)
        return inside if "'" in quote else ESCAPE.sub(lambda word: self._escaped(word.group(), start), inside)

    def _escaped(self, word: str, position: int) -> str:
        if word[1] in " \t\r\n" and "\n" in word:
            return ""
        if word[1] in "uU" and len(word) > 2:
            code = int(f"0x{word[2:]}", 0)
            if code > 0x10FFFF or 0xD800 <= code <= 0xDFFF:
                self._fail(f"{word} is not a valid Unicode character", position)
            return chr(code)
        if word[1] not in ESCAPES:
            self._fail(f"invalid escape {word!r}", position)
        return ESCAPES[word[1]]

    def _array(self, depth: int) -> list[Any]:
        array: list[Any] = []
        self.closed.add(id(array))
        self.offset += 1
        while True:
            self._skip(ARRAY_SPACE)
            if self.text.startswith("]", self.offset):
                self.offset += 1
                return array
            array.append(self._value(depth + 1))
            self._skip(ARRAY_SPACE)
            if self.text.startswith(",", self.offset):
                self.offset += 1
            elif not self.text.startswith("]", self.offset):
                self._fail("expected a comma or ] in an array")

    def _inline(self, depth: int) -> Table:
        inline: Table = {}
        self.offset += 1
        self._skip(BLANK)
        while not self.text.startswith("}", self.offset):
            self._pair(inline, (), inline=True, depth=depth + 1)
            self._skip(BLANK)
            if self.text.startswith(",", self.offset):
                self.offset += 1
                self._skip(BLANK)
                if self.text.startswith("}", self.offset):
                    self._fail("trailing comma in an inline table")
            elif not self.text.startswith("}", self.offset):
                self._fail("expected a comma or } in an inline table, on the same line")
        self.offset += 1
        self.closed.update(id(table) for table in _tables(inline))
        return inline


def _tables(table: Table) -> list[Table]:
    """Return the table and all its subtables."""
    child = [inner for value in table.values() if isinstance(value, dict) for inner in _tables(value)]
    return [table, *child]


def _scalar(word: str) -> Any:
    """Return a boolean, integer or float, or None for any other word. Raises ValueError for a huge integer."""
    if word in ("true", "false"):
        return word == "true"
    if INTEGER.fullmatch(word):
        return parse_int(word.replace("_", ""))
    if PREFIXED_INTEGER.fullmatch(word):
        number = int(word.replace("_", ""), 0)
        if number >= NUMBER_BOUND:
            raise ValueError(f"a number has more than {MAX_DIGITS} digits")
        return number
    if FLOAT.fullmatch(word):
        return float(word.replace("_", ""))
    return None
