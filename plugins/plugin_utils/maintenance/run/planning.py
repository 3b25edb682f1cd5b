# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan a run from the entries of its hosts."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict
from pathlib import Path
from typing import NamedTuple

from ....module_utils.system.maintenance_state import ROLLOUT
from ...roles.maintenance_settings import ChangeOptions, PoolOptions
from ..model.blocker import Effect
from ..pool.admission import Pool
from ..pool.member import Member
from ..pool.plan import Plan
from ..pool.waves import plan_waves
from ..report.preview import Preview, preview_run
from ..report.tally import Briefing
from ..variables.task_files import needs_lockstep
from .entry import Entry, PoolMarks
from .lease import leased_blocker
from .ledger import Ledger
from .marks import plan_pool_marks


class PlannedRun(NamedTuple):
    """All that the planning leaves for the rest of the run."""

    plan: Plan
    preview: Preview
    briefing: Briefing
    pools: list[Pool]
    marks: dict[str, PoolMarks]

    def save(self, ledger: Ledger) -> None:
        ledger.write("plan", "", asdict(self.plan))
        ledger.write("briefing", "", self.briefing)
        for pool in self.pools:
            ledger.write("pool", pool.name, vars(pool))
            ledger.write("marks", pool.name, self.marks[pool.name])


def plan_run(playbook: str, entries: list[Entry], *, check_mode: bool = False) -> PlannedRun:
    """Return the plan of the run, with each pool as it is before its first host."""
    is_dry = check_mode or _has_dry_run_variable(entries)
    taken = {entry.member.pool: entry.other_run for entry in entries if entry.other_run}
    plan = plan_waves((_as_planned(entry.member, taken, is_dry=is_dry) for entry in entries), playbook)
    plan.is_dry = is_dry
    plan.taken = sorted(taken)
    plan.files = sorted({file for entry in entries if entry.member.host in plan.turns for file in entry.files})
    plan.is_lockstep = any(needs_lockstep(Path(file)) for file in plan.files)

    by_pool: dict[str, list[Entry]] = {}
    for entry in entries:
        by_pool.setdefault(entry.member.pool, []).append(entry)
    marks = {name: PoolMarks() if name in taken else plan_pool_marks(members) for name, members in by_pool.items()}
    pools = [_new_pool(name, plan, members) for name, members in by_pool.items()]
    return PlannedRun(plan, _preview(plan, entries), _briefing(plan, entries), pools, marks)


def _has_dry_run_variable(entries: list[Entry]) -> bool:
    return any(PoolOptions(entry.options).dry_run for entry in entries)


def _as_planned(member: Member, taken: Mapping[str, str], *, is_dry: bool) -> Member:
    """Return the host with what only the whole run knows: whether another has its pool, and whether it is dry."""
    if member.pool in taken:
        # Whatever looks unfinished or failed there may be work in progress.
        idle = Member(member.host, member.pool, member.site, member.is_target, member.max_unavailable)
        return idle._replace(
            is_due=member.has_work or member.has_error, blocker=leased_blocker(member.pool, taken[member.pool])
        )
    if is_dry and member.effect is Effect.WAIT:  # it shows what the window will bring
        return member._replace(blocker=None)
    return member


def _preview(plan: Plan, entries: list[Entry]) -> Preview:
    hosts = {entry.member.host: entry.preview for entry in entries if entry.member.is_target}
    waiting = [entry.member for entry in entries if plan.is_dry and entry.member.effect is Effect.WAIT]
    return preview_run(plan, hosts, {member.host: member.blocker for member in waiting if member.blocker})


def _briefing(plan: Plan, entries: list[Entry]) -> Briefing:
    targets = {entry.member.host: entry for entry in entries if entry.member.is_target}
    own = [entry for entry in entries if entry.member.pool not in plan.taken]
    notes: dict[str, dict[str, str]] = {}
    for host, entry in targets.items():
        for label, text in entry.preview.notes.items():
            notes.setdefault(label, {})[host] = text
    return Briefing(
        next_runs={
            entry.member.host: entry.next_run for entry in own if entry.next_run and _matters(entry.member, plan)
        },
        fails_if_skipped={host: entry.fails_if_skipped for host, entry in targets.items()},
        notes=notes,
        left_to_do=_left_to_do(plan.playbook, own),
        is_retry=any(ChangeOptions(entry.options).retry for entry in entries),
        has_patch=any(entry.request.has_patch for entry in entries),
        has_dry_run_variable=_has_dry_run_variable(entries),
    )


def _matters(member: Member, plan: Plan) -> bool:
    """Return whether the host is in the run, stops its pool, or takes the last of its budget."""
    uses_last_place = bool(member.unavailable) and not plan.pools[member.pool].free_budget
    return member.is_target or member.stops_pool or uses_last_place


def _left_to_do(playbook: str, entries: list[Entry]) -> list[str]:
    """Return the hosts outside the run that still lack its pools' rollout, or its request."""
    outside = [entry for entry in entries if entry.member.is_probed and not entry.member.is_target]
    if playbook == ROLLOUT:
        return [entry.member.host for entry in outside if entry.earlier.is_marked]
    requests = {entry.request.name for entry in entries} - {""}
    return [entry.member.host for entry in outside if requests.difference(entry.finished_requests)]


def _new_pool(name: str, plan: Plan, entries: list[Entry]) -> Pool:
    planned = plan.pools[name]
    turns = {host: plan.turns[host] for wave in planned.waves for host in wave}
    unfinished_runs = {entry.earlier.planned_by for entry in entries} - {""}
    return Pool(
        name,
        turns,
        planned.allowed,
        planned.free_budget,
        canary=planned.canary,
        soak=max(PoolOptions(entry.options).soak for entry in entries),
        unavailable=dict(planned.unavailable),
        releasable=planned.releasable,
        anchors=[] if name in plan.taken else _anchors(list(turns), entries),
        earlier=[entry.member.host for entry in entries if entry.earlier.returned.get("run") in unfinished_runs],
        is_displaced=name in plan.taken,
    )


def _anchors(queue: list[str], entries: list[Entry]) -> list[str]:
    """Return the hosts that carry the pool's lease, or [] if the run writes to none of its hosts."""
    marked = [entry.member.host for entry in entries if entry.mark.units]
    superseded = [entry.member.host for entry in entries if entry.mark.superseded or entry.mark.omitted]
    touched = queue or marked or superseded
    if not touched:
        return []
    # Every run asks the same host first, so only one wins. The last in the queue stays up for longest.
    first = min(entry.member.host for entry in entries if entry.member.is_probed)
    return list(dict.fromkeys((first, touched[-1])))
