# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide what a rollout does with a host, from its facts, its plan and the results of its passes."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ...module_utils.app.run.summary import CONVERGED, PROGRESSING, message_of, steps_left, waits_for
from ...module_utils.engine.results import SectionResult, UnitResult
from ...module_utils.engine.unit_names import NVIDIA_DRIVER
from ...module_utils.nvidia.driver import OPEN
from ...module_utils.system.rollout_record import DRAINING, FAILED, MID_CHANGE, ROLLED_BACK, ROLLING_BACK
from ...module_utils.tenants.model import Kind, describe
from ..sentences import sentences
from . import waves
from .facts import Facts
from .guards import is_half_changed, lasting_use, local_reboot_reason, lost_layout_reason
from .host_state import availability, left_to_other_playbook, next_kernel_reason
from .needs import Needs, layout_wait, read_needs, selected
from .options import ROLLBACK_SPEC, Options
from .outage import read_outage
from .tenants import has_mismatch
from .waves import NO_ANSWER, HostState

Result = Mapping[str, Any]

RETRY = "To clear the failure and try again, run with -e bcd_rollout_retry=true."


def host_status(host: str, facts: Facts, variables: Mapping[str, Any], is_target: bool, options: Options) -> HostState:
    """Return a host's availability and recorded failure. It is due if an earlier run did not finish it."""
    if options.kubernetes == "ignore":
        facts = facts._replace(node=None)
    state = availability(host, facts, variables, is_target, options.for_reboot())
    state = state._replace(canary=options.canary, was_rebooted=False)
    if state.probe_error:  # an earlier rollout may be the reason why it is down
        why = sentences(state.probe_error, "Restore it, or exclude it with --limit.")
        return state._replace(probe_error="", error=why, stops_pool=is_target)
    outage = read_outage(facts, options.for_reboot())
    if left := left_to_other_playbook(state, facts, outage, "rollout"):
        return left
    record = facts.rollout
    phase = record.phase
    state = state._replace(unavailable=outage.reason or outage.rollout_drain)
    if state.unavailable and not (state.cordoned or state.skip_reason or record.drained):
        why = f"The host is out of service: {state.unavailable}. Restore it, then run the playbook again."
        state = state._replace(skip_reason=why, stays_unavailable=True)
    # A cordon is lifted without verification only if it is known that nothing was changed under it.
    state = state._replace(is_due=state.cordoned or phase in (DRAINING, *MID_CHANGE), cordoned=phase == DRAINING)
    if error := facts.error("rollout"):
        return state._replace(error=error, stops_pool=True)
    if phase in (FAILED, ROLLING_BACK, ROLLED_BACK) and not (options.retry and is_target):
        rolls_back = is_target and (phase == ROLLING_BACK or (phase == FAILED and options.rollback))
        summary = "An earlier rollout failed" + (" and was rolled back" if phase == ROLLED_BACK else "")
        error = sentences(f"{summary}: {record.reason}", RETRY)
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

    @property
    def reason(self) -> str:
        """Why the host is not changed now, or ""."""
        idle = "" if self.state.is_due else "The host no longer needs a change."
        return self.problem or self.state.error or self.state.skip_reason or idle

    @property
    def outcome(self) -> waves.State:
        """The host's outcome if there is a reason."""
        return waves.FAILED if self.state.error else waves.REFUSED if self.problem else waves.LEFT_OUT

    @property
    def may_release(self) -> bool:
        """Whether the host may return to service unverified."""
        return self.state.cordoned or not self.state.unavailable


def assess(facts: Facts, plan: SectionResult, options: Options, applied: Result | None = None) -> Assessment:
    """Return what the rollout does with a host. `applied` are its last applied settings, if a unit was refused."""
    state = host_status("", facts, {}, True, options)
    units, needs = selected(plan, options), read_needs(plan, options)
    work, is_disruptive = _work(plan, units)
    changes_driver = any(map(_changes_driver, units))
    takes_gpus = is_disruptive or changes_driver
    disturbs = bool(state.unavailable) or takes_gpus
    state = state._replace(is_due=options.has_section and (state.is_due or bool(work)), is_harmless=not disturbs)
    is_mid_change = facts.rollout.phase in MID_CHANGE
    problem, is_broken = _scheduler_error(facts, options), True
    if options.has_section and not (state.error or state.skip_reason):
        if not problem:
            problem, is_broken = _plan_error(plan, units, options, is_mid_change, applied or {})
        held_back = [wait["message"] for unit in units for wait in unit["pending"] if wait["reason"] == "HeldBack"]
        if state.is_due:
            held_back += [wait["message"] for unit in units for wait in unit["pending"] if wait.get("by_site")]
        in_use = ""
        if disturbs:
            in_use = _skip_reason(facts, options._replace(ignore_containers=not takes_gpus), needs, changes_driver)
        checks_rollback = options.rollback and state.is_due
        state = state._replace(skip_reason=sentences(*held_back) or in_use)
    else:
        checks_rollback = state.rolls_back
    if checks_rollback and not problem:
        problem, is_broken = _rollback_error(facts, options, state.rolls_back, changes_driver), False
    leaving = [unit["unit"] for unit in plan.get("units") or () if unit["unit"] not in options.units]
    return Assessment(
        state,
        problem,
        is_broken=bool(problem) and is_broken,
        disturbs=disturbs,
        changes_driver=changes_driver,
        checks_source=options.rollback and changes_driver and not is_mid_change,
        summary=_summary(work),
        kept=[unit for unit in leaving if options.only is not None and unit not in options.only],
        changing=[unit["unit"] for unit in units if steps_left(unit) or unit["pending"] or unit["removal"]],
        takes_gpus=takes_gpus,
    )


def _work(plan: SectionResult, units: list[UnitResult]) -> tuple[list[str], bool]:
    """Describe the steps, or else the waits that a drain may end, and return whether any of them is disruptive."""
    steps = [f"{unit['unit']}: {step['action']}" for unit in units for step in steps_left(unit)]
    steps += [f"{unit['unit']}: Remove the unit" for unit in units if unit["removal"] and not unit["steps"]]
    waits = [wait["message"] for unit in units for wait in unit["pending"] if wait["reason"] != "NotReady"]
    waits += filter(None, [layout_wait(plan)])
    return steps or waits, bool(waits) or any(step["disruption"] != "none" for it in units for step in steps_left(it))


def _changes_driver(unit: UnitResult) -> bool:
    """A driver that waits for its GPUs plans no steps until the host is drained."""
    is_replaced = any(step["disruption"] == "gpu" or "known_after" in step for step in steps_left(unit))
    return unit["unit"] == NVIDIA_DRIVER and (is_replaced or waits_for(unit, "Busy"))


def _pass_error(result: SectionResult) -> str:
    """Return an error that no unit reports. A signed pass that fails before its first unit has no units."""
    if "units" not in result:
        return sentences(result.get("msg") or NO_ANSWER)
    section = result.get("section")
    return sentences(section["message"]) if section and section["state"] != CONVERGED and not result["units"] else ""


def _summary(lines: list[str]) -> str:
    more = f" (and {len(lines) - 3} more)" if len(lines) > 3 else ""
    return sentences("; ".join(line.rstrip(".") for line in lines[:3]) + more) or "Finish an earlier run."


def _scheduler_error(facts: Facts, options: Options) -> str:
    if options.kubernetes != "ignore" and (error := facts.error("node")):
        return f"Cannot query the host's Node: {error} To go ahead without it, set bcd_rollout_kubernetes=ignore."
    if options.slurm and (error := facts.error("slurm_node")):
        return f"Cannot query the host's Slurm node: {error} To go ahead without it, set bcd_rollout_slurm=false."
    return ""


def _plan_error(
    plan: SectionResult, units: list[UnitResult], options: Options, is_mid_change: bool, applied: Result
) -> tuple[str, bool]:
    """Return why the section cannot be rolled out, and whether the cause is in the host rather than in the input.

    A probe may fail on a host that an earlier run left half changed. Settings that a host has applied before are
    refused only if the host has changed, as after the loss of a GPU.
    """
    if error := _pass_error(plan):
        is_lost = "unreachable" in plan or ("section" in plan and plan["section"]["state"] == PROGRESSING)
        return f"Cannot plan the host: {error}", is_lost
    refused = [unit["unit"] for unit in units if unit.get("reason") == "Refused"]
    failed = [unit for unit in units if unit["unit"] in refused or ("reason" in unit and not is_mid_change)]
    if failed:
        is_old_input = all(name in applied and applied[name] == options.settings.get(name) for name in refused)
        return sentences(f"Cannot plan the host: {message_of(failed)}"), is_old_input
    return _scope_error(plan, units, options), False


def _scope_error(plan: SectionResult, units: list[UnitResult], options: Options) -> str:
    if plan["secrets_needed"]:
        return "The host has yet to join its cluster, which a rollout does not do. Run converge on it first."
    others = [unit["unit"] for unit in plan["units"] if unit not in units and (unit["steps"] or unit["removal"])]
    if options.spec is not None and others:
        return (
            f"The agent applies the whole signed spec, so it would also change or remove {', '.join(others)}. Sign a "
            "spec that keeps them as they are, or set bcd_rollout_remove_units=true and unset bcd_converge_only."
        )
    return ""


def _rollback_error(facts: Facts, options: Options, rolls_back: bool, changes_driver: bool) -> str:
    record, loaded = facts.rollout, facts.driver
    if rolls_back:
        return _rollback_spec_error(options, record.driver, NVIDIA_DRIVER in options.units)
    current = {"version": loaded.loaded, "flavour": loaded.flavour} if loaded.loaded else None
    earlier = record.driver if record.phase in MID_CHANGE else current
    return _rollback_spec_error(options, earlier, changes_driver)


def _rollback_spec_error(options: Options, driver: Result | None, needs_pin: bool) -> str:
    """Return why a host with signed specs could not go back, or "". The host itself checks the signature."""
    if not options.spec:
        return ""
    back, generation = options.rollback_spec or {}, options.spec["generation"]
    settings = back.get("units", {}).get(NVIDIA_DRIVER, {})
    pin, is_pinned = "", True
    if driver and needs_pin:
        is_open = driver["flavour"] == OPEN
        pin = f" and {NVIDIA_DRIVER} has version: {driver['version']} and open: {str(is_open).lower()}"
        is_pinned = (settings.get("version"), settings.get("open")) == (driver["version"], is_open)
    if not ("units" in back and isinstance(back["generation"], int) and back["generation"] > generation and is_pinned):
        return (
            f"A host never accepts an older signed spec, so going back needs a newer one. Set {ROLLBACK_SPEC} to a "
            f"signed spec of the earlier settings, in which the generation is above {generation}{pin}."
        )
    dropped = [unit for unit in options.units if unit not in back["units"]]
    if dropped and not options.remove_units:
        return f"{ROLLBACK_SPEC} would remove {', '.join(dropped)}. Add them, or set bcd_rollout_remove_units=true."
    return ""


def _skip_reason(facts: Facts, options: Options, needs: Needs, changes_driver: bool) -> str:
    """Return why a drain would be of no use, or ""."""
    if reason := lasting_use(facts, options, needs):
        return reason
    unlisted = [tenant for tenant in facts.tenants if tenant.kind is Kind.UNLISTED]
    if unlisted and not (options.ignore_processes or has_mismatch(facts) or is_half_changed(facts)):
        return f"The host may be in use: {describe(unlisted)}. Go ahead with -e bcd_rollout_ignore_processes=true."
    if changes_driver or needs.reboots:
        return _restart_reason(facts, options, needs, changes_driver)
    if has_mismatch(facts) and not is_half_changed(facts):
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
    if changes_driver:  # which also installs the next kernel's module
        return ""
    return next_kernel_reason(facts, options.for_reboot())


class PassVerdict(NamedTuple):
    """What follows from a pass."""

    problem: str
    needs_drain: bool
    needs_reboot: bool
    is_settling: bool


def judge_pass(result: SectionResult, only: list[str] | None) -> PassVerdict:
    """Return what follows from a pass over these units."""
    units = selected(result, Options(only=only))
    reasons = [wait["reason"] for unit in units for wait in unit["pending"]]
    needs_drain = any(reason != "NotReady" for reason in reasons)
    # A driver that asks for the reboot is installed, even if a service then failed to start on the old one.
    has_no_driver = any(
        unit["unit"] == NVIDIA_DRIVER and "reason" in unit and not unit["reboot_required"] for unit in units
    )
    return PassVerdict(
        problem=_pass_error(result) or message_of(units) or layout_wait(result),
        needs_drain=needs_drain,
        needs_reboot=any(waits_for(unit, "RebootRequired") for unit in units) and not has_no_driver,
        is_settling=bool(reasons) and not needs_drain and not any("reason" in unit for unit in units),
    )
