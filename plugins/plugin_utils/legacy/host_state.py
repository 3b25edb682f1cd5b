# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Derive each host's state for a reboot or rollout from its registered host_info result, which includes its Node."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any

from ...module_utils.formats import released_wording
from ...module_utils.system.maintenance.rollout_record import DRAINING, MID_CHANGE
from ...module_utils.system.slurm.model import IN_USE
from ...module_utils.tenants.model import Kind
from ...module_utils.tenants.table import Action, blockers
from ..sentences import sentences
from .budget import RebootOptions
from .tenants import cordon_waiver, owner_reason, read_error, tenants_of
from .waves import FAILED, LEFT_OUT, NO_ANSWER, REFUSED, HostState

WITH_HOLDS = "reboot anyway with -e bcd_reboot_with_holds=true"
STATE_FILE_KEYS = re.compile(r"(reboot_required|reboot_reasons|rebooted_for): ")


def pools_of(hosts: Iterable[str], variables: Mapping[str, Any]) -> dict[str, str]:
    """Return each host's bcd_pool, or "" if it has none."""
    return {host: str(variables[host].get("bcd_pool") or "") for host in hosts}


def other_pool_hosts(
    targets: list[str],
    everyone: Iterable[str],
    named: Iterable[str],
    variables: Mapping[str, Any],
    every_pool: bool = False,
) -> list[str]:
    """Return the hosts outside the run that must be probed: the rest of each pool in which a reboot is due.

    `targets` are the hosts of the run, after --limit. `named` are those of bcd_hosts, before --limit; the ones
    without a pool count as one pool.
    """
    inside = set(targets)
    due_pools = {
        pool
        for host, pool in pools_of(targets, variables).items()
        if every_pool or _needs_reboot(facts_of(variables[host].get("bcd_before")))
    }
    if not due_pools:
        return []
    others = pools_of([host for host in everyone if host not in inside], variables)
    named_hosts = set(named)
    return [host for host, pool in others.items() if pool in due_pools and (pool or host in named_hosts)]


def host_states(
    targets: list[str],
    probes: Mapping[str, Any],
    variables: Mapping[str, Any],
    options: Mapping[str, RebootOptions],
    lost: Iterable[str] = (),
) -> list[HostState]:
    """Return the state of the run's hosts from their registered results, then that of the hosts in `probes`.

    `lost` are the run's hosts that an earlier play lost, whose registered results are stale.
    """
    gone = set(lost)
    registered = {host: None if host in gone else variables[host].get("bcd_before") for host in targets}
    states = [reboot_state(host, probe, variables[host], True, options[host]) for host, probe in registered.items()]
    return states + [reboot_state(host, probe, variables[host], False, options[host]) for host, probe in probes.items()]


def facts_of(probe: Any) -> Mapping[str, Any]:
    """Return the facts in a registered host_info result, or {} if it has none."""
    facts = probe.get("ansible_facts") if isinstance(probe, Mapping) else None
    bcd = facts.get("bcd") if isinstance(facts, Mapping) else None
    return bcd if isinstance(bcd, Mapping) else {}


def _needs_reboot(facts: Mapping[str, Any]) -> bool:
    return bool(facts.get("reboot_reasons"))


def availability(
    host: str, probe: Any, variables: Mapping[str, Any], is_target: bool, options: RebootOptions
) -> HostState:
    """Return what both playbooks need to know: the host's pending reboots, and whether it is in service."""
    facts = facts_of(probe)
    state = HostState(host, str(variables.get("bcd_pool") or ""), str(variables.get("bcd_site") or ""), is_target)
    state = state._replace(max_unavailable=options.max_unavailable)
    if not facts:
        why = " ".join(str(probe.get("msg") or "").split()) if isinstance(probe, Mapping) else ""
        return state._replace(
            probe_error=f"Cannot probe the host: {why}" if why else NO_ANSWER,
            unavailable="cannot be probed",
            is_probed=False,
            stays_unavailable=True,
        )
    reasons = dict(facts.get("reboot_reasons") or {})
    done = dict(facts.get("rebooted_for") or {})
    state = state._replace(
        is_due=bool(reasons),
        was_rebooted=bool(done),
        error=_blocking_error(facts, reasons, options) or read_error(facts, "unverified"),
        has_jobs=options.slurm and bool((facts.get("slurm_node") or {}).get("jobs")),
    )
    state = _with_slurm_node(_with_node(state, facts, options), facts, options)
    if facts.get("going_down"):
        text = sentences(f"The host is already shutting down: {facts['going_down']}")
        return state._replace(
            skip_reason=text,
            unavailable="shutting down",
            stays_unavailable=True,
            is_due=bool(reasons or done),
        )
    return state


def reboot_state(
    host: str, probe: Any, variables: Mapping[str, Any], is_target: bool, options: RebootOptions
) -> HostState:
    """Return the state of a host for the reboot playbook."""
    facts = facts_of(probe)
    if was_emptied_by_hand(facts.get("slurm_node") or {}):
        options = options._replace(slurm=False)
    state = availability(host, probe, variables, is_target, options)
    if state.is_refused and read_error(facts, "node"):
        advice = "To reboot without a cordon or drain, set bcd_reboot_cordon=false and bcd_reboot_drain=false."
        state = state._replace(skip_reason=sentences(state.skip_reason, advice))
    if left := left_to_other_playbook(state, facts, "reboot"):
        return left
    if is_unverified(facts):  # only a verification may lift its cordon
        state = state._replace(was_rebooted=True, cordoned=state.cordoned and not state.is_due)
    if not state.skip_reason and (held := reboot_owners(facts, options)):
        return state._replace(skip_reason=held)
    if facts.get("reboot_reasons") and not state.skip_reason and (why := next_kernel_reason(facts, options)):
        return state._replace(skip_reason=why, is_refused=True)
    return state


def left_to_other_playbook(state: HostState, facts: Mapping[str, Any], playbook: str) -> HostState | None:
    """Return the state of a host that only another playbook may return to service, or None for any other host."""
    rollout = facts.get("rollout") or {}
    begun = (facts.get("unverified") or {}).get("playbook", playbook)
    if playbook != "rollout" and (rollout.get("phase") in (DRAINING, *MID_CHANGE) or read_error(facts, "rollout")):
        begun = "rollout"
    elif begun == playbook or "reset" not in (begun, playbook) or not state.cordoned:
        return None  # a rollout verifies all that a reboot does, and a finished rollout leaves nothing to verify
    why = read_error(facts, "rollout") or f"The host has an unfinished or failed {begun}. Run the {begun} playbook."
    away = state.unavailable or ("a rollout drained it" if rollout.get("drained") else "")
    return state._replace(skip_reason=why, unavailable=away, stays_unavailable=True, cordoned=False, was_rebooted=False)


def is_unverified(facts: Mapping[str, Any]) -> bool:
    """Return whether the host has rebooted, and no run has returned it to service since."""
    boot = (facts.get("unverified") or {}).get("boot_id")
    return boot not in (None, facts.get("boot_id")) or bool(facts.get("ineffective_reboots"))


def reboot_owners(facts: Mapping[str, Any], options: RebootOptions) -> str:
    """Return why holds or guests keep the host up, or "". A Kubernetes hold does while it has pods that will stay."""
    tenants = tenants_of(facts)
    is_idle = options.drain or (options.cordon and all(tenant.kind is not Kind.POD for tenant in tenants))
    owners = blockers(tenants, Action.ROLLOUT, waivers=cordon_waiver(facts, is_idle))
    can_evict = not options.drain and not blockers(owners, Action.ROLLOUT, waivers=cordon_waiver(facts, True))
    override = "evict their pods with -e bcd_reboot_drain=true" if can_evict else WITH_HOLDS
    return "" if options.with_holds else owner_reason(owners, override)


def was_emptied_by_hand(node: Mapping[str, Any]) -> bool:
    """Return whether someone else drained a Slurm node and its jobs have ended, as sites do before a reboot."""
    return node.get("drained_by") == "others" and not node["jobs"] and IN_USE.isdisjoint(node["state"])


def next_kernel_reason(facts: Mapping[str, Any], options: RebootOptions) -> str:
    """Return why the next kernel forbids a reboot, or "" if it does not."""
    kernel = facts.get("next_kernel") or {}
    if kernel.get("nvidia_module") is not False or options.without_driver:
        return ""
    return (
        f"The next kernel, {kernel['release']}, has no NVIDIA module, so the host is not rebooted. Install or "
        "build the module for that kernel, or reboot anyway with -e bcd_reboot_without_driver=true."
    )


def _blocking_error(facts: Mapping[str, Any], reasons: Mapping[str, str], options: RebootOptions) -> str:
    """Return why the host cannot be rebooted, which stops its pool's rollout, or ""."""
    if facts.get("reboot_required") is None:
        lines = [str(line) for line in facts.get("unreadable") or [] if STATE_FILE_KEYS.match(str(line))]
        unread = "; ".join(dict.fromkeys(STATE_FILE_KEYS.sub("", line, count=1) for line in lines))
        root = " Only root can read it: set become." if "reboot_required" in (facts.get("denied") or ()) else ""
        return f"Cannot read the host's reboot reasons from its state file: {unread.rstrip('.')}.{root}"
    ineffective = facts.get("ineffective_reboots")
    if ineffective is None:
        ineffective = released_wording.ineffective_reboots(reasons)
    if reasons and not options.again and all(unit in ineffective for unit in reasons):
        return sentences(
            *reasons.values(),
            "The last reboot had no effect, so the host is not rebooted again. Check which boot loader and entry it "
            "uses and fix the cause, or force a reboot with -e bcd_reboot_again=true.",
        )
    return ""


def _with_node(state: HostState, facts: Mapping[str, Any], options: RebootOptions) -> HostState:
    """Add the state of the host's Node, if it is a Kubernetes worker."""
    node = facts.get("node")
    if node is None:
        error = read_error(facts, "node")
        if not error or not (options.cordon or options.drain):
            return state
        why = f"Cannot determine whether the Node is cordoned: {error}"
        return _unqueried(state, "Node", why)._replace(is_refused=True)
    if not node:
        return state
    name = node.get("name")
    if node.get("cordoned_by") == "us":
        return state._replace(cordoned=True, unavailable=f"its Node {name} was cordoned by an earlier run")
    if node.get("cordoned_by") == "health":
        return state._replace(unavailable=f"its Node {name} was cordoned by a health check")
    if node.get("cordoned_by"):
        why = (
            f"Node {name} was cordoned outside bcd, so the host is left alone. Have whoever cordoned it run kubectl "
            f"uncordon {name}, then run the playbook again."
        )
        return state._replace(
            skip_reason=why, unavailable=f"its Node {name} was cordoned outside bcd", stays_unavailable=True
        )
    state = state._replace(cordoned=bool(node.get("remembered")))  # an earlier run was killed around its cordon
    return state if node.get("ready") else state._replace(unavailable=f"its Node {name} is not ready")


def _with_slurm_node(state: HostState, facts: Mapping[str, Any], options: RebootOptions) -> HostState:
    """Add the state of the host's Slurm node, if it has one."""
    node = facts.get("slurm_node")
    error = read_error(facts, "slurm_node")
    if not options.slurm or not (node or error):
        return state
    if not node:
        return _unqueried(state, "Slurm node", f"Cannot determine whether the host runs Slurm jobs: {error}")
    name = f"Slurm node {node['name']}"
    if node["drained_by"] == "others":
        why = (
            f"{name} was taken out of service outside bcd ({node['reason'] or '+'.join(node['state'])}), so the host "
            "is left alone. Have an administrator resume it, then run the playbook again."
        )
        return state._replace(skip_reason=why, unavailable=f"its {name} is out of service", stays_unavailable=True)
    if "maintenance" in node["purposes"]:
        return state._replace(cordoned=True, unavailable=f"its {name} was drained by an earlier run")
    if node["purposes"]:
        cause = "by a health check" if "health" in node["purposes"] else "for a change of its GPUs"
        return state._replace(unavailable=f"its {name} was drained {cause}")
    return state if node["ready"] else state._replace(unavailable=f"its {name} is not ready")


def _unqueried(state: HostState, node: str, why: str) -> HostState:
    """Skip the host. Verification waits too, because it is unknown whether it must be uncordoned afterwards."""
    return state._replace(
        skip_reason=why,
        unavailable=f"its {node} cannot be queried",
        stays_unavailable=True,
        is_due=state.is_due or state.was_rebooted,
    )


def recheck_before_reboot(probe: Any, options: RebootOptions) -> dict[str, Any]:
    """Check a host again just before its reboot, which may be hours after the plan.

    Returns `reason`, why it is not rebooted, or ""; `state`, its outcome in that case; `away`, whether it is
    unavailable; and `ours`, whether its Node must be uncordoned.
    """
    host = reboot_state("", probe, {}, True, options)
    reason = host.probe_error or host.error or host.skip_reason
    if not reason and not host.is_due:
        reason = "The host no longer needs a reboot: it was rebooted or reconfigured since the waves were planned."
    must_uncordon = host.cordoned and not host.stays_unavailable
    state: str = LEFT_OUT
    if host.error and not host.probe_error:
        state = FAILED
    elif host.is_refused:
        state = REFUSED
    return {
        "reason": reason,
        "state": state,
        "away": bool(host.unavailable) and not must_uncordon,
        "ours": must_uncordon,
    }
