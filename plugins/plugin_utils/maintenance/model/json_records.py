# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Rebuild typed records from the JSON in which the workers of a run share them."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import is_dataclass
from enum import EnumMeta
from functools import cache
from typing import Any, TypeVar, cast, get_args, get_origin, get_type_hints

Record = TypeVar("Record")
_field_types = cache(get_type_hints)


def from_json(kind: type[Record], value: Any) -> Record:
    """Return a NamedTuple from its list or a dataclass from its dictionary, with the records and enums in it."""
    types = _field_types(cast("type", kind))
    named = value if isinstance(value, dict) else dict(zip(types, value))
    return kind(**{name: _decode(types[name], item) for name, item in named.items()})


def _decode(kind: Any, value: Any) -> Any:
    if value is None:
        return None
    arguments = get_args(kind)
    if type(None) in arguments:
        return _decode(arguments[0], value)
    if _is_record(kind):
        return from_json(kind, value)
    if get_origin(kind) in (dict, Mapping) and _is_record(arguments[1]):
        return {key: from_json(arguments[1], item) for key, item in value.items()}
    return kind(value) if isinstance(kind, EnumMeta) else value


def _is_record(kind: Any) -> bool:
    return hasattr(kind, "_fields") or is_dataclass(kind)
