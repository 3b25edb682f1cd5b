# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Group and deduplicate the messages of a host's units, for the HTML report and the pass table."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from ...module_utils.converge.summary import (
    broken_boot_message,
    is_held_for_rollout,
    needs_consent,
    steps_left,
    waits_for,
)
from ...module_utils.engine import unit_names
from ...module_utils.engine.codes import Reason, WaitReason
from ...module_utils.engine.results import UnitResult
from ...module_utils.formats.text import group_similar, join_first, without_cpu_numbers
from ...module_utils.operations.diagnostics.owners import is_sick
from ...module_utils.operations.diagnostics.text import is_overdue, with_conditions
from ...module_utils.system.maintenance.rollout_status import rollout_label

ALL_UNITS = "all units"
HOST_PLACEHOLDER = "<host name>"  # replaces the host's name in a message that several hosts share
# The title of each category of failure or wait, most urgent first.
CATEGORY_TITLES = {
    "NextBootBroken": "Broken next boot",
    "Rollout": "Rollout unfinished or failed",
    "Refused": "Refused: fix the settings",
    "Outside": "Refused by the host's config.toml: change that file or exclude the host",
    "Broken": "Failed: fix the host before retrying",
    "AssignmentFailed": "Device assignment failed",
    "StepFailed": "Failed: a retry may help",
    "HeldBack": "Held back by max_disruption",
    "HeldForRollout": "Held back for a rollout",
    "HeldForConsent": "Removal waits to be asked for by name",
    "RebootRequired": "Waiting for a reboot",
    "RebootLater": "Will need a reboot after converging",
    "Busy": "Waiting for a busy resource",
    "NotReady": "Waiting for a dependency",
}
# How a host's state names each kind of wait.
WAIT_CAUSES: dict[WaitReason, str] = {
    "Busy": "{units} busy",
    "NotReady": "{units} not ready",
    "HeldBack": "held back by max_disruption",
    "RebootRequired": "reboot",
}


def describe_progress(units: Sequence[UnitResult]) -> str:
    """Return the state of a progressing host with its cause, such as "progressing (reboot)"."""
    causes = {}
    for reason in WAIT_CAUSES:
        if waiting := [unit for unit in units if waits_for(unit, reason)]:
            causes[reason] = _describe_cause(reason, waiting)
    has_drift = any(map(steps_left, units))
    if has_drift and not causes:
        return "progressing (drift)"
    if has_drift and list(causes) == ["RebootRequired"]:
        return "progressing (drift, then reboot)"
    if causes:
        return f"progressing ({', '.join(causes.values())})"
    return "progressing"


def _describe_cause(reason: WaitReason, waiting: Sequence[UnitResult]) -> str:
    if reason == "HeldBack" and any(map(needs_consent, waiting)):
        return "removal needs consent"
    if reason == "HeldBack" and all(map(is_held_for_rollout, waiting)):
        return "held back for a rollout"
    if len(waiting) > 1:
        return WAIT_CAUSES[reason].format(units=f"{len(waiting)} units")
    return WAIT_CAUSES[reason].format(units=waiting[0]["unit"])


def describe_rollout(rollout: Mapping[str, Any], units: Sequence[UnitResult]) -> str:
    """Return the phase of a host's rollout, and the state of its other units unless they have converged."""
    phase = rollout_label(rollout)
    others = [unit for unit in units if unit["state"] != "converged" and not is_held_for_rollout(unit)]
    if not others:
        return phase
    if any("reason" in unit for unit in others):
        return f"{phase}, failed"
    return f"{phase}, {describe_progress(others)}"


def describe_host(host: Mapping[str, Any]) -> str:
    """Return the state of a host in a fleet document, with its cause if it is progressing, after any problem."""
    state = describe_progress(host["units"]) if host["state"] == "progressing" else str(host["state"])
    state = with_conditions(state, host["conditions"])
    if host.get("rollout"):
        state = describe_rollout(host["rollout"], host["units"])
    if is_overdue(host):
        state = f"{state}, patch overdue"
    if broken_boot_message(host["conditions"]):
        state = f"next boot broken, {state}"
    return f"sick GPUs, {state}" if is_sick(host) else state


def host_lines(hosts: Mapping[str, Mapping[str, Any]]) -> list[str]:
    """Return a line for each host of a fleet document, with the sick ones first."""
    names = sorted(hosts, key=lambda name: not is_sick(hosts[name]))
    return [f"{name}: {describe_host(hosts[name])}" for name in names]


def name_units(names: list[str], all_units: list[str]) -> str:
    """Join unit names, or return "all units" if they are all of the host's units."""
    is_every_unit = len(names) == len(all_units)
    return ALL_UNITS if is_every_unit and len(names) > 1 else ", ".join(names)


def mask_host_name(host: str, text: str) -> str:
    """Replace the host's name with a placeholder, so that equal messages of different hosts can be merged."""
    return re.sub(rf"(?<![\w.-]){re.escape(host)}(?![\w-]|\.\w)", HOST_PLACEHOLDER, text) if host in text else text


def unmask_host_name(hosts: list[str], text: str) -> str:
    """Name the hosts in a message's commands. Elsewhere, restore the name if only one host has the message."""
    for selection in ("--limit ", "--limit '", "bcd_hosts="):
        text = text.replace(selection + HOST_PLACEHOLDER, selection + ",".join(hosts))
    return text.replace(HOST_PLACEHOLDER, hosts[0]) if len(hosts) == 1 else text


def collapse_steps(steps: Iterable[Mapping[str, Any]]) -> list[tuple[str, Mapping[str, Any]]]:
    """Return each step with its description. Steps that differ only in the CPU number become one."""
    rows = group_similar(steps, lambda step: (without_cpu_numbers(step["action"]), step["disruption"], step["done"]))
    return [(join_first((step["action"] for step in row), 1, rest=", and {} similar"), row[0]) for row in rows]


def host_messages(host: Mapping[str, Any]) -> list[tuple[str, str, str]]:
    """Return a host's distinct waits and failures: the category, the units that report it, and the message."""
    all_units = [unit["unit"] for unit in host["units"]]
    units_by_line: dict[tuple[str, str], list[str]] = {}
    for unit in host["units"]:
        for reason, message in reasons(unit):
            line = (_category(reason, unit, host), unit_names.unnamed(unit["unit"], message))
            units_by_line.setdefault(line, []).append(unit["unit"])
    messages = [(category, name_units(units, all_units), text) for (category, text), units in units_by_line.items()]
    if host.get("rollout"):
        messages.insert(0, ("Rollout", "", host["rollout"]["message"]))
    if boot := broken_boot_message(host["conditions"]):
        messages.insert(0, ("NextBootBroken", "", boot))
    return messages


def unit_categories(host: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the unit and category of each wait and failure."""
    if host.get("rollout"):
        yield "host", "Rollout"
    if broken_boot_message(host["conditions"]):
        yield "host", "NextBootBroken"
    for unit in host["units"]:
        for reason, _message in reasons(unit):
            yield unit["unit"], _category(reason, unit, host)


def _category(reason: Reason, unit: UnitResult, host: Mapping[str, Any]) -> str:
    """Return the category of a reason, which depends on the action that it needs."""
    if reason == "Refused" and unit.get("refused_by_config"):
        return "Outside"
    if reason == "StepFailed" and not unit["retryable"]:
        return "Broken"
    if reason == "HeldBack" and is_held_for_rollout(unit):
        return "HeldForRollout"
    if needs_consent(unit):
        return "HeldForConsent"
    return "RebootLater" if reason == "RebootRequired" and host["drift"] else reason


def reasons(unit: UnitResult) -> list[tuple[Reason, str]]:
    """Return the reason and message of a unit's failure and of each of its waits."""
    waits: list[tuple[Reason, str]] = [(wait["reason"], wait["message"]) for wait in unit["pending"]]
    return [(unit["reason"], unit["msg"]), *waits] if "reason" in unit else waits


def host_wide_reasons(host: Mapping[str, Any]) -> list[tuple[Reason, str]]:
    """Return the reasons that every unit reports, such as a lock that another pass holds."""
    by_unit = [reasons(unit) for unit in host["units"]]
    return [line for line in by_unit[0] if all(line in lines for lines in by_unit)] if len(by_unit) > 1 else []


def has_only_host_wide(unit: UnitResult, host_wide: list[tuple[Reason, str]]) -> bool:
    """Return whether a unit reports nothing except the host-wide reasons."""
    more = any(unit.get(part) for part in ("steps", "conditions", "notes", "diff"))
    return bool(host_wide) and not more and all(line in host_wide for line in reasons(unit))
