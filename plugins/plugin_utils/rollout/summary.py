# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The end of a run: its statistics, its failed hosts, and a summary with the next command."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from ...module_utils.system.maintenance_state import NextRun
from ..sentences import sentences
from .losses import NOT_BACK
from .messages import IN_SUMMARY, describe_groups, describe_notes, describe_reboots, failure_messages, first_names
from .next_steps import NextSteps
from .patch import KERNEL_WAITS
from .plan import Plan
from .schedule import QUEUED, Pool
from .waves import DONE, FAILED, LEFT_OUT, PARTIAL, PLAYBOOKS, STUCK, VERIFY, WAITING, Outcome, RolloutResult
from .window import CLOSED

DROPPED = "Ansible dropped the host, as it does with one that becomes unreachable during your own tasks."


class Summary(NamedTuple):
    """The end of a run."""

    stats: dict[str, Any]  # for Ansible's statistics, whose keys are public
    lines: list[str]
    errors: dict[str, str]  # the hosts that the last play fails, with their messages
    brief_errors: dict[str, str]  # the same without the reasons, which `lines` has


def outcome_of(pool: Pool, host: str) -> Outcome:
    """Return a host's outcome at the end of the run. One without a turn of its own was ended by its pool's stop."""
    if outcome := pool.outcome(host):
        return outcome
    is_left = pool.stopped and host not in pool.active
    return Outcome(LEFT_OUT, pool.stopped) if is_left else Outcome(FAILED, DROPPED, True)


def _outcomes(plan: Plan, pools: Mapping[str, Pool]) -> dict[str, Outcome]:
    """Return the outcomes of the turns, and of the hosts that have failed since an earlier run changed them."""
    outcomes = {}
    if not plan.dry:
        outcomes = {host: outcome_of(pools[plan.pool_of[host]], host) for host in plan.queue}
    for pool in pools.values():
        for host in pool.earlier:
            if outcome := pool.outcome(host):
                outcomes[host] = outcome
    return outcomes


def _result(plan: Plan, pools: Mapping[str, Pool], outcomes: Mapping[str, Outcome]) -> RolloutResult:
    result = RolloutResult(rebooted=[], verified=[], left_out=dict(plan.left_out), failed=dict(plan.failed), ended={})
    for host, outcome in outcomes.items():
        if outcome.state in (LEFT_OUT, PARTIAL, WAITING):
            result.left_out[host] = outcome.reason
        elif outcome.state != DONE:
            result.failed[host] = outcome.reason
        if outcome.state in (DONE, STUCK):
            if plan.turns[host] in PLAYBOOKS:
                result.rebooted.append(host)
            if plan.turns[host] in (*PLAYBOOKS, VERIFY):
                result.verified.append(host)
    for name, pool in pools.items():
        if culprit := plan.pools[name].ended or pool.culprit:
            result.ended[name] = culprit
        _fail_for_stop(plan, pool, result)
    return result


def _fail_for_stop(plan: Plan, pool: Pool, result: RolloutResult) -> None:
    """Fail one host of a pool that has stopped although none failed, as it does for another run's lease."""
    if not pool.culprit or any(plan.pool_of.get(host) == pool.name for host in result.failed):
        return
    host = pool.culprit
    if host not in plan.pool_of:
        host, *_others = (*pool.turns, *pool.marked)
    result.failed[host] = result.left_out.pop(host, pool.stopped)


def summarize(plan: Plan, pools: Mapping[str, Pool], limit: str, argv: Sequence[str]) -> Summary:
    """Return the summary of a run with this --limit and command line."""
    outcomes = _outcomes(plan, pools)
    result = _result(plan, pools, outcomes)
    stats = _statistics(plan, result, outcomes)
    skipped = _with_remains(_skip_reasons(pools, result), outcomes)
    runs = _next_runs(plan, outcomes)
    unfinished = _unfinished(result, outcomes, runs)
    draining = _waiting(pools, result)
    skipped = {host: why for host, why in skipped.items() if host not in unfinished and host not in draining}
    kept_out = [host for host, end in outcomes.items() if end.state == DONE and end.is_unavailable and host not in runs]
    if waiting := {host: outcome.waiting_kernel for host, outcome in outcomes.items() if outcome.waiting_kernel}:
        plan = replace(plan, notes={**plan.notes, KERNEL_WAITS: {**plan.notes.get(KERNEL_WAITS, {}), **waiting}})
    not_back = {host: outcome.not_back for host, outcome in outcomes.items() if outcome.not_back}
    lines = [
        *_describe_changes(plan, result, outcomes),
        *describe_groups("Reloaded", {host: f"{end.reloaded}." for host, end in outcomes.items() if end.reloaded}),
        *describe_groups(NOT_BACK, not_back),
        *describe_groups("Failed", _with_remains(result.failed, outcomes)),
        *describe_groups("Waiting", draining),
        *describe_groups("Skipped", skipped),
        *describe_groups("Out of service", dict.fromkeys(kept_out, "Someone else or a health check keeps it out.")),
        *describe_groups("Unfinished", unfinished),
        *NextSteps(plan, result._replace(left_out={**skipped, **draining}), runs, argv, draining).lines(bool(not_back)),
    ]
    errors = _errors(plan, result, skipped, limit)
    without_reasons = result._replace(failed=dict.fromkeys(result.failed, IN_SUMMARY))
    return Summary(stats, lines, errors, _errors(plan, without_reasons, dict.fromkeys(skipped, IN_SUMMARY), limit))


def _errors(plan: Plan, result: RolloutResult, skipped: Mapping[str, str], limit: str) -> dict[str, str]:
    errors = failure_messages(plan, result, limit)
    for host, why in skipped.items():
        if host in plan.fails_if_skipped and not plan.dry:
            errors[host] = sentences(f"{host} was skipped: {why}", plan.fails_if_skipped[host])
    return errors


def _waiting(pools: Mapping[str, Pool], result: RolloutResult) -> dict[str, str]:
    """Describe the hosts that stay drained for their jobs, and those that wait for their places or windows."""
    texts = {}
    for pool in pools.values():
        stop = pool.stopped and "While the pool is stopped, the next run returns it to service."
        texts.update({host: sentences(outcome_of(pool, host).reason, stop) for host in pool.draining()})
    return texts | {host: why for host, why in result.left_out.items() if why.startswith((QUEUED, CLOSED))}


def _rolled_back(outcomes: Mapping[str, Outcome]) -> list[str]:
    return [host for host, outcome in outcomes.items() if outcome.is_rolled_back]


def _statistics(plan: Plan, result: RolloutResult, outcomes: Mapping[str, Outcome]) -> dict[str, Any]:
    common = {"left_out": result.left_out, "failed": result.failed, "waves": plan.waves}
    if plan.playbook == "reboot":
        return {**common, "rebooted": result.rebooted, "proved": result.verified}
    if plan.playbook == "rollout":
        return {**common, "changed": result.rebooted, "rolled_back": _rolled_back(outcomes)}
    return {**common, "reset": result.verified}


def _describe_changes(plan: Plan, result: RolloutResult, outcomes: Mapping[str, Outcome]) -> list[str]:
    if not result.verified and any(outcome.state == PARTIAL for outcome in outcomes.values()):
        return describe_notes(plan)
    if plan.playbook == "reboot":
        return describe_reboots(result) + describe_notes(plan)
    if plan.playbook == "rollout":
        verb, done = "changed", result.rebooted
    else:
        verb, done = "reset", result.verified
    groups = {f"{verb.capitalize()} and verified": done, "Rolled back": _rolled_back(outcomes)}
    lines = [f"{label} ({len(hosts)}): {first_names(hosts)}" for label, hosts in groups.items() if hosts]
    may_be_changed = any(outcome.remains or outcome.state == FAILED for outcome in outcomes.values())
    if lines or may_be_changed:
        return lines
    return [f"No host was {verb}."]


def _skip_reasons(pools: Mapping[str, Pool], result: RolloutResult) -> dict[str, str]:
    """Name the host that stopped a pool, without repeating its error."""
    stopped = [pool for pool in pools.values() if pool.culprit in result.failed]
    shorter = {pool.stopped: f"{pool.culprit} stopped the pool." for pool in stopped}
    return {host: shorter.get(why, why) for host, why in result.left_out.items()}


def _with_remains(reasons: Mapping[str, str], outcomes: Mapping[str, Outcome]) -> dict[str, str]:
    remains = {host: outcome.remains for host, outcome in outcomes.items()}
    return {host: sentences(why, remains.get(host, "")) for host, why in reasons.items()}


def _next_runs(plan: Plan, outcomes: Mapping[str, Outcome]) -> dict[str, NextRun]:
    """Return what each host needs now. One that a dry run would take needs that run."""
    runs = {host: run for host, run in plan.next_runs.items() if host not in plan.turns}
    runs.update((host, outcome.next_run) for host, outcome in outcomes.items() if outcome.next_run)
    return {host: NextRun(*run) for host, run in runs.items()}


def _unfinished(result: RolloutResult, outcomes: Mapping[str, Outcome], runs: Mapping[str, NextRun]) -> dict[str, str]:
    """Return what the hosts need that have neither failed nor been skipped."""
    named = result.failed.keys() | result.left_out.keys()
    texts = {host: run.reason for host, run in runs.items() if run.reason and host not in named}
    return texts | {host: outcome.reason for host, outcome in outcomes.items() if outcome.state == PARTIAL}
