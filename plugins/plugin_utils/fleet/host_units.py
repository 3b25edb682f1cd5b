# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Render a host's units from its pool and profile."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ...module_utils.engine.unit_names import MIG_LAYOUT
from ...module_utils.units.normalize import merge_units, normalize_unit_name
from .config import POOL_KEYS, missing_layout_error, pool_errors, read_profile
from .errors import (
    InputError,
    InvalidInput,
    as_written,
    child_path,
    to_builtin,
    unknown_key_errors,
    value_error,
)
from .label_expression import matches
from .labels import DECIDED, FIXED_LABELS, label_errors, labels_of
from .mig_gate import gated_settings
from .overrides import POOL_OVERRIDES
from .policy import ProfileUnit, policy_units, pool_layout
from .unit_errors import settings_errors

POOL_PATH = "$.pool"
PROFILE_PATH = "$.profile"
LABELS_PATH = "$.labels"
GPUS_PATH = "$.gpus"


class _Inputs(NamedTuple):
    """The validated arguments of `render`, in built-in types."""

    pool: dict[str, Any]
    profile: dict[str, ProfileUnit]
    labels: dict[str, Any]
    gpus: list[dict[str, Any]]


def render(pool: Any, profile: Any = None, labels: Any = None, gpus: Any = None) -> dict[str, dict[str, Any]]:
    """Return a host's units and their settings, sorted by unit name.

    `pool` and `profile` are as in a FleetConfig. `labels` are the host's own labels, or all of its labels. `gpus` is
    the list from host_info.

    Raises InvalidInput with every error. Paths start at the arguments: `$.pool.policy.cpu.isolate`.
    """
    inputs = _validate_inputs(pool, profile, labels, gpus)
    units = {name: unit.settings for name, unit in inputs.profile.items() if _applies(name, unit, inputs.labels)}
    _errors, policy = policy_units(inputs.pool.get("policy", {}), POOL_PATH, units)
    units.update(policy)
    if MIG_LAYOUT in units and inputs.profile[MIG_LAYOUT].takes_pools_layout:
        layout = pool_layout(inputs.pool.get("policy", {}))
        if layout is None:
            raise InvalidInput([missing_layout_error(POOL_PATH, MIG_LAYOUT)])
        units[MIG_LAYOUT] = gated_settings(units[MIG_LAYOUT], layout, inputs.gpus)
    units = _apply_pool_overrides(units, inputs)
    return {name: _canonical(units[name]) for name in sorted(units)}


def _applies(name: str, unit: ProfileUnit, labels: Mapping[str, Any]) -> bool:
    try:
        decided = labels.get(f"{DECIDED}{name}")
        return unit.when is None or (decided if isinstance(decided, bool) else matches(unit.when, labels))
    except ValueError as error:
        raise InvalidInput(
            [InputError(LABELS_PATH, f"Cannot evaluate the when condition of {name}: {error}")]
        ) from None


def _apply_pool_overrides(units: dict[str, dict[str, Any]], inputs: _Inputs) -> dict[str, dict[str, Any]]:
    """Merge the pool's overrides over the units. A unit that its `when` left out stays out."""
    merged = dict(units)
    errors = []
    for written, changes in (inputs.pool.get(POOL_OVERRIDES) or {}).items():
        name = normalize_unit_name(written)
        path = child_path(child_path(POOL_PATH, POOL_OVERRIDES), written)
        if changes is None:
            merged.pop(name, None)
        elif name in units or name not in inputs.profile:
            merged.update(merge_units({name: units.get(name, {})}, {name: changes}))
            errors += as_written(settings_errors(name, merged[name], path), changes, path)
    if errors:
        raise InvalidInput(errors)
    return merged


def _validate_inputs(pool: Any, profile: Any, labels: Any, gpus: Any) -> _Inputs:
    errors: list[InputError] = []
    pool = _validate_mapping(pool, POOL_PATH, errors)
    profile = _validate_mapping({} if profile is None else profile, PROFILE_PATH, errors)
    own = _validate_mapping({} if labels is None else labels, LABELS_PATH, errors)
    errors += unknown_key_errors(pool, POOL_KEYS, POOL_PATH)
    for key in FIXED_LABELS.values():
        if key in pool and not isinstance(pool[key], str):
            errors.append(value_error(f"{POOL_PATH}.{key}", "a name as a string", pool[key]))
    errors += pool_errors(pool, POOL_PATH)
    units = read_profile(profile, PROFILE_PATH, errors)
    errors += label_errors(own, LABELS_PATH, pool)
    valid_gpus = _validate_gpus(gpus, errors)
    if errors:
        raise InvalidInput(errors)
    return _Inputs(pool, units, labels_of(pool, own), valid_gpus)


def _validate_gpus(given: Any, errors: list[InputError]) -> list[dict[str, Any]]:
    """Validate the GPU list of host_info. None means that the host was not probed."""
    if given is None:
        return []
    if not isinstance(given, list):
        errors.append(value_error(GPUS_PATH, "the gpus list of host_info", given))
        return []
    valid_gpus = []
    for index, gpu in enumerate(to_builtin(given, GPUS_PATH, errors)):
        if isinstance(gpu, dict) and isinstance(gpu.get("uuid"), str):
            valid_gpus.append(gpu)
        else:
            errors.append(
                InputError(child_path(GPUS_PATH, index), "Expected a GPU with a uuid. Pass the gpus list of host_info.")
            )
    return valid_gpus


def _validate_mapping(given: Any, path: str, errors: list[InputError]) -> dict[str, Any]:
    if not isinstance(given, Mapping):
        errors.append(value_error(path, "a mapping", given))
        return {}
    given = {key: value for key, value in given.items() if key != "hosts"} if path == POOL_PATH else given
    converted: dict[str, Any] = to_builtin(given, path, errors)
    return converted


def _canonical(value: Any) -> Any:
    """Sort keys, and turn whole floats, which some serializers produce, into integers."""
    if isinstance(value, dict):
        return {key: _canonical(value[key]) for key in sorted(value)}
    if isinstance(value, list):
        return [_canonical(item) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value
