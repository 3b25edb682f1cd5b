# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the settings that an input removes explicitly. The host removes those whichever writer set them.

A removal is a part of a unit's settings in wire spelling. It has null for a key, or the value that a layer replaced.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from ...module_utils.engine.unit_names import ORDER
from ...module_utils.formats.coercion import _from_json, normalize_keys
from ...module_utils.units.normalize import merge_units, normalize_unit_name
from ...module_utils.units.settings import fields_of

Units = Mapping[Any, Any]
Part = dict[str, Any]


def nulled_settings(units: Any) -> dict[str, list[Part]]:
    """Return the removals that the nulls in these units or overrides ask for. Raises Refused."""
    if not isinstance(units, Mapping):
        return {}
    removals = {}
    for name, settings in units.items():
        if not _has_null(_from_json(settings)):  # which spares the import of the unit
            continue
        unit = normalize_unit_name(name)
        if unit in ORDER and (part := _nulls(unit, with_wire_keys(unit, settings))):
            removals[unit] = [part]
    return removals


def removed_by_layers(units: Units, layers: Sequence[Units]) -> Iterator[tuple[str, Part]]:
    """Yield each removal of these layers with its unit: their nulls, and the values they replace. Raises Refused."""
    before = merge_units(units, {})
    for layer in layers:
        after = merge_units(before, layer)
        for unit, parts in nulled_settings(layer).items():
            yield unit, parts[0]
        for unit in layer:
            if part := _replaced(before.get(unit), after.get(unit)):
                yield unit, part
        before = after


def with_wire_keys(unit: str, settings: Any) -> dict[Any, Any]:
    """Return a unit's settings under their wire names, with their nulls, or {} for a word. Raises Refused."""
    settings = _from_json(settings)
    if not isinstance(settings, Mapping):
        return {}
    return normalize_keys(settings, (field.wire for field in fields_of(unit)), unit)


def _has_null(settings: Any) -> bool:
    return isinstance(settings, Mapping) and any(value is None or _has_null(value) for value in settings.values())


def _nulls(unit: str, settings: Mapping[Any, Any]) -> Part:
    """A null within a mapping counts only where the setting is one, and not in the mapping form of a list."""
    mappings = {field.wire for field in fields_of(unit) if dict in field.types}
    part: Part = {}
    for key, value in settings.items():
        if value is None:
            part[key] = None
        elif key in mappings and _has_null(value):
            part[key] = {name: None for name, item in value.items() if item is None}
    return {key: nulls for key, nulls in part.items() if nulls != {}}


def _replaced(before: Any, after: Any) -> Part:
    if not isinstance(before, Mapping) or not isinstance(after, Mapping):
        return {}
    return {key: old for key, old in before.items() if isinstance(old, (list, str)) and after.get(key, old) != old}
