# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan a run from the entries of its hosts."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from ...module_utils.system.rollout_record import DRAINING, MID_CHANGE
from ..sentences import sentences
from .entry import Entry
from .messages import count_hosts, describe_groups, describe_waves
from .plan import Plan
from .schedule import Pool
from .task_files import needs_lockstep
from .waves import CHANGE, REBOOT, RESET, HostState, plan_waves, pool_label

ACTIONS = {"rollout": CHANGE, "reboot": REBOOT, "reset": RESET}


def plan_run(playbook: str, entries: list[Entry], check_mode: bool = False) -> tuple[Plan, list[Pool]]:
    """Return the plan of the run, and each pool before its first host. A dry run shows what the window will bring."""
    is_dry = check_mode or any(entry.is_dry for entry in entries)
    if not is_dry:
        entries = list(map(_within_window, entries))
    taken = {entry.state.pool: entry.other_run for entry in entries if entry.other_run}
    plan = plan_waves((_planned_state(entry.state, taken) for entry in entries), ACTIONS[playbook])
    plan.dry = is_dry
    plan.taken = sorted(taken)
    plan.held_back = _left_to_do(playbook, [entry for entry in entries if entry.state.pool not in taken])

    targets = {entry.state.host: entry for entry in entries if entry.state.is_target}
    _add_targets(plan, targets)
    plan.lines = _describe_plan(plan, targets)

    by_pool: dict[str, list[Entry]] = {}
    for entry in entries:
        by_pool.setdefault(entry.state.pool, []).append(entry)
        if entry.next_run and _concerns_run(entry.state, plan):
            plan.next_runs[entry.state.host] = entry.next_run
    return plan, [_pool(name, plan, members) for name, members in by_pool.items()]


def _left_to_do(playbook: str, entries: list[Entry]) -> list[str]:
    """Return the hosts outside the run that still lack its pools' rollout, or its request."""
    outside = [entry for entry in entries if not entry.state.is_target and entry.state.is_probed]
    if playbook == "rollout":
        return [entry.state.host for entry in outside if entry.is_marked]
    requests = {entry.request for entry in entries if entry.request}
    return [entry.state.host for entry in outside if requests.difference(entry.finished_requests)]


def _within_window(entry: Entry) -> Entry:
    """Leave a host out while its window is closed. One that waits for its jobs stays drained."""
    if not entry.closed:
        return entry
    state = entry.state
    return entry._replace(
        state=state._replace(skip_reason=entry.closed, cordoned=state.cordoned and not entry.is_waiting)
    )


def _concerns_run(state: HostState, plan: Plan) -> bool:
    """A host outside the run matters if it stops its pool or takes the last of its budget."""
    is_in_the_way = state.stops_pool or bool(state.unavailable and not plan.pools[state.pool].room)
    return state.pool not in plan.taken and (state.is_target or is_in_the_way)


def _add_targets(plan: Plan, targets: Mapping[str, Entry]) -> None:
    """Add the notes, failed prechecks and options of the run's own hosts."""
    problems = {}
    for host, entry in targets.items():
        for label, text in entry.notes.items():
            plan.notes.setdefault(label, {})[host] = text
        if entry.problem and entry.state.pool not in plan.taken:
            problems[host] = entry.problem
        if entry.fails_if_skipped:
            plan.fails_if_skipped[host] = entry.fails_if_skipped
    plan.problems = describe_groups("Precheck failed", problems)
    plan.is_retry = any(entry.is_retry for entry in targets.values())
    plan.has_patch = any(entry.has_patch for entry in targets.values())
    plan.files = sorted({file for host in plan.queue for file in targets[host].files})
    plan.is_lockstep = any(needs_lockstep(Path(file)) for file in plan.files)


def _describe_plan(plan: Plan, targets: Mapping[str, Entry]) -> list[str]:
    lines = _describe_turns(plan, targets) + describe_waves(plan)
    if plan.dry:
        lines += describe_groups("Not now", {host: targets[host].closed for host in plan.queue if targets[host].closed})
    if not lines and plan.notes:
        lines = ["This run takes no host."]
    elif not lines:
        lines = [f"No {ACTIONS[plan.playbook]} is needed on {count_hosts(len(targets))}."]
    lines += describe_groups("Warning", {host: entry.warning for host, entry in targets.items() if entry.warning})
    return lines + describe_groups("Kept", {host: entry.kept for host, entry in targets.items() if entry.kept})


def _describe_turns(plan: Plan, targets: Mapping[str, Entry]) -> list[str]:
    """Group the hosts' lines by label, and those without a label by their position."""
    groups: dict[tuple[str, int], dict[str, str]] = {}
    for host in plan.queue:
        for position, (label, text) in enumerate(targets[host].lines):
            key = (label, 0) if label else ("", position)
            groups.setdefault(key, {})[host] = text
    return [line for (label, _position), texts in groups.items() for line in describe_groups(label, texts)]


def _planned_state(state: HostState, taken: Mapping[str, str]) -> HostState:
    """Leave a host of another run's pool alone. Whatever looks unfinished or failed there may be work in progress."""
    holder = taken.get(state.pool)
    if not holder:
        return state
    is_wanted = bool(state.has_work or state.error or state.probe_error)
    idle = HostState(state.host, state.pool, state.site, state.is_target, max_unavailable=state.max_unavailable)
    return idle._replace(is_due=is_wanted, skip_reason=describe_other_run(state.pool, holder), is_refused=True)


def describe_other_run(pool: str, holder: str) -> str:
    """Say that another run has a pool."""
    return sentences(f"Another run is working on {pool_label(pool)}: {holder}", "Run again when it has ended.")


def _pool(name: str, plan: Plan, entries: list[Entry]) -> Pool:
    summary = plan.pools[name]
    unfinished_runs = {entry.planned_by for entry in entries} - {""}
    pool = Pool(
        name,
        {host: plan.turns[host] for wave in summary.waves for host in wave},
        summary.allowed,
        summary.room,
        canary=summary.canary,
        soak=max(entry.soak for entry in entries),
        unavailable=dict(summary.unavailable),
        cordoned=summary.cordoned,
        unfinished=[entry.state.host for entry in entries if entry.phase in (DRAINING, *MID_CHANGE)],
        is_whole=all(entry.state.is_probed for entry in entries),
        earlier=[entry.state.host for entry in entries if entry.returned.get("run") in unfinished_runs],
        is_displaced=name in plan.taken,
    )
    superseded = []
    if not pool.is_displaced:
        superseded = [entry.state.host for entry in entries if entry.superseded or entry.omitted]
        pool.marked, pool.outside = _hosts_to_mark(entries)
    pool.anchors = _anchors(list(pool.turns) or pool.marked or superseded, entries)
    return pool


def _hosts_to_mark(entries: list[Entry]) -> tuple[list[str], list[str]]:
    """Return the hosts on which converge must hold the change back: those in the run, and those outside it."""
    due = [entry.state.host for entry in entries if entry.marks]
    if not due:
        return [], []
    outside = [entry for entry in entries if not entry.state.is_target]
    return due, [entry.state.host for entry in outside if entry.state.is_probed and not entry.is_marked]


def _anchors(queue: list[str], entries: list[Entry]) -> list[str]:
    """Every run queries the same host first, so only one wins. The last in the queue stays up for longest."""
    if not queue:
        return []
    reachable = sorted(entry.state.host for entry in entries if entry.state.is_probed)
    return list(dict.fromkeys((*reachable[:1], queue[-1])))
