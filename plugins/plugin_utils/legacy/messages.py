# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Describe the waves of either playbook, and the plan and the result of a rolling reboot."""

from __future__ import annotations

import shlex
from collections.abc import Mapping
from typing import Any

from ...module_utils.formats.text import join_first
from ...module_utils.tenants.model import describe
from ...module_utils.tenants.table import Action, Verdict, with_verdict
from ...module_utils.tenants.waivers import Waivers
from ..sentences import sentences
from .host_state import facts_of
from .tenants import tenants_of
from .waves import PLAYBOOKS, REBOOT, UNCORDON, VERIFY, RolloutResult, pool_label

WORK_ADVICE = "Pods are evicted first only with bcd_reboot_drain. Only the rollout playbook waits for processes."


def describe_plan(plan: Mapping[str, Any], variables: Mapping[str, Any]) -> list[str]:
    """Describe the plan: which reboots are due and why, each pool's waves, and the hosts that are left out."""
    output = _describe_reasons(plan, variables) + describe_waves(plan) + _describe_work(plan, variables)
    return output or [f"No reboot is needed on {count_hosts(plan['looked'])}."]


def describe_waves(plan: Mapping[str, Any]) -> list[str]:
    """Describe each pool's budget and waves, and the hosts that are left out or have failed."""
    output = []
    for pool, pool_plan in plan["pools"].items():
        if pool_plan["waves"]:
            gone = f", {len(pool_plan['unavailable'])} unavailable now" if pool_plan["unavailable"] else ""
            size = "1 host" if pool_plan["size"] == 1 else f"{pool_plan['size']} hosts"
            budget = f"at most {pool_plan['allowed']} unavailable at a time, up to {pool_plan['room']} per wave"
            output.append(f"{pool_label(pool)}: {size}{gone}, {budget}")
        for number, wave in enumerate(pool_plan["waves"], 1):
            output.append(f"  wave {number}: " + ", ".join(_member(host, plan["turns"][host]) for host in wave))
    output += [f"Skipping {line}" for line in describe_groups("", plan["left_out"])]
    output += [f"Failed {line}" for line in describe_groups("", plan["failed"])]
    return output


def _member(host: str, action: str) -> str:
    verbs = {VERIFY: "verify", UNCORDON: "uncordon"}
    return host if action in PLAYBOOKS else f"{host} ({verbs.get(action, action)})"


def count_hosts(number: int) -> str:
    """Name the hosts of a run in which nothing is due."""
    return f"any of the {number} hosts" if number > 1 else "the host"


def _describe_reasons(plan: Mapping[str, Any], variables: Mapping[str, Any]) -> list[str]:
    """Return each distinct reason for an action, with its hosts."""
    hosts_by_text: dict[str, list[str]] = {}
    for host, action in plan["turns"].items():
        facts = facts_of(variables[host].get("bcd_before"))
        text = describe_reboot(facts if action == REBOOT else {**facts, "reboot_reasons": {}})
        hosts_by_text.setdefault(text, []).append(host)
    return [f"{', '.join(hosts)}: {text}" for text, hosts in hosts_by_text.items()]


def describe_reboot(facts: Mapping[str, Any]) -> str:
    """Say why the reboot playbook has work to do on a host."""
    if facts.get("reboot_reasons"):
        return sentences("A reboot is needed.", *facts["reboot_reasons"].values())
    done = facts.get("rebooted_for") or (facts.get("unverified") or {}).get("subjects")
    if done:
        return f"Already rebooted, but not yet verified: {', '.join(done)}."
    return "An earlier run cordoned the Node. It will be uncordoned."


def describe_work(facts: Mapping[str, Any]) -> str:
    """Name the work on a host's GPUs that its reboot does not wait for, or return ""."""
    waivers = Waivers.SLURM | Waivers.LISTING
    text = describe(with_verdict(tenants_of(facts), Action.ROLLOUT, Verdict.DRAIN, waivers=waivers))
    return text and f"The reboot ends what still runs then: {text}. {WORK_ADVICE}"


def _describe_work(plan: Mapping[str, Any], variables: Mapping[str, Any]) -> list[str]:
    hosts = (host for host, action in plan["turns"].items() if action == REBOOT)
    work = {host: describe_work(facts_of(variables[host].get("bcd_before"))) for host in hosts}
    return describe_groups("", {host: text for host, text in work.items() if text})


def describe_kept(units: list[str]) -> str:
    """Name the applied units that a rollout leaves on a host, or return ""."""
    names = ", ".join(units)
    return names and f"Not removing {names}, which the section lacks. Only bcd_rollout_remove_units removes units."


def describe_result(plan: Mapping[str, Any], result: RolloutResult, limit: str) -> dict[str, Any]:
    """Return the run's `stats` for later jobs, `lines` for the user, and the `failed` hosts with their messages."""
    stats = {
        "rebooted": result.rebooted,
        "proved": result.verified,
        "left_out": result.left_out,
        "failed": result.failed,
        "waves": plan["waves"],
    }
    output = []
    if result.rebooted:
        output.append(f"Rebooted and verified ({len(result.rebooted)}): {first_names(result.rebooted)}")
    only_verified = [host for host in result.verified if host not in result.rebooted]
    if only_verified:
        output.append(f"Verified without another reboot ({len(only_verified)}): {first_names(only_verified)}")
    output += describe_groups("Skipped", result.left_out)
    return {
        "stats": stats,
        "lines": output or ["No host was rebooted and verified." if result.failed else "No host was rebooted."],
        "failed": failure_messages(plan, result, limit),
    }


def describe_groups(label: str, texts: Mapping[str, str]) -> list[str]:
    """Return a line for each distinct text, with the hosts that have it."""
    hosts_by_text: dict[str, list[str]] = {}
    for host, text in texts.items():
        hosts_by_text.setdefault(text, []).append(host)
    if label:
        return [f"{label} ({len(hosts)}): {first_names(hosts)}: {text}" for text, hosts in hosts_by_text.items()]
    return [f"{join_first(hosts, 5)}: {text}" for text, hosts in hosts_by_text.items()]


def failure_messages(plan: Mapping[str, Any], result: RolloutResult, limit: str) -> dict[str, str]:
    """Return each failed host's message: the reason, the hosts that it blocked, and how to continue."""
    messages = {}
    verb = "changed" if plan.get("playbook") == "rollout" else "rebooted"
    for host, why in result.failed.items():
        pool = plan["pool_of"].get(host, "")
        is_end = result.ended.get(pool) == host
        blocked = [other for other in result.left_out if is_end and plan["pool_of"].get(other) == pool]
        out = _limit_without(limit, host)
        exclude = f", or exclude this host with --limit {shlex.quote(out)}" if len(plan["pool_of"]) > 1 else ""
        has_advice = (verb == "changed" and is_end) or pool in plan.get("taken", ())
        messages[host] = sentences(
            f"{host}: {why}",
            f"Not {verb} in {pool_label(pool)} ({len(blocked)}): {first_names(blocked)}" if blocked else "",
            "" if has_advice else f"Fix the host and run the playbook again{exclude}.",
        )
    return messages


def _limit_without(limit: str, host: str) -> str:
    """Return the value of --limit that also excludes the host."""
    if not limit:
        return f"!{host}"
    separator = "," if "," in limit else ":"
    return f"{limit}{separator}!{host}"


def first_names(names: list[str]) -> str:
    """List the first few names."""
    return join_first(names, 5, rest=", ...")
