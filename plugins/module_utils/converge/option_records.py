# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Derive from a record of options (see options.py) its argument spec."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import cache
from typing import Annotated, Any, Literal, NamedTuple, TypeVar, Union, get_args, get_origin, get_type_hints

ORIGIN = "origin"  # the one field that is no option
JSON_TYPES: dict[Any, type] = {Mapping: dict, Sequence: list, Literal: str}


class Option(NamedTuple):
    """The facts about an option that its type does not give, for use with `Annotated`."""

    local: bool = False  # it is never sent to the helper
    private: bool = False  # only the collection's own actions set it
    spec: Mapping[str, Any] = {}  # further keys of its argument spec


class Declared(NamedTuple):
    """An option's type as JSON has it, its default, and its entry in a module's argument spec."""

    kind: type
    default: Any
    spec: dict[str, Any]
    local: bool
    private: bool


Record = TypeVar("Record", bound=NamedTuple)


@cache
def declared(record: Any) -> dict[str, Declared]:
    """Return the options of a record's class by name."""
    hints = get_type_hints(record, include_extras=True)
    return {name: _declare(hint, record._field_defaults[name]) for name, hint in hints.items() if name != ORIGIN}


def _declare(hint: Any, default: Any) -> Declared:
    hint, option = get_args(hint) if get_origin(hint) is Annotated else (hint, Option())
    if get_origin(hint) is Union:  # with None
        hint = get_args(hint)[0]
    kind = _json_type(hint)
    spec: dict[str, Any] = {"type": kind.__name__}
    if kind is list:
        spec["elements"] = _json_type(get_args(hint)[0]).__name__
    if get_origin(hint) is Literal:
        spec["choices"] = list(get_args(hint))
    if default is not None:
        spec["default"] = default
    return Declared(kind, default, {**spec, **option.spec}, option.local, option.private)


def _json_type(hint: Any) -> type:
    return JSON_TYPES.get(get_origin(hint)) or hint


def argument_spec(record: type[Record], *, private: bool = False) -> dict[str, Any]:
    """Return the argument spec of the documented options, or of the private ones."""
    return {name: option.spec for name, option in declared(record).items() if option.private == private}


def from_params(record: Callable[..., Record], params: Mapping[str, Any]) -> Record:
    """Return the record for the validated parameters of a module or request. They cannot set the origin."""
    return record(**{name: params[name] for name in declared(record).keys() & params.keys()})
