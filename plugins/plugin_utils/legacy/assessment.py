# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide what a rollout does with a host, from its facts, its plan and the results of its passes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ...module_utils.converge.summary import CONVERGED, message_of, steps_left, waits_for
from ...module_utils.engine.results import SectionResult, UnitResult
from ...module_utils.engine.unit_names import CONTAINER_TOOLKIT, GPU_SHARING, K8S_JOIN, MIG_LAYOUT, NVIDIA_DRIVER, VFIO
from ...module_utils.formats.text import join_first
from ...module_utils.nvidia.driver import OPEN
from ...module_utils.system.maintenance.rollout_record import DRAINING, FAILED, MID_CHANGE, ROLLED_BACK, ROLLING_BACK
from ...module_utils.tenants.model import NO_JOB, RESTART_DOCKER_ADVICE, Kind, Tenant, describe
from ...module_utils.tenants.table import Action, blockers, without_waived
from ..fleet.gate_names import WAITS
from ..sentences import sentences
from . import waves
from .host_state import availability, facts_of, left_to_other_playbook
from .options import ROLLBACK_SPEC, Options
from .tenants import cordon_waiver, owner_reason, read_error, tenants_of
from .waves import NO_ANSWER, HostState

Result = Mapping[str, Any]

RETRY = "To clear the failure and try again, run with -e bcd_rollout_retry=true."


def host_status(host: str, probe: Any, variables: Mapping[str, Any], is_target: bool, options: Options) -> HostState:
    """Return a host's availability and recorded failure. It is due if an earlier run did not finish it."""
    facts = facts_of(probe)
    if facts and options.kubernetes == "ignore":
        probe = {"ansible_facts": {"bcd": {**facts, "node": {}}}}
    state = availability(host, probe, variables, is_target, options.for_reboot())
    state = state._replace(canary=options.canary, was_rebooted=False)
    if state.probe_error:  # an earlier rollout may be the reason why it is down
        why = sentences(state.probe_error, "Restore it, or exclude it with --limit.")
        return state._replace(probe_error="", error=why, stops_pool=is_target)
    if left := left_to_other_playbook(state, facts, "rollout"):
        return left
    record = facts.get("rollout") or {}
    if record.get("drained"):
        state = state._replace(unavailable=state.unavailable or "a rollout drained it")
    if state.unavailable and not (state.cordoned or state.skip_reason or record.get("drained")):
        why = f"The host is out of service: {state.unavailable}. Restore it, then run the playbook again."
        state = state._replace(skip_reason=why, stays_unavailable=True)
    return _with_earlier_rollout(state, facts, options)


def _with_earlier_rollout(state: HostState, facts: Result, options: Options) -> HostState:
    """Add the unfinished work or the failure in the host's rollout record."""
    record = facts.get("rollout") or {}
    phase = record.get("phase")
    # A cordon is lifted without verification only if it is known that nothing was changed under it.
    state = state._replace(is_due=state.cordoned or phase in (DRAINING, *MID_CHANGE), cordoned=phase == DRAINING)
    if error := read_error(facts, "rollout"):
        return state._replace(error=error, stops_pool=True)
    if phase in (FAILED, ROLLING_BACK, ROLLED_BACK) and not (options.retry and state.is_target):
        goes_back = state.is_target and (phase == ROLLING_BACK or (phase == FAILED and options.rollback))
        summary = "An earlier rollout failed" + (" and was rolled back" if phase == ROLLED_BACK else "")
        error = sentences(f"{summary}: {record['reason']}", RETRY)
        return state._replace(error=error, stops_pool=True, goes_back=goes_back, cordoned=False)
    return state._replace(is_due=state.is_due or phase == ROLLED_BACK)


class Assessment(NamedTuple):
    """What a rollout does with a host. The filter rollout_assess documents the fields."""

    state: HostState
    problem: str
    disturbs: bool
    checks_source: bool
    only: list[str] | None
    summary: str
    kept: list[str]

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
        return self.state.cordoned or not self.state.unavailable


def assess(probe: Any, plan: SectionResult, options: Options) -> Assessment:
    """Return what the rollout does with a host."""
    facts = facts_of(probe)
    state = host_status("", probe, {}, True, options)
    units = selected(plan, options)
    work, is_disruptive = _work(plan, units)
    changes_driver = any(map(_changes_driver, units))
    takes_gpus = is_disruptive or changes_driver
    disturbs = bool(state.unavailable) or takes_gpus
    state = state._replace(is_due=options.has_section and (state.is_due or bool(work)), is_harmless=not disturbs)

    problem = _precheck(state, facts, plan, options)
    if _is_candidate(state, options):
        reason = _held_back_reason(units, state.is_due)
        if disturbs and not reason:
            reason = lasting_use(facts, options._replace(ignore_containers=not takes_gpus), plan)
        state = state._replace(skip_reason=reason)
    return Assessment(
        state,
        problem,
        disturbs=disturbs,
        checks_source=options.rollback and changes_driver and not _is_mid_change(facts),
        only=_only(plan, options),
        summary=_summary(work),
        kept=_kept_units(plan, options),
    )


def _is_mid_change(facts: Result) -> bool:
    return (facts.get("rollout") or {}).get("phase") in MID_CHANGE


def _precheck(state: HostState, facts: Result, plan: SectionResult, options: Options) -> str:
    """Return the first failed precheck, or ""."""
    if problem := _scheduler_error(facts, options):
        return problem
    units = selected(plan, options)
    may_roll_back = state.goes_back
    if _is_candidate(state, options):
        if problem := _plan_error(plan, units, options, _is_mid_change(facts)):
            return problem
        may_roll_back = options.rollback and state.is_due
    if may_roll_back:
        return _rollback_error(facts, options, state.goes_back, any(map(_changes_driver, units)))
    return ""


def _only(plan: SectionResult, options: Options) -> list[str] | None:
    """Return the units to apply, or None if a pass over the whole section does the same."""
    if options.only is None:
        return None
    # A plan that failed as a whole does not list the units that a pass over the whole section would remove.
    is_complete = not any("reason" in unit for unit in selected(plan, options))
    if is_complete and {*options.only} >= {*options.units} and not _kept_units(plan, options):
        return None
    return options.only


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
    waits += filter(None, [_layout_wait(plan)])
    has_disruptive_step = any(step["disruption"] != "none" for unit in units for step in steps_left(unit))
    return steps or waits, bool(waits) or has_disruptive_step


def _changes_driver(unit: UnitResult) -> bool:
    """A driver that waits for its GPUs plans no steps until the host is drained."""
    is_replaced = any(step["disruption"] == "gpu" or "known_after" in step for step in steps_left(unit))
    return unit["unit"] == NVIDIA_DRIVER and (is_replaced or waits_for(unit, "Busy"))


def selected(result: SectionResult, options: Options) -> list[UnitResult]:
    """Return the results of the units that the rollout applies."""
    return [unit for unit in result.get("units") or () if options.only is None or unit["unit"] in options.only]


def _pass_error(result: SectionResult) -> str:
    """Return an error that no unit reports. A signed pass that fails before its first unit has no units."""
    if "units" not in result:
        return sentences(result.get("msg") or NO_ANSWER)
    section = result.get("section")
    return sentences(section["message"]) if section and section["state"] != CONVERGED and not result["units"] else ""


def _layout_wait(result: SectionResult) -> str:
    """Return why the MIG gate keeps the pool's layout from the host, which the units' results do not show."""
    return str(result.get("ansible_facts", {}).get(WAITS) or "")


def _summary(lines: list[str]) -> str:
    text = join_first((line.rstrip(".") for line in lines), 3, "; ", " (and {} more)")
    return sentences(text) or "Finish an earlier run."


def _scheduler_error(facts: Result, options: Options) -> str:
    if options.kubernetes != "ignore" and (error := read_error(facts, "node")):
        return f"Cannot query the host's Node: {error} To go ahead without it, set bcd_rollout_kubernetes=ignore."
    if options.slurm and (error := read_error(facts, "slurm_node")):
        return f"Cannot query the host's Slurm node: {error} To go ahead without it, set bcd_rollout_slurm=false."
    return ""


def _plan_error(plan: SectionResult, units: list[UnitResult], options: Options, is_mid_change: bool) -> str:
    """Return why the section cannot be rolled out. A probe may fail on a half changed host."""
    if error := _pass_error(plan):
        return f"Cannot plan the host: {error}"
    refused = [unit["unit"] for unit in units if unit.get("reason") == "Refused"]
    failed = [unit for unit in units if unit["unit"] in refused or ("reason" in unit and not is_mid_change)]
    if failed:
        return sentences(f"Cannot plan the host: {message_of(failed)}")
    return _scope_error(plan, units, options)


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


def _rollback_error(facts: Result, options: Options, goes_back: bool, changes_driver: bool) -> str:
    record = facts.get("rollout") or {}
    loaded = facts.get("driver") or {}
    if goes_back:
        return _rollback_spec_error(options, record.get("driver"), NVIDIA_DRIVER in options.units)
    current = {"version": loaded["loaded"], "flavour": loaded["flavour"]} if loaded.get("loaded") else None
    earlier = record.get("driver") if record.get("phase") in MID_CHANGE else current
    return _rollback_spec_error(options, earlier, changes_driver)


def _rollback_spec_error(options: Options, driver: Result | None, needs_pin: bool) -> str:
    """Return why a host with signed specs could not go back, or "". The host itself checks the signature."""
    if not options.spec:
        return ""
    back = options.rollback_spec or {}
    generation = options.spec["generation"]
    settings = back.get("units", {}).get(NVIDIA_DRIVER, {})
    pin = ""
    is_pinned = True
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


def lasting_use(facts: Result, options: Options, plan: SectionResult | None = None) -> str:
    """Return why no drain will free the host, or "". Drain tasks may move a guest, and so may an eviction."""
    waiting = [unit for unit in selected(plan or {}, options) if waits_for(unit, "Busy")]
    takes_devices = bool(_layout_wait(plan or {})) or any(
        unit["unit"] in (MIG_LAYOUT, VFIO, GPU_SHARING) or (unit["unit"] == K8S_JOIN and unit["removal"])
        for unit in waiting
    )
    cordons = options.kubernetes != "ignore" and not takes_devices
    tenants = without_waived(tenants_of(facts), Action.ROLLOUT, options.waivers | cordon_waiver(facts, cordons))
    restarts_docker = any(unit["unit"] == CONTAINER_TOOLKIT for unit in waiting)
    may_stop_them = options.drain_tasks or facts.get("node") or facts.get("slurm_node")
    if restarts_docker and not may_stop_them and (containers := blockers(tenants, Action.RESTART_DOCKER)):
        return f"Docker must restart, but {describe(containers)}. {RESTART_DOCKER_ADVICE}."
    owners = blockers(tenants, Action.ROLLOUT)
    return owner_reason(tenant for tenant in owners if not drain_may_move(tenant, options)) or owner_reason(
        idle_containers(tenants, options), "go ahead with -e bcd_rollout_ignore_processes=true"
    )


def idle_containers(tenants: Sequence[Tenant], options: Options) -> list[Tenant]:
    """Return the containers that would outlast a drain. One that computes, or may be a Slurm job's, may end in time."""
    has_jobs = any(tenant.kind is Kind.SLURM_JOB and tenant.name != NO_JOB for tenant in tenants)
    if options.drain_tasks or (has_jobs and options.slurm):
        return []
    outside = [tenant for tenant in tenants if not (tenant.pod or tenant.unreadable)]
    busy = [device for tenant in outside if tenant.kind is Kind.PROCESS for device in tenant.devices or ()]
    return [tenant for tenant in outside if tenant.kind is Kind.GPU_CONTAINER and not tenant.has_any(busy)]


def drain_may_move(tenant: Tenant, options: Options) -> bool:
    """Return whether this is a guest that the user's drain tasks, or an eviction, may move."""
    return tenant.kind is Kind.GUEST and bool(options.drain_tasks or (tenant.pod and options.kubernetes == "drain"))


class PassVerdict(NamedTuple):
    """What follows from a pass. The filter rollout_pass documents the fields."""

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
        problem=_pass_error(result) or message_of(units) or _layout_wait(result),
        needs_drain=needs_drain,
        needs_reboot=any(waits_for(unit, "RebootRequired") for unit in units) and not has_no_driver,
        is_settling=bool(reasons) and not needs_drain and not any("reason" in unit for unit in units),
    )
