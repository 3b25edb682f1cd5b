# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The summary of a run, and the messages with which its last play fails hosts."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence

from ....module_utils.system.maintenance.state import REBOOT, ROLLOUT
from ...sentences import sentences
from ..model.blocker import CANNOT_REBOOT_CONTROLLER, POOL_STOPPED, Blocker, Effect
from ..model.names import first_names, pool_label
from ..model.options import IGNORE_FAILED
from ..model.outcome import Outcome
from ..stages.losses import NOT_BACK
from .lines import IN_SUMMARY, describe_groups
from .tally import Tally

PAST_TENSE = {"rollout": "changed", "reboot": "rebooted", "reset": "reset"}


def summary_lines(tally: Tally) -> list[str]:
    """Return the hosts, grouped by how the run has ended for them."""
    outcomes = tally.outcomes
    reloaded = {host: _name_containers(outcome.reloaded) for host, outcome in outcomes.items() if outcome.reloaded}
    started_over = {host: sentences(", ".join(it.started_over)) for host, it in outcomes.items() if it.started_over}
    kept_out = dict.fromkeys(tally.kept_out, "Someone else or a health check keeps it out.")
    drained = {host: outcome.foreign_drain for host, outcome in outcomes.items() if outcome.foreign_drain}
    return [
        *_describe_changes(tally),
        *(line for label, texts in tally.notes.items() for line in describe_groups(label, texts)),
        *describe_groups("Reloaded", reloaded),
        *describe_groups("Started over", started_over),
        *describe_groups(NOT_BACK, {host: outcome.not_back for host, outcome in outcomes.items() if outcome.not_back}),
        *describe_groups("Failed", _texts(tally, tally.failed)),
        *describe_groups("Waiting", _texts(tally, tally.waiting)),
        *describe_groups("Skipped", _texts(tally, tally.skipped)),
        *describe_groups("Out of service", kept_out),
        *describe_groups("Still drained", drained),
        *describe_groups("Unfinished", _unfinished(tally)),
        *describe_groups("Overdue", tally.overdue),
    ]


def _name_containers(names: Sequence[str]) -> str:
    return sentences(", ".join(f"container {name}" for name in names))


def _describe_changes(tally: Tally) -> list[str]:
    verb = PAST_TENSE[tally.plan.playbook]
    done = tally.changed if tally.plan.playbook == REBOOT else tally.verified
    patched = [host for host in done if tally.plan.is_patch and tally.outcomes[host].is_patched]
    groups = {
        "Patched and verified": patched,
        f"{verb.capitalize()} and verified": [host for host in done if host not in patched],
        "Verified without another reboot": [host for host in tally.verified if host not in done],
        "Rolled back": tally.rolled_back,
    }
    lines = [f"{label} ({len(hosts)}): {first_names(hosts)}" for label, hosts in groups.items() if hosts]
    if lines or tally.partial:
        return lines
    if tally.plan.playbook == REBOOT and tally.failed:
        return ["No host was rebooted and verified."]
    may_be_changed = any(outcome.remains or outcome.effect is Effect.STOP_POOL for outcome in tally.outcomes.values())
    return [] if may_be_changed else [f"No host was {verb}."]


def _texts(tally: Tally, hosts: Mapping[str, Blocker]) -> dict[str, str]:
    """Return each host's message, with the state in which the run leaves it."""
    texts = {}
    for host, blocker in hosts.items():
        pool = tally.pools[tally.plan.pool_of[host]]
        outcome = tally.outcomes.get(host, Outcome())
        parts = [blocker.message, outcome.remains]
        if blocker.code == POOL_STOPPED and pool.culprit in tally.failed:  # whose own line has the cause
            parts[0] = f"{pool.culprit} stopped the pool."
        if outcome.keeps_drain and pool.has_stopped:
            parts.append("While the pool is stopped, the next run returns it to service.")
        texts[host] = sentences(*parts)
    return texts


def _unfinished(tally: Tally) -> dict[str, str]:
    """Return what the hosts need that have neither failed nor been skipped."""
    named = tally.failed.keys() | tally.left_out.keys()
    texts = {host: run.reason for host, run in tally.next_runs.items() if run.reason and host not in named}
    return texts | {host: tally.left_out[host].message for host in tally.partial if host in tally.left_out}


def host_errors(tally: Tally, limit: str = "", *, is_brief: bool = False) -> dict[str, str]:
    """Return the message of each host that fails the run. A brief one leaves the cause to the summary."""
    errors = {}
    for host, blocker in tally.failed.items():
        errors[host] = _describe_failure(tally, host, IN_SUMMARY if is_brief else blocker.message, limit)
    for host, text in _texts(tally, tally.skipped).items():
        why = tally.briefing.fails_if_skipped.get(host)
        if why and not tally.plan.is_dry:
            errors[host] = sentences(f"{host} was skipped: {IN_SUMMARY if is_brief else text}", why)
    for host, why in tally.overdue.items():
        if host not in errors and not tally.plan.is_dry:
            wait = tally.left_out[host].message if host in tally.left_out else ""
            errors[host] = sentences(f"{host} is overdue: {why}", IN_SUMMARY if is_brief else wait)
    return errors


def _describe_failure(tally: Tally, host: str, cause: str, limit: str) -> str:
    """Return the cause, the hosts that it has blocked, and how to continue."""
    plan = tally.plan
    pool = plan.pool_of[host]
    is_culprit = tally.culprit_of(pool) == host
    blocked = [other for other in tally.left_out if plan.pool_of[other] == pool] if is_culprit else []
    parts = [f"{host}: {cause}"]
    if blocked:
        parts.append(f"Not {PAST_TENSE[plan.playbook]} in {pool_label(pool)} ({len(blocked)}): {first_names(blocked)}")
    has_advice = (plan.playbook == ROLLOUT and is_culprit) or pool in plan.taken or tally.failed[host].remedy.override
    if not has_advice and tally.failed[host].code != CANNOT_REBOOT_CONTROLLER:
        parts.append(_failure_advice(tally, host, limit, blocks_others=bool(blocked)))
    return sentences(*parts)


def _failure_advice(tally: Tally, host: str, limit: str, *, blocks_others: bool) -> str:
    plan = tally.plan
    advice = "Fix the host and run the playbook again"
    if len(plan.pool_of) > 1:
        advice += f", or exclude this host with --limit {shlex.quote(_limit_without(limit, host))}"
        if plan.playbook == REBOOT and tally.failed[host].effect is Effect.STOP_POOL:
            advice += f" -e {IGNORE_FAILED}={host}"
    if blocks_others and plan.pools[plan.pool_of.get(host, "")].free_budget <= 1:  # it may still be out of service
        advice += f" and raise bcd_{plan.playbook}_max_unavailable by one"
    return f"{advice}."


def _limit_without(limit: str, host: str) -> str:
    """Return the value of --limit that also excludes the host."""
    if not limit:
        return f"!{host}"
    separator = "," if "," in limit else ":"
    return f"{limit}{separator}!{host}"
