# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Sort the hosts of a run by how it has ended for them, and publish that as statistics."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, NamedTuple

from ....module_utils.system.maintenance.state import NextRun
from ....module_utils.system.maintenance.updates import describe_left_out, intended, missing
from ..decide.skips import SkipPolicy
from ..model.blocker import (
    CANARY_FAILED,
    GPU_UNFIT,
    JOBS_RUNNING,
    NO_LONGER_DUE,
    PACKAGES_UNAVAILABLE,
    UPDATE_FAILED,
    Blocker,
    Effect,
)
from ..model.outcome import DROPPED, VERIFY, WORK, Outcome
from ..pool.admission import Pool
from ..pool.canaries import WITHOUT_UPDATE
from ..pool.plan import Plan
from .lines import KERNEL_WAITS, LEFT_OUT, NOT_FULLY_PATCHED, NOT_PATCHED

LONG_OUTAGE = Blocker(UPDATE_FAILED, Effect.FAIL, "Its package sources have been unavailable for a day.")
LONG_IDLE = Blocker("DrainedAndIdle", Effect.FAIL, "It has been drained and without a job for a day.")


class PlanSummary(NamedTuple):
    """What the summary needs to know from the planning, beside the plan."""

    next_runs: dict[str, NextRun]  # what hosts needed before this run
    skip_policies: Mapping[str, SkipPolicy] = {}  # by host
    parked: Sequence[str] = ()  # the hosts that an administrator had drained or cordoned before this run
    long_skips: Mapping[str, str] = {}  # host -> why it is overdue if this run skips it too
    notes: Mapping[str, Mapping[str, str]] = {}  # label -> host -> text
    overdue: Mapping[str, str] = {}  # host -> why, before this run
    rollback_advice: Mapping[str, str] = {}  # of the canaries that have failed since their patch
    long_idle: Sequence[str] = ()  # the hosts that have been drained and without a job for a day
    long_outages: Sequence[str] = ()  # the hosts that have not reached their package sources for a day
    left_to_do: Sequence[str] = ()  # the hosts outside the run that still lack its rollout or its request
    other_drains: Sequence[str] = ()  # the hosts that are kept drained for another playbook or request
    outside: Sequence[str] = ()  # the hosts that --limit leaves out, and the rest of the pools with work
    excluded: Sequence[str] = ()  # those of them for which the `when` of the site's import is false
    unnamed: Sequence[str] = ()  # the inventory's hosts that bcd_hosts leaves out
    local: Sequence[str] = ()  # the hosts on which Ansible runs
    closed_windows: Sequence[str] = ()  # the hosts that a dry run takes although their window is closed
    is_retry: bool = False
    has_patch: bool = False
    has_dry_run_variable: bool = False


@dataclass
class RunSummary:
    """The end of a run. A skipped host also counts as failed if it could not be uncordoned."""

    plan: Plan
    plan_summary: PlanSummary
    pools: Mapping[str, Pool]
    outcomes: dict[str, Outcome]
    changed: list[str] = field(default_factory=list)  # changed, rebooted or reset, and then verified
    verified: list[str] = field(default_factory=list)
    left_out: dict[str, Blocker] = field(default_factory=dict)
    failed: dict[str, Blocker] = field(default_factory=dict)
    failed_outside: dict[str, Blocker] = field(default_factory=dict)  # the canaries that are not in the run
    waits: dict[str, str] = field(default_factory=dict)  # the codes of `left_out`, even if the wait has failed the host

    def add_blocker(self, host: str, blocker: Blocker) -> None:
        if blocker.effect.is_failure:
            self.failed[host] = blocker
        else:
            self.left_out[host] = blocker
            self.waits[host] = blocker.code

    def culprit_of(self, pool: str) -> str:
        """Return the host that has blocked or stopped a pool, or ""."""
        return self.plan.pools[pool].culprit or self.pools[pool].culprit

    @cached_property
    def rolled_back(self) -> list[str]:
        return [host for host, outcome in self.outcomes.items() if outcome.is_rolled_back]

    @cached_property
    def partial(self) -> list[str]:
        return [host for host, outcome in self.outcomes.items() if outcome.is_partial]

    @cached_property
    def waiting(self) -> dict[str, Blocker]:
        """The hosts that need only time: for their jobs, their place in the budget or their window."""
        return {host: blocker for host, blocker in self.left_out.items() if blocker.effect is Effect.WAIT}

    @cached_property
    def skipped(self) -> dict[str, Blocker]:
        others = {*self.waiting, *self.partial}
        return {host: blocker for host, blocker in self.left_out.items() if host not in others}

    @cached_property
    def parked(self) -> set[str]:
        """The hosts that an administrator has drained or cordoned, before the run or during it."""
        during_run = [host for host, outcome in self.outcomes.items() if outcome.is_parked]
        return {*self.plan_summary.parked, *during_run}

    @cached_property
    def left_undone(self) -> dict[str, Blocker]:
        """The skipped hosts that still need their work, and that no administrator has taken out."""
        return {host: it for host, it in self.skipped.items() if it.code != NO_LONGER_DUE and host not in self.parked}

    @cached_property
    def kept_out(self) -> list[str]:
        """The hosts that have passed, but that someone else or a health check keeps out of service."""
        passed = [host for host, outcome in self.outcomes.items() if outcome.blocker is None]
        return [host for host in passed if self.outcomes[host].is_unavailable and host not in self.next_runs]

    @cached_property
    def overdue(self) -> dict[str, str]:
        """The hosts that are still overdue, and why."""
        patched = {host for host, outcome in self.outcomes.items() if outcome.is_patched}
        unpatched = {host: why for host, why in self.plan_summary.overdue.items() if host not in patched}
        long_skips = self.plan_summary.long_skips
        return unpatched | {host: long_skips[host] for host in self.left_undone if host in long_skips}

    @cached_property
    def next_runs(self) -> dict[str, NextRun]:
        """What each host needs now. One that a dry run would take needs that run."""
        runs = {host: run for host, run in self.plan_summary.next_runs.items() if host not in self.plan.operations}
        runs.update((host, outcome.next_run) for host, outcome in self.outcomes.items() if outcome.next_run)
        return runs

    @cached_property
    def notes(self) -> dict[str, dict[str, str]]:
        """The texts of the hosts that need another request, or other input, by label."""
        notes = {label: dict(texts) for label, texts in self.plan_summary.notes.items()}
        for host, outcome in self.outcomes.items():
            own = {
                "Updated": outcome.updated,
                "Warning": outcome.update_warnings,
                LEFT_OUT: describe_left_out(intended(outcome.left_out)),
                NOT_FULLY_PATCHED: describe_left_out(missing(outcome.left_out)),
                KERNEL_WAITS: outcome.waiting_kernel,
            }
            for label, text in own.items():
                if text:
                    notes.setdefault(label, {})[host] = text
        return notes

    @property
    def not_patched(self) -> dict[str, str]:
        """The hosts that the run has finished or left alone, and that still lack updates, with the reasons."""
        return {**self.notes.get(NOT_PATCHED, {}), **self.notes.get(NOT_FULLY_PATCHED, {})}

    def statistics(self) -> dict[str, Any]:
        """Return the data for Ansible's statistics, whose keys are public."""
        of_reboots = {
            "rebooted": self.changed,
            "proved": [host for host in self.verified if not self.outcomes[host].gpu_failures],
            "overdue": self.overdue,
            "not_patched": self.not_patched,
        }
        lists: dict[str, dict[str, Any]] = {
            "rollout": {"changed": self.changed, "rolled_back": self.rolled_back},
            "patch": of_reboots,
            "reboot": of_reboots,
            "reset": {"reset": self.verified},
        }
        return {
            "left_out": {host: blocker.message for host, blocker in self.left_out.items()},
            "failed": {host: blocker.message for host, blocker in self.failed.items()},
            "reasons": {host: blocker.code for host, blocker in (self.left_out | self.failed).items()},
            "waves": self.plan.waves,
            **lists[self.plan.playbook],
        }


def count_outcomes(
    plan: Plan, plan_summary: PlanSummary, pools: Mapping[str, Pool], ended: Mapping[str, Outcome]
) -> RunSummary:
    """Return the run's summary. `ended` has the hosts that are done, or have failed since an earlier run."""
    queue = [] if plan.is_dry else plan.queue
    outcomes = {host: ended.get(host) or _without_operation(pools[plan.pool_of[host]], host) for host in queue}
    summary = RunSummary(plan, plan_summary, pools, {**outcomes, **ended})
    for host, blocker in plan.blockers.items():
        summary.add_blocker(host, blocker)
    for host, outcome in summary.outcomes.items():
        if outcome.blocker:
            summary.add_blocker(host, outcome.blocker)
        elif outcome.unfit:
            summary.add_blocker(host, Blocker(GPU_UNFIT, Effect.FAIL, outcome.unfit, "Run doctor on it."))
        if outcome.blocker is None or outcome.is_verified:
            if plan.operations[host] == WORK:
                summary.changed.append(host)
            if plan.operations[host] in (WORK, VERIFY):
                summary.verified.append(host)
    _fail_canaries(summary)
    for pool in pools.values():
        _fail_for_stop(summary, pool)
    if not plan.is_dry:
        _fail_long_waits(summary)
    return summary


def _fail_canaries(summary: RunSummary) -> None:
    """Fail each canary in place of the hosts that it keeps from their patch. One outside the run cannot fail it."""
    refused = {host: blocker for host, blocker in summary.failed.items() if blocker.code == CANARY_FAILED}
    causes = {canary: cause for blocker in refused.values() for canary, cause in blocker.canaries.items()}
    in_run = causes.keys() & summary.plan.in_play
    for host, blocker in refused.items():
        if not in_run.isdisjoint(blocker.canaries):
            del summary.failed[host]
            summary.left_out[host] = blocker.with_effect(Effect.SKIP)
    for canary, cause in causes.items():
        failure = Blocker(
            CANARY_FAILED, Effect.FAIL, cause, summary.plan_summary.rollback_advice.get(canary, WITHOUT_UPDATE)
        )
        if canary not in in_run:
            summary.failed_outside[canary] = failure
        elif canary not in summary.failed:
            own = summary.left_out.pop(canary, failure)
            summary.failed[canary] = failure._replace(code=own.code, remedy=own.remedy)


def _fail_long_waits(summary: RunSummary) -> None:
    """Fail the hosts whose wait has lasted a day, unless this run has ended it."""
    for host in summary.plan_summary.long_outages:
        if summary.waits.get(host) == PACKAGES_UNAVAILABLE:
            summary.failed[host] = LONG_OUTAGE.with_second_cause(summary.left_out.pop(host))
    for host in summary.plan_summary.long_idle:
        has_returned = host in summary.outcomes and not summary.outcomes[host].is_unavailable
        if has_returned or host in summary.failed or summary.waits.get(host) == JOBS_RUNNING:
            continue
        need = summary.next_runs[host].reason if host in summary.next_runs.keys() - summary.left_out.keys() else ""
        summary.failed[host] = LONG_IDLE.with_second_cause(summary.left_out.pop(host, None)).with_outage(need)


def _without_operation(pool: Pool, host: str) -> Outcome:
    """Return the outcome of a host whose maintenance never ended."""
    if pool.has_stopped and host not in pool.active:
        return Outcome(pool.stop_blocker)
    return Outcome(DROPPED, is_unavailable=True)


def _fail_for_stop(summary: RunSummary, pool: Pool) -> None:
    """Fail one host of a pool that has stopped although none has failed, as it does for another run's lease."""
    members = [host for host, name in summary.plan.pool_of.items() if name == pool.name]
    if not pool.has_stopped or pool.stop_blocker.effect is Effect.WAIT or not summary.failed.keys().isdisjoint(members):
        return
    host = pool.culprit if pool.culprit in members else next(iter(pool.operations or members))
    summary.left_out.pop(host, None)
    summary.failed[host] = Blocker(pool.stop_code, Effect.STOP_POOL, pool.stop_message, pool.stop_fix)
