# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide which holds make way for a bind: the edited ones, and the expired ones whose devices or memory it needs.

Neither is released unless a trial shows that the bind would then succeed. That bind follows after the next probe.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import cast

from ..engine.codes import AssignmentReason
from ..engine.plan import History
from ..engine.predicted_host import deferred, is_known
from ..engine.unit_names import GPU_SHARING, MIG_LAYOUT
from ..nvidia.gpu import parent_gpu
from .assignment import HOLD
from .bind import Binder
from .conflicts import Failure, by_uuid, resolve_devices
from .edits import changed_keys, edited_holds
from .idle import expired_holds, is_idle
from .keep import PlanContext
from .state import EDIT, Held


def plan_replacements(context: PlanContext, history: History) -> tuple[list[str], list[str]]:
    """Return the edited and the expired holds that this plan releases. Report why the other edits wait."""
    edited = []
    for allocation in edited_holds(context.section, context.observed.held):
        if allocation in history.failed or allocation not in context.wanted:
            continue
        with context.builder.group(_edit_group(allocation)):
            if not waits_for_users(context, allocation, "edited"):
                edited.append(allocation)
    expired = _giving_way(context, edited, history)
    while edited:  # one that stays keeps its devices, which another edit may have wanted
        trial = _bind_without(context, [*edited, *expired], history)
        stuck = [allocation for allocation in edited if _report_obstacle(context, trial, allocation)]
        if not stuck:
            break
        edited = [allocation for allocation in edited if allocation not in stuck]
        expired = _giving_way(context, edited, history)
    return edited, expired


def _edit_group(allocation: str) -> str:
    """Return a step group whose failure does not keep the hold that stays from being repaired."""
    return f"{EDIT} {allocation}"


def waits_for_users(context: PlanContext, allocation: str, change: str) -> bool:
    """Return whether the hold's workload is running, and if so wait for it."""
    users = context.observed.users.get(allocation)
    if users:
        message = f"{allocation}: It cannot be {change} while {users}.\nStop that workload, and run again."
        context.builder.wait("Busy", message)
    return bool(users)


def _giving_way(context: PlanContext, edited: Collection[str], history: History) -> list[str]:
    """Return as few of the expired, idle holds as the binds need, and rather the older ones."""
    idle = [
        held
        for held in expired_holds(context.section, context.observed)
        if held.allocation in context.wanted and held.allocation not in history.failed
        if is_idle(held.allocation, context.observed)
    ]
    lost = [held.allocation for held in idle if _has_lost_devices(context, held)]
    leaving = [held.allocation for held in idle if held.allocation not in lost]

    def bound_without(allocations: Collection[str]) -> set[str]:
        trial = _bind_without(context, [*edited, *lost, *allocations], history)
        new = (name for name in trial.wanted if name not in trial.observed.held)
        steps = trial.builder.plan().steps
        return {step.group for step in steps if step.kind == "write"}.intersection(new).difference(
            failure["allocation_id"] for failure in trial.failures
        )

    if not leaving or (possible := bound_without(leaving)) <= bound_without(()):
        return lost
    for allocation in reversed(leaving.copy()):
        others = [name for name in leaving if name != allocation]
        if possible <= bound_without(others):
            leaving = others
    return [*lost, *leaving]


def _has_lost_devices(context: PlanContext, held: Held) -> bool:
    """Return whether one of the hold's devices is known to be gone, or is given to a virtual machine."""
    if any(parent_gpu(device.id) in context.section.passthrough for device in held.devices):
        return True
    resolved = deferred(lambda: resolve_devices(held.devices, by_uuid(context.observed.cards)))
    return isinstance(resolved, Failure)


def _bind_without(context: PlanContext, leaving: Collection[str], history: History) -> PlanContext:
    """Plan, for a trial, the binds that would follow the release of these holds and of the idle unassigned ones."""
    observed = context.observed
    users = {name: observed.users.get(name) for name in observed.held if name not in context.wanted}
    free = [name for name, work in users.items() if is_known(work) and not work and observed.held[name].binding == HOLD]
    trial = context.without([*leaving, *free])
    Binder(trial, {}, history.failed).bind_new()
    return trial


def _report_obstacle(context: PlanContext, trial: PlanContext, allocation: str) -> bool:
    """Return whether the trial could not bind the allocation, and if so report why."""
    tried = trial.builder.plan()
    failures = [failure for failure in trial.failures if failure["allocation_id"] == allocation]
    waits = [wait for wait in tried.pending if wait.group == allocation]
    steps = [step for step in tried.steps if step.group == allocation and step.kind in ("fail", "later")]
    if any(step.kind == "later" and _moves_with(step.text, context, allocation) for step in steps):
        return False
    group = _edit_group(allocation)
    with context.builder.group(group):
        for failure in failures:
            context.fail(allocation, Failure(cast(AssignmentReason, failure["reason"]), failure["message"]))
        for wait in waits:
            context.builder.wait(wait.reason, wait.message)
        context.builder.add(*(step._replace(group=group) for step in steps))
    return bool(failures or waits or steps)


def _moves_with(unit: str, context: PlanContext, allocation: str) -> bool:
    """Return whether the hold is to get its new devices from this planned unit, which cannot run under it."""
    changed = changed_keys(context.observed.held[allocation], context.wanted[allocation])
    return unit in (MIG_LAYOUT, GPU_SHARING) and "devices" in changed
