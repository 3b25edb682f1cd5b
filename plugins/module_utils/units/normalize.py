# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Turn settings as people and Ansible write them into the canonical form that the strict checks take.

Inventories, surveys and Jinja produce strings and nulls, and NVIDIA's tools have their own names for some values. The
role, the modules, the FleetConfig and the CLI all pass their input through here. Signed bodies and the wire form
do not.

Nothing here validates. A value that is unknown or ambiguous comes back unchanged, so that the unit's check refuses it
with the user's own text. The only errors raised are for a key that is spelled in two ways and for null settings.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from ..engine.settings import Field, coerce_items, is_free_mapping, match_choice, null_settings_error, without_nulls
from ..engine.unit_names import ORDER
from ..formats.coercion import _from_json, normalize_keys, to_bool, to_int, to_text
from .settings import fields_of, settings_module

COERCION_BY_TYPE: dict[type, Callable[[Any], Any]] = {
    str: to_text,
    int: to_int,
    bool: to_bool,
    list: partial(coerce_items, to_text),
    dict: _from_json,
}


def normalize_unit_name(name: Any) -> Any:
    """Return k8s_join and k8sJoin as k8s-join."""
    return match_choice(name, ORDER)


def normalize_section_options(options: Mapping[str, Any]) -> dict[str, Any]:
    """Normalize the units and unit names among the options of a whole-host run. Raises Refused."""
    names = {key: [normalize_unit_name(name) for name in options[key]] for key in ("only", "known") if options[key]}
    return {**options, **names, "units": options["units"] and normalize_units(options["units"])}


def normalize_units(units: Mapping[Any, Any]) -> dict[Any, Any]:
    """Normalize a section: its unit names, and each unit's settings. Raises Refused.

    Null settings stay null, so that the host refuses that unit, unless its defaults switch something on. An unknown
    unit name may be a setting that lost its indentation, so beside one they stay null for every unit.
    """
    section = normalize_keys(units, ORDER)
    all_known = all(unit in ORDER for unit in section)
    nulls = [unit for unit in ORDER if unit in section and section[unit] is None]
    refused = [unit for unit in nulls if not (all_known and _null_means_defaults(unit))]
    return {unit: None if unit in refused else normalize_settings(unit, given) for unit, given in section.items()}


def normalize_settings(unit: Any, settings: Any) -> Any:
    """Normalize one unit's settings. A null setting counts as not given. Raises Refused.

    Null settings mean {} only if the unit's defaults switch something on. For any other unit {} removes its files.
    """
    if settings is None and unit in ORDER and not _null_means_defaults(unit):
        raise null_settings_error(unit)
    settings = {} if settings is None else _from_json(settings)
    if unit not in ORDER or not isinstance(settings, Mapping):
        return settings
    fields = fields_of(unit)
    if is_free_mapping(fields):  # the keys are the kernel's, and any scalar is a value
        return without_nulls(settings)
    return _normalize_fields(settings, fields, unit)


def merge_units(units: Mapping[Any, Any], overrides: Mapping[Any, Any]) -> dict[Any, Any]:
    """Merge overrides over a section and normalize the result. Raises Refused.

    Mappings are merged, any other value replaces the old one, and null removes a key or a unit.
    """
    merged = normalize_units(units)
    for unit, given in normalize_keys(overrides, ORDER).items():
        changes = _from_json(given)
        if changes is None and unit in ORDER:
            merged.pop(unit, None)
        elif merged.get(unit, {}) is None:
            continue  # the overrides alone would replace the settings that are missing, so the unit stays refused
        elif isinstance(changes, Mapping) and isinstance(merged.setdefault(unit, {}), Mapping):
            renamed = normalize_keys(changes, (field.wire for field in fields_of(unit)), unit)
            values = {key: _merge_value(merged[unit].get(key), value) for key, value in renamed.items()}
            merged[unit] = normalize_settings(unit, {**merged[unit], **values})
        else:
            merged[unit] = normalize_settings(unit, changes)
    return merged


def _null_means_defaults(unit: str) -> bool:
    return getattr(settings_module(unit), "NULL_MEANS_DEFAULTS", False)


def _merge_value(old: Any, new: Any) -> Any:
    """Merge one setting. No setting nests mappings more deeply than this."""
    if not isinstance(new, Mapping):
        return new
    return without_nulls({**old, **new} if isinstance(old, Mapping) else new)


def _normalize_fields(given: Mapping[Any, Any], fields: tuple[Field, ...], where: str) -> dict[Any, Any]:
    by_name = {field.wire: field for field in fields}
    values = {
        name: _normalize_value(value, by_name[name], where) if name in by_name and value is not None else value
        for name, value in normalize_keys(given, by_name, where).items()
    }
    return {name: value for name, value in values.items() if value is not None or name not in by_name}


def _normalize_value(value: Any, field: Field, where: str) -> Any:
    if not field.fields:
        return (field.coerce or COERCION_BY_TYPE[field.types[0]])(value)

    def nested(item: Any) -> Any:
        return _normalize_fields(item, field.fields, f"{where}: {field.wire}") if isinstance(item, Mapping) else item

    value = field.coerce(value) if field.coerce else value
    return coerce_items(nested, value) if list in field.types else nested(value)
