# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the work of a rollout."""

from __future__ import annotations

from collections.abc import Sequence

from .....module_utils.engine.results import SectionResult, UnitResult
from .....module_utils.engine.unit_names import CONTAINER_TOOLKIT, NVIDIA_DRIVER
from .....module_utils.system.maintenance import rollout_record as phases
from .....module_utils.system.maintenance.state import ROLLOUT, Maintenance, Need, Phase
from ....roles.maintenance_settings import ChangeOptions
from ...model.facts import Facts, RolloutRecord
from ...model.options import Options
from ...model.results import Result, pass_error, selected_units
from ...model.work import Change, UnfinishedWork, Work, WorkKind
from ..availability import Availability, is_out_for_a_change, read_availability
from .pause import plan_pause, with_all_containers
from .plans import is_disruptive, open_items, read_needs, replaces_driver


def find_change(
    facts: Facts, options: Options, plan: SectionResult | None = None, applied: Result | None = None
) -> Work:
    """Return a rollout's work on a host. `applied` are its last applied settings, if the plan refuses a unit."""
    plan = plan or {}
    availability = read_availability(facts, options.drain, WorkKind.CHANGE)
    units = selected_units(plan, options.section.only)
    changes_driver = any(map(replaces_driver, units))
    is_refused = bool(plan) and _is_refused(plan, units)
    unfinished_work = _unfinished_work(facts, options.change, availability, changes_driver=changes_driver or is_refused)
    change = Change(
        plan,
        units,
        applied=applied or {},
        needs=read_needs(plan, options.section, facts.stored.applied),
        changes_driver=changes_driver,
        takes_gpus=is_disruptive(units),
        may_release=unfinished_work.needs_release or _is_untouched(facts, availability),
    )
    pause = plan_pause(facts, options)
    if CONTAINER_TOOLKIT in change.needs.waiting and pause.covers_workloads:
        pause = with_all_containers(pause, facts.users)
    has_work = bool(open_items(units)) or is_refused
    is_unfinished = _is_unfinished(facts.stored.rollout, options.change, availability, unfinished_work)
    is_due = options.section.is_given and (has_work or is_unfinished)
    return Work(_kinds(change, availability), is_due, unfinished_work, pause, change=change)


def has_uncleared_failure(record: RolloutRecord, change: ChangeOptions) -> bool:
    """Return whether an earlier rollout has failed on the host, and this one is no retry."""
    return record.phase in (phases.FAILED, phases.ROLLING_BACK, phases.ROLLED_BACK) and not change.retry


def _is_refused(plan: SectionResult, units: Sequence[UnitResult]) -> bool:
    """Return whether the plan has failed, so that it does not show whether the section changes the driver."""
    reasons = {unit["unit"]: unit["reason"] for unit in units if "reason" in unit}
    return bool(pass_error(plan)) or NVIDIA_DRIVER in reasons or "Refused" in reasons.values()


def _kinds(change: Change, availability: Availability) -> WorkKind:
    kinds = WorkKind.CHANGE
    if change.plan:
        kinds |= WorkKind.PLANNED_CHANGE
    is_out = availability.unavailable and not availability.state.waiting  # the section may no longer need a kept drain
    if change.takes_gpus or is_out:
        kinds |= WorkKind.DRAINED_CHANGE
    if change.changes_driver or change.needs.reboots:
        kinds |= WorkKind.DRIVER_RESTART
    return kinds


def _unfinished_work(
    facts: Facts, change: ChangeOptions, availability: Availability, *, changes_driver: bool
) -> UnfinishedWork:
    state = availability.state
    phase = facts.stored.rollout.phase
    can_resume = _can_resume(state, changes_driver=changes_driver)
    is_unchanged = phase == phases.DRAINING and state.phase is Phase.DRAINING
    wants_rollback = phase == phases.ROLLING_BACK or (phase == phases.FAILED and change.rollback)
    can_drain = not (availability.schedulers.node_error or availability.schedulers.slurm_error)
    return UnfinishedWork(
        needs_release=can_resume and is_unchanged,
        needs_rollback=wants_rollback and can_drain and not change.retry,
        needs_other_run=not can_resume,
        owns_drain=state.owns_drain(ROLLOUT, ()),
    )


def _can_resume(state: Maintenance, *, changes_driver: bool) -> bool:
    """Return whether a rollout may act on a host with unfinished maintenance."""
    if state.has_partial_change:
        return True
    if state.waiting:
        return state.waiting.playbook == ROLLOUT
    if Need.PATCH in state.needs:  # another driver may repair what the patch broke
        if state.recovery_action is Need.RESET and not state.has_rebooted:  # the patch's driver has not caused that
            return False
        return changes_driver or Need.CHANGE in state.needs
    return not (state.needs_recovery or state.is_given_up)


def _is_unfinished(
    record: RolloutRecord, change: ChangeOptions, availability: Availability, unfinished_work: UnfinishedWork
) -> bool:
    """Return whether an earlier run has left the host work, even if its plan has no step."""
    if availability.state.waiting:
        return False
    if availability.has_own_drain and not unfinished_work.needs_other_run:
        return True
    if record.phase == phases.ROLLED_BACK:
        return change.retry
    return record.phase in (phases.DRAINING, *phases.MID_CHANGE)


def _is_untouched(facts: Facts, availability: Availability) -> bool:
    """Return whether the host is in service, or out of it for a reason that needs no verification."""
    if not availability.unavailable or is_out_for_a_change(facts, facts.maintenance):
        return True
    return availability.is_included and not facts.maintenance.begun_by
