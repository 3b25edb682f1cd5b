# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Declare settings as fields, check settings against their fields, and convert module options to settings.

The wire form is the canonical form of settings: camelCase names and exact types, as in a signed spec.
"""

# Types are compared exactly, because a bool is an int to isinstance.
# pylint: disable=unidiomatic-typecheck

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import Any, NamedTuple

from ..errors import Refused
from ..formats.coercion import THOUSANDS, _fold, to_list

WORDS = {
    str: "a string",
    int: "an integer",
    bool: "true or false",
    list: "a list",
    dict: "a mapping",
    float: "a number",
}


class Field(NamedTuple):
    """One setting. A unit whose settings are a free mapping, such as sysctl, has one field with an empty wire name."""

    wire: str  # the name in a section
    option: str  # the name in the unit's module; empty if the module has no such option
    types: tuple[type, ...]  # the exact types allowed in wire form
    fields: tuple[Any, ...] = ()  # the Fields of a nested mapping, or of each mapping in a list
    choices: tuple[str, ...] = ()  # the values that the module accepts
    coerce: Callable[[Any], Any] | None = None  # replaces its type's coercion, or precedes that of its `fields`
    spec: Mapping[str, Any] = MappingProxyType({})  # overrides keys of the option's derived argument spec
    hint: Callable[[Any], str] | None = None  # returns a sentence on a value or list item of the wrong type, or ""


def is_free_mapping(fields: tuple[Field, ...]) -> bool:
    """Return whether the settings are one mapping with arbitrary keys."""
    return [field.wire for field in fields] == [""]


def strict(unit: str, fields: tuple[Field, ...], given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the settings if all names and types match the fields, at any depth. Raises Refused with every error."""
    errors = list(_field_errors(fields, given, "", "this unit"))
    if errors:
        raise Refused(f"{unit}: {' '.join(errors)}")
    return dict(given)


def _field_errors(fields: tuple[Field, ...], given: Mapping[str, Any], prefix: str, owner: str) -> Iterator[str]:
    """Yield one message for each error in a mapping. `prefix` is the mapping's path, such as "gpus[1]."."""
    by_name = {field.wire: field for field in fields}
    for name, value in given.items():
        if name not in by_name:
            yield f"Unknown key {prefix + str(name)!r}: {owner} accepts {', '.join(sorted(by_name)) or 'no keys'}."
            continue
        field = by_name[name]
        yield from _type_errors(prefix + name, value, field.types, field)
        if not field.fields:
            continue
        if isinstance(value, dict):
            yield from _field_errors(field.fields, value, f"{prefix}{name}.", name)
        elif isinstance(value, list):
            for index, item in enumerate(value):
                path = f"{prefix}{name}[{index}]"
                yield from _type_errors(path, item, (dict,), field)
                if isinstance(item, dict):
                    yield from _field_errors(field.fields, item, f"{path}.", name)


def _type_errors(path: str, value: Any, types: tuple[type, ...], field: Field) -> Iterator[str]:
    if type(value) not in types:
        expected = " or ".join(WORDS[kind] for kind in types)
        actual = "null" if value is None else f"{WORDS.get(type(value), 'a value')} ({value!r})"
        hint = f" {field.hint(value)}".rstrip() if field.hint else _type_hint(value, types)
        yield f"{path} must be {expected}, not {actual}.{hint}"


def _type_hint(value: Any, types: tuple[type, ...]) -> str:
    """Explain missing quotes and thousands separators, which are not obvious from the parsed value."""
    if types == (str,) and isinstance(value, float):
        return " Quote it, or YAML reads a number: 1.30 becomes 1.3, and 0000:17:00.0 becomes 1020.0."
    if types == (str,) and type(value) is int:
        return f' Quote it: "{value}".'
    if int in types and isinstance(value, str) and THOUSANDS.fullmatch(value.strip()):
        return " If the comma is a thousands separator, remove it. For a list, use brackets."
    return ""


def null_settings_error(unit: str) -> Refused:
    """Return the error for a unit whose settings are null, which usually comes from wrong indentation in YAML."""
    return Refused(f"{unit}: The settings are null. Use a mapping ({{}} for no settings), or fix the indentation.")


def wire_settings(fields: tuple[Field, ...], params: Mapping[str, Any]) -> dict[str, Any]:
    """Convert a module's options to settings in wire form. An option that is not given is left out."""
    if is_free_mapping(fields):
        return dict(params.get(fields[0].option) or {})
    return {
        field.wire: _wire_value(field, params[field.option]) for field in fields if params.get(field.option) is not None
    }


def _wire_value(field: Field, value: Any) -> Any:
    if field.fields and isinstance(value, list):
        return [_wire_suboptions(field.fields, item) for item in value]
    if field.fields and isinstance(value, dict):
        return _wire_suboptions(field.fields, value)
    is_single_number = {int, list} <= set(field.types) and len(value) == 1  # Ansible wraps a number in a list
    return value[0] if is_single_number else value


def _wire_suboptions(fields: tuple[Field, ...], given: Any) -> Any:
    """Keep unknown keys for the check to refuse: Ansible has not validated input from a signed spec or a file."""
    if not isinstance(given, Mapping):
        return given
    known = {field.option for field in fields}
    return {**{name: value for name, value in given.items() if name not in known}, **wire_settings(fields, given)}


# Building blocks for Field.coerce


def coerce_items(coerce: Callable[[Any], Any], value: Any) -> Any:
    """Coerce a value to a list, and then each of its items."""
    items = to_list(value)
    return [coerce(item) for item in items] if isinstance(items, list) else items


def match_choice(value: Any, choices: Iterable[str]) -> Any:
    """Return the choice that differs from the value only in case, hyphens and underscores, or else the value."""
    return next((choice for choice in choices if _fold(choice) == _fold(value)), value)


def without_nulls(mapping: Mapping[Any, Any]) -> dict[Any, Any]:
    """Return a copy of the mapping without its null values."""
    return {key: value for key, value in mapping.items() if value is not None}
