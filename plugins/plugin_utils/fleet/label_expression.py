# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse and evaluate label expressions, which select hosts by their labels.

The operators are ``or``, ``and`` and ``not``, in order of increasing precedence, with parentheses. A test is a key
alone (the label exists), a key with ``==``, ``!=``, ``<``, ``<=``, ``>`` or ``>=`` and a value, or a key with ``in``
or ``not in`` and a list such as ``[a, 'b c', 3]``. A value is a word, a quoted string or a number. A label is
compared numerically with a number, even if the label is a numeric string, and as text otherwise. If a label is
missing, only ``!=`` and ``not in`` are true.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping
from decimal import Decimal
from functools import lru_cache
from typing import Any, NamedTuple, Union

import yaml

MAX_LENGTH = 2048  # characters of an expression
MAX_NESTING = 32  # nested parentheses and nots
KEY = re.compile(r"[A-Za-z0-9][A-Za-z0-9._/-]*")
NUMBER = re.compile(r"-?[0-9]{1,30}(?:\.[0-9]{1,30})?")
RESERVED = ("and", "or", "not", "in")
ORDERINGS = ("<", "<=", ">", ">=")
TOKEN = re.compile(
    r"\s*(?:(?P<quoted>'[^']*'|\"[^\"]*\")|(?P<word>-?[A-Za-z0-9][A-Za-z0-9._/-]*)|(?P<sign>==|!=|<=|>=|[<>()\[\],]))"
)


class LabelTest(NamedTuple):
    """A test of one label. `operator` is "exists", "in", "not in" or a comparison."""

    key: str
    operator: str
    values: tuple[str | Decimal, ...] = ()


class Negated(NamedTuple):
    """A `not` expression."""

    inside: Expression


class Joined(NamedTuple):
    """Expressions joined by `word`, which is "and" or "or"."""

    word: str
    parts: tuple[Expression, ...]


Expression = Union[LabelTest, Negated, Joined]


class _Token(NamedTuple):
    """A token. `kind` is "quoted", "word", "sign" or "end", and `column` counts from 1."""

    kind: str
    text: str
    column: int


def parse(text: str) -> Expression:
    """Parse an expression. Raises ValueError with the position of a syntax error."""
    if len(text) > MAX_LENGTH:
        raise ValueError(f"The label expression has {len(text)} characters. Shorten it to {MAX_LENGTH}.")
    parser = _Parser(_tokenize(text))
    expression = parser.joined("or", MAX_NESTING)
    if parser.next.kind != "end":
        raise parser.syntax_error("'and', 'or' or the end")
    return expression


def matches(expression: Expression, labels: Mapping[str, Any]) -> bool:
    """Return whether a host's labels (strings, numbers and booleans) satisfy the expression.

    Raises ValueError if the answer depends on digits or words that YAML has dropped from an unquoted label.
    """
    if isinstance(expression, Negated):
        return not matches(expression.inside, labels)
    if isinstance(expression, Joined):
        results = (matches(part, labels) for part in expression.parts)
        return all(results) if expression.word == "and" else any(results)
    if expression.operator == "exists":
        return expression.key in labels
    is_negative = expression.operator in ("!=", "not in")
    if expression.key not in labels:
        return is_negative
    label = labels[expression.key]
    if expression.operator in ORDERINGS:
        return _compare(label, expression.operator, expression.values[0])
    if any(_equal(label, value) for value in expression.values):
        return not is_negative
    for value in expression.values:
        if isinstance(value, str) and not isinstance(label, str) and _unquoted(value) == label_text(label):
            raise ValueError(
                f"The label {expression.key} is {label_text(label)}, which is also how YAML reads an unquoted {value}. "
                f"Put the label in quotes, or compare it with {label_text(label)}."
            )
    return is_negative


def tested_keys(expression: Expression) -> frozenset[str]:
    """Return the keys of all labels in the expression."""
    if isinstance(expression, LabelTest):
        return frozenset((expression.key,))
    parts = expression.parts if isinstance(expression, Joined) else (expression.inside,)
    return frozenset().union(*map(tested_keys, parts))


def decide(expression: Expression, labels: Mapping[str, Any], unknown: Collection[str]) -> bool | frozenset[str]:
    """Return the result of `matches` if it does not depend on the `unknown` labels, and otherwise those it needs.

    The set is empty if only a test for which `matches` raises leaves the result open.
    """
    if isinstance(expression, Negated):
        inside = decide(expression.inside, labels, unknown)
        return not inside if isinstance(inside, bool) else inside
    if isinstance(expression, Joined):
        decisive = expression.word == "or"
        results = [decide(part, labels, unknown) for part in expression.parts]
        if any(result is decisive for result in results):
            return decisive
        needed = [result for result in results if isinstance(result, frozenset)]
        return frozenset().union(*needed) if needed else not decisive
    if expression.key in unknown:
        return frozenset((expression.key,))
    try:
        return matches(expression, labels)
    except ValueError:
        return frozenset()


def with_false_zeros(expression: Expression, keys: Collection[str]) -> Expression:
    """Return the expression with each of `keys` that stands alone false if its label is 0."""
    if isinstance(expression, Negated):
        return Negated(with_false_zeros(expression.inside, keys))
    if isinstance(expression, Joined):
        return Joined(expression.word, tuple(with_false_zeros(part, keys) for part in expression.parts))
    if expression.operator == "exists" and expression.key in keys:
        return LabelTest(expression.key, ">", (Decimal(0),))
    return expression


@lru_cache(maxsize=4096)
def _unquoted(text: str) -> str:
    """Return the text of the label that YAML makes of a word without quotes: 1.3 of 1.30, true of yes."""
    try:
        return label_text(yaml.safe_load(text)) if KEY.fullmatch(text) else text
    except (yaml.YAMLError, ValueError):
        return text


def label_text(label: Any) -> str:
    """Return a label as text, with booleans spelled as in JSON."""
    if isinstance(label, bool):
        return "true" if label else "false"
    return str(label)


def _number(label: Any) -> Decimal | None:
    """Return a label's numeric value, or None if it has none."""
    if isinstance(label, (int, float)) and not isinstance(label, bool):
        return Decimal(str(label))  # through its text, because a float cannot represent 0.1 exactly
    return Decimal(label) if isinstance(label, str) and NUMBER.fullmatch(label) else None


def _equal(label: Any, value: str | Decimal) -> bool:
    return _number(label) == value if isinstance(value, Decimal) else label_text(label) == value


def _compare(label: Any, operator: str, value: str | Decimal) -> bool:
    number = _number(label)
    if number is None or not isinstance(value, Decimal):
        return False
    return {"<": number < value, "<=": number <= value, ">": number > value, ">=": number >= value}[operator]


def _tokenize(text: str) -> list[_Token]:
    tokens: list[_Token] = []
    index = 0
    while text[index:].strip():
        match = TOKEN.match(text, index)
        if match is None or match.lastgroup is None:
            begins = index + len(text[index:]) - len(text[index:].lstrip())
            what = "unclosed quote" if text[begins] in "'\"" else f"unexpected {text[begins]!r}"
            raise ValueError(f"Invalid label expression at character {begins + 1}: {what}.")
        tokens.append(_Token(match.lastgroup, match[match.lastgroup], match.start(match.lastgroup) + 1))
        index = match.end()
    return [*tokens, _Token("end", "", len(text) + 1)]


class _Parser:
    """A recursive-descent parser, with one method for each level of the grammar."""

    def __init__(self, tokens: list[_Token]) -> None:
        self._tokens = tokens
        self._position = 0

    @property
    def next(self) -> _Token:
        return self._tokens[self._position]

    def accept(self, text: str) -> bool:
        """Consume the next token if it is this word or sign, and return whether it was."""
        taken = self.next.kind != "quoted" and self.next.text == text
        self._position += taken
        return taken

    def syntax_error(self, wanted: str) -> ValueError:
        token = self.next
        found = "the end" if token.kind == "end" else repr(token.text)
        return ValueError(f"Invalid label expression at character {token.column}: expected {wanted}, got {found}.")

    def joined(self, word: str, levels: int) -> Expression:
        """Parse operands joined by `word`. The operands of `or` are `and` expressions."""
        parts = [self._part(word, levels)]
        while self.accept(word):
            parts.append(self._part(word, levels))
        return parts[0] if len(parts) == 1 else Joined(word, tuple(parts))

    def _part(self, word: str, levels: int) -> Expression:
        return self.joined("and", levels) if word == "or" else self._single(levels)

    def _single(self, levels: int) -> Expression:
        if levels < 0:
            raise ValueError(
                f"The label expression is nested deeper than {MAX_NESTING} levels at character {self.next.column}. "
                "Simplify it."
            )
        if self.accept("not"):
            return Negated(self._single(levels - 1))
        if self.accept("("):
            inside = self.joined("or", levels - 1)
            if not self.accept(")"):
                raise self.syntax_error("'and', 'or' or ')'")
            return inside
        return self._test()

    def _test(self) -> LabelTest:
        token = self.next
        if token.kind != "word" or token.text in RESERVED or not KEY.fullmatch(token.text):
            raise self.syntax_error("a label key, 'not' or '('")
        self._position += 1
        for operator in ("==", "!="):
            if self.accept(operator):
                return LabelTest(token.text, operator, (self._value(),))
        for operator in ORDERINGS:
            if self.accept(operator):
                if self.next.kind != "word" or not NUMBER.fullmatch(self.next.text):
                    raise self.syntax_error("a number")
                return LabelTest(token.text, operator, (self._value(),))
        if self.accept("in"):
            return LabelTest(token.text, "in", self._list())
        if self.accept("not"):
            if not self.accept("in"):
                raise self.syntax_error("'in'")
            return LabelTest(token.text, "not in", self._list())
        return LabelTest(token.text, "exists")

    def _list(self) -> tuple[str | Decimal, ...]:
        if not self.accept("["):
            raise self.syntax_error("a list such as [a, 'b', 3]")
        values = [self._value()]
        while self.accept(","):
            values.append(self._value())
        if not self.accept("]"):
            raise self.syntax_error("',' or ']'")
        return tuple(values)

    def _value(self) -> str | Decimal:
        token = self.next
        if token.kind == "quoted":
            self._position += 1
            return token.text[1:-1]
        number = _number(token.text)
        if token.kind != "word" or token.text in RESERVED or (number is None and token.text.startswith("-")):
            raise self.syntax_error("a value")
        self._position += 1
        return token.text if number is None else number
