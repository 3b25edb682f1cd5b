# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probe and assess one host for the plan of a run. Nothing here changes a host."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from ...module_utils.engine.lease import SECONDS
from ...module_utils.engine.results import SectionResult
from ...module_utils.engine.unit_names import MIG_LAYOUT
from ...module_utils.system.maintenance_state import IF_NEEDED, REBOOT, NextRun
from ...module_utils.system.rollout_record import DRAINING, ROLLED_BACK
from .advice import lasting_settings
from .assessment import Assessment, host_status, mismatch_reason
from .budget import Limit
from .facts import Facts
from .gres import forecast_lines
from .guards import is_half_changed
from .messages import HOW_TO_REMOVE, describe_kept
from .needs import left_out, selected
from .operations import Link, Operations, Result, problem_of
from .options import Options
from .patch import describe_untaken, patch_state, without_new_patch
from .preview import MAY_REBOOT, Lines, job_lines, rollout_reboot_lines, workload_lines
from .reboot import describe_turn, with_due_reboots
from .reset import describe_reset, reset_state
from .restore import pending_lines, restore_lines
from .rollout import (
    cdi_obstacle,
    check_driver,
    container_warning,
    describe_change,
    plan_and_assess,
    select_clients,
    source_check,
)
from .stranded import has_workloads
from .takeover import next_run_after
from .tenants import with_servers_paused
from .waves import HostState
from .window import closed_reason
from .workloads import label_warning


class Entry(NamedTuple):
    """What the plan needs to know of a host. Every field is JSON.

    `problem` is a failed precheck. `lines` are (label, text) for the plan, if the host gets a turn. `marks` are the
    settings that converge must hold back. `other_run` is the holder of another run's lease. `planned_by` and
    `returned` are the fact rollout_run. `schedulers` are the options that a probe of the host depends on.
    """

    state: HostState
    problem: str = ""
    lines: tuple[tuple[str, str], ...] = ()
    marks: Mapping[str, Any] = {}
    change: str = ""
    kept: str = ""
    warning: str = ""  # for the plan, even if the host gets no turn
    is_marked: bool = False
    phase: str = ""
    other_run: str = ""
    is_dry: bool = False
    is_retry: bool = False
    soak: int = 0
    files: tuple[str, ...] = ()
    planned_by: str = ""
    returned: Mapping[str, Any] = {}
    schedulers: Mapping[str, Any] = {}
    notes: Mapping[str, str] = {}  # for the summary, by label
    lasting_marks: tuple[str, ...] = ()  # the units that stay marked if the host is skipped
    fails_if_skipped: str = ""  # why
    next_run: Sequence[Any] | None = None  # a NextRun
    has_patch: bool = False
    closed: str = ""  # why its window keeps the host from its turn
    is_waiting: bool = False  # an earlier run has kept it drained
    variables: Sequence[str] = ()  # for the mark
    superseded: tuple[str, ...] = ()  # the units that need no step, but for which the host remembers other settings
    omitted: tuple[str, ...] = ()  # the units that wait on the host, and that the section lacks
    request: str = ""  # of this run
    finished_requests: Sequence[str] = ()  # of a host outside the run
    keeps_mark: bool = False  # the run lacks the section that could finish or withdraw the marked change


def to_entry(fields: list[Any]) -> Entry:
    """Return an entry from its JSON form."""
    state = HostState(*fields[0])
    return Entry(state._replace(max_unavailable=Limit(*state.max_unavailable)), *fields[1:])


def first_probe(ops: Operations, waits: bool, **options: bool) -> Result:
    """Probe a host. With `waits`, find out whether another run's lease is still being renewed, or expires."""
    renewals: list[int] = []

    def attempt(link: Link) -> tuple[Result, str]:
        result = link.module("_maintenance", {"probe": True, "diagnoses": True, **options})
        other = result.get("other_run")
        if not other:
            return result, ""
        renewals.append(other["renewed"])
        if other["renewed"] != renewals[0]:  # the other run is alive
            return result, ""
        return result, f"The lease of {other['holder']}"

    return ops.until(attempt, SECONDS if waits else 0, pause=2)


def state_of(host: str, facts: Facts, place: Mapping[str, Any], is_target: bool, options: Options) -> HostState:
    """Return a host's state from its probe. `place` has its variables bcd_pool and bcd_site."""
    if options.playbook == "reboot":
        return patch_state(host, facts, place, is_target, options)
    if options.playbook == "rollout":
        return host_status(host, facts, place, is_target, options)
    return reset_state(host, facts, place, is_target, options)


def outside_entry(host: str, facts: Facts, place: Mapping[str, Any], options: Options) -> Entry:
    """Return the entry of a host that only counts towards its pool's budget."""
    state, is_marked = state_of(host, facts, place, False, options), facts.is_marked
    return Entry(
        state,
        is_marked=is_marked,
        phase=facts.rollout.phase,
        other_run=facts.other_run,
        next_run=next_run_after(options.playbook, facts),
        finished_requests=facts.patch.finished,
        **_runs(facts, options),
    )


def assess_host(ops: Operations, host: str, facts: Facts, place: Mapping[str, Any], options: Options) -> Entry:
    """Return the entry of one of the run's hosts."""
    entry = _assess_for_playbook(ops, host, facts, place, options)
    state = entry.state
    is_harmless = state.is_harmless and options.playbook == "rollout"
    if state.is_due and not (is_harmless or state.skip_reason or state.error):
        closed = ops.once(lambda link: closed_reason(options.window, facts, link.clock()))
        entry = entry._replace(closed=closed, is_waiting=bool(facts.maintenance.waiting and options.keep_draining))
    if state.is_stranded and state.is_due and not state.error:
        return entry._replace(state=entry.state._replace(has_workloads=has_workloads(ops, facts, options)))
    return entry


def _assess_for_playbook(ops: Operations, host: str, facts: Facts, place: Mapping[str, Any], options: Options) -> Entry:
    if options.playbook == "reboot":
        options = without_new_patch(facts, options)
        facts = with_due_reboots(ops, facts, options)
    entry = Entry(
        state_of(host, facts, place, True, options),
        other_run=facts.other_run,
        is_dry=options.dry_run,
        is_retry=options.retry,
        soak=options.soak,
        files=options.task_files,
        fails_if_skipped=_why_skip_fails(facts, options),
        next_run=next_run_after(options.playbook, facts),
        has_patch=options.has_patch,
        request=options.request,
        variables=lasting_settings(options),
        warning=label_warning(facts),
    )
    if options.playbook == "reboot":
        return entry._replace(
            lines=describe_turn(facts, options, entry.state.is_due),
            notes=describe_untaken(facts, options),
            schedulers=_runs(facts, options)["schedulers"],
        )
    if options.playbook == "reset":
        entry = _with_reboot_first(entry, entry.state, facts)
        return entry._replace(lines=describe_reset(facts, options))
    return _assess_rollout(ops, entry, facts, options) if facts.is_probed else entry


def _with_reboot_first(entry: Entry, state: HostState, facts: Facts) -> Entry:
    if state.skip_reason and state.skip_reason == mismatch_reason(facts):
        return entry._replace(next_run=NextRun(REBOOT, [IF_NEEDED]))
    return entry


def _why_skip_fails(facts: Facts, options: Options) -> str:
    if facts.driver.has_mismatch:
        return "Its driver does not match its library, so new GPU programs fail."
    if is_half_changed(facts):
        return "It has part of a rollout's change, and is not verified."
    if options.fail_on_skipped:
        return f"{options.variable('fail_on_skipped')} is set."
    return ""


def _lasting_marks(plan: SectionResult, units: Iterable[str], options: Options) -> tuple[str, ...]:
    """A layout that needs the site's own changes is left to converge, which disturbs no tenant for it."""
    waits = [wait for unit in selected(plan, options) if unit["unit"] == MIG_LAYOUT for wait in unit["pending"]]
    needs_site = any(wait.get("by_site") for wait in waits)
    return tuple(unit for unit in units if not (unit == MIG_LAYOUT and needs_site))


def _runs(facts: Facts, options: Options) -> dict[str, Any]:
    """Return the fields of an entry that the probes before each wave need."""
    runs = facts.rollout_run
    schedulers = {
        "playbook": options.playbook,
        "kubernetes": options.kubernetes,
        "slurm": options.slurm,
        "ignore_lost": options.ignore_lost,
    }
    return {"planned_by": runs.planned, "returned": runs.returned, "schedulers": schedulers}


def _assess_rollout(ops: Operations, entry: Entry, facts: Facts, options: Options) -> Entry:
    plan, assessment = plan_and_assess(ops, facts, options)
    state = _assessed_state(entry.state, assessment)
    problem = "" if assessment.is_broken else assessment.problem
    driver: Result = {}
    rollback: Result = {}
    if not assessment.reason:
        driver = check_driver(ops, assessment, options, check=True)
        rollback = _check_rollback(ops, assessment, driver, options)
        problem = problem_of(driver) or problem_of(rollback)
        state = state._replace(skip_reason=cdi_obstacle(driver, facts, options))
    entry = _with_reboot_first(entry, state, facts)

    change = describe_change(assessment, facts, driver.get("version", ""))
    if state.rolls_back:
        rollback = _check_rollback(ops, assessment, driver, options)
        entry = entry._replace(lines=_rollback_lines(facts, options))
    else:
        entry = entry._replace(lines=_change_lines(assessment, change, plan, facts, options))
    entry = entry._replace(lines=(*entry.lines, *_rollback_warning(rollback)))
    if not assessment.reason:
        entry = entry._replace(lines=(*entry.lines, *forecast_lines(ops, facts, options, assessment.changing)))
    kept = assessment.kept
    if assessment.disturbs and not (assessment.reason or state.skip_reason):
        restored = left_out(facts.applied, plan, options)
        entry = entry._replace(lines=(*entry.lines, *restore_lines(restored, HOW_TO_REMOVE if kept else "")))
        entry = entry._replace(lines=(*entry.lines, *pending_lines(facts, named=assessment.changing)))
        kept = [unit for unit in kept if unit not in restored]
    if state.is_due:
        units = options.units if assessment.is_broken or not plan else assessment.changing
        entry = entry._replace(marks={unit: options.settings.get(unit) for unit in units})
        if assessment.takes_gpus:
            entry = entry._replace(lasting_marks=_lasting_marks(plan, units, options))
    omitted = [unit for unit in plan.get("superseded", ()) if unit not in options.units]
    return _with_superseded(entry, plan, facts, options)._replace(
        state=state,
        problem=problem,
        change=change,
        kept=describe_kept(kept, waiting=[unit for unit in omitted if unit in assessment.kept]),
        omitted=tuple(omitted),
        is_marked=facts.is_marked,
        phase=facts.rollout.phase,
        **_runs(facts, options),
    )


def _with_superseded(entry: Entry, plan: SectionResult, facts: Facts, options: Options) -> Entry:
    """Keep the agent from applying the settings that the section replaces, even if the host gets no turn."""
    units = [unit for unit in selected(plan, options) if unit["unit"] in plan.get("superseded", ())]
    units = [unit for unit in units if not unit["removal"]]
    if not units or is_half_changed(facts) or facts.rollout.phase == ROLLED_BACK:  # only a turn ends those
        return entry
    reached = tuple(unit["unit"] for unit in units if unit["state"] == "converged" and not unit["steps"])
    if options.spec is None or not any(unit["steps"] or unit["pending"] or unit["removal"] for unit in plan["units"]):
        return entry._replace(superseded=reached)
    # A host accepts a signed spec only as a whole, which would let the agent begin its other changes.
    marks = {**{unit: options.settings.get(unit) for unit in reached}, **entry.marks}
    return entry._replace(marks=marks, lasting_marks=(*entry.lasting_marks, *reached))


def _assessed_state(probed: HostState, assessment: Assessment) -> HostState:
    """Return the assessed state with the host's name and place. A broken host fails, and uses up its pool's budget."""
    state = assessment.state._replace(
        host=probed.host, pool=probed.pool, site=probed.site, max_unavailable=probed.max_unavailable
    )
    if not assessment.is_broken:
        return state
    return state._replace(
        is_due=True,
        skip_reason=assessment.problem,
        is_refused=True,
        rolls_back=False,
        unavailable=state.unavailable or "it is broken",
        stays_unavailable=True,
    )


def _check_rollback(ops: Operations, assessment: Assessment, driver: Result, options: Options) -> Result:
    """Ask the host whether it could roll back, and to which driver."""
    if not options.rollback:
        return {}
    given = {"state": DRAINING, **source_check(assessment, driver, options), **options.signed_rollback}
    return ops.module("rollout_state", True, **given)


def _rollback_warning(rollback: Result) -> Lines:
    note = rollback.get("rollback_note")
    return (("Warning", note),) if note else ()


def _change_lines(assessment: Assessment, change: str, plan: SectionResult, facts: Facts, options: Options) -> Lines:
    facts, options = select_clients(facts, plan, options)
    reboots = rollout_reboot_lines(facts, plan, options, assessment.changes_driver)
    lines = [("Drain and change" if assessment.disturbs else "Change in service", change), *reboots]
    if assessment.disturbs:
        lines += job_lines(facts, options)
    if assessment.disturbs or reboots:
        lines += workload_lines(facts, options, pauses=assessment.disturbs, reboots=bool(reboots))
    if assessment.disturbs and (warning := container_warning(facts, options)):
        lines.append(("Warning", warning))
    return tuple(lines)


def _rollback_lines(facts: Facts, options: Options) -> Lines:
    facts, options = with_servers_paused(facts, options)
    reboot = (MAY_REBOOT, "for a rollback.")
    return (reboot, *workload_lines(facts, options, pauses=True, reboots=True))
