# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide what a rollout does with a host, from its facts, its plan and the results of its passes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ...module_utils.app.run.summary import message_of, steps_left, waits_for
from ...module_utils.engine.codes import DRIVER_PROBLEMS
from ...module_utils.engine.results import SectionResult, UnitResult
from ...module_utils.engine.unit_names import NVIDIA_DRIVER, WITH_BOOT_ARGUMENTS
from ...module_utils.formats.text import join_first
from ...module_utils.system.maintenance_state import Need, Place
from ...module_utils.system.rollout_record import DRAINING, FAILED, MID_CHANGE, ROLLED_BACK, ROLLING_BACK
from ...module_utils.tenants.model import Kind, describe
from ..sentences import sentences
from . import waves
from .advice import advise
from .facts import Facts
from .guards import (
    hides_conflicts,
    is_half_changed,
    lasting_use,
    local_reboot_reason,
    lost_layout_reason,
    lost_mps_reason,
)
from .host_state import availability, next_boot_reason
from .needs import Needs, layout_wait, read_needs, selected
from .operations import Result
from .options import Options
from .outage import is_drained_and_empty, read_outage
from .prechecks import pass_error, plan_error, rollback_error, scheduler_error
from .takeover import leave_to_others, rollout_may_take
from .waves import HostState

FINISH = "Finish an earlier run."
RETRY = "To clear the failure and try again, run with -e bcd_rollout_retry=true."


def host_status(
    host: str,
    facts: Facts,
    variables: Mapping[str, Any],
    is_target: bool,
    options: Options,
    changes_driver: bool = False,
) -> HostState:
    """Return a host's availability and recorded failure. It is due if an earlier run did not finish it."""
    if options.kubernetes == "ignore":
        facts = facts._replace(node=None)
    state = availability(host, facts, variables, is_target, options.for_reboot())
    state = state._replace(canary=options.canary, was_rebooted=False)
    if state.probe_error:  # an earlier rollout may be the reason why it is down
        why = sentences(state.probe_error, "Restore it, or exclude it with --limit.")
        return state._replace(probe_error="", error=why, stops_pool=is_target)
    if not rollout_may_take(facts, changes_driver):
        left = leave_to_others(state, facts)
        return _with_earlier_rollout(left, facts, options)._replace(cordoned=False)
    is_out = read_outage(facts, options.for_reboot()).reason and not _is_out_for_a_change(facts)
    if Need.CHANGE in facts.maintenance.needs and _awaits_new_gpus(facts):  # only this playbook can return it
        is_out = False
    if state.skip_reason and options.slurm and is_drained_and_empty(facts.slurm_node) and not options.include_drained:
        advice = advise(options, {"include_drained": "true"}, "change it and leave it drained")
        state = state._replace(skip_reason=sentences(state.skip_reason, advice))
    if facts.maintenance.waiting and facts.maintenance.cure:
        state = state._replace(skip_reason=facts.maintenance.describe())
    if is_out and not (state.cordoned or state.needs_no_place or state.skip_reason or facts.rollout.drained):
        why = f"The host is out of service: {state.unavailable}. Restore it, then run the playbook again."
        state = state._replace(skip_reason=why, stays_unavailable=True)
    return _with_earlier_rollout(state, facts, options)


def _is_out_for_a_change(facts: Facts) -> bool:
    """Return whether bcd keeps the host out only for what a rollout may bring: a service, or Slurm's new GPUs."""
    state = facts.maintenance
    if state.needs:
        return False
    if state.records.is_quarantined:
        return facts.findings == ()
    return _awaits_new_gpus(facts)


def _awaits_new_gpus(facts: Facts) -> bool:
    return bool(facts.slurm_node and facts.slurm_node.purposes)


def _with_earlier_rollout(state: HostState, facts: Facts, options: Options) -> HostState:
    """Add the unfinished work or the failure in the host's rollout record."""
    phase = facts.rollout.phase
    # A cordon is lifted without verification only if it is known that nothing was changed under it.
    is_untouched = phase == DRAINING and facts.maintenance.place is Place.DRAINING
    state = state._replace(is_due=state.cordoned or phase in (DRAINING, *MID_CHANGE), cordoned=is_untouched)
    if error := facts.error("rollout"):
        return state._replace(error=error, stops_pool=True)
    if phase in (FAILED, ROLLING_BACK, ROLLED_BACK) and not (options.retry and state.is_target):
        rolls_back = state.is_target and (phase == ROLLING_BACK or (phase == FAILED and options.rollback))
        summary = "An earlier rollout failed"
        if phase == ROLLED_BACK:
            summary += " and was rolled back"
        error = sentences(f"{summary}: {facts.rollout.reason}", RETRY)
        return state._replace(error=error, stops_pool=True, rolls_back=rolls_back, cordoned=False)
    return state._replace(is_due=state.is_due or phase == ROLLED_BACK)


class Assessment(NamedTuple):
    """What a rollout does with a host.

    `is_broken`: the problem is the host's own, not one of the input. `changing`: the units with work to do.
    `takes_gpus`: the change itself is disruptive, whereas a host that is out of service is drained for any change.
    """

    state: HostState
    problem: str
    is_broken: bool
    disturbs: bool
    changes_driver: bool
    checks_source: bool
    summary: str
    kept: list[str]
    changing: list[str]
    takes_gpus: bool
    is_untouched: bool = False  # only someone else's drain keeps it out of service

    @property
    def reason(self) -> str:
        """Why the host is not changed now, or ""."""
        idle = "" if self.state.is_due else "The host no longer needs a change."
        return self.problem or self.state.error or self.state.skip_reason or idle

    @property
    def outcome(self) -> waves.State:
        """The host's outcome if there is a reason."""
        if self.state.error:
            return waves.FAILED
        if self.problem:
            return waves.REFUSED
        return waves.LEFT_OUT

    @property
    def may_release(self) -> bool:
        """Whether the host may return to service unverified."""
        return self.state.cordoned or not self.state.unavailable or self.is_untouched


def assess(facts: Facts, plan: SectionResult, options: Options, applied: Result | None = None) -> Assessment:
    """Return what the rollout does with a host. `applied` are its last applied settings, if a unit was refused."""
    units = selected(plan, options)
    work, has_disruption = _work(plan, units)
    changes_driver = any(map(_changes_driver, units))
    state = host_status("", facts, {}, True, options, changes_driver)
    takes_gpus = has_disruption or changes_driver
    disturbs = bool(state.unavailable) or takes_gpus
    if facts.maintenance.waiting:  # the section may no longer need the drain
        disturbs = takes_gpus
        state = state._replace(is_due=False)
    state = state._replace(is_due=options.has_section and (state.is_due or bool(work)), is_harmless=not disturbs)

    problem, is_broken = _precheck(state, facts, plan, options, applied or {})
    if _is_candidate(state, options):
        reason = _held_back_reason(units, state.is_due)
        if disturbs and not reason:
            guard_options = options._replace(ignore_containers=not takes_gpus)
            if _may_repair(facts.next_boot.problems, units):  # it is checked again before the reboot
                guard_options = guard_options._replace(ignore_next_boot=True)
            reason = _skip_reason(facts, guard_options, read_needs(plan, options, facts.applied), changes_driver)
        state = state._replace(skip_reason=reason)
    return Assessment(
        state,
        problem,
        is_broken=is_broken,
        disturbs=disturbs,
        changes_driver=changes_driver,
        checks_source=options.rollback and changes_driver and facts.rollout.phase not in MID_CHANGE,
        summary=_summary(work),
        kept=_kept_units(plan, options),
        changing=[unit["unit"] for unit in units if steps_left(unit) or unit["pending"] or unit["removal"]],
        takes_gpus=takes_gpus,
        is_untouched=_is_out_for_a_change(facts) or (state.needs_no_place and not facts.maintenance.begun_by),
    )


def _precheck(
    state: HostState, facts: Facts, plan: SectionResult, options: Options, applied: Result
) -> tuple[str, bool]:
    """Return the first failed precheck or "", and whether its cause is in the host rather than in the input."""
    if problem := scheduler_error(facts, options):
        return problem, True
    units = selected(plan, options)
    may_roll_back = state.rolls_back
    if _is_candidate(state, options):
        if _may_repair(facts.next_boot.menu_problems, units):
            plan = _without_menu_failures(plan)
            units = selected(plan, options)
        problem, is_broken = plan_error(plan, units, options, facts.rollout.phase in MID_CHANGE, applied)
        if problem:
            return problem, is_broken
        may_roll_back = options.rollback and state.is_due
    if may_roll_back:
        return rollback_error(facts, options, state.rolls_back, any(map(_changes_driver, units))), False
    return "", False


def _may_repair(problems: Mapping[str, str], units: list[UnitResult]) -> bool:
    """Return whether the driver's work may end these problems of a boot. A failed build also stops dpkg."""
    has_work = any(unit["unit"] == NVIDIA_DRIVER and (steps_left(unit) or _changes_driver(unit)) for unit in units)
    of_kernel = problems.keys() - DRIVER_PROBLEMS
    return has_work and len(of_kernel) < len(problems) and of_kernel <= {"KernelNotConfigured"}


def _without_menu_failures(plan: SectionResult) -> SectionResult:
    """Leave out the units that may not write the boot menu yet. The pass repeats them after the driver."""
    failed = [unit for unit in plan["units"] if unit["unit"] in WITH_BOOT_ARGUMENTS and unit.get("retryable")]
    return {**plan, "units": [unit for unit in plan["units"] if unit not in failed]}


def _held_back_reason(units: list[UnitResult], is_due: bool) -> str:
    """Describe the waits that only the operator or the site can end, or return ""."""
    waits = [wait for unit in units for wait in unit["pending"]]
    messages = [wait["message"] for wait in waits if wait["reason"] == "HeldBack"]
    if is_due:
        messages += [wait["message"] for wait in waits if wait.get("by_site")]
    return sentences(*messages)


def _is_candidate(state: HostState, options: Options) -> bool:
    """Return whether nothing has ruled out a change of the host yet."""
    return options.has_section and not (state.error or state.skip_reason)


def _kept_units(plan: SectionResult, options: Options) -> list[str]:
    """Return the applied units that the section lacks, and that the rollout does not remove."""
    if options.only is None:
        return []
    planned = [unit["unit"] for unit in plan.get("units") or ()]
    return [unit for unit in planned if unit not in options.units and unit not in options.only]


def _work(plan: SectionResult, units: list[UnitResult]) -> tuple[list[str], bool]:
    """Describe the steps, or else the waits that a drain may end, and return whether any of them is disruptive."""
    steps = [f"{unit['unit']}: {step['action']}" for unit in units for step in steps_left(unit)]
    steps += [f"{unit['unit']}: Remove the unit" for unit in units if unit["removal"] and not unit["steps"]]
    waits = [wait["message"] for unit in units for wait in unit["pending"] if wait["reason"] != "NotReady"]
    waits += filter(None, [layout_wait(plan)])
    has_disruptive_step = any(step["disruption"] != "none" for unit in units for step in steps_left(unit))
    return steps or waits, bool(waits) or has_disruptive_step


def is_disruptive(plan: Any) -> bool:
    """Return whether a rollout would drain the host for this plan."""
    return _work(plan, plan["units"])[1] or any(map(_changes_driver, plan["units"]))


def _changes_driver(unit: UnitResult) -> bool:
    """A driver that waits for its GPUs plans no steps until the host is drained."""
    is_replaced = any(step["disruption"] == "gpu" or "known_after" in step for step in steps_left(unit))
    return unit["unit"] == NVIDIA_DRIVER and (is_replaced or waits_for(unit, "Busy"))


def _summary(lines: list[str]) -> str:
    text = join_first((" ".join(line.split()).rstrip(".") for line in lines), 3, "; ", " (and {} more)")
    return sentences(text) or FINISH


def _skip_reason(facts: Facts, options: Options, needs: Needs, changes_driver: bool) -> str:
    """Return why a drain would be of no use, or ""."""
    if hides_conflicts(facts, options, needs):
        return mismatch_reason(facts)
    if reason := lost_mps_reason(facts, options) or lasting_use(facts, options, needs):
        return reason
    unlisted = [tenant for tenant in facts.tenants if tenant.kind is Kind.UNLISTED]
    if unlisted and not (options.ignore_processes or facts.driver.has_mismatch or is_half_changed(facts)):
        return f"The host may be in use: {describe(unlisted)}. Go ahead with -e bcd_rollout_ignore_processes=true."
    if changes_driver or needs.reboots:
        return _restart_reason(facts, options, needs, changes_driver)
    return mismatch_reason(facts)


def mismatch_reason(facts: Facts) -> str:
    """Return why work that leaves the driver alone needs a reboot first, or ""."""
    if facts.driver.has_mismatch and not is_half_changed(facts):
        return (
            f"GPU programs fail, because driver {facts.driver.loaded} is loaded and {facts.driver.library} is "
            "installed. Run the reboot playbook with -e bcd_reboot_if_needed=true first."
        )
    return ""


def _restart_reason(facts: Facts, options: Options, needs: Needs, changes_driver: bool) -> str:
    """Return why the host cannot have the reload of its driver, or its reboot, or ""."""
    if options.is_local and (reason := local_reboot_reason(facts, options, needs, changes_driver)):
        return reason
    if reason := lost_layout_reason(facts, options):
        return reason
    return next_boot_reason(facts, options.for_reboot())


class PassVerdict(NamedTuple):
    """What follows from a pass."""

    problem: str
    needs_drain: bool
    needs_reboot: bool
    is_settling: bool
    awaits_gres: bool = False  # and nothing else


def judge_pass(result: SectionResult, only: list[str] | None) -> PassVerdict:
    """Return what follows from a pass over these units."""
    units = selected(result, Options(only=only))
    reasons = [wait["reason"] for unit in units for wait in unit["pending"]]
    needs_drain = any(reason != "NotReady" for reason in reasons)
    # A driver that asks for the reboot is installed, even if a service then failed to start on the old one.
    has_no_driver = any(
        unit["unit"] == NVIDIA_DRIVER and "reason" in unit and not unit["reboot_required"] for unit in units
    )
    is_settling = bool(reasons) and not needs_drain and not any("reason" in unit for unit in units)
    return PassVerdict(
        problem=pass_error(result) or message_of(units) or layout_wait(result),
        needs_drain=needs_drain,
        needs_reboot=any(waits_for(unit, "RebootRequired") for unit in units) and not has_no_driver,
        is_settling=is_settling,
        awaits_gres=is_settling and all(wait.get("by_slurm_conf") for unit in units for wait in unit["pending"]),
    )
