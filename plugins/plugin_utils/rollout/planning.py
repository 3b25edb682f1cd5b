# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Assess each host of a run, and plan the run from all of them. Nothing here changes a host."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from ...module_utils.engine.lease import SECONDS
from ...module_utils.engine.results import SectionResult
from ...module_utils.engine.unit_names import MIG_LAYOUT
from ...module_utils.system.rollout_record import DRAINING, MID_CHANGE, ROLLED_BACK
from ..sentences import sentences
from .assessment import host_status
from .budget import Limit
from .facts import Facts
from .guards import is_half_changed
from .messages import count_hosts, describe_groups, describe_kept, describe_waves
from .needs import selected
from .operations import Link, Operations, Result, problem_of
from .options import Options
from .patch import describe_untaken, patch_state
from .plan import Plan
from .reboot import describe_turn, with_due_reboots
from .reset import gpus_to_reset, reset_state, resets_by_reboot
from .rollout import cdi_obstacle, check_driver, container_warning, describe_change, plan_and_assess
from .schedule import Pool
from .task_files import needs_lockstep
from .tenants import has_mismatch
from .waves import CHANGE, REBOOT, RESET, HostState, plan_waves, pool_label

ACTIONS = {"rollout": CHANGE, "reboot": REBOOT, "reset": RESET}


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
    is_marked: bool = False
    phase: str = ""
    other_run: str = ""
    is_dry: bool = False
    soak: int = 0
    files: tuple[str, ...] = ()
    planned_by: str = ""
    returned: Mapping[str, Any] = {}
    schedulers: Mapping[str, Any] = {}
    notes: Mapping[str, str] = {}  # for the summary, by label
    lasting_marks: tuple[str, ...] = ()  # the units that stay marked if the host is skipped
    fails_if_skipped: str = ""  # why


def to_entry(fields: list[Any]) -> Entry:
    """Return an entry from its JSON form."""
    state = HostState(*fields[0])
    return Entry(state._replace(max_unavailable=Limit(*state.max_unavailable)), *fields[1:])


def first_probe(ops: Operations, waits: bool, **options: bool) -> Result:
    """Probe a host. With `waits`, find out whether another run's lease is still being renewed, or expires."""
    seen: list[int] = []

    def attempt(link: Link) -> tuple[Result, str]:
        result = link.module("_maintenance", {"probe": True, **options})
        other = result.get("other_run")
        seen.extend([other["renewed"]] if other else ())
        return result, f"The lease of {other['holder']}" if other and other["renewed"] == seen[0] else ""

    return ops.until(attempt, SECONDS if waits else 0, pause=2)


def state_of(host: str, facts: Facts, place: Mapping[str, Any], is_target: bool, options: Options) -> HostState:
    """Return a host's state from its probe. `place` has its variables bcd_pool and bcd_site."""
    if options.playbook == "reboot":
        return patch_state(host, facts, place, is_target, options)
    return (host_status if options.playbook == "rollout" else reset_state)(host, facts, place, is_target, options)


def outside_entry(host: str, facts: Facts, place: Mapping[str, Any], options: Options) -> Entry:
    """Return the entry of a host that only counts towards its pool's budget."""
    state, is_marked = state_of(host, facts, place, False, options), facts.is_marked
    return Entry(
        state, is_marked=is_marked, phase=facts.rollout.phase, other_run=facts.other_run, **_runs(facts, options)
    )


def assess_host(ops: Operations, host: str, facts: Facts, place: Mapping[str, Any], options: Options) -> Entry:
    """Return the entry of one of the run's hosts."""
    if options.playbook == "reboot":
        facts = with_due_reboots(ops, facts, options)
    entry = Entry(
        state_of(host, facts, place, True, options),
        other_run=facts.other_run,
        is_dry=options.dry_run,
        soak=options.soak,
        files=options.task_files,
        fails_if_skipped=_why_skip_fails(facts, options),
    )
    if options.playbook == "reboot":
        return entry._replace(
            lines=describe_turn(facts, options, entry.state.is_due),
            notes=describe_untaken(facts, options),
            schedulers=_runs(facts, options)["schedulers"],
        )
    if options.playbook == "reset":
        gpus = gpus_to_reset(facts, options)[0] if facts.is_probed else []
        label = "Drain and reboot" if resets_by_reboot(facts, gpus, options) else "Drain and reset"
        return entry._replace(lines=((label, f"GPU {', '.join(gpus)}" if gpus else "Finish a reset."),))
    return _assess_rollout(ops, entry, facts, options) if facts.is_probed else entry


def _why_skip_fails(facts: Facts, options: Options) -> str:
    if has_mismatch(facts):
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
    plan, found = plan_and_assess(ops, facts, options)
    own = {name: getattr(entry.state, name) for name in ("host", "pool", "site", "max_unavailable")}
    state, problem = found.state._replace(**own), found.problem
    if found.is_broken:  # it fails, and uses up its own pool's budget
        state, problem = state._replace(is_due=True, skip_reason=problem, is_refused=True, rolls_back=False), ""
        state = state._replace(unavailable=state.unavailable or "it is broken", stays_unavailable=True)
    target = {} if found.reason else check_driver(ops, found, options, check=True)
    problem = problem or problem_of(target)
    state = state._replace(skip_reason=state.skip_reason or cdi_obstacle(target, facts, options))
    if options.rollback and not (found.reason or problem):
        signed = {"signed_spec": options.rollback_envelope} if options.rollback_spec is not None else {}
        back = ops.module("rollout_state", True, state=DRAINING, check_source=found.checks_source, **signed)
        problem = problem_of(back)
    change = describe_change(found, facts, target.get("version", ""))
    lines = [("Drain and change" if found.disturbs else "Change in service", change)]
    if found.disturbs and (warning := container_warning(facts, options)):
        lines.append(("Warning", warning))
    units = options.units if found.is_broken or not plan else found.changing
    return entry._replace(
        state=state,
        problem=problem,
        lines=() if state.rolls_back else tuple(lines),
        marks={unit: options.settings.get(unit) for unit in units} if state.is_due else {},
        lasting_marks=_lasting_marks(plan, units, options) if state.is_due and found.takes_gpus else (),
        change=change,
        kept=describe_kept(found.kept),
        is_marked=facts.is_marked,
        phase=facts.rollout.phase,
        **_runs(facts, options),
    )


def plan_run(playbook: str, entries: list[Entry]) -> tuple[Plan, list[Pool]]:
    """Return the plan of the run, and each pool before its first host."""
    targets = {entry.state.host: entry for entry in entries if entry.state.is_target}
    taken = {entry.state.pool: entry.other_run for entry in entries if entry.other_run}
    states = [_without_turn(it.state, taken[it.state.pool]) if it.state.pool in taken else it.state for it in entries]
    plan = plan_waves(states, ACTIONS[playbook])
    by_label: dict[str, dict[str, str]] = {}
    for host in plan.queue:
        for number, (label, text) in enumerate(targets[host].lines):
            by_label.setdefault(label or " " * number, {})[host] = text
    lines = [line for label, texts in by_label.items() for line in describe_groups(label.strip(), texts)]
    lines += describe_waves(plan)
    for host, entry in targets.items():
        for label, text in entry.notes.items():
            plan.notes.setdefault(label, {})[host] = text
    if plan.notes and not lines:
        lines = ["This run takes no host."]
    lines = lines or [f"No {ACTIONS[playbook]} is needed on {count_hosts(len(targets))}."]
    lines += describe_groups("Kept", {host: entry.kept for host, entry in targets.items() if entry.kept})
    problems = {host: it.problem for host, it in targets.items() if it.problem and it.state.pool not in taken}
    plan = replace(
        plan,
        taken=sorted(taken),
        fails_if_skipped={host: it.fails_if_skipped for host, it in targets.items() if it.fails_if_skipped},
        culprits={it.state.host: it.phase == ROLLED_BACK for it in entries if it.state.stops_pool and it.phase},
        problems=describe_groups("Precheck failed", problems),
        dry=any(entry.is_dry for entry in targets.values()),
        files=sorted({file for host in plan.queue for file in targets[host].files}),
        lines=lines,
    )
    plan.is_lockstep = any(needs_lockstep(Path(file)) for file in plan.files)
    by_pool: dict[str, list[Entry]] = {}
    for entry in entries:
        by_pool.setdefault(entry.state.pool, []).append(entry)
    return plan, [_pool(name, plan, members, name in taken) for name, members in by_pool.items()]


def _without_turn(state: HostState, holder: str) -> HostState:
    """Leave a host of another run's pool alone. Whatever looks unfinished or failed there may be work in progress."""
    is_wanted = bool(state.has_work or state.error or state.probe_error)
    idle = HostState(state.host, state.pool, state.site, state.is_target, max_unavailable=state.max_unavailable)
    return idle._replace(is_due=is_wanted, skip_reason=describe_other_run(state.pool, holder), is_refused=True)


def describe_other_run(pool: str, holder: str) -> str:
    """Say that another run has a pool."""
    return sentences(f"Another run is working on {pool_label(pool)}: {holder}", "Run again when it has ended.")


def _pool(name: str, plan: Plan, entries: list[Entry], is_displaced: bool) -> Pool:
    summary = plan.pools[name]
    order = [host for wave in summary.waves for host in wave]
    reachable = sorted(it.state.host for it in entries if it.state.is_probed)
    due = [] if is_displaced else [it.state.host for it in entries if it.marks]
    others = [entry for entry in entries if not entry.state.is_target]
    unfinished_runs = {entry.planned_by for entry in entries} - {""}
    return Pool(
        name,
        {host: plan.turns[host] for host in order},
        summary.allowed,
        summary.room,
        canary=summary.canary,
        soak=max(entry.soak for entry in entries),
        unavailable=dict(summary.unavailable),
        cordoned=summary.cordoned,
        # Every run asks the same host first, so only one wins. The last in the queue stays up for longest.
        anchors=list(dict.fromkeys((*reachable[:1], *(order or due)[-1:]))) if order or due else [],
        outside=[it.state.host for it in others if due and it.state.host in reachable and not it.is_marked],
        unfinished=[it.state.host for it in entries if it.phase in (DRAINING, *MID_CHANGE)],
        is_whole=len(reachable) == len(entries),
        earlier=[entry.state.host for entry in entries if entry.returned.get("run") in unfinished_runs],
        marked=due,
        is_displaced=is_displaced,
    )
