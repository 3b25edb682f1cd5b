# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Turn a unit's outcome into the result keys that every unit returns."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, cast

from ..engine.codes import FailureReason, Removal
from ..engine.outcome import Failure, Outcome, Pending, StepResult
from ..engine.results import StepEntry, UnitResult, WaitEntry
from ..engine.settling import with_waits_as_failure
from ..engine.state_files import StateFiles
from ..engine.unit_names import MIG_LAYOUT
from ..errors import BcdError, NotReady, Refused, RefusedByConfig, StepFailed, join_texts, sentence
from ..formats.redaction import redact
from ..formats.text import group_similar, join_first, without_cpu_numbers

SURVIVED_REBOOT = "The last reboot did not help, so find the cause before the next one."


def render(outcome: Outcome) -> UnitResult:
    """Return the result keys. `reason`, `retryable` and `msg` are there only after a failure."""
    outcome = with_waits_as_failure(outcome)
    result: UnitResult = {
        "unit": outcome.unit,
        "changed": outcome.changed,
        "state": outcome.state,
        "pending": [_wait_entry(wait) for wait in outcome.pending],
        "reboot_required": any(wait.reason == "RebootRequired" for wait in outcome.pending),
        "reboot_now": outcome.reboot_now,
        "conditions": [
            {
                "type": condition.type,
                "status": condition.status,
                "reason": condition.reason,
                "message": condition.message,
            }
            for condition in outcome.conditions
        ],
        "steps": [_step_entry(step) for step in outcome.steps],
        "notes": [str(note) for note in outcome.notes],
        "diff": _fold_cpu_diffs(outcome.diff),
    }
    if advice := outcome.advice:
        result["advice"] = advice
    if outcome.unit == MIG_LAYOUT and (gpus := {step.gpu for step in outcome.steps if step.gpu and not step.done}):
        result["planned_gpus"] = sorted(gpus)
    if failure := outcome.failure:
        result.update({"reason": failure.reason, "retryable": failure.retryable, "msg": failure.message})
        if failure.by_config:
            result["refused_by_config"] = True
    if outcome.failure or outcome.steps or outcome.pending or outcome.notes:
        result = redact(result)  # for the journal, the helper's replies and the bcd command, which Ansible never sees
    return cast(UnitResult, {**outcome.extra_results, **result})


def _wait_entry(wait: Pending) -> WaitEntry:
    if wait.reason == "RebootRequired" and wait.survived_reboot and not wait.ineffective:  # which names its cause
        message = join_texts(sentence(wait.message), SURVIVED_REBOOT)
        wait = wait._replace(message=message, details=(*wait.details, SURVIVED_REBOOT))
    entry: WaitEntry = {"reason": wait.reason, "message": wait.message}
    values = {key: getattr(wait, key) for key in WaitEntry.__optional_keys__}
    given = {key: list(value) if isinstance(value, tuple) else value for key, value in sorted(values.items()) if value}
    return cast(WaitEntry, {**entry, **given})


def _step_entry(step: StepResult) -> StepEntry:
    entry: StepEntry = {"action": step.action, "disruption": step.disruption, "done": step.done}
    if step.known_after is not None:
        entry["known_after"] = step.known_after
    return entry


def render_unit(outcome: Outcome) -> UnitResult:
    """Return the result of one of a section's units, which also reports its removal."""
    outcome = with_waits_as_failure(outcome)
    return {**render(outcome), "absent": outcome.absent, "removal": outcome.removal}


def as_removal(outcome: Outcome, was_applied: bool, records: StateFiles, predicted: bool) -> Outcome:
    """Mark the outcome of a unit whose goal is removal with how far the removal got.

    `was_applied` is whether the state file listed the unit before the pass: some units are removed without any step.
    A removal that only needs a reboot is done, because no later pass returns to it.
    """
    is_blocked = any(wait.reason != "RebootRequired" for wait in outcome.pending)
    has_steps_left = outcome.differs and not (predicted and outcome.changed)
    removal: Removal | None = None
    if outcome.failure is not None:
        removal = "failed"
    elif is_blocked or has_steps_left or outcome.unit in records.applied():
        removal = "waiting"
    elif was_applied or outcome.changed:
        removal = "planned" if predicted else "done"
    return outcome._replace(absent=True, removal=removal)


def _fold_cpu_diffs(diff: Sequence[Mapping[str, str]]) -> list[dict[str, str]]:
    """Merge diff entries that differ only in the CPU number, so that 256 CPUs fit on a screen."""
    if not diff:
        return []

    entries = []
    for together in group_similar(
        diff, lambda entry: (without_cpu_numbers(entry["after_header"]), entry["before"], entry["after"])
    ):
        first = dict(together[0])
        for key in ("before_header", "after_header"):
            first[key] = join_first((entry[key] for entry in together), 1, rest=" and {} more like it")
        entries.append(first)
    return entries


def failed_outcome(unit: str, error: BcdError) -> Outcome:
    """Return the outcome of a unit that failed before any step."""
    retryable = isinstance(error, NotReady) or (isinstance(error, StepFailed) and error.retryable)
    reason: FailureReason = "Refused" if isinstance(error, Refused) else "StepFailed"
    return Outcome(
        unit=unit,
        changed=False,
        state="progressing" if retryable else "failed",
        failure=Failure(reason, error.message, retryable, isinstance(error, RefusedByConfig)),
    )


def failed_unit(unit: str, error: BcdError, absent: bool = False) -> dict[str, Any]:
    """Return the result of a unit's own request that failed before the unit was reconciled."""
    return dict(render_unit(failed_outcome(unit, error)._replace(absent=absent, removal="failed" if absent else None)))


def error_result(error: BcdError) -> dict[str, Any]:
    """Return a result that holds only an error."""
    failure: Mapping[str, Any] = render(failed_outcome("", error))
    return {key: failure[key] for key in ("changed", "reason", "retryable", "msg")}


def with_warnings(result: Mapping[str, Any], warnings: Sequence[str]) -> dict[str, Any]:
    """Return the result with Ansible's `warnings` key, if there are any."""
    return {**result, "warnings": list(warnings)} if warnings else dict(result)


def as_valid_utf8(value: Any) -> Any:
    """Replace bytes that are not UTF-8 in every string. Ansible drops a whole result for one such byte."""
    if isinstance(value, str):
        return value.encode("utf-8", "surrogateescape").decode("utf-8", "replace")
    if isinstance(value, dict):
        return {as_valid_utf8(key): as_valid_utf8(item) for key, item in value.items()}
    return [as_valid_utf8(item) for item in value] if isinstance(value, (list, tuple)) else value
