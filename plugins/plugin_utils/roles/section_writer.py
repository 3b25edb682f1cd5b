# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The options that tell a host whose its section is, and which settings the section removes explicitly."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from ...module_utils.engine.unit_names import ORDER
from ...module_utils.errors import Refused
from ...module_utils.units.normalize import merge_units
from ..node_spec.source import read_node_spec
from ..templates import is_plain
from ..variables import UNSET, InvalidVariable, Variables
from .removed_settings import Part, nulled_settings, removed_by_layers, with_wire_keys
from .units import UNITS, WIRE_UNITS, Layers, has_signed_spec, read_layers, read_units_below_layers
from .writers import Origins, Writer

OPTIONS = ("writer", "writer_name", "overridden_units", "overridden_by", "removed_settings")


def section_writer(variables: Variables, is_shipped: bool, with_removals: bool = True) -> dict[str, Any]:
    """Return those of OPTIONS that apply. Without them, a host takes the section for a task's.

    `is_shipped`: only the shipped playbooks run the task. Raises InvalidVariable.
    """
    if read_node_spec(variables):
        return {}
    origins = Origins(variables, is_shipped)
    writer = origins.writer_of(UNITS, WIRE_UNITS)
    is_fleets = writer.is_inventory and has_fleet_units(variables)
    options: dict[str, Any] = {}
    if writer.is_inventory:
        options["writer"] = "fleet" if is_fleets else "inventory"
    if has_signed_spec(variables):
        return options
    if writer.name:
        options["writer_name"] = writer.name

    layers = read_layers(variables)
    others = _other_writers(origins, writer, layers)
    origins.warn_of_ignored_name([writer, *others.values()], WIRE_UNITS if WIRE_UNITS in variables.values else UNITS)
    try:
        if others:
            options["overridden_units"] = _settings_of_layers(others, layers)
        if with_removals and (removals := _removed_settings(variables, layers, is_fleets)):
            options["removed_settings"] = removals
    except Refused as error:
        raise InvalidVariable(f"Invalid units: {error.message}") from None
    names = {other.name for other in others.values()}
    if len(names) == 1 and "" not in names:
        options["overridden_by"] = names.pop()
    return options


def has_fleet_units(variables: Variables) -> bool:
    """Return whether a FleetConfig renders the host's units."""
    values = variables.values
    return "bcd_pool_config" in values and "host_units" in str(values.get(UNITS)) and WIRE_UNITS not in values


def _other_writers(origins: Origins, writer: Writer, layers: Layers) -> dict[str, Writer]:
    """Return the writer of each layer from the other side.

    An inventory without units has no run that would remove a deleted override, so a named call owns those too.
    """
    if writer.name and not writer.is_inventory and not origins.inventory_has(UNITS, WIRE_UNITS):
        return {}
    writers = {name: origins.writer_of(name) for name in layers}
    return {name: other for name, other in writers.items() if other.is_inventory != writer.is_inventory}


def _settings_of_layers(names: Collection[str], layers: Layers) -> dict[Any, Any]:
    """Return the merged settings of these layers, without those that another, higher layer sets. Raises Refused."""
    units: dict[Any, Any] = {}
    for name, layer in layers.items():
        if name in names:
            units = merge_units(units, layer)
            continue
        for unit in units.keys() & layer.keys():
            if isinstance(units[unit], Mapping) and isinstance(layer[unit], Mapping) and unit in ORDER:
                units[unit] = _without(units[unit], with_wire_keys(unit, layer[unit]))
            else:
                del units[unit]
    return units


def _without(settings: Mapping[Any, Any], higher: Mapping[Any, Any]) -> dict[Any, Any]:
    kept = {}
    for key, value in settings.items():
        if key not in higher:
            kept[key] = value
        elif isinstance(value, Mapping) and isinstance(higher[key], Mapping):
            kept[key] = {name: item for name, item in value.items() if name not in higher[key]}
    return kept


def _removed_settings(variables: Variables, layers: Layers, is_fleets: bool) -> dict[str, list[Part]]:
    """Return the explicit removals by unit, for the units that the section has settings for. Raises Refused."""
    removals = nulled_settings(_written_units(variables, is_fleets))
    if not removals and not layers:
        return {}
    units = read_units_below_layers(variables)
    for unit, part in removed_by_layers(units, list(layers.values())):
        removals.setdefault(unit, []).append(part)
    for layer in ({}, *layers.values()):
        units = merge_units(units, layer)
    return {unit: parts for unit, parts in removals.items() if isinstance(units.get(unit), Mapping)}


def _written_units(variables: Variables, is_fleets: bool) -> Any:
    """Return the unrendered settings whose nulls count. A template that renders null only omits its setting."""
    if is_fleets:
        pool = variables.values["bcd_pool_config"]
        return pool.get("overrides") if isinstance(pool, Mapping) else None
    written = variables.values.get(UNITS, UNSET)
    is_text = isinstance(written, str) and is_plain(written)  # as from -e or a survey
    return variables.get_parsed(UNITS) if is_text else written
