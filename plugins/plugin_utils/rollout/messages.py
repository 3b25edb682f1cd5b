# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Describe the waves of either playbook, and the plan and the result of a rolling reboot."""

from __future__ import annotations

import shlex
from collections.abc import Mapping

from ...module_utils.formats.text import join_first
from ...module_utils.tenants.model import Kind, describe
from ...module_utils.tenants.table import Action, Verdict, with_verdict
from ..sentences import sentences
from .facts import Facts
from .plan import Plan
from .waves import PLAYBOOKS, UNCORDON, VERIFY, RolloutResult, number_of_hosts, pool_label

MAX_NAMES = 5
POD_ADVICE = "Pods are evicted first only with bcd_reboot_drain."
PROCESS_ADVICE = "Only a requested reboot waits for processes."
IN_SUMMARY = "The summary has the reason."
INCLUDE_IT = "Include it in the run."
HOW_TO_REMOVE = "Only bcd_rollout_remove_units removes units."


def describe_waves(plan: Plan) -> list[str]:
    """Describe each pool's budget and waves, and the hosts that are left out or have failed."""
    output = []
    for pool, pool_plan in plan.pools.items():
        if pool_plan.waves:
            gone = f", {len(pool_plan.unavailable)} unavailable now" if pool_plan.unavailable else ""
            size = number_of_hosts(pool_plan.size)
            budget = f"at most {pool_plan.allowed} unavailable at a time, up to {pool_plan.room} per wave"
            output.append(f"{pool_label(pool)}: {size}{gone}, {budget}")
        for number, wave in enumerate(pool_plan.waves, 1):
            output.append(f"  wave {number}: " + ", ".join(_member(host, plan.turns[host]) for host in wave))
    return [*output, *_describe_skipped(plan), *_describe_failed(plan)]


def _describe_skipped(plan: Plan) -> list[str]:
    return [f"Skipping {line}" for line in describe_groups("", plan.left_out)]


def _describe_failed(plan: Plan) -> list[str]:
    return [f"Failed {line}" for line in describe_groups("", plan.failed)]


def without_repeats(plan: Plan) -> list[str]:
    """Return the preview without the summary's errors, and without its skipped hosts if it follows at once."""
    repeated = _describe_failed(plan)
    if plan.dry or not plan.queue:
        repeated += _describe_skipped(plan)
    return [line for line in plan.lines if line not in repeated]


def _member(host: str, action: str) -> str:
    verbs = {VERIFY: "verify", UNCORDON: "uncordon"}
    return host if action in PLAYBOOKS else f"{host} ({verbs.get(action, action)})"


def count_hosts(number: int) -> str:
    """Name the hosts of a run in which nothing is due."""
    return f"any of the {number} hosts" if number > 1 else "the host"


def describe_reboot(facts: Facts) -> str:
    """Say why the reboot playbook has work to do on a host."""
    if facts.reboot_reasons:
        return sentences("A reboot is needed.", *facts.reboot_reasons.values(), facts.request_reason)
    if facts.request_reason:
        return facts.request_reason
    done = list(facts.rebooted_for)
    if not done and facts.unverified:
        done = facts.unverified["subjects"]
    if done:
        return f"Already rebooted, but not yet verified: {', '.join(done)}."
    if facts.unverified and facts.unverified["boot_id"] != facts.boot_id:
        return "Already rebooted, but not yet verified."
    return "An earlier run cordoned the Node. It will be uncordoned."


def describe_work(facts: Facts) -> str:
    """Name the work on a host's GPUs that its reboot does not wait for, or return ""."""
    work = with_verdict(facts.tenants, Action.REBOOT, Verdict.NOTE)
    advice = [POD_ADVICE if tenant.pod or tenant.kind is Kind.POD else PROCESS_ADVICE for tenant in work]
    text = describe(work)
    return text and sentences(f"The reboot ends what still runs then: {text}.", *dict.fromkeys(advice))


def describe_kept(units: list[str], waiting: list[str]) -> str:
    """Name the applied units that a rollout leaves on a host, or return ""."""
    parts = []
    if units:
        parts.append(f"Not removing {', '.join(units)}, which the section lacks. {HOW_TO_REMOVE}")
    if waiting:
        parts.append(f"The agent leaves the waiting change of {', '.join(waiting)} to the next converge.")
    return " ".join(parts)


def describe_reboots(result: RolloutResult) -> list[str]:
    """Name the hosts that the reboot playbook has verified."""
    output = []
    if result.rebooted:
        output.append(f"Rebooted and verified ({len(result.rebooted)}): {first_names(result.rebooted)}")
    only_verified = [host for host in result.verified if host not in result.rebooted]
    if only_verified:
        output.append(f"Verified without another reboot ({len(only_verified)}): {first_names(only_verified)}")
    return output or ["No host was rebooted and verified." if result.failed else "No host was rebooted."]


def describe_groups(label: str, texts: Mapping[str, str]) -> list[str]:
    """Return a line for each distinct text, with the hosts that have it."""
    hosts_by_text: dict[str, list[str]] = {}
    for host, text in texts.items():
        hosts_by_text.setdefault(text, []).append(host)
    if label:
        return [f"{label} ({len(hosts)}): {first_names(hosts)}: {text}" for text, hosts in hosts_by_text.items()]
    return [f"{join_first(hosts, MAX_NAMES)}: {text}" for text, hosts in hosts_by_text.items()]


def describe_notes(plan: Plan) -> list[str]:
    """Name the hosts that need another request, or other input."""
    return [line for label, texts in plan.notes.items() for line in describe_groups(label, texts)]


def failure_messages(plan: Plan, result: RolloutResult, limit: str) -> dict[str, str]:
    """Return each failed host's message: the reason, the hosts that it blocked, and how to continue."""
    messages, verb = {}, "changed" if plan.playbook == "rollout" else "rebooted"
    for host, why in result.failed.items():
        pool = plan.pool_of.get(host, "")
        is_end = result.ended.get(pool) == host
        blocked = [other for other in result.left_out if is_end and plan.pool_of.get(other) == pool]
        parts = [f"{host}: {why}"]
        if blocked:
            parts.append(f"Not {verb} in {pool_label(pool)} ({len(blocked)}): {first_names(blocked)}")
        has_advice = (plan.playbook == "rollout" and is_end) or pool in plan.taken
        if not has_advice:
            parts.append(_failure_advice(plan, host, limit, blocks_others=bool(blocked)))
        messages[host] = sentences(*parts)
    return messages


def _failure_advice(plan: Plan, host: str, limit: str, blocks_others: bool) -> str:
    advice = "Fix the host and run the playbook again"
    if len(plan.pool_of) > 1:
        advice += f", or exclude this host with --limit {shlex.quote(_limit_without(limit, host))}"
    if blocks_others and plan.pools[plan.pool_of.get(host, "")].room <= 1:  # it may still be out of service
        advice += f" and raise bcd_{plan.playbook}_max_unavailable by one"
    return f"{advice}."


def _limit_without(limit: str, host: str) -> str:
    """Return the value of --limit that also excludes the host."""
    if not limit:
        return f"!{host}"
    separator = "," if "," in limit else ":"
    return f"{limit}{separator}!{host}"


def first_names(names: list[str]) -> str:
    """List the first few names."""
    return join_first(names, MAX_NAMES, rest=", ...")
