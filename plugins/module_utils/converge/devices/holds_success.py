# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Judge a pass over the holds for the writer that started it. A NodeSpec's sender reads the NodeStatus instead."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from ...engine.host import Host
from ...engine.outcome import Outcome, Pending
from ...engine.plan import Plan
from ...engine.state_files import StateFiles
from ...engine.unit_names import CONTAINER_TOOLKIT, GPU_SHARING, HUGEPAGES, MIG_LAYOUT, NVIDIA_DRIVER, VFIO
from ...errors import BcdError
from ...holds.assignment import HOLD
from ...holds.state import BOUND, EDIT, State
from ..options import ANY_DISRUPTION, HoldsOptions
from ..policy import Policy
from ..success import WAITING_BEHIND, awaiting_reboot

NEEDED_UNITS = (CONTAINER_TOOLKIT, GPU_SHARING, HUGEPAGES, MIG_LAYOUT, NVIDIA_DRIVER, VFIO)


def owner_of(group: str) -> str:
    """Return the allocation, or other entry of the input, to which a step group belongs."""
    return group.removeprefix(f"{EDIT} ").removeprefix("rejected ")


def without_others(outcome: Outcome, others: Collection[str], plans: Sequence[Plan], failed: set[str]) -> Outcome:
    """Turn the waits and failures of other writers' holds into warnings. `failed` are the failed step groups."""
    failures = outcome.extra_results.get("failures", ())
    own_failures = [failure for failure in failures if failure["allocation_id"] not in others]
    messages = [f"{one['allocation_id']}: {one['message']}" for one in failures if one["allocation_id"] in others]
    messages += [wait.message for wait in outcome.pending if owner_of(wait.group) in others]
    if outcome.failure and failed and all(owner_of(group) in others for group in failed):
        messages.append(outcome.failure.message)
        outcome = _without_failed_steps(outcome, plans, failed)
    if not messages:
        return outcome
    warnings = tuple(f"A hold that this input does not list is not in effect. {message}" for message in messages)
    return outcome._replace(
        pending=tuple(wait for wait in outcome.pending if owner_of(wait.group) not in others),
        extra_results={**outcome.extra_results, "failures": own_failures},
        warnings=(*outcome.warnings, *warnings),
        notes=(*outcome.notes, *warnings),
    )


def _without_failed_steps(outcome: Outcome, plans: Sequence[Plan], failed: Collection[str]) -> Outcome:
    actions = {step.action for plan in plans for step in plan.steps if step.group in failed}
    steps = tuple(step for step in outcome.steps if step.done or step.action not in actions)
    return outcome._replace(failure=None, steps=steps)


def is_unmet(
    outcome: Outcome, options: HoldsOptions, policy: Policy, last: State | None, host: Host, records: StateFiles
) -> bool:
    """Return whether a real pass fails a task that does not set `fail_on`."""
    if outcome.failure or outcome.extra_results.get("failures"):
        return True
    if policy.is_module and any(entry["binding"] == HOLD for entry in _unbound(options, last)):
        return True  # the next task would start its container
    waits = [wait for wait in outcome.pending if not wait.by_release]
    if any(wait.reason == "Busy" for wait in waits):
        return True
    return bool(waits) and not _has_deferred_units(host, records)


def is_predicted_to_fail(outcome: Outcome) -> bool:
    """Like `is_unmet`, for check mode. The module does not know what the play's earlier tasks would have provided."""
    if outcome.failure and not outcome.failure.retryable:
        return True
    return bool(outcome.extra_results.get("failures"))


def undone_names(
    outcome: Outcome, options: HoldsOptions, last: State | None, failed: set[str], fails: bool
) -> set[str]:
    """Return the entries that a task has not put into effect, and that nothing may apply after it has failed."""
    names = {failure["allocation_id"] for failure in outcome.extra_results.get("failures", ())}
    if not fails:
        return names
    listed = {entry["allocation_id"] for entry in options.assignments or () if options.state == "present"}
    names.update(entry["allocation_id"] for entry in _unbound(options, last))
    names.update(listed.intersection(map(owner_of, failed)))
    return names | withheld_names(outcome.pending)


def withheld_names(waits: Sequence[Pending]) -> set[str]:
    """Return the entries whose bind, edit or release waits for a workload."""
    return {owner_of(wait.group) for wait in waits if wait.reason == "Busy" or wait.group.startswith(f"{EDIT} ")}


def _unbound(options: HoldsOptions, last: State | None) -> list[dict[str, str]]:
    if options.state == "absent":
        return []
    bound = {name for name, held in last.held.items() if held.state == BOUND} if last else set()
    return [dict(entry) for entry in options.assignments or () if entry["allocation_id"] not in bound]


def _has_deferred_units(host: Host, records: StateFiles) -> bool:
    """Return whether a unit that holds need is left to a reboot that can help, a rollout, or a higher limit."""
    from ...system.maintenance.rollout_plan import read_mark  # not for a converged pass

    try:
        deferred = awaiting_reboot(records)
        if records.asked().agent_limit != ANY_DISRUPTION:
            deferred.update(records.before_waiting())
        if mark := read_mark(host):
            deferred.update(mark.units)
    except BcdError:  # the units report a damaged file
        return False
    behind = deferred.union(*(WAITING_BEHIND.get(unit, ()) for unit in deferred))
    return not behind.isdisjoint(NEEDED_UNITS)
