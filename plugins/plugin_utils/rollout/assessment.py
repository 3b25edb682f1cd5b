# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide what a rollout does with a host, from its facts, its plan and the results of its passes."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from ...module_utils.app.run.summary import CONVERGED, message_of, steps_left, waits_for
from ...module_utils.engine.results import SectionResult, UnitResult
from ...module_utils.engine.unit_names import CONTAINER_TOOLKIT, K8S_JOIN, NVIDIA_DRIVER
from ...module_utils.nvidia.driver import OPEN
from ...module_utils.system.rollout_record import DRAINING, FAILED, MID_CHANGE, ROLLED_BACK, ROLLING_BACK
from ...module_utils.tenants.model import IGNORED_PROCESSES, Kind, Tenant, describe
from ...module_utils.tenants.pods import arriving_pods
from ...module_utils.tenants.table import Action, Verdict, blockers, with_verdict
from ..fleet.gate_names import WAITS
from ..sentences import sentences
from . import waves
from .host_state import availability, facts_of, next_kernel_reason
from .options import ROLLBACK_SPEC, Options
from .tenants import owner_reason, read_error, tenants_of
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
    record = facts.get("rollout") or {}
    phase = record.get("phase")
    if record.get("drained"):
        state = state._replace(unavailable=state.unavailable or "a rollout drained it")
    if state.unavailable and not (state.cordoned or state.skip_reason or record.get("drained")):
        why = f"The host is out of service: {state.unavailable}. Restore it, then run the playbook again."
        state = state._replace(skip_reason=why, stays_unavailable=True)
    # A cordon is lifted without verification only if it is known that nothing was changed under it.
    state = state._replace(is_due=state.cordoned or phase in (DRAINING, *MID_CHANGE), cordoned=phase == DRAINING)
    if error := read_error(facts, "rollout"):
        return state._replace(error=error, stops_pool=True)
    if phase in (FAILED, ROLLING_BACK, ROLLED_BACK) and not (options.retry and is_target):
        goes_back = is_target and (phase == ROLLING_BACK or (phase == FAILED and options.rollback))
        summary = "An earlier rollout failed" + (" and was rolled back" if phase == ROLLED_BACK else "")
        error = sentences(f"{summary}: {record['reason']}", RETRY)
        return state._replace(error=error, stops_pool=True, goes_back=goes_back, cordoned=False)
    return state._replace(is_due=state.is_due or phase == ROLLED_BACK)


def assess(probe: Any, plan: SectionResult, options: Options) -> dict[str, Any]:
    """Return what the rollout does with a host. The filter rollout_assess documents the keys."""
    facts, state = facts_of(probe), host_status("", probe, {}, True, options)
    record = facts.get("rollout") or {}
    is_mid_change = record.get("phase") in MID_CHANGE
    units = _selected(plan, options)
    steps = [f"{unit['unit']}: {step['action']}" for unit in units for step in steps_left(unit)]
    steps += [f"{unit['unit']}: Remove the unit" for unit in units if unit["removal"] and not unit["steps"]]
    waits = [wait["message"] for unit in units for wait in unit["pending"] if wait["reason"] != "NotReady"]
    waits += filter(None, [_layout_wait(plan)])
    driver_steps = [step for unit in units if unit["unit"] == NVIDIA_DRIVER for step in steps_left(unit)]
    changes_driver = any(step["disruption"] == "gpu" or "known_after" in step for step in driver_steps)
    # A driver that waits for its GPUs plans no steps until the host is drained.
    changes_driver = changes_driver or any(waits_for(unit, "Busy") for unit in units if unit["unit"] == NVIDIA_DRIVER)
    disturbs = bool(state.unavailable or waits or changes_driver) or any(
        step["disruption"] != "none" for unit in units for step in steps_left(unit)
    )
    state = state._replace(
        is_due=options.has_section and (state.is_due or bool(steps or waits)), is_harmless=not disturbs
    )
    problem = _scheduler_error(facts, options)
    if state.goes_back:
        problem = problem or _rollback_spec_error(options, record.get("driver"), _pins_driver(options, record))
    elif options.has_section and not (state.error or state.skip_reason):
        problem = problem or _plan_error(plan, units, options, is_mid_change)
        if options.rollback and state.is_due:
            loaded = facts.get("driver") or {}
            current = {"version": loaded["loaded"], "flavour": loaded["flavour"]} if loaded.get("loaded") else None
            problem = problem or _rollback_spec_error(
                options, record.get("driver") if is_mid_change else current, changes_driver
            )
        held_back = [wait["message"] for unit in units for wait in unit["pending"] if wait["reason"] == "HeldBack"]
        state = state._replace(
            skip_reason=sentences(*held_back) or (owner_reason(_lasting_owners(facts, options)) if disturbs else "")
        )
    reason = (
        problem or state.error or state.skip_reason or ("" if state.is_due else "The host no longer needs a change.")
    )
    leaving = [unit["unit"] for unit in plan.get("units") or () if unit["unit"] not in options.units]
    # A plan that failed as a whole does not list the units that a pass over the whole section would remove.
    is_complete = not any("reason" in unit for unit in units)
    covers_all = options.only is None or (is_complete and {*options.only} >= {*options.units, *leaving})
    return {
        "state": {name: value for name, value in state._asdict().items() if name != "max_unavailable"},
        "problem": problem,
        "reason": reason,
        "outcome": waves.FAILED if state.error else waves.REFUSED if problem else waves.LEFT_OUT,
        "disturbs": disturbs,
        "checks_source": options.rollback and changes_driver and not is_mid_change,
        "may_release": state.cordoned or not state.unavailable,
        "only": None if covers_all else options.only,
        "summary": _summary(steps or waits),
        "kept": [unit for unit in leaving if options.only is not None and unit not in options.only],
    }


def _selected(result: SectionResult, options: Options) -> list[UnitResult]:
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
    more = f" (and {len(lines) - 3} more)" if len(lines) > 3 else ""
    return sentences("; ".join(line.rstrip(".") for line in lines[:3]) + more) or "Finish an earlier run."


def _scheduler_error(facts: Result, options: Options) -> str:
    if options.kubernetes != "ignore" and (error := read_error(facts, "node")):
        return f"Cannot query the host's Node: {error} To go ahead without it, set bcd_rollout_kubernetes=ignore."
    if options.slurm and (error := read_error(facts, "slurm_node")):
        return f"Cannot query the host's Slurm node: {error} To go ahead without it, set bcd_rollout_slurm=false."
    return ""


def _plan_error(plan: SectionResult, units: list[UnitResult], options: Options, is_mid_change: bool) -> str:
    """Return why the section cannot be rolled out. A probe may fail on a host that an earlier run left half changed."""
    if error := _pass_error(plan):
        return f"Cannot plan the host: {error}"
    failed = [unit for unit in units if unit.get("reason") == "Refused" or ("reason" in unit and not is_mid_change)]
    if failed:
        return sentences(f"Cannot plan the host: {message_of(failed)}")
    if plan["secrets_needed"]:
        return "The host has yet to join its cluster, which a rollout does not do. Run converge on it first."
    others = [unit["unit"] for unit in plan["units"] if unit not in units and (unit["steps"] or unit["removal"])]
    if options.spec is not None and others:
        return (
            f"The agent applies the whole signed spec, so it would also change or remove {', '.join(others)}. Sign a "
            "spec that keeps them as they are, or set bcd_rollout_remove_units=true and unset bcd_converge_only."
        )
    return ""


def _pins_driver(options: Options, record: Result) -> bool:
    return bool(record.get("driver")) and NVIDIA_DRIVER in options.units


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


def _lasting_owners(facts: Result, options: Options) -> list[Tenant]:
    """Return the tenants that no drain will move. The user's drain tasks may move a guest, and so may an eviction."""
    return [
        tenant
        for tenant in blockers(tenants_of(facts), Action.ROLLOUT)
        if tenant.kind is not Kind.GUEST or not (options.drain_tasks or (tenant.pod and options.kubernetes == "drain"))
    ]


def obstacle(probe: Any, options: Options, reboots: bool, before: Any = None, plan: SectionResult | None = None) -> str:
    """Return why a drained host may not be changed, or with `reboots` rebooted, or "" if it may.

    `before` is the probe from the start of the run, and `plan` is the host's plan from before the drain.
    """
    facts = facts_of(probe)
    if not facts:
        return sentences(f"Cannot probe the host: {probe.get('msg') or NO_ANSWER}")
    tenants = tenants_of(facts)
    jobs = (facts.get("slurm_node") or {}).get("jobs") if options.slurm else None
    slurm_error = read_error(facts, "slurm_node") if options.slurm else ""
    earlier = facts_of(before).get("rollout") or {}
    was_changed = earlier.get("phase") in MID_CHANGE and bool(earlier.get("drained"))
    waived = _waived_kinds(facts, options, reboots, was_changed)
    work = [tenant for tenant in with_verdict(tenants, Action.ROLLOUT, Verdict.DRAIN) if tenant.kind not in waived]
    others = [tenant for tenant in _unit_blockers(facts, _selected(plan or {}, options)) if tenant.kind not in waived]
    can_ignore = all(tenant.kind is not Kind.SLURM_JOB for tenant in work)
    advice = "Run again when it is free" + (", or go ahead with -e bcd_rollout_ignore_processes=true" * can_ignore)
    return (
        owner_reason(blockers(tenants, Action.ROLLOUT))
        or (f"Cannot query the host's Slurm node: {slurm_error}" if slurm_error else "")
        or (f"The Slurm node has jobs again: {', '.join(jobs[:10])}. Check who resumed it." if jobs else "")
        or (f"The host is still in use: {describe(work)}. {advice}." if work else "")
        or (f"The host is still in use: {describe(others)}." if others else "")
        or (next_kernel_reason(facts, options.for_reboot()) if reboots else "")
    )


def _unit_blockers(facts: Result, units: list[UnitResult]) -> Iterator[Tenant]:
    """Yield who would still keep a unit waiting that waited before the drain, which would fail the host."""
    tenants = tenants_of(facts)
    waiting = {unit["unit"] for unit in units if waits_for(unit, "Busy")}
    if waiting & {CONTAINER_TOOLKIT, K8S_JOIN}:
        yield from (*blockers(tenants, Action.RESTART_DOCKER), *blockers(tenants, Action.RESTART_KUBELET))
    if NVIDIA_DRIVER in waiting:
        yield from arriving_pods(tenants, lambda: bool((facts.get("node") or {}).get("cordoned_by")))


def _waived_kinds(facts: Result, options: Options, reboots: bool, was_changed: bool) -> set[Kind]:
    """Return the kinds of running work that the rollout does not wait for.

    A driver change can keep nvidia-smi from listing processes. Those with a GPU open then count as computing.
    """
    driver, phase = facts.get("driver") or {}, (facts.get("rollout") or {}).get("phase")
    awaits_reboot = reboots and phase in MID_CHANGE and driver.get("loaded") != driver.get("library")
    return {
        *(IGNORED_PROCESSES if options.ignore_processes else ()),
        *(() if options.slurm else (Kind.SLURM_JOB,)),
        *((Kind.UNLISTED,) if was_changed or awaits_reboot or phase in (FAILED, ROLLING_BACK) else ()),
    }


def judge_pass(result: SectionResult, only: list[str] | None) -> dict[str, Any]:
    """Return what follows from a pass. The filter rollout_pass documents the keys."""
    units = _selected(result, Options(only=only))
    reasons = [wait["reason"] for unit in units for wait in unit["pending"]]
    needs_drain = any(reason != "NotReady" for reason in reasons)
    # A driver that asks for the reboot is installed, even if a service then failed to start on the old one.
    has_no_driver = any(
        unit["unit"] == NVIDIA_DRIVER and "reason" in unit and not unit["reboot_required"] for unit in units
    )
    return {
        "problem": _pass_error(result) or message_of(units) or _layout_wait(result),
        "needs_drain": needs_drain,
        "needs_reboot": any(waits_for(unit, "RebootRequired") for unit in units) and not has_no_driver,
        "is_settling": bool(reasons) and not needs_drain and not any("reason" in unit for unit in units),
    }
