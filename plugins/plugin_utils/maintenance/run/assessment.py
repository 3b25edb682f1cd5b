# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probe a host, decide on its work, and return its entry for the plan. It only tidies up after earlier runs."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

from ....module_utils.engine.lease import SECONDS as LEASE_SECONDS
from ....module_utils.engine.unit_names import MIG_LAYOUT
from ....module_utils.system.maintenance import rollout_record as phases
from ....module_utils.system.maintenance.patch_watch import DAY
from ....module_utils.system.maintenance.state import PATCH
from ...variables import InvalidVariable
from ..decide.availability import (
    borrowed_drain,
    control_outage,
    has_unverified_work,
    is_drained_by_others,
    is_parked,
    is_stranded,
    read_role,
)
from ..decide.canary_state import awaits_patch_reboot, read_canary_state
from ..decide.decision import Decision, decide
from ..decide.occupancy import Occupancy
from ..decide.overdue import read_patch_age
from ..decide.remedies import next_run_after
from ..decide.rollback_advice import record_with_exclusion
from ..decide.situation import Moment, Situation
from ..decide.skips import read_skip_policy
from ..decide.work.patch import record_after_reading
from ..model.blocker import WINDOW_CLOSED, Blocker, Effect
from ..model.budget import parse_limit
from ..model.facts import Facts, SlurmNode
from ..model.options import Options
from ..model.outcome import WORK
from ..model.results import Result, problem_of
from ..model.schedule import period_start
from ..model.window import parse_windows
from ..model.work import Change, WorkKind
from ..pool.member import Member
from ..remote.host import RemoteHost
from ..report.change_preview import preview_change
from ..report.reboot_preview import preview_reboot
from ..report.reset_preview import preview_reset
from ..sequences.maintain import PROCEDURES
from ..stages.assess import check_packages, has_workloads, rollback_check
from ..stages.early_build import discard_leftover_build
from ..stages.early_kernel import remove_leftover_kernel
from ..stages.sample import with_sample
from ..stages.watch import forget_future_dates, update_record, update_watch
from .entry import ENTRY_OPTIONS, EarlierRollout, Entry
from .marks import plan_mark


class Identity(NamedTuple):
    """A host's place in the inventory and in the run."""

    host: str
    pool: str = ""
    site: str = ""
    is_target: bool = True

    @classmethod
    def from_vars(cls, host: str, host_vars: Mapping[str, Any], *, is_target: bool = True) -> Identity:
        return cls(host, str(host_vars.get("bcd_pool") or ""), str(host_vars.get("bcd_site") or ""), is_target)


def first_probe(
    host: RemoteHost, selection: Result | None = None, *, waits: bool, health: bool = False, labels: bool = False
) -> Result:
    """Probe a host. With `waits`, find out whether another run's lease is still being renewed, or expires."""
    renewals: set[int] = set()

    def awaited(result: Result) -> str:
        other = result.get("other_run")
        if not other:
            return ""
        renewals.add(other["renewed"])
        is_alive = len(renewals) > 1
        return "" if is_alive else f"The lease of {other['holder']}"

    probe = partial(host.probe_without_lease, selection, health=health, labels=labels)
    return host.poll(probe, awaited, LEASE_SECONDS if waits else 0, pause=2)


def passive_entry(identity: Identity, facts: Facts, options: Options) -> Entry:
    """Return the entry of a host that only counts against the budget: it is outside the run, or cannot be assessed."""
    work = PROCEDURES[options.playbook].find_work(facts, options)
    decision = decide(facts, options, work, Moment.PREVIEW, now=0)
    return _entry(identity, facts, options, decision)._replace(earlier=_earlier_rollout(facts))


def invalid_entry(identity: Identity, error: InvalidVariable) -> Entry:
    """Return the entry of a host whose variables end the whole run."""
    return Entry(Member(*identity, is_probed=False, blocker=Blocker("InvalidInput", Effect.ABORT, error.message)))


def unassessed_entry(identity: Identity, options: Options, error: InvalidVariable) -> Entry:
    """Return the entry of a host whose section is invalid, which counts like one that does not answer."""
    entry = passive_entry(identity, Facts(), options)
    effect = Effect.STOP_POOL if entry.member.effect is Effect.STOP_POOL else Effect.FAIL
    blocker = Blocker("InvalidInput", effect, error.message)
    return entry._replace(member=entry.member._replace(blocker=blocker))


def assess_host(host: RemoteHost, identity: Identity, facts: Facts, options: Options) -> Entry:
    """Return the entry of one of the run's hosts."""
    if options.playbook == PATCH:
        facts = remove_leftover_kernel(host, facts, options)
    discard_leftover_build(host, facts, options)
    facts = forget_future_dates(host, facts, options)
    facts = update_record(host, facts, options, record_with_exclusion(facts, options.patch.exclude))
    work = PROCEDURES[options.playbook].assess(host, facts, options, WORK)
    facts = update_record(host, facts, options, record_after_reading(facts, work.reboot, int(host.clock())))
    facts = with_sample(host, Situation.before_drain(facts, options, work, Moment.PREVIEW, host.clock()))
    decision = decide(facts, options, work, Moment.PREVIEW, host.clock())
    occupancy = Occupancy(facts, options, work.pause)
    if WorkKind.CHANGE in work.kinds:
        entry = _change_entry(host, identity, occupancy, decision)
    else:
        preview = preview_reboot if WorkKind.REBOOT in work.kinds else preview_reset
        entry = _entry(identity, facts, options, decision)._replace(preview=preview(occupancy, work))
    entry = entry._replace(patch_age=read_patch_age(facts, options, host.clock()))
    entry = entry._replace(is_in_window=_is_in_window(facts, options, host.clock()))
    if not options.is_dry:
        update_watch(host, facts, options, entry.member.blocker)

    # Two stranded hosts that need different runs would otherwise wait for each other's place in the budget.
    member = entry.member
    if member.is_stranded and member.is_due and not member.has_error and not has_workloads(host, facts, options.drain):
        return entry._replace(member=member._replace(is_exempt_from_budget=True))
    return entry


def _is_in_window(facts: Facts, options: Options, now: float) -> bool:
    drain = facts.stored.kept_drain
    windows = options.pool.window
    if drain and drain.windows:
        with suppress(ValueError):  # another controller's time zone
            windows = parse_windows(drain.windows, "window")
    return not windows or any(window.is_open(now) for window in windows)


def _change_entry(host: RemoteHost, identity: Identity, occupancy: Occupancy, decision: Decision) -> Entry:
    """Return a rollout's entry, after asking a host that is ready whether it can get its packages."""
    facts = occupancy.facts
    options = occupancy.options
    work = decision.work
    rollback: Result = {}
    forecast: Result = {}
    if decision.is_ready:
        packages = check_packages(host, work.change, options.section, downloads=False)
        rollback = _check_rollback(host, facts, work.with_packages(packages).change, options)
        work = work.with_packages(packages._replace(problem=packages.problem or problem_of(rollback)))
        decision = decide(facts, options, work, Moment.PREVIEW, host.clock())
        layout = options.section.settings.get(MIG_LAYOUT)
        if facts.slurm_node and layout and MIG_LAYOUT in work.change.changing:
            forecast = host.forecast_gres(layout)
    elif work.unfinished_work.needs_rollback:
        rollback = _check_rollback(host, facts, work.change, options)
    return _entry(identity, facts, options, decision)._replace(
        preview=preview_change(occupancy, decision, rollback.get("rollback_note", ""), forecast),
        mark=plan_mark(facts, options, decision),
        earlier=_earlier_rollout(facts),
    )


def _check_rollback(host: RemoteHost, facts: Facts, change: Change, options: Options) -> Result:
    """Ask the host whether it could roll back, and to which driver."""
    if not options.change.rollback:
        return {}
    given = {**rollback_check(facts, change, options), **options.section.signed_rollback}
    return host.preview_rollout(phases.DRAINING, **given)


def _entry(identity: Identity, facts: Facts, options: Options, decision: Decision) -> Entry:
    first_run = decision.blocker.remedy.first_run if decision.blocker and identity.is_target else None
    member = to_member(identity, facts, options, decision)
    records = facts.maintenance.records
    is_drained = (records.is_kept_out or records.is_quarantined) and not decision.availability.is_out_of_reach
    may_uncordon = bool(facts.node) and decision.work.unfinished_work.needs_release
    return Entry(
        member,
        options.subset(*ENTRY_OPTIONS),
        keeps_mark=not options.section.is_given,
        other_run=facts.other_run,
        next_run=first_run or next_run_after(options.playbook, facts),
        has_other_drain=bool(facts.maintenance.waiting) and not decision.work.unfinished_work.owns_drain,
        is_idle=is_drained and not member.has_jobs,
        is_cordoned_for_window=may_uncordon and _stays_drained_for_window(options, decision),
        is_local=options.is_local,
        skip_policy=read_skip_policy(facts, options),
        is_parked=is_parked(facts, options.drain, decision.work.kinds),
        files=options.task_files,
        request=decision.work.reboot.request,
        finished_requests=facts.stored.patch.requests.finished,
        canary_state=read_canary_state(facts, decision.work),
        pool_notes=facts.stored.pool_notes,
        node=(facts.slurm_node or facts.node or SlurmNode()).name,
        is_drained_by_others=is_drained_by_others(facts),
        drained_nodes=facts.drained_nodes,
    )


def to_member(identity: Identity, facts: Facts, options: Options, decision: Decision) -> Member:
    """Return the host as its pool sees it."""
    work = decision.work
    availability = decision.availability
    slurm_node = availability.schedulers.slurm_node or SlurmNode()
    unfinished_work = work.unfinished_work
    if _stays_drained_for_window(options, decision):
        unfinished_work = unfinished_work._replace(needs_release=False)  # it stays drained until the window opens
    has_request = work.reboot.request.is_given
    member = Member(
        *identity,
        max_unavailable=parse_limit(options.pool.max_unavailable),
        canary=0 if WorkKind.RESET in work.kinds else options.pool.canary,
        is_probed=facts.is_probed,
        is_due=decision.is_due,
        blocker=decision.blocker,
        unfinished_work=unfinished_work,
        is_harmless=not work.needs_drain or (has_request and WorkKind.REQUESTED_REBOOT not in work.kinds),
        tests_gpu=WorkKind.CHANGE in work.kinds and (facts.nvidia.lists_gpu or work.change.changes_driver),
        is_sick=any(finding.verdict in ("reset", "reboot") for finding in facts.nvidia.findings or ()),
        has_jobs=bool(slurm_node.jobs) or (options.drain.cordons and facts.users.has_job_pods),
        goes_last=options.is_local and WorkKind.PATCH in work.kinds and not decision.unavailable,
        has_unverified_work=has_unverified_work(facts),
        retries_kernel=WorkKind.PATCH in work.kinds and bool(facts.stored.patch.canary.uninstallable_kernel),
        awaits_patch_reboot=awaits_patch_reboot(facts),
        has_foreign_drain=WorkKind.REBOOT in work.kinds and bool(borrowed_drain(facts, options.drain)),
        unavailable=decision.unavailable,
        has_kept_drain=bool(availability.state.waiting) and not availability.is_out_of_reach,
        stays_unavailable=decision.stays_unavailable,
        is_stranded=is_stranded(facts, availability.state),
        is_exempt_from_budget=availability.is_included,
        role=read_role(facts),
        control_outage=control_outage(facts),
        is_disruptive=work.needs_drain,
    )
    return _with_dates(member, facts, options) if options.drain.keep_draining else member


def _stays_drained_for_window(options: Options, decision: Decision) -> bool:
    has_kept_drain = bool(decision.availability.state.waiting)
    return decision.code == WINDOW_CLOSED and has_kept_drain and options.drain.keep_draining


def _with_dates(member: Member, facts: Facts, options: Options) -> Member:
    """Return the host with the dates by which a pool with kept drains orders its queue."""
    if options.patch.request or options.playbook == PATCH:
        record = facts.stored.patch
        patched_at = max(record.complete_as_of.any_patch, record.last.verified_at) or record.requests.finished_at
        last_round = record.requests.last
        if options.playbook == PATCH:
            last_round = str(period_start(options.patch.every or "month", patched_at))
        member = member._replace(last_request=last_round, patched_at=patched_at)
    drain = facts.maintenance.waiting
    if drain and member.unfinished_work.needs_release and options.drain.max_drain_days:
        member = member._replace(drain_ends_at=drain.since + options.drain.max_drain_days * DAY)
    return member


def _earlier_rollout(facts: Facts) -> EarlierRollout:
    stored = facts.stored
    return EarlierRollout(
        stored.is_marked, stored.rollout.phase, stored.rollout_run.planned, stored.rollout_run.returned
    )
