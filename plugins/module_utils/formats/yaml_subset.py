# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The YAML subset of CDI specs and kubeconfigs: block mappings and lists, comments, and values that fit on one line.

Anything ambiguous, and the rest of YAML (multi-line values, anchors, tags, several documents), is refused.
"""

from __future__ import annotations

import json
import re
from typing import Any, NamedTuple, NoReturn

from ..errors import Refused
from ..limits import parse_int
from .text import is_utf8

DOUBLE = re.compile(r'"(?:[^"\\]|\\.)*"')
SINGLE = re.compile(r"'(?:[^']|'')*'")
# A plain scalar does not begin with an indicator, and ends at ": " or " #".
PLAIN = re.compile(r"(?:[A-Za-z0-9_/.(<$^+~]|-(?=[^\s]))(?:[^\s:#]|:(?=\S)|(?<=\S)#|[ ]+(?=[^\s#]))*")
FLOW_PLAIN = re.compile(r"(?:[^\s,\[\]{}:#?]|:(?=[^\s,\[\]{}])| +(?=[^\s,\[\]{}:#]))+")
COMMENT = re.compile(r"(?: +#.*)?")
INTEGER = re.compile(r"0|-?[1-9][0-9]*")
# Plain scalars that YAML 1.1 or 1.2 parsers do not read as strings, or on which they disagree.
AMBIGUOUS = re.compile(
    r"[-+.]?[0-9][0-9_,]*(?:\.[0-9_]*)?(?:[eE][-+]?[0-9]*)?|[-+]?[0-9_.:]*(?:[eE][0-9]*)?|0[xob][0-9a-fA-F_]*"
    r"|[-+]?[0-9][0-9_]*(?::[0-9_.]+)+|[-+]?\.(?:inf|nan)|[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}(?:[Tt ].*)?"
    r"|y|n|yes|no|on|off|true|false|null|~|=|<<",
    re.IGNORECASE,
)
VERSION = re.compile(r"[0-9]+(?:\.[0-9]+){2,}")  # every parser reads 0.5.0 as a string
WORDS = {"true": True, "false": False, "null": None, "~": None}
ESCAPES = re.compile(r'\\(?:["\\/bfnrt]|u(?![dD][89a-fA-F])[0-9a-fA-F]{4}|.)')  # a surrogate is not a valid \u escape
MAX_DEPTH = 40
MAX_KEY = 1024  # characters: YAML's own limit for a key without `?`


class Line(NamedTuple):
    """A non-empty line: its number, its indentation and its stripped text."""

    number: int
    indent: int
    text: str


def parse_json_or_yaml(text: str, source: str) -> Any:
    """Parse a file that may be either, with or without a byte order mark.

    Raises ValueError or RecursionError for invalid JSON, and Refused for invalid YAML.
    """
    text = text.removeprefix("\ufeff")
    return json.loads(text) if text.lstrip().startswith(("{", "[")) else parse(text, source)


def parse(text: str, source: str) -> Any:
    """Return the value of a document. Raises Refused, naming the file `source` and the line, for anything else."""
    return _Reader(text, source).document()


def _token(text: str, plain: re.Pattern[str], offset: int = 0) -> re.Match[str] | None:
    return {'"': DOUBLE, "'": SINGLE}.get(text[offset : offset + 1], plain).match(text, offset)


def _skip_spaces(text: str, offset: int) -> int:
    while text.startswith(" ", offset):
        offset += 1
    return offset


class _Reader:
    def __init__(self, text: str, source: str) -> None:
        self.source = source
        self.index = 0
        self.lines: list[Line] = []
        started = False
        for number, raw in enumerate(text.split("\n"), 1):
            line = raw.rstrip(" \r")
            bare = line.lstrip(" ")
            is_start = line.startswith("---") and COMMENT.fullmatch(line, 3) and line.isprintable()
            if is_start and not (started or self.lines):
                started = True
                continue
            if line.startswith("--- "):
                self._fail(number, "content after ---")
            if bare and not bare.startswith("#"):
                self.lines.append(Line(number, len(line) - len(bare), bare))
            if not (line.replace("\t", " ") if bare.startswith("#") else line).isprintable():
                self._fail(number, "unexpected tab or control character" if is_utf8(line) else "invalid UTF-8")

    def _fail(self, number: int, problem: str) -> NoReturn:
        """The problem must quote no value: it may be a password."""
        raise Refused(
            f"{self.source} line {number}: {problem}. Correct the file, or regenerate it if nvidia-ctk wrote it."
        )

    def document(self) -> Any:
        if not self.lines:
            self._fail(1, "the document is empty")
        value = self._block(self.lines[0].indent, 0)
        if self.index < len(self.lines):
            self._fail(self.lines[self.index].number, "unexpected text or indentation")
        return value

    def _block(self, indent: int, depth: int) -> Any:
        line = self.lines[self.index]
        if depth > MAX_DEPTH:
            self._fail(line.number, f"values are nested more than {MAX_DEPTH} levels deep")
        if line.text == "-" or line.text.startswith("- "):
            return self._list(indent, depth)
        return self._mapping(indent, depth)

    def _list(self, indent: int, depth: int) -> list[Any]:
        items: list[Any] = []
        while self.index < len(self.lines):
            line = self.lines[self.index]
            if line.indent != indent or not (line.text == "-" or line.text.startswith("- ")):
                break
            rest = line.text[1:].lstrip(" ")
            if not rest:
                self._fail(line.number, "empty list item")
            inner = indent + len(line.text) - len(rest)
            if rest.startswith("- ") or self._pair(rest) is not None:
                self.lines[self.index] = Line(line.number, inner, rest)
                items.append(self._block(inner, depth + 1))
            else:
                self.index += 1
                items.append(self._value(rest, line.number))
        return items

    def _mapping(self, indent: int, depth: int) -> dict[str, Any]:
        mapping: dict[str, Any] = {}
        while self.index < len(self.lines) and self.lines[self.index].indent == indent:
            line = self.lines[self.index]
            pair = self._pair(line.text)
            if pair is None:
                self._fail(line.number, "expected 'key: value'")
            key = self._scalar(pair[0], line.number)
            rest = pair[1]
            if not isinstance(key, str) or key in mapping:
                self._fail(line.number, f"duplicate or non-string key {pair[0]}")
            self.index += 1
            is_below = not rest or rest.startswith("#")
            mapping[key] = self._nested_value(line, depth) if is_below else self._value(rest, line.number)
        return mapping

    def _nested_value(self, key_line: Line, depth: int) -> Any:
        """Parse the block under a key, or return None if it is empty. A list may start in the key's own column."""
        following = self.lines[self.index] if self.index < len(self.lines) else None
        if following is None or following.indent < key_line.indent:
            return None
        if following.indent > key_line.indent:
            return self._block(following.indent, depth + 1)
        return self._list(following.indent, depth + 1) if following.text.startswith("- ") else None

    def _pair(self, text: str) -> tuple[str, str] | None:
        """Split `key: rest` into its two parts, or return None if the text has another form."""
        key = _token(text, PLAIN)
        rest = text[key.end() :] if key else ""
        if key is None or key.end() > MAX_KEY or not (rest == ":" or rest.startswith(": ")):
            return None
        return key.group(), rest[1:].strip(" ")

    def _value(self, text: str, number: int) -> Any:
        """Parse the rest of a line: one value, then at most a comment."""
        value, end = self._inline(text, 0, number, 0)
        if not COMMENT.fullmatch(text, end):
            self._fail(number, "unexpected text after a value")
        return value

    def _inline(self, text: str, start: int, number: int, depth: int) -> tuple[Any, int]:
        """Parse the scalar or flow collection at `start`; return it and the position after it."""
        close = {"[": "]", "{": "}"}.get(text[start : start + 1])
        if close is None or depth > MAX_DEPTH:
            token = _token(text, FLOW_PLAIN if depth else PLAIN, start)
            if token is None:
                self._fail(number, "expected a value on one line")
            return self._scalar(token.group(), number), token.end()
        items: list[Any] = []
        pairs: dict[str, Any] = {}
        offset = _skip_spaces(text, start + 1)
        while not text.startswith(close, offset):
            item, end = self._inline(text, offset, number, depth + 1)
            if close == "]":
                items.append(item)
            elif isinstance(item, str) and item not in pairs and text.startswith(": ", end) and end - offset <= MAX_KEY:
                pairs[item], end = self._inline(text, _skip_spaces(text, end + 2), number, depth + 1)
            else:
                self._fail(number, "a mapping has an invalid or duplicate key")
            offset = _skip_spaces(text, end)
            if not text.startswith((",", close), offset):
                self._fail(number, f"expected a comma or {close}")
            offset = _skip_spaces(text, offset + text.startswith(",", offset))
        return items if close == "]" else pairs, offset + 1

    def _scalar(self, text: str, number: int) -> Any:
        if DOUBLE.fullmatch(text):
            return self._quoted(text, number)
        if SINGLE.fullmatch(text):
            return text[1:-1].replace("''", "'")
        if INTEGER.fullmatch(text):
            try:
                return parse_int(text)
            except ValueError as error:
                self._fail(number, str(error))
        if text in WORDS:
            return WORDS[text]
        if not PLAIN.fullmatch(text) or (AMBIGUOUS.fullmatch(text) and not VERSION.fullmatch(text)):
            self._fail(number, "a value is ambiguous or needs quotes")
        return text

    def _quoted(self, text: str, number: int) -> str:
        if all(len(word) > 2 or word[1] in '"\\/bfnrt' for word in ESCAPES.findall(text)):
            try:
                return str(json.loads(text))
            except ValueError:
                pass
        return self._fail(number, "unsupported escape")
