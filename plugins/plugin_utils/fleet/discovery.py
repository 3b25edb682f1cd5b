# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Add discovered labels to a host's typed labels, and refuse labels that could remove a unit by mistake.

They come from the registered result of host_info or from the role, and never from a cached fact of another run.
The profile is read unrendered, because its settings may be templates that use the labels.

A discovered count of 0 is false, unlike a typed one. Where that changes the result of a `when`, the labels carry the
decision, so that it reaches every reader of them.
"""

from __future__ import annotations

import os
from collections.abc import Collection, Mapping
from typing import Any

from ansible import constants
from ansible.module_utils.parsing.convert_bool import boolean

from ...module_utils.formats.coercion import _from_json
from ..layer_names import layer_names
from ..templates import is_plain
from ..variables import UNSET, InvalidVariable, Variables, is_empty
from .errors import fold_key
from .label_expression import KEY, Expression, decide, parse, tested_keys, with_false_zeros
from .labels import DECIDED, labels_of

DISCOVERY = "bcd_discovery"
# Marks the fact DISCOVERY, which the role bcd_converge sets, as one of this run. Ansible makes the directory anew.
RUN = "run"
THIS_RUN = os.path.basename(constants.DEFAULT_LOCAL_TMP)

SWITCH = "bcd_fleet_discovery"


GPU_COUNT = "gpu.count"
GPU_NAMES = ("gpu.device", "gpu.product")
COUNTS = frozenset(("cpu.count", "cpu.isolated", "numa.nodes", GPU_COUNT))
DISCOVERABLE = COUNTS | {"cpu.arch", "cpu.vendor", "os.family", "os.id", "os.version", *GPU_NAMES}
MAX_LOST_GPUS = 64


def needs_discovery(variables: Variables) -> bool:
    """Return whether a `when` of the host's profile depends on a discoverable label that is not typed."""
    try:
        conditions = _conditions(variables)
        if not conditions or _switch(variables) is False:
            return False
        pool = _mapping(variables, variables.values.get("bcd_pool_config"))
        own = variables.get("bcd_labels")
        of_pool = {key: _rendered(variables, value) for key, value in _mapping(variables, pool.get("labels")).items()}
        typed = labels_of({**pool, "labels": of_pool}, None if own is UNSET else own)
    except Exception:  # noqa: BLE001  # rendering the units reports the error, whose type depends on the template
        return False
    return any(needed_labels(when, typed, DISCOVERABLE - typed.keys()) for when in conditions.values())


def needed_labels(when: Expression, labels: Mapping[str, Any], unknown: Collection[str]) -> list[str]:
    """Return the unknown labels on which the result of an expression depends."""
    result = decide(when, labels, unknown)
    return [] if isinstance(result, bool) else sorted(result)


def with_discovered(typed: Mapping[str, Any], variables: Variables) -> dict[str, Any]:
    """Return all labels of a host. Raises InvalidVariable if they cannot decide every `when` of its profile."""
    switch = _switch(variables)
    result = _discovery(variables)
    if switch is False or (not result and _is_role_validation(variables.values)):
        return dict(typed)
    facts = _child(_child(result, "ansible_facts"), "bcd")
    labels, unknown = _merge_labels(typed, facts)
    decisions = {}
    for name, written in _conditions(variables).items():
        when = with_false_zeros(written, COUNTS - typed.keys())
        applies = decide(when, labels, unknown)
        if isinstance(applies, frozenset):
            if not applies:  # rendering the units reports an ambiguous label
                continue
            raise InvalidVariable(
                f"The when condition of {name} needs {' and '.join(sorted(applies))}, which the host has neither in "
                f"its labels nor from discovery. {_describe_failure(result, facts, sorted(applies))}"
            )
        if not applies and _would_match_more_gpus(when, labels, unknown, typed):
            _refuse_removal(name, labels[GPU_COUNT], facts, variables)
        if not switch and applies != decide(written, typed, ()):
            _refuse_unasked_change(name, applies, facts, variables)
        if applies != decide(written, labels, unknown):
            decisions[f"{DECIDED}{_unit_name(name)}"] = applies
    return {**decisions, **labels}


def _merge_labels(typed: Mapping[str, Any], facts: Mapping[str, Any]) -> tuple[dict[str, Any], set[str]]:
    """Return the discovered and the typed labels, and the keys that discovery could not determine."""
    discovered = _child(facts, "labels") or dict.fromkeys(DISCOVERABLE)
    untyped = {key: value for key, value in discovered.items() if key in DISCOVERABLE and key not in typed}
    known = {key: value for key, value in untyped.items() if _is_label(value)}
    return {**known, **typed}, untyped.keys() - known.keys()


def _refuse_removal(name: str, count: int, facts: Mapping[str, Any], variables: Variables) -> None:
    """Raise InvalidVariable if the host would lose a unit that it would keep with more GPUs."""
    if _would_remove(_unit_name(name), facts, variables):
        raise InvalidVariable(
            f"{name} would be removed because {GPU_COUNT} is {count}, but a GPU may have fallen off "
            f"the PCI bus. Check the host. If the count is right, set {GPU_COUNT} in bcd_labels, or set the unit "
            "to null in the overrides, until the unit is removed."
        )


def _refuse_unasked_change(name: str, applies: bool, facts: Mapping[str, Any], variables: Variables) -> None:
    """Raise InvalidVariable if discovery would add or remove a unit in an asked.json that predates it (0.1.0)."""
    unit = _unit_name(name)
    is_change = applies != (unit in (facts.get("applied") or ()))
    if facts.get("predates_discovery") and is_change and not _is_overridden(unit, variables):
        raise InvalidVariable(
            f"A discovered label would {'add' if applies else 'remove'} {name}, but the host was set up without "
            f"discovery. Set {SWITCH} to true to follow discovered labels, or to false to ignore them. Then run plan."
        )


def as_role_discovery(facts: Mapping[str, Any]) -> dict[str, Any]:
    """Return the facts of host_info, and DISCOVERY as another fact: the role's one task registers its own result."""
    return {**facts, DISCOVERY: {"ansible_facts": facts, "changed": False, "failed": False, RUN: THIS_RUN}}


def _discovery(variables: Variables) -> Mapping[str, Any]:
    """Return the result of this run's discovery, or {}."""
    of_role = _child(_child(variables.values, "ansible_facts"), DISCOVERY)
    if of_role.get(RUN) == THIS_RUN:
        return of_role
    result = _mapping(variables, variables.values.get(DISCOVERY))
    return {} if RUN in result else result


def _switch(variables: Variables) -> bool | None:
    """Return whether the user has asked for discovered labels or declined them, or None. Raises InvalidVariable."""
    variables.check_boolean(SWITCH)
    value = variables.get(SWITCH)
    return None if value is UNSET or is_empty(value) else bool(boolean(value))


def _unit_name(written: str) -> str:
    from ...module_utils.units.normalize import normalize_unit_name  # it loads every unit's checks

    return str(normalize_unit_name(written))


def _is_role_validation(values: Mapping[str, Any]) -> bool:
    """Return whether Ansible is checking the role's arguments, which precedes discovery and applies nothing."""
    return values.get("ansible_role_name") == "bettercompute.bcd.bcd_converge" and "bcd_converge_started" not in values


def _is_label(value: Any) -> bool:
    """A host's answer is untrusted, and must not become a template."""
    return isinstance(value, int) or (isinstance(value, str) and KEY.fullmatch(value) is not None)


def _describe_failure(result: Mapping[str, Any], facts: Mapping[str, Any], needed: list[str]) -> str:
    fix = "Fix that, or set the label in bcd_labels."
    if _child(facts, "labels"):
        prefixes = tuple(f"labels.{key}: " for key in needed)
        return " ".join((*(line for line in map(str, facts.get("unreadable") or ()) if line.startswith(prefixes)), fix))
    if result.get("failed") or result.get("unreachable"):
        return f"Discovery failed: {str(result.get('msg')).rstrip('.')}. {fix}"
    return f"First run bettercompute.bcd.host_info with labels: true and register: {DISCOVERY}, or set bcd_labels."


def _would_match_more_gpus(
    when: Expression, labels: Mapping[str, Any], unknown: Collection[str], typed: Mapping[str, Any]
) -> bool:
    """Return whether an expression is false, but could be true if discovery has missed GPUs."""
    count = labels.get(GPU_COUNT)
    if GPU_COUNT in typed or not isinstance(count, int) or decide(when, labels, unknown) is not False:
        return False
    hidden = {*unknown, *(key for key in GPU_NAMES if not count and key not in typed)}
    return any(
        decide(when, {**labels, GPU_COUNT: count + lost}, hidden) is not False for lost in range(1, MAX_LOST_GPUS + 1)
    )


def _would_remove(unit: str, facts: Mapping[str, Any], variables: Variables) -> bool:
    """Return whether the host may have the unit, and only its `when` decides whether it stays."""
    applied = facts.get("applied")
    return (not isinstance(applied, list) or unit in applied) and not _is_overridden(unit, variables)


def _is_overridden(unit: str, variables: Variables) -> bool:
    """Return whether the policy or the overrides decide on the unit, whatever its `when` says."""
    from .overrides import POOL_OVERRIDES  # these load every unit's checks
    from .policy import policy_units

    pool = _mapping(variables, variables.values.get("bcd_pool_config"))
    decided = [
        *policy_units(_mapping(variables, pool.get("policy")), "$")[1],
        *(name for name, changes in _mapping(variables, pool.get(POOL_OVERRIDES)).items() if changes is None),
        *(name for layer in layer_names(variables.values) for name in _mapping(variables, variables.values[layer])),
    ]
    return unit in map(_unit_name, decided)


def _conditions(variables: Variables) -> dict[str, Expression]:
    """Return each `when` of the profile that tests a discoverable label, by its unit's name as written."""
    profile = _mapping(variables, variables.values.get("bcd_profile_config"))
    config = next((value for key, value in profile.items() if fold_key(key) == fold_key("hostConfig")), None)
    conditions = {}
    for unit, settings in _mapping(variables, config).items():
        text = _rendered(variables, _mapping(variables, settings).get("when"))
        try:
            when = parse(text) if isinstance(text, str) else None
        except ValueError:  # rendering the units reports it
            continue
        if when is not None and tested_keys(when) & DISCOVERABLE:
            conditions[unit] = when
    return conditions


def _rendered(variables: Variables, value: Any) -> Any:
    """Render a value that is itself a template, but no template inside it."""
    return variables.templar.template(value) if isinstance(value, str) and not is_plain(value) else value


def _mapping(variables: Variables, value: Any) -> Mapping[str, Any]:
    mapping = _from_json(_rendered(variables, value))
    return mapping if isinstance(mapping, Mapping) else {}


def _child(parent: Mapping[str, Any], key: str) -> Mapping[str, Any]:
    """Return a mapping within a host's answer, which is never rendered."""
    child = parent.get(key)
    return child if isinstance(child, Mapping) else {}
