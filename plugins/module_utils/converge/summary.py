# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Order a section's units, and summarise their results.

These functions take the result keys that every unit returns, so the host and the controller produce the same text.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from ..engine.codes import NEXT_BOOT_BROKEN, Removal, SectionState, WaitReason
from ..engine.results import ConditionEntry, StepEntry, UnitResult
from ..engine.unit_names import ORDER, _place, named
from ..errors import Refused, join_texts
from ..formats.text import join_first, join_reboot_reasons

CONVERGED: Final = "CONVERGED"
PROGRESSING: Final = "PROGRESSING"
FAILED: Final = "FAILED"
FAIL_ON = ("terminal", "failed", "progressing", "never")

REMOVAL_LABELS: dict[Removal, str] = {
    "done": "removed",
    "planned": "would be removed",
    "waiting": "removal waiting",
    "failed": "removal failed",
}


class UnitRequest(NamedTuple):
    """A unit with its unchecked settings, or with `leaves` set if it is to be removed."""

    unit: str
    settings: Any = None
    leaves: bool = False


def unit_requests(named: Mapping[str, Any], applied: Iterable[str]) -> tuple[UnitRequest, ...]:
    """Return a request for each named unit, after a removal for each applied unit that is no longer named.

    Removals run in reverse order, because a unit depends on those before it, and first, so that they free what the
    others may need.
    """
    leaving = sorted(set(applied) - set(named), key=_place, reverse=True)
    return (
        *(UnitRequest(unit, leaves=True) for unit in leaving),
        *(UnitRequest(unit, named[unit]) for unit in sorted(named, key=_place)),
    )


def check_only(only: Collection[str], units: Collection[str]) -> None:
    """Refuse an unknown unit name. A known unit that the section does not have is fine."""
    wrong = sorted(set(only) - set(units) - set(ORDER))
    if wrong:
        raise Refused(f"Invalid only: unknown unit {', '.join(map(repr, wrong))}. Valid units: {', '.join(ORDER)}.")


def state_of(results: Iterable[UnitResult]) -> SectionState:
    """Return CONVERGED if every unit is, FAILED if every other unit failed for good, and otherwise PROGRESSING."""
    states = [result["state"] for result in results if result["state"] != "converged"]
    if not states:
        return CONVERGED
    return FAILED if all(state == "failed" for state in states) else PROGRESSING


def message_of(results: Iterable[UnitResult]) -> str:
    """Return every unconverged unit and its reasons, failures first. Equal reasons are merged."""
    ordered = sorted(results, key=lambda result: "reason" not in result)
    pairs = [(result["unit"], text) for result in ordered for text in unconverged_reasons(result)]
    return join_texts(*(named(", ".join(units), text) for units, text in group_by_text(pairs)))


def unconverged_reasons(result: UnitResult) -> list[str]:
    """Return the reasons why a unit is not converged. Each may begin with the unit's name."""
    texts = []
    if "reason" in result:
        texts.append(result["msg"])
    texts += [wait["message"] for wait in result["pending"]]
    left = [step["action"] for step in steps_left(result)] + result.get("deferred", [])
    if left and not texts:
        texts = [describe_steps_left(left)]
    return list(dict.fromkeys(texts))


def describe_steps_left(actions: Sequence[str]) -> str:
    """Return a message with the first remaining step and the number of others."""
    first = join_first(actions, 1, rest=" (and {} more)")
    return f"Still to do: {first}."


def group_by_text(pairs: Iterable[tuple[str, str]]) -> list[tuple[list[str], str]]:
    """Group (name, text) pairs by text, keeping their order."""
    names_by_text: dict[str, list[str]] = {}
    for name, text in pairs:
        names_by_text.setdefault(text, []).append(name)
    return [(list(dict.fromkeys(names)), text) for text, names in names_by_text.items()]


def steps_left(result: UnitResult) -> list[StepEntry]:
    """Return the steps that were not taken: planned, held back or failed."""
    return [step for step in result["steps"] if not step["done"]]


def waits_for(result: UnitResult, reason: WaitReason) -> bool:
    """Return whether the unit has a wait with this reason."""
    return any(wait["reason"] == reason for wait in result["pending"])


def is_held_for_rollout(result: UnitResult) -> bool:
    """Return whether the unit's HeldBack wait is for a rollout, and not for a higher max_disruption."""
    return any(wait.get("by_rollout") for wait in result["pending"])


def needs_consent(result: UnitResult) -> bool:
    """Return whether the unit's removal waits to be asked for by name. max_disruption always holds back a step."""
    if result.get("removal") != "waiting" or result["steps"]:
        return False
    return waits_for(result, "HeldBack") and not is_held_for_rollout(result)


def fails(results: Iterable[UnitResult], fail_on: str) -> bool:
    """Return whether the results fail the task.

    `terminal` fails on what a retry cannot fix, `failed` also on a failed step, and `progressing` also on a wait.
    """
    if fail_on == "never":
        return False
    return any(
        result["state"] == "failed"
        or (fail_on != "terminal" and "reason" in result)
        or (fail_on == "progressing" and bool(result["pending"]))
        for result in results
    )


def reboot_reasons(results: Iterable[UnitResult]) -> dict[str, str]:
    """Return the reason of each unit that waits for a reboot."""
    reasons: dict[str, str] = {}
    for result in results:
        messages = [wait["message"] for wait in result["pending"] if wait["reason"] == "RebootRequired"]
        if messages:
            reasons[result["unit"]] = join_texts(*dict.fromkeys(messages))
    return reasons


def conditions_of(results: Sequence[UnitResult]) -> list[ConditionEntry]:
    """Return the units' conditions, and RebootRequired if a unit waits for a reboot."""
    conditions = [condition.copy() for result in results for condition in result["conditions"]]
    reasons = reboot_reasons(results)
    return [*conditions, reboot_condition(reasons)] if reasons else conditions


def broken_boot_message(conditions: Iterable[Mapping[str, Any]]) -> str:
    """Return the message of NextBootBroken, or "" if it is not among the conditions."""
    return next((entry["message"] for entry in conditions if entry["type"] == NEXT_BOOT_BROKEN), "")


def reboot_condition(reasons: Mapping[str, str]) -> ConditionEntry:
    """Return RebootRequired for the reasons of the units that wait."""
    return {
        "type": "RebootRequired",
        "status": "true",
        "reason": ",".join(reasons),
        "message": join_reboot_reasons([named(unit, text) for unit, text in reasons.items()]),
    }


def removal_label(unit: Mapping[str, Any]) -> str:
    """Return the label of a unit's removal, or "" if there is none."""
    return next((label for removal, label in REMOVAL_LABELS.items() if removal == unit.get("removal")), "")


def with_removal(text: str, unit: Mapping[str, Any]) -> str:
    """Append the label of the unit's removal, as in "converged (removed)"."""
    label = removal_label(unit)
    return f"{text} ({label})" if label else text


def describe_removals(units: Iterable[Mapping[str, Any]]) -> list[str]:
    """Return a line for each kind of removal among the units, such as "removed: sysctl, cpu"."""
    labelled = [(unit["unit"], removal_label(unit)) for unit in units]
    return _lines({label: [name for name, own in labelled if own == label] for label in REMOVAL_LABELS.values()})


def describe_releases(devices: Mapping[str, Any], planned: bool) -> list[str]:
    """Return a line for the released holds of a cdi_holds result, and one for the releases that wait."""
    released = "would be released" if planned else "released"
    return _lines({released: devices.get("released") or (), "release waiting": devices.get("releasing") or ()})


def describe_agent_action(entry: Mapping[str, Any]) -> str:
    """Return what the agent did in one entry of its `repairs`, as a phrase that begins with the verb."""
    kind = entry.get("kind")
    if kind == "removed":
        return f"removed {entry['unit']}"
    if kind == "released":
        return str(entry["action"])
    if kind == "removing":
        return f"was removing {entry['unit']}: {entry['action']}"
    return f"repaired {entry['unit']}: {entry['action']}"


def _lines(groups: Mapping[str, Iterable[str]]) -> list[str]:
    return [f"{label}: {', '.join(names)}" for label, names in groups.items() if names]
