# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The end of a run: its statistics, its failed hosts, and a summary with the next command."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping, Sequence
from typing import Any

from ..sentences import sentences
from .messages import describe_groups, describe_notes, describe_reboots, failure_messages, first_names
from .patch import NEEDS_REQUEST
from .plan import Plan
from .schedule import Pool
from .waves import DONE, FAILED, LEFT_OUT, PLAYBOOKS, STUCK, VERIFY, Outcome, RolloutResult

DROPPED = "Ansible dropped the host, as it does with one that becomes unreachable during your own tasks."
# Any other extra variable may be a secret.
PRINTABLE = re.compile(r"@\S+|(\s*bcd_(hosts|(rollout|reboot|reset|verify)_(?!\w*spec)\w+)=[^\s{]*)+\s*")


def outcome_of(pool: Pool, host: str) -> Outcome:
    """Return a host's outcome at the end of the run. One without a turn of its own was ended by its pool's stop."""
    if outcome := pool.outcome(host):
        return outcome
    is_left = pool.stopped and host not in pool.active
    return Outcome(LEFT_OUT, pool.stopped) if is_left else Outcome(FAILED, DROPPED, True)


def result_of(plan: Plan, pools: Sequence[Pool]) -> tuple[RolloutResult, dict[str, Outcome]]:
    """Return the result of the run, and the outcomes of its turns."""
    by_name = {pool.name: pool for pool in pools}
    queue = [] if plan.dry else plan.queue
    outcomes = {host: outcome_of(by_name[plan.pool_of[host]], host) for host in queue}
    outcomes.update({host: it for pool in pools for host in pool.earlier if (it := pool.outcome(host))})
    good = [host for host, outcome in outcomes.items() if outcome.state in (DONE, STUCK)]
    ended = {name: summary.ended or by_name[name].culprit for name, summary in plan.pools.items()}
    result = RolloutResult(
        rebooted=[host for host in good if plan.turns[host] in PLAYBOOKS],
        verified=[host for host in good if plan.turns[host] in (*PLAYBOOKS, VERIFY)],
        left_out={**plan.left_out, **{host: it.reason for host, it in outcomes.items() if it.state == LEFT_OUT}},
        failed={
            **plan.failed,
            **{host: it.reason for host, it in outcomes.items() if it.state not in (DONE, LEFT_OUT)},
        },
        ended={name: host for name, host in ended.items() if host},
    )
    for pool in pools:  # a stop that is no outcome, such as another run's lease
        if pool.culprit and not any(plan.pool_of.get(host) == pool.name for host in result.failed):
            host = (
                pool.culprit
                if pool.culprit in plan.pool_of
                else next(iter({**pool.turns, **dict.fromkeys(pool.marked)}))
            )
            result.failed[host] = result.left_out.pop(host, pool.stopped)
    return result, outcomes


def summarize(plan: Plan, pools: Sequence[Pool], limit: str, argv: Sequence[str]) -> dict[str, Any]:
    """Return the run's `stats`, `lines` for the user, and the `failed` hosts with their messages."""
    result, outcomes = result_of(plan, pools)
    playbook = plan.playbook
    rolled_back = [host for host, outcome in outcomes.items() if outcome.is_rolled_back]
    stats: dict[str, Any] = {"left_out": result.left_out, "failed": result.failed, "waves": plan.waves}
    if playbook == "reboot":
        stats.update(rebooted=result.rebooted, proved=result.verified)
        lines = describe_reboots(result) + describe_notes(plan)
    else:
        done = "changed" if playbook == "rollout" else "reset"
        stats.update(
            {"changed": result.rebooted, "rolled_back": rolled_back} if done == "changed" else {done: result.verified}
        )
        lists = {f"{done.capitalize()} and verified": stats[done], "Rolled back": rolled_back}
        lines = [f"{label} ({len(hosts)}): {first_names(hosts)}" for label, hosts in lists.items() if hosts]
        may_be_changed = any(it.remains or it.state == FAILED for it in outcomes.values())
        lines = lines or ([] if may_be_changed else [f"No host was {done}."])
    remains = {host: outcome.remains for host, outcome in outcomes.items()}
    lines += describe_groups(
        "Failed", {host: sentences(why, remains.get(host, "")) for host, why in result.failed.items()}
    )
    stops = {pool.stopped: f"{host} stopped the pool." for pool in pools if (host := pool.culprit) in result.failed}
    skipped = {host: sentences(stops.get(why, why), remains.get(host, "")) for host, why in result.left_out.items()}
    lines += describe_groups("Skipped", skipped)
    kept_out = [host for host, outcome in outcomes.items() if outcome.state == DONE and outcome.is_unavailable]
    lines += describe_groups("Out of service", dict.fromkeys(kept_out, "Someone else or a health check keeps it out."))
    failed = {host: it for host, it in outcomes.items() if it.state == FAILED}
    changed = {host: it.is_rolled_back for host, it in failed.items() if it.is_rolled_back or it.remains}
    lines += _next_commands(plan, result, {**plan.culprits, **changed}, argv)
    if NEEDS_REQUEST in plan.notes:
        lines.append(f"Next: to reboot the hosts that need it, run {_command(argv, '-e', 'bcd_reboot_if_needed=true')}")
    errors = failure_messages(plan, result, limit)
    for host, why in skipped.items():
        if host in plan.fails_if_skipped and not plan.dry:
            errors[host] = sentences(f"{host} was skipped: {why}", plan.fails_if_skipped[host])
    return {"stats": stats, "lines": lines, "failed": errors}


def _next_commands(plan: Plan, result: RolloutResult, culprits: Mapping[str, bool], argv: Sequence[str]) -> list[str]:
    """`culprits` has the hosts with a recorded failure, and whether each is rolled back."""
    playbook = plan.playbook
    if plan.dry and plan.queue:
        words = [word for word in argv if word not in ("--check", "-C")]
        again = _command(words, *([] if len(words) < len(argv) else ["-e", f"bcd_{playbook}_dry_run=false"]))
        return [f"Next: this was a dry run. To begin, run {again if _is_printable(argv) else 'it without the dry run'}"]
    if playbook == "rollout" and culprits and plan.pool_of.keys().isdisjoint(culprits):
        return [f"Next: run the rollout on {first_names(list(culprits))} too. Only such a run can clear the failure."]
    if playbook == "rollout" and culprits:
        retry = f"fix the host or the section, then run {_command(argv, '-e', 'bcd_rollout_retry=true')}"
        back = _command(argv, "-e", "bcd_rollout_rollback=true")
        is_back = all(culprits.values())
        return [f"Next: {retry}", *([] if is_back else [f"Or, to restore the failed hosts, run {back}"])]
    if result.failed or result.left_out:
        return [f"Next: resolve the reasons above, then run {_command(argv)}"]
    if NEEDS_REQUEST in plan.notes:
        return []
    name = f"bettercompute.bcd.{playbook}"
    status = [word.replace(name, "bettercompute.bcd.status") for word in argv]
    check = _command(status) if name in argv and _is_printable(argv) else "the status playbook"
    return [f"Next: nothing is left to do. To check the fleet, run {check}"]


def _is_printable(argv: Sequence[str]) -> bool:
    """Return whether this is a command line that a person typed, and that shows no secret."""
    values = [value for flag, value in zip(argv, argv[1:]) if flag in ("-e", "--extra-vars")]
    others = [
        word for word in argv if re.match(r"-[^-]*e|--e|--ssh|--s[cf]", word) and word not in ("-e", "--extra-vars")
    ]
    return bool(argv) and not others and all(map(PRINTABLE.fullmatch, values))


def _command(argv: Sequence[str], *more: str) -> str:
    if _is_printable(argv):
        return shlex.join(["ansible-playbook", *argv[1:], *(() if set(more) <= set(argv) else more)])
    return "the same command again" + (f", adding {shlex.join(more)}" if more else "")
