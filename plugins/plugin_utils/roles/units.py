# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host's units from its NodeSpec or the role's variables, with the layers of overrides merged over them."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any

from ...module_utils.engine.removals import OVERRIDDEN, WORDS, RemovalWord
from ...module_utils.engine.unit_names import ORDER
from ...module_utils.engine.wire import decode
from ...module_utils.errors import Refused
from ...module_utils.formats.coercion import normalize_keys
from ...module_utils.formats.text import join_words, shorten
from ...module_utils.units.normalize import merge_units, normalize_units
from ..layer_names import OVERRIDES, layer_names
from ..node_spec.source import SPEC_DIR, read_node_spec, spec_options
from ..variables import UNSET, InvalidVariable, Variables, is_empty
from .signed_spec import read_unverified

UNITS = "bcd_converge_units"
WIRE_UNITS = "bcd_converge_wire_units"
SIGNED_SPEC = "bcd_converge_signed_spec"

Layers = dict[str, dict[Any, Any]]  # overrides by their variable, in the order in which they merge


def read_section(variables: Variables) -> dict[str, Any]:
    """Return those of the options `units`, `wire_units` and `signed_spec` that are given. Raises InvalidVariable."""
    if spec := read_node_spec(variables):
        units, wire_units, signed_spec = (spec.host.get(name, UNSET) for name in ("units", "wire_units", "signed_spec"))
    else:
        wire_units = variables.get_parsed(WIRE_UNITS)
        units = _read_units(variables, has_wire_units=wire_units is not UNSET)
        signed_spec = variables.get(SIGNED_SPEC)
    layers = read_layers(variables)
    if layers and signed_spec is not UNSET and signed_spec is not None:
        raise InvalidVariable(
            f"{join_words(layers)} cannot be used with {SIGNED_SPEC}. Merge the overrides before signing, with the "
            f"bettercompute.bcd.converge_units lookup, and set {OVERRIDES} to {{}} for the role."
        )
    for name, layer in layers.items():
        try:
            if units is not UNSET:
                units = merge_units(units, layer)
            if wire_units is not UNSET:
                wire_units = _merge_wire_units(wire_units, layer)
        except Refused as error:
            raise InvalidVariable(f"{name} cannot be merged over the units: {error.message}") from None
    removals = {} if spec else _nulled_units(layers)  # a NodeSpec removes whatever it lacks
    if removals and units is not UNSET:
        units = {**units, **removals}
    if removals and wire_units is not UNSET:
        wire_units = [*wire_units, *_to_wire(removals)]
    options = {"units": units, "wire_units": wire_units, "signed_spec": signed_spec}
    return {name: value for name, value in options.items() if value is not UNSET}


def _nulled_units(layers: Layers) -> dict[str, str]:
    """Return the word OVERRIDDEN for each unit that is null in the last layer that names it."""
    last = {unit: changes for layer in layers.values() for unit, changes in layer.items()}
    return {unit: OVERRIDDEN for unit in ORDER if last.get(unit, UNSET) is None}


def read_units_below_layers(variables: Variables) -> dict[Any, Any]:
    """Return the units of the role's variables without any overrides. Raises InvalidVariable."""
    wire_units = variables.get_parsed(WIRE_UNITS)
    if wire_units is UNSET:
        units = _read_units(variables, has_wire_units=False)
        return {} if units is UNSET else dict(units)
    decoded = named_units({"wire_units": wire_units})
    return {unit: settings for unit, settings in decoded.items() if isinstance(settings, Mapping)}


def has_signed_spec(variables: Variables) -> bool:
    """Return whether the host's units come in a signed spec. Raises InvalidVariable."""
    spec = read_node_spec(variables)
    signed_spec = spec.host.get("signed_spec") if spec else variables.get(SIGNED_SPEC)
    return signed_spec is not UNSET and signed_spec is not None


def section_source(variables: Variables) -> dict[str, Any]:
    """Return the options that tell a host how its section relates to NodeSpecs. Raises InvalidVariable."""
    options = spec_options(variables)
    if options.get("node_spec") != "expected" or not read_layers(variables):
        return options
    has_only_overrides = _read_units(variables, has_wire_units=WIRE_UNITS in variables.values) == {}
    return {"node_spec": "overrides"} if has_only_overrides else options


def read_layers(variables: Variables) -> Layers:
    """Return the overrides that are not empty, each by canonical unit name. Raises InvalidVariable.

    Beside a signed spec, `bcd_converge_overrides: {}` says that the spec includes all layers.
    """
    names = layer_names(variables.values)
    if len(names) > 1 and variables.get_parsed(OVERRIDES) == {} and has_signed_spec(variables):
        return {}
    layers = {name: _read_layer(variables, name) for name in names}
    return {name: layer for name, layer in layers.items() if layer}


def _read_layer(variables: Variables, name: str) -> dict[Any, Any]:
    overrides = variables.get_parsed(name)
    if overrides is UNSET or is_empty(overrides):
        return {}
    if not isinstance(overrides, Mapping):
        raise InvalidVariable(f"Invalid {name} {_excerpt(overrides)}: use a mapping of unit names to settings.")
    for path in _rendered_nulls(variables.values[name], overrides, name):
        raise InvalidVariable(f"{path} is a template that renders null. To remove the setting, use a literal null.")
    try:
        return normalize_keys(overrides, ORDER, name)
    except Refused as error:
        raise InvalidVariable(error.message) from None


def _rendered_nulls(written: Any, rendered: Any, path: str) -> Iterator[str]:
    """Yield the path of each template that became null, as a failed lookup or a false `{% if %}` can."""
    if rendered is None and written is not None:
        yield path
    elif isinstance(written, Mapping) and isinstance(rendered, Mapping):
        for key in rendered:
            yield from _rendered_nulls(written.get(key), rendered[key], f"{path}.{key}")


def missing_section_error(variables: Variables) -> InvalidVariable:
    """Return the error for a host that has no source of units."""
    if leaves_units_alone(variables):
        return InvalidVariable("The host's NodeSpec has no host section, so it defines no units.")
    if lacks_pool_config(variables):
        fix = (
            f"The host has bcd_pool {variables.get('bcd_pool')}, but the FleetConfig was read before the host's "
            "inventory source, or not at all. List it after that source (-i hosts.yml -i fleet.yml)."
        )
    elif layers := read_layers(variables):
        fix = f"Set it to the units that {next(iter(layers))} overrides, or to {{}} if there are none."
    elif "bcd_devices_assignments" in variables.values:
        fix = f"Set it to the host's units. To manage only holds, use the role bcd_devices or a NodeSpec ({SPEC_DIR})."
    else:
        fix = f"Set it to the host's units, or set {SIGNED_SPEC}."
    return InvalidVariable(f"{UNITS} is not defined. {fix}")


def lacks_pool_config(variables: Variables) -> bool:
    """Return whether the host names a pool, but no FleetConfig has given it that pool's units."""
    return "bcd_pool" in variables.values and "bcd_pool_config" not in variables.values


def leaves_units_alone(variables: Variables) -> bool:
    """Return whether the host has a NodeSpec without a host section. Raises InvalidVariable."""
    spec = read_node_spec(variables)
    return spec is not None and not spec.host


def manages_units(section: Mapping[str, Any]) -> bool:
    """Return False for a signed spec that covers only devices. The host itself rejects a malformed spec."""
    if "units" in section or "wire_units" in section:
        return True
    body = read_unverified(section.get("signed_spec"))
    return not body or "units" in body


def units_of_section(section: Mapping[str, Any]) -> dict[str, Any]:
    """Return the settings in the section by unit, whichever option gives it. Raises InvalidVariable.

    A wire unit that cannot be decoded has a Refused in place of its settings.
    """
    return {unit: given for unit, given in named_units(section).items() if not _is_removal(given)}


def _is_removal(given: Any) -> bool:
    return isinstance(given, RemovalWord) or given in WORDS


def named_units(section: Mapping[str, Any]) -> dict[str, Any]:
    """Return those settings, and the units that the section names in order to remove them. Raises InvalidVariable."""
    try:
        if "wire_units" in section:
            entries = _wire_entries(section["wire_units"])
            return {entry["unit"]: decode(entry["unit"], entry["settings"]) for entry in entries}
        if section.get("units") is not None:
            return normalize_units(section["units"])
    except Refused as error:
        raise InvalidVariable(f"Invalid units: {error.message}") from None
    return dict(read_unverified(section.get("signed_spec")).get("units", {}))


def _read_units(variables: Variables, has_wire_units: bool) -> Any:
    if "bcd_pool_config" in variables.values:
        from ..fleet.host_variables import (
            TEMPLATES,
            units_of,  # it loads every unit's checks, which only a fleet needs
        )

        if variables.values.get(UNITS) == TEMPLATES[UNITS]:
            if has_wire_units:
                return UNSET
            variables.check_usable("bcd_labels")  # without them a host would lose the units that depend on them
            units = units_of(variables)
            if units is not None:
                return units
    units = variables.get_parsed(UNITS)
    if units is not UNSET and not isinstance(units, Mapping):
        raise InvalidVariable(f"Invalid {UNITS} {_excerpt(units)}: use a mapping of unit names to settings.")
    return units


def _merge_wire_units(wire_units: Any, overrides: Mapping[Any, Any]) -> list[Any]:
    """Entries without an override keep their text, so that the host still reads them strictly."""
    entries = _wire_entries(wire_units)
    names = [entry["unit"] for entry in entries]
    decoded = {}
    for entry in entries:
        unit = entry["unit"]
        if unit in overrides:
            if names.count(unit) > 1:
                raise Refused(f"{WIRE_UNITS} names {unit} twice. Name each unit once.")
            decoded[unit] = settings = decode(unit, entry["settings"])
            if isinstance(settings, Refused) and not isinstance(settings, RemovalWord):
                raise settings
    merged = merge_units(decoded, overrides)
    kept = [entry for entry in entries if entry["unit"] not in overrides]
    return kept + _to_wire(merged)


def _to_wire(units: Mapping[str, Any]) -> list[Any]:
    return [{"unit": unit, "settings": json.dumps(settings, default=str)} for unit, settings in units.items()]


def _wire_entries(wire_units: Any) -> list[Any]:
    if isinstance(wire_units, list) and all(map(_is_wire_entry, wire_units)):
        return wire_units
    raise InvalidVariable(f"Invalid {WIRE_UNITS} {_excerpt(wire_units)}: use a list of {{unit, settings}} mappings.")


def _is_wire_entry(entry: Any) -> bool:
    return isinstance(entry, Mapping) and isinstance(entry.get("unit"), str) and "settings" in entry


def _excerpt(value: Any) -> str:
    text = json.dumps(value, default=str, skipkeys=True)
    return shorten(text, 60)
