# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse untrusted JSON: reject anything ambiguous, and keep the work proportional to the size of the input."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Sequence
from typing import Any, NoReturn

from ..limits import MAX_DEPTH, MAX_DIGITS, limit_error, parse_int
from .text import printable, shorten

MAX_EXCERPT = 80  # characters of untrusted text in a message


def parse(data: bytes) -> Any:
    """Return the value of a request or a signed body, which must be plain UTF-8. Raises ValueError as `loads` does."""
    return loads(data.decode("utf-8"))


def loads(document: str | bytes) -> Any:
    """Return the value of a JSON text. It is within the limits of limits.py, so it is safe to recurse over.

    Bytes may be in any encoding that `json` reads. Raises ValueError, with a clause for a message, for a duplicate
    key, trailing data, NaN, a huge number, a lone surrogate or nesting that is too deep.
    """
    try:
        value = json.loads(
            document,
            object_pairs_hook=unique_keys,
            parse_constant=reject_constant,
            parse_int=parse_int,
            parse_float=_parse_float,
        )
    except RecursionError:
        raise ValueError(f"it is nested too deeply, more than {MAX_DEPTH} levels") from None
    except ValueError as cause:
        raise ValueError(excerpt(str(cause))) from None
    if error := limit_error(value):
        raise ValueError(error)
    try:
        json.dumps(value, ensure_ascii=False).encode("utf-8")
    except UnicodeEncodeError:
        raise ValueError("it has an unpaired Unicode surrogate, which UTF-8 cannot encode") from None
    return value


def excerpt(text: str) -> str:
    """Return untrusted text shortened and made printable, for use in a message."""
    return shorten(printable(text[: MAX_EXCERPT + 1]), MAX_EXCERPT)


def reject_constant(word: str) -> NoReturn:
    """Reject NaN and Infinity. This is a `parse_constant` hook for `json.loads`."""
    raise ValueError(f"{word} is not a valid number")


def _parse_float(digits: str) -> float:
    if len(digits) > MAX_DIGITS or abs(float(digits)) == float("inf"):
        raise ValueError("a number is too large or has too many digits")
    return float(digits)


def unique_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Reject duplicate keys. This is an `object_pairs_hook` for `json.loads`."""
    mapping = dict(pairs)
    if len(mapping) != len(pairs):
        raise ValueError(f"duplicate key {', '.join(duplicates([name for name, _value in pairs]))}")
    return mapping


def duplicates(names: Sequence[str]) -> list[str]:
    """Return the sorted names that occur more than once, without the quadratic time of comparing pairs."""
    return sorted(name for name, count in Counter(names).items() if count > 1)
