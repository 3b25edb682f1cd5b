# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Convert a pool's policy and a profile's hostConfig to units, with the control plane's defaults."""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Mapping
from typing import Any, NamedTuple

from ...module_utils.engine import unit_names
from ...module_utils.engine.unit_names import MIG_LAYOUT, ORDER
from ...module_utils.errors import Refused
from ...module_utils.formats.coercion import normalize_keys
from ...module_utils.system.kernel import page_pools
from ...module_utils.units.gpu_sharing.settings import MPS, REPLICAS
from ...module_utils.units.normalize import normalize_settings, normalize_unit_name
from ...module_utils.units.settings import refusal
from ..templates import as_template
from .errors import (
    InputError,
    as_written,
    child_path,
    describe_value,
    fold_key,
    respell_keys,
    unknown_key_errors,
    value_error,
)
from .label_expression import Expression, parse
from .unit_errors import ANY_CLUSTER, settings_errors

SIZES = {size.kib: f"{size.short}i" for size in reversed(page_pools.SIZES)}  # such as 2Mi, by kilobytes
PAGE_SETTINGS = {SIZES[size.kib]: size.wire for size in reversed(page_pools.SIZES)}  # the unit's setting for each size
SIZE = re.compile(r"\s*([0-9]{1,9})\s*([kmg])i?b?\s*", re.IGNORECASE)
KILOBYTES = {"k": 1, "m": 1 << 10, "g": 1 << 20}
HUGEPAGES = {"size": "such as 2Mi or 1Gi", "count": "the number of pages"}  # required keys
CLUSTER_KEYS = ("apiServer", "caCertSha256", "joinTokenRef")
SCHEDULER_KEYS = ("gpu", "gpuApi")  # keys of policy.kubernetes that are not settings of k8s-join
KUBERNETES_KEYS = (*CLUSTER_KEYS, "labels", "taints", "kubernetesVersion", "repository", "nodeIp", *SCHEDULER_KEYS)
# gpuApi switches no running device plugin, whose pods would lose their resource. See the role's find_api.yml.
POLICY_API = as_template(
    "{{ 'device-plugin' if bcd_device_plugin_installed_api | default('') == 'device-plugin'"
    " else bcd_device_plugin_policy_api }}"
)
PLUGIN_STATES = {"deviceplugin": "present", "true": "present", "false": "absent"}  # by policy.kubernetes.gpu
PLUGIN_APIS = {"deviceplugin": "device-plugin", "dra": "dra"}  # by policy.kubernetes.gpuApi
EXCLUSIVE = "exclusive"
MODES = (*REPLICAS, EXCLUSIVE)
LAYOUT = "migLayout"

WHEN = "when"
FROM = "from"
POOL = "pool"
ANY_LAYOUT = "off"


class Converted(NamedTuple):
    """The result of converting one policy key: errors, and its unit's settings, or None if it gives no unit."""

    errors: list[InputError]
    settings: dict[str, Any] | None = None


class ProfileUnit(NamedTuple):
    """A unit of a profile. `when` selects its hosts; None selects all."""

    settings: dict[str, Any]
    when: Expression | None = None

    @property
    def takes_pools_layout(self) -> bool:
        """Whether the unit has `from: pool`."""
        return FROM in self.settings


Converter = Callable[[Any, str], Converted]


def policy_units(
    policy: Mapping[str, Any], path: str, from_profile: Container[str] = ()
) -> tuple[list[InputError], dict[str, dict[str, Any]]]:
    """Return the errors of the policy at `path`, and its units, which are valid only if there are no errors.

    A setting that the host would refuse is reported at the policy key that it comes from. A null key gives a unit
    with default settings, but never replaces one of the units in `from_profile`.
    """
    errors: list[InputError] = []
    units: dict[str, dict[str, Any]] = {}
    for key, value in respell_keys(policy, KEYS, path, errors).items():
        key_path = child_path(path, key)
        if fold_key(key) in (unit_names.SYSCTL, "sysctls"):
            text = "A policy cannot set sysctls. Set them in the profile's hostConfig or in the pool's overrides."
            errors.append(InputError(key_path, text))
        elif key == LAYOUT:
            errors += [] if value is None else layout_errors(pool_layout(policy), key_path)
        elif key not in CONVERTERS:
            errors += unknown_key_errors({key: value}, KEYS, path)
        else:
            converted = _convert(key, value, key_path)
            errors += converted.errors
            if converted.settings is not None and not (value is None and CONVERTERS[key][0] in from_profile):
                units[CONVERTERS[key][0]] = converted.settings
    return as_written(errors, policy, path), units


def _convert(key: str, value: Any, path: str) -> Converted:
    if value is None and key == "kubernetes":
        return Converted([null_value_error(path, "remove the pool's hosts from their cluster")])
    if value is not None and not isinstance(value, dict):
        return Converted([value_error(path, "a mapping", value)])
    try:
        return CONVERTERS[key][1](normalize_settings(CONVERTERS[key][0], None) if value is None else value, path)
    except Refused as error:
        return Converted([InputError(path, error.message)])


def null_value_error(path: str, effect: str) -> InputError:
    """Return the error for a null that would remove units. Truncated or misindented files have such nulls."""
    return InputError(
        path, f"This key has no value, which could {effect}. Complete it, or write {{}} if you mean that."
    )


def pool_layout(policy: Mapping[str, Any]) -> Any:
    """Return the normalized migLayout of a policy, or None if it has none."""
    written = next((value for key, value in policy.items() if fold_key(key) == fold_key(LAYOUT)), None)
    return normalize_settings(unit_names.MIG_LAYOUT, {"layout": written}).get("layout")


def device_plugin_variables(kubernetes: Mapping[str, Any]) -> dict[str, Any]:
    """Return the variables that policy.kubernetes gives a pool. Other values of `gpu` are left to the scheduler.

    An unknown gpuApi is passed on, so that it fails only a run that would set the service up.
    """
    gpu, written = (_value_in_any_spelling(kubernetes, name) for name in SCHEDULER_KEYS)
    api = PLUGIN_APIS.get(fold_key(str(written)), written)
    variables: dict[str, Any] = {}
    if state := PLUGIN_STATES.get(fold_key(str(gpu))):
        variables["bcd_device_plugin_state"] = state
    elif api == "dra":
        variables["bcd_device_plugin_state"] = "present"
    if api is not None:
        variables.update(bcd_device_plugin_api=POLICY_API, bcd_device_plugin_policy_api=api)
    return variables


def layout_errors(value: Any, path: str) -> list[InputError]:
    """Return the errors of the MIG layout at `path`."""
    text = refusal(unit_names.MIG_LAYOUT, {"layout": value})
    return [InputError(path, text)] if text else []


def _passthrough(unit: str) -> Converter:
    def make(value: dict[str, Any], path: str) -> Converted:
        settings = normalize_settings(unit, value)
        return Converted(settings_errors(unit, settings, path), settings)

    return make


def _without_nulls(value: dict[str, Any], keys: tuple[str, ...]) -> dict[str, Any]:
    """Return a mapping with canonical keys, without the known keys that are null. Raises Refused."""
    return {key: item for key, item in normalize_keys(value, keys).items() if item is not None or key not in keys}


def _page_size(size: Any) -> Any:
    """Return 1G, 1GiB and 1048576kB as 1Gi. Page sizes are powers of two, so G cannot mean 10^9."""
    match = SIZE.fullmatch(size) if isinstance(size, str) else None
    return SIZES.get(int(match[1]) * KILOBYTES[match[2].lower()], size) if match else size


def _hugepages(value: dict[str, Any], path: str) -> Converted:
    """Convert {size, count, perNuma?}. The size selects the unit's setting that takes the count."""
    keys = ("size", "count", "perNuma")
    value = _without_nulls(value, keys)
    errors = unknown_key_errors(value, keys, path)
    size = _page_size(value.get("size"))
    missing = [f"{key} ({what})" for key, what in HUGEPAGES.items() if key not in value]
    if missing:
        errors.append(InputError(path, f"{' and '.join(missing)} must be set."))
    if "size" in value and (not isinstance(size, str) or size not in PAGE_SETTINGS):
        errors.append(value_error(child_path(path, "size"), f"one of {', '.join(PAGE_SETTINGS)}", size))
    setting = PAGE_SETTINGS.get(size, PAGE_SETTINGS["2Mi"]) if isinstance(size, str) else PAGE_SETTINGS["2Mi"]
    names = {"count": setting, "perNuma": "perNuma"}
    settings = {name: value[key] for key, name in names.items() if key in value}
    settings = normalize_settings(unit_names.HUGEPAGES, settings)
    refused = settings_errors(unit_names.HUGEPAGES, settings, path)
    errors += [
        InputError(
            error.path.replace(child_path(path, setting), child_path(path, "count")),
            error.text.replace(setting, "count"),
        )
        for error in refused
    ]
    return Converted(errors, settings)


def _sharing(value: dict[str, Any], path: str) -> Converted:
    """Convert {mode, replicas?}. Exclusive mode gives no unit; replicas defaults to the control plane's slot count."""
    value = normalize_settings(unit_names.GPU_SHARING, value)
    errors = unknown_key_errors(value, ("mode", "replicas"), path)
    mode = EXCLUSIVE if fold_key(value.get("mode")) == EXCLUSIVE else value.get("mode")
    if "mode" not in value:
        errors.append(InputError(path, f"mode is missing. Use one of {', '.join(MODES)}."))
    elif not isinstance(mode, str) or mode not in MODES:
        errors.append(value_error(child_path(path, "mode"), f"one of {', '.join(MODES)}", mode))
    shared = mode if isinstance(mode, str) and mode in REPLICAS else ""
    settings = {"mode": shared or MPS, "replicas": value.get("replicas", REPLICAS[shared or MPS])}
    errors += settings_errors(unit_names.GPU_SHARING, settings, path)
    return Converted(errors, settings if shared else None)


def _value_in_any_spelling(mapping: Mapping[str, Any], name: str) -> Any:
    return next((value for key, value in mapping.items() if fold_key(key) == fold_key(name)), None)


def _kubernetes(value: dict[str, Any], path: str) -> Converted:
    """Convert {apiServer, caCertSha256, joinTokenRef, ...}. These three go together; without them there is no unit."""
    value = normalize_keys(value, KUBERNETES_KEYS)
    errors = unknown_key_errors(value, KUBERNETES_KEYS, path)
    # Dropping these like other nulls would leave a pool without a cluster, and reset its workers.
    unset = [key for key in CLUSTER_KEYS if key in value and value[key] is None]
    errors += [InputError(child_path(path, key), f"{key} has no value. Give it one.") for key in unset]
    missing = [key for key in CLUSTER_KEYS if key not in value]
    given = [key for key in CLUSTER_KEYS if key in value]
    if missing and given:
        verb = "is" if len(missing) == 1 else "are"
        fix = f"Set all of {', '.join(CLUSTER_KEYS)}, or remove {' and '.join(given)}."
        errors.append(InputError(path, f"{' and '.join(missing)} {verb} missing. {fix}"))
    settings = {key: item for key, item in value.items() if key in KUBERNETES_KEYS and key not in SCHEDULER_KEYS}
    settings = normalize_settings(unit_names.K8S_JOIN, settings)
    errors += settings_errors(unit_names.K8S_JOIN, {**ANY_CLUSTER, **settings}, path)
    return Converted(errors, None if missing else settings)


def _reserve(_value: dict[str, Any], _path: str) -> Converted:
    """Accept hostReserve, which only capacity planning reads and which gives no unit."""
    return Converted([])


CONVERTERS: dict[str, tuple[str, Converter]] = {
    "hugepages": (unit_names.HUGEPAGES, _hugepages),
    "kernelModules": (unit_names.KERNEL_MODULES, _passthrough(unit_names.KERNEL_MODULES)),
    "cpu": (unit_names.CPU, _passthrough(unit_names.CPU)),
    "iommu": (unit_names.IOMMU, _passthrough(unit_names.IOMMU)),
    "gpu": (unit_names.GPU_SETTINGS, _passthrough(unit_names.GPU_SETTINGS)),
    "kubernetes": (unit_names.K8S_JOIN, _kubernetes),
    "sharing": (unit_names.GPU_SHARING, _sharing),
    "hostReserve": ("", _reserve),
}
KEYS = (*CONVERTERS, LAYOUT)


def profile_units(config: Mapping[str, Any], path: str) -> tuple[list[InputError], dict[str, ProfileUnit]]:
    """Return the errors of the hostConfig at `path`, and its valid units.

    Every unit is checked, even if its `when` selects no host.
    """
    errors: list[InputError] = []
    units: dict[str, ProfileUnit] = {}
    respell_keys(config, ORDER, path, errors)
    for written, given in config.items():
        name = normalize_unit_name(written)
        key_path = child_path(path, written)
        if name not in ORDER:
            errors.append(unknown_unit_error(key_path))
            continue
        try:
            normal = normalize_settings(name, given)
        except Refused as error:
            errors.append(InputError(key_path, error.message))
            continue
        if not isinstance(normal, dict):
            errors.append(value_error(key_path, "the unit's settings ({} for none)", given))
            continue
        settings = {key: value for key, value in normal.items() if key != WHEN}
        unit_errors, when = _parse_when(given if isinstance(given, dict) else normal, key_path)
        unit_errors += as_written(_setting_errors(name, settings, key_path), given, key_path)
        errors += unit_errors
        if not unit_errors:
            units[name] = ProfileUnit(settings, when)
    return errors, units


def unknown_unit_error(path: str) -> InputError:
    """Return the error for a key that is not a unit's name."""
    return InputError(path, f"Unknown unit. Valid units: {', '.join(ORDER)}.")


def _parse_when(given: Mapping[str, Any], path: str) -> tuple[list[InputError], Expression | None]:
    if WHEN not in given:
        return [], None
    key_path = child_path(path, WHEN)
    text = given[WHEN]
    if not isinstance(text, str):
        return [value_error(key_path, "a label expression such as \"gpu and rack == 'r1'\"", text)], None
    try:
        return [], parse(text)
    except ValueError as error:
        return [InputError(key_path, str(error))], None


def _setting_errors(name: str, settings: dict[str, Any], path: str) -> list[InputError]:
    """Return the errors that the host would report. The host never sees `from: pool`, so any layout stands in."""
    if name != MIG_LAYOUT or FROM not in settings:
        return settings_errors(name, settings, path)
    errors = []
    if settings[FROM] != POOL:
        errors.append(
            InputError(
                child_path(path, FROM),
                f"Invalid value {describe_value(settings[FROM])}: use from: {POOL}, or set layout.",
            )
        )
    if "layout" in settings:
        errors.append(InputError(path, f"layout and from: {POOL} are mutually exclusive. Keep one of them."))
    rest = {key: value for key, value in settings.items() if key != FROM}
    return [*errors, *settings_errors(name, {"layout": ANY_LAYOUT, **rest}, path)]
