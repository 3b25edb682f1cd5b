# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan a run from the entries of its hosts."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import asdict
from pathlib import Path
from typing import NamedTuple

from ....module_utils.system.maintenance.patch_record import AWAITS_REBOOT
from ....module_utils.system.maintenance.patch_watch import DAY
from ....module_utils.system.maintenance.state import REBOOTING, ROLLOUT
from ...roles.maintenance_settings import ChangeOptions, DrainOptions, PoolOptions
from ...sentences import sentences
from ..decide.overdue import describe_long_skip
from ..model.blocker import BUDGET_USED_UP, CANARY_FAILED, WINDOW_CLOSED, Blocker, Effect
from ..model.options import ONE_OFF
from ..model.outcome import WORK
from ..pool.admission import Pool
from ..pool.canaries import canary_dates
from ..pool.control_nodes import protect_control_nodes
from ..pool.member import Member
from ..pool.outages import end_long_drains, judge_unreachable
from ..pool.plan import Plan
from ..pool.waves import plan_waves
from ..report.lines import ALL_IS_WELL
from ..report.preview import Preview, preview_run
from ..report.run_summary import PlanSummary
from ..variables.task_files import needs_lockstep
from .entry import Entry, PoolMarks
from .lease import leased_blocker
from .ledger import Ledger
from .marks import plan_pool_marks
from .notes import PoolNotes, read_notes
from .pool_history import PoolHistory, read_pool_history

CLAIM_SECONDS = DAY + 3600  # so that a daily reset renews its claim, and one that is not repeated stalls no patch


class Scope(NamedTuple):
    """The inventory's hosts outside a run."""

    limited: Sequence[str] = ()  # --limit leaves them out
    unnamed: Sequence[str] = ()  # bcd_hosts does
    excluded: Sequence[str] = ()  # the `when` of the site's import does


WHOLE_INVENTORY = Scope()


class PlannedRun(NamedTuple):
    """All that the planning leaves for the rest of the run."""

    plan: Plan
    preview: Preview
    plan_summary: PlanSummary
    pools: list[Pool]
    marks: dict[str, PoolMarks]
    notes: dict[str, PoolNotes]
    history: dict[str, PoolHistory]

    @property
    def hosts_to_prepare(self) -> list[str]:
        """The lease hosts and the replicas of the pools in which the run has work, and the canaries to record."""
        if self.plan.is_dry:
            return []
        hosts = []
        for pool in self.pools:
            if pool.lease_hosts:
                hosts += [*pool.lease_hosts, *self.notes[pool.name].replicas]
            if not pool.is_displaced:
                hosts += self.history[pool.name].unsaved
        return list(dict.fromkeys(hosts))

    def save(self, ledger: Ledger) -> None:
        ledger.write("plan", "", asdict(self.plan))
        ledger.write("plan_summary", "", self.plan_summary)
        ledger.write("preview", "", self.preview.last)
        for pool in self.pools:
            ledger.write("pool", pool.name, vars(pool))
            ledger.write("marks", pool.name, self.marks[pool.name])
            ledger.write("notes", pool.name, vars(self.notes[pool.name]))
            history = self.history[pool.name]
            for host in history.unsaved:
                ledger.write("fault", host, {"is_ignored": host in history.ignored})


def plan_run(
    playbook: str, entries: list[Entry], scope: Scope = WHOLE_INVENTORY, *, now: float = 0, check_mode: bool = False
) -> PlannedRun:
    """Return the plan of the run, with each pool as it is before its first host."""
    is_dry = check_mode or _has_dry_run_variable(entries)
    by_pool: dict[str, list[Entry]] = {}
    for entry in entries:
        by_pool.setdefault(entry.member.pool, []).append(entry)
    notes = {name: read_notes(of_pool, now) for name, of_pool in by_pool.items()}
    history = {name: read_pool_history(playbook, of_pool, notes[name], now) for name, of_pool in by_pool.items()}
    members = []
    for name, of_pool in by_pool.items():
        members += _members(playbook, of_pool, notes[name], history[name], now, is_dry=is_dry)
    if not check_mode:
        members = _refuse_partial_dry_run(playbook, entries, members)

    plan = plan_waves(members, playbook)
    _add_hidden_refusals(plan, entries, history)
    plan.is_dry = is_dry
    plan.taken = sorted({entry.member.pool for entry in entries if entry.other_run})
    plan.files = sorted({file for entry in entries if entry.member.host in plan.operations for file in entry.files})
    plan.is_lockstep = any(needs_lockstep(Path(file)) for file in plan.files)

    marks = {name: PoolMarks() if name in plan.taken else plan_pool_marks(of_pool) for name, of_pool in by_pool.items()}
    pools = [_new_pool(name, plan, of_pool, notes[name].replicas, history[name]) for name, of_pool in by_pool.items()]
    for pool in pools:
        notes[pool.name].begin_maintenance(pool.operations, now)
    plan_summary = _plan_summary(plan, entries, scope, _overdue(entries, notes, now))
    own = [entry for entry in entries if entry.member.pool not in plan.taken]
    plan_summary = _with_long_waits(plan_summary, own, notes, now)
    plan_summary = plan_summary._replace(
        parked=_parked_hosts(entries, notes), long_skips=_long_skips(playbook, entries, notes, now)
    )
    return PlannedRun(plan, _preview(plan, entries), plan_summary, pools, marks, notes, history)


def _add_hidden_refusals(plan: Plan, entries: list[Entry], history: Mapping[str, PoolHistory]) -> None:
    """Fail the hosts that would only be skipped, because their sick canary uses up the budget."""
    for entry in entries:
        blocker = plan.blockers.get(entry.member.host)
        refusal = history[entry.member.pool].expected_refusal(entry)
        if refusal and blocker and blocker.code == BUDGET_USED_UP:
            plan.blockers[entry.member.host] = refusal


def _has_dry_run_variable(entries: list[Entry]) -> bool:
    return any(PoolOptions(entry.options).dry_run for entry in entries)


def _refuse_partial_dry_run(playbook: str, entries: list[Entry], members: list[Member]) -> list[Member]:
    """Refuse the hosts whose dry run would keep a timer from the others, because nobody reads its preview."""
    targets = [entry for entry in entries if entry.member.is_target]
    dry = {entry.member.host for entry in targets if PoolOptions(entry.options).dry_run}
    if not _is_unattended([entry for entry in targets if entry.member.host not in dry]):
        return members
    refusal = Blocker(
        "InvalidInput",
        Effect.ABORT,
        "Its dry run would keep this unattended run from changing any other host.",
        f"Remove bcd_{playbook}_dry_run or bcd_maintenance_dry_run from its variables. To spare the host, leave it "
        "out of bcd_hosts.",
    )
    return [member._replace(blocker=refusal) if member.host in dry else member for member in members]


def _is_unattended(entries: list[Entry]) -> bool:
    return any(PoolOptions(entry.options).unattended for entry in entries)


def _members(
    playbook: str, entries: list[Entry], notes: PoolNotes, history: PoolHistory, now: float, *, is_dry: bool
) -> list[Member]:
    """Return a pool's hosts with what no single one knows: another run's lease, the notes, and a dry run."""
    if holder := next((entry.other_run for entry in entries if entry.other_run), ""):
        blocker = leased_blocker(entries[0].member.pool, holder)
        if _is_unattended(entries):
            blocker = blocker.with_effect(Effect.WAIT)
        return [_left_to_other_run(entry.member, blocker) for entry in entries]
    has_patch = any(entry.request.has_patch for entry in entries)
    nodes = [entry for entry in entries if entry.node or not entry.member.is_probed]
    members = []
    for entry in entries:
        member = history.applied_to(entry, is_dry=is_dry)
        if entry.is_cordoned_for_window and len(nodes) == 1:  # its pods have nowhere else to run
            member = member._replace(unfinished_work=member.unfinished_work._replace(needs_release=True))
        member = _with_notes(member, entry, notes, now, has_patch=has_patch)
        members.append(_as_previewed(member) if is_dry else member)
    members = judge_unreachable(members, notes.hosts, playbook)
    return end_long_drains(protect_control_nodes(members, notes.hosts, playbook), playbook, now)


def _with_notes(member: Member, entry: Entry, notes: PoolNotes, now: float, *, has_patch: bool) -> Member:
    """Add from the pool's notes when the host's drain has ended, and whether a sick host claims the next place."""
    if DrainOptions(entry.options).keep_draining:
        member = member._replace(drain_ended_at=notes.of(member.host).drain_ended_at)
    claimed_at = notes.of(member.host).claimed_at
    if has_patch and claimed_at and member.is_sick and not member.unavailable:
        member = member._replace(claims_place=now < claimed_at + CLAIM_SECONDS)
    return member


def _as_previewed(member: Member) -> Member:
    """Return the host without a wait, except for a reboot, because a dry run shows what the window will bring."""
    awaits_reboot = member.blocker and member.blocker.code == AWAITS_REBOOT
    if member.effect is Effect.WAIT and not awaits_reboot:
        return member._replace(blocker=None)
    return member


def _left_to_other_run(member: Member, blocker: Blocker) -> Member:
    """Return the host without its state. Whatever looks unfinished or failed may be work in progress."""
    idle = Member(member.host, member.pool, member.site, member.is_target, member.max_unavailable)
    return idle._replace(is_due=member.has_work or member.has_error, blocker=blocker)


def _overdue(entries: list[Entry], notes: Mapping[str, PoolNotes], now: float) -> dict[str, str]:
    overdue = {}
    for entry in entries:
        noted = notes[entry.member.pool].of(entry.member.host).unpatched_since
        if entry.patch_age and (message := entry.patch_age.describe_overdue(noted, now)):
            overdue[entry.member.host] = message
    return overdue


def _long_skips(playbook: str, entries: list[Entry], notes: Mapping[str, PoolNotes], now: float) -> dict[str, str]:
    long_skips = {}
    for entry in entries:
        since = notes[entry.member.pool].of(entry.member.host).skipped_since(playbook)
        if not entry.patch_age and (message := describe_long_skip(since, entry.skip_policy.overdue_days, now)):
            long_skips[entry.member.host] = message
    return long_skips


def _parked_hosts(entries: list[Entry], notes: Mapping[str, PoolNotes]) -> list[str]:
    """Return the hosts that an administrator has drained or cordoned, and perhaps switched off."""
    drained_nodes = {(entry.member.pool, node) for entry in entries for node in entry.drained_nodes}
    parked = []
    for entry in entries:
        member = entry.member
        note = notes[member.pool].of(member.host)
        was_drained = note.is_drained or (member.pool, note.node or member.host) in drained_nodes
        if entry.is_parked or (was_drained and not member.is_probed):
            parked.append(member.host)
    return parked


def _with_long_waits(
    plan_summary: PlanSummary, entries: list[Entry], notes: Mapping[str, PoolNotes], now: float
) -> PlanSummary:
    idle = []
    outages = []
    for entry in entries:
        note = notes[entry.member.pool].of(entry.member.host)
        if 0 < note.idle_since <= now - DAY and entry.is_in_window and PoolOptions(entry.options).unattended:
            idle.append(entry.member.host)
        if 0 < note.outage_since <= now - DAY and entry.request.has_patch:
            outages.append(entry.member.host)
    return plan_summary._replace(long_idle=idle, long_outages=outages)


def _preview(plan: Plan, entries: list[Entry]) -> Preview:
    hosts = {entry.member.host: entry.preview for entry in entries if entry.member.is_target}
    waiting = [entry.member for entry in entries if plan.is_dry and entry.member.effect is Effect.WAIT]
    return preview_run(plan, hosts, {member.host: member.blocker for member in waiting if member.blocker})


def _plan_summary(plan: Plan, entries: list[Entry], scope: Scope, overdue: Mapping[str, str]) -> PlanSummary:
    targets = {entry.member.host: entry for entry in entries if entry.member.is_target}
    own = [entry for entry in entries if entry.member.pool not in plan.taken]
    return PlanSummary(
        next_runs={entry.member.host: entry.next_run for entry in own if entry.next_run and _matters(entry, plan)},
        skip_policies={host: entry.skip_policy for host, entry in targets.items()},
        notes=_notes_by_label(targets),
        overdue=overdue,
        rollback_advice=_rollback_advice(entries),
        left_to_do=_left_to_do(plan.playbook, own),
        other_drains=[entry.member.host for entry in own if entry.has_other_drain],
        outside=sorted({entry.member.host for entry in entries}.union(scope.limited).difference(targets)),
        excluded=scope.excluded,
        unnamed=scope.unnamed,
        local=[host for host, entry in targets.items() if entry.is_local],
        closed_windows=[host for host in plan.queue if plan.is_dry and _awaits_window(targets[host].member)],
        is_retry=any(ChangeOptions(entry.options).retry for entry in entries),
        has_patch=any(entry.request.has_patch for entry in entries),
        has_dry_run_variable=_has_dry_run_variable(entries),
    )


def _notes_by_label(targets: Mapping[str, Entry]) -> dict[str, dict[str, str]]:
    """Return the preview's notes, by label and host. One that says that all is well also names a canary's fault."""
    notes: dict[str, dict[str, str]] = {}
    for host, entry in targets.items():
        for label, text in entry.preview.notes.items():
            fault = f"It {entry.canary_state.fault}." if entry.canary_state.fault and label in ALL_IS_WELL else ""
            notes.setdefault(label, {})[host] = sentences(text, fault)
    return notes


def _rollback_advice(entries: list[Entry]) -> dict[str, str]:
    advice = {entry.member.host: entry.canary_state.rollback_advice for entry in entries}
    return {host: text for host, text in advice.items() if text}


def _awaits_window(member: Member) -> bool:
    return member.blocker is not None and member.blocker.code == WINDOW_CLOSED


def _matters(entry: Entry, plan: Plan) -> bool:
    """Return whether the host is in the run, stops its pool, or takes the last of its budget."""
    member = entry.member
    uses_last_place = bool(member.unavailable) and not plan.pools[member.pool].free_budget
    stops_pool = member.stops_pool or (entry.canary_state.has_failed_patch and _has_failed_canary(plan))
    return member.is_target or stops_pool or uses_last_place


def _has_failed_canary(plan: Plan) -> bool:
    return any(blocker.code == CANARY_FAILED for blocker in plan.blockers.values())


def _left_to_do(playbook: str, entries: list[Entry]) -> list[str]:
    """Return the hosts outside the run that still lack its pools' rollout, or its request."""
    outside = [entry for entry in entries if entry.member.is_probed and not entry.member.is_target]
    if playbook == ROLLOUT:
        return [entry.member.host for entry in outside if entry.earlier.is_marked]
    names = {entry.request.name for entry in entries}
    requests = {name for name in names if name and not name.startswith(ONE_OFF)}
    return [entry.member.host for entry in outside if requests.difference(entry.finished_requests)]


def _new_pool(name: str, plan: Plan, entries: list[Entry], replicas: list[str], history: PoolHistory) -> Pool:
    planned = plan.pools[name]
    operations = {host: plan.operations[host] for wave in planned.waves for host in wave}
    canary_states = {entry.member.host: entry.canary_state for entry in entries}
    return Pool(
        name,
        operations,
        planned.allowed,
        planned.free_budget,
        playbook=plan.playbook,
        canary=planned.canary,
        soak=max(PoolOptions(entry.options).soak for entry in entries),
        unavailable=dict(planned.unavailable),
        releasable=planned.releasable,
        reserved=planned.reserved,
        control_nodes=[host for host in canary_states if host in plan.control_nodes],
        gpu_hosts=[it.member.host for it in entries if it.member.tests_gpu and operations.get(it.member.host) == WORK],
        canary_candidates=planned.canary_candidates,
        lease_hosts=[] if name in plan.taken else _lease_hosts(list(operations), entries, replicas),
        earlier=_returned_by_unfinished_runs(entries),
        is_unattended=_is_unattended(entries),
        is_displaced=name in plan.taken,
        verified_versions=history.verified_versions,
        canary_dates=canary_dates(canary_states.values(), [entry.request for entry in entries]),
        failed_versions=history.failed_versions,
        expected=history.expected,
        failed_outside=history.failed_outside,
        ignored=_ignored_failures(plan.playbook, entries, history),
        only_patched=[
            host for host in operations if canary_states[host].awaits_patch and not canary_states[host].needs_recovery
        ],
    )


def _returned_by_unfinished_runs(entries: list[Entry]) -> list[str]:
    """Return the hosts that an earlier rollout has returned to service, while it is still planned for others."""
    unfinished_runs = {entry.earlier.planned_by for entry in entries} - {""}
    return [entry.member.host for entry in entries if entry.earlier.returned.get("run") in unfinished_runs]


def _ignored_failures(playbook: str, entries: list[Entry], history: PoolHistory) -> list[str]:
    """Return the ignored hosts with a failed patch or, in a reboot, with unverified work."""
    failed = {entry.member.host for entry in entries if entry.canary_state.has_failed_patch}
    if playbook in REBOOTING:
        failed |= {entry.member.host for entry in entries if entry.member.has_unverified_work}
    return [host for host in history.ignored if host in failed]


def _lease_hosts(queue: list[str], entries: list[Entry], replicas: list[str]) -> list[str]:
    """Return the hosts that carry the pool's lease, or [] if the run writes to none of its hosts."""
    marked = [entry.member.host for entry in entries if entry.mark.units]
    superseded = [entry.member.host for entry in entries if entry.mark.superseded or entry.mark.omitted]
    touched = queue or marked or superseded
    if not touched:
        return []
    # Every run asks the same host first, so only one wins. The last in the queue stays up for longest.
    first = min(entry.member.host for entry in entries if entry.member.is_probed)
    # If both are the same, a replica shows another timer the lease while that host reboots.
    return list(dict.fromkeys((first, touched[-1], *replicas)))[:2]
