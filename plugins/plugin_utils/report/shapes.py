# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Coerce untrusted results from hosts to an expected shape.

A shape is TEXT, NUMBER (an integer of at most 64 bits), BOOLEAN, one of the classes below, or a mapping from keys to
shapes. The result for a mapping has exactly those keys.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

TEXT = "text"
NUMBER = "number"
BOOLEAN = "truth"
TOO_LARGE = 1 << 64  # exceeds any count on a host; a much larger number would overflow a diagram's floats


class Maybe(NamedTuple):
    """A value, or None if it does not fit."""

    shape: Any


class Each(NamedTuple):
    """A list, without the entries that do not fit."""

    shape: Any


class All(NamedTuple):
    """A list that fits only if every entry does, because a shorter one would mean something else."""

    shape: Any


class ByName(NamedTuple):
    """A mapping with sorted string keys, without the values that do not fit."""

    shape: Any


class ShapeError(ValueError):
    """The value does not fit the shape."""


def fit(value: Any, shape: Any) -> Any:
    """Return the value in that shape, in built-in types. Raises ShapeError."""
    if isinstance(shape, Maybe):
        return maybe(value, shape.shape)
    if isinstance(shape, Each):
        return [fitted for each in _list(value) for fitted in _try_fit(each, shape.shape)]
    if isinstance(shape, All):
        return [fit(each, shape.shape) for each in _list(value)]
    if isinstance(shape, ByName):
        pairs = ((text(name), each) for name, each in sorted(_mapping(value).items(), key=_name))
        return {name: fitted for name, each in pairs for fitted in _try_fit(each, shape.shape)}
    if isinstance(shape, Mapping):
        mapping = _mapping(value)
        return {key: fit(mapping.get(key), each) for key, each in shape.items()}
    return _scalar(value, shape)


def maybe(value: Any, shape: Any) -> Any:
    """Return the value in that shape, or None if it does not fit."""
    fitted = () if value is None else _try_fit(value, shape)
    return fitted[0] if fitted else None


def text(value: Any) -> str:
    """Return a value as text that can be encoded as UTF-8. Surrogates become replacement characters."""
    return "" if value is None else re.sub("[\ud800-\udfff]", "\ufffd", str(value))


def _try_fit(value: Any, shape: Any) -> tuple[Any, ...]:
    try:
        return (fit(value, shape),)
    except ShapeError:
        return ()


def _scalar(value: Any, shape: str) -> Any:
    if shape == TEXT and isinstance(value, str):
        return text(value)
    if shape == NUMBER and isinstance(value, int) and not isinstance(value, bool) and abs(value) < TOO_LARGE:
        return int(value)
    if shape == BOOLEAN and isinstance(value, bool):
        return bool(value)
    raise ShapeError


def _list(value: Any) -> list[Any]:
    if not isinstance(value, (list, tuple)):
        raise ShapeError
    return list(value)


def _mapping(value: Any) -> Mapping[Any, Any]:
    if not isinstance(value, Mapping):
        raise ShapeError
    return value


def _name(pair: tuple[Any, Any]) -> str:
    return text(pair[0])
