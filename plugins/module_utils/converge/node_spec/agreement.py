# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reconcile module options with a signed spec. The spec is applied; an option must be omitted or equal to it.

Each function raises Refused if the two disagree.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ...errors import Refused
from ...formats import canonical_json
from ...formats.text import shorten
from ...units.normalize import normalize_settings

ADVICE = "Omit the options, or sign a spec that matches them."
MAX_VALUE_CHARACTERS = 120  # in a message
Units = Mapping[str, Mapping[str, Any]]


def agreed_unit(signed: Units | None, unit: str, given: Mapping[str, Any] | None) -> Mapping[str, Any] | None:
    """Return one unit's signed settings, or None to remove a unit that the spec does not name.

    `given` is the settings from the options: {} if there are none, and None for `state: absent`.
    """
    units = _require_host_section(signed)
    if given is None:
        if unit in units:
            raise Refused(
                f"Cannot remove {unit}: the signed spec includes it. Omit state, or sign a spec without {unit}."
            )
        return None
    if unit not in units:
        raise Refused(f"The signed spec does not include {unit}. Sign a spec that includes it, or set state: absent.")
    if given:
        _check_equal(unit, given, units[unit])
    return units[unit]


def agreed_section(signed: Units | None, given: Mapping[str, Any] | None) -> Units:
    """Return the signed units. `given` is the section from the options, or None if it was omitted."""
    units = _require_host_section(signed)
    if given is None:
        return units
    extra = sorted(set(given) - set(units))
    missing = sorted(set(units) - set(given))
    if extra or missing:
        which = f"omit {', '.join(missing)}" if missing else f"also include {', '.join(map(str, extra))}"
        raise Refused(
            f"The signed spec has {', '.join(sorted(units)) or 'no units'}, but the options {which}. {ADVICE}"
        )
    for unit, settings in given.items():
        if isinstance(settings, Refused):
            raise settings
        _check_equal(unit, settings, units[unit])
    return units


def agreed_devices(
    signed: Sequence[Mapping[str, Any]] | None, given: Sequence[Mapping[str, Any]] | None
) -> list[Mapping[str, Any]]:
    """Return the signed assignments. `given` is those from the options, or None if they were omitted."""
    if signed is None:
        raise Refused("The signed spec has no devices section, so it manages no holds. Sign a spec with devices.")
    if given is not None and _canonical(without_nulls(list(given))) != _canonical(without_nulls(list(signed))):
        raise Refused(f"assignments differs from the devices in the signed spec. {ADVICE}")
    return list(signed)


def agreed_generation(signed: int, given: int | None) -> int:
    """Return the signed generation."""
    if given is not None and given != signed:
        raise Refused(f"generation is {given} in the options but {signed} in the signed spec. {ADVICE}")
    return signed


def agreed_node(signed: str, given: str | None) -> str:
    """Return the signed node id, which labels and reports carry."""
    if given not in (None, "", signed):
        raise Refused(f"node_id is {_short_repr(given)}, but the signed spec is for {signed}. Omit node_id.")
    return signed


def _require_host_section(signed: Units | None) -> Units:
    """Return the spec's units, refusing a spec without a host section."""
    if signed is None:
        raise Refused("The signed spec has no host section, so it manages no units. Sign a spec with a host section.")
    return signed


def _check_equal(unit: str, given: Mapping[str, Any], signed: Mapping[str, Any]) -> None:
    """The options were normalized, so they may equal the signed settings either as signed or normalized."""
    if _canonical(given) != _canonical(signed) and _canonical(given) != _canonical(normalize_settings(unit, signed)):
        raise Refused(f"{unit}: {describe_difference(given, signed)}. {ADVICE}")


def describe_difference(given: Mapping[str, Any], signed: Mapping[str, Any]) -> str:
    """Describe the first setting that differs, as the start of a sentence."""
    for name in sorted({*map(str, given), *signed}):
        shown = shorten(name, MAX_VALUE_CHARACTERS)
        if name not in given:
            return f"{shown} is missing from the options but {_short_repr(signed[name])} in the signed spec"
        if name not in signed:
            return f"{shown} is {_short_repr(given[name])} in the options but missing from the signed spec"
        if _canonical(given[name]) != _canonical(signed[name]):
            in_options = _short_repr(given[name])
            in_spec = _short_repr(signed[name])
            return f"{shown} is {in_options} in the options but {in_spec} in the signed spec"
    return "The options differ from the signed spec"


def _short_repr(value: Any) -> str:
    return shorten(repr(value), MAX_VALUE_CHARACTERS)


def without_nulls(value: Any) -> Any:
    """Remove the omitted suboptions, which Ansible passes as None."""
    if isinstance(value, Mapping):
        return {key: without_nulls(item) for key, item in value.items() if item is not None}
    return [without_nulls(item) for item in value] if isinstance(value, (list, tuple)) else value


def _canonical(value: Any) -> str:
    """Return the canonical JSON by which values are compared, so that 1, true and "1" all differ."""
    try:
        return canonical_json.canonical(value)
    except ValueError as error:
        cause = shorten(str(error), MAX_VALUE_CHARACTERS)
        raise Refused(f"The options contain a value that a signed spec cannot hold: {cause}.") from None
