# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Derive each host's state for a reboot or rollout from its facts."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from ...module_utils.engine.codes import DRIVER_PROBLEMS
from ...module_utils.system.maintenance_state import REBOOT, Need
from ...module_utils.system.slurm.model import IN_USE
from ...module_utils.tenants.model import Kind
from ...module_utils.tenants.table import Action, blockers
from ..sentences import sentences
from .budget import RebootOptions
from .clients import without_paused
from .facts import Facts, SlurmNode
from .outage import read_outage
from .stranded import is_stranded
from .takeover import leave_to_others, reboot_may_take
from .tenants import cordon_waiver, owner_reason
from .waves import FAILED, LEFT_OUT, NO_ANSWER, REFUSED, HostState, State

WITH_HOLDS = "reboot anyway with -e bcd_reboot_with_holds=true"
REBOOT_FACTS = ("reboot_required", "reboot_reasons", "rebooted_for")  # from one state file


def pools_of(hosts: Iterable[str], variables: Mapping[str, Any]) -> dict[str, str]:
    """Return each host's bcd_pool, or "" if it has none."""
    return {host: str(variables[host].get("bcd_pool") or "") for host in hosts}


def availability(
    host: str, facts: Facts, variables: Mapping[str, Any], is_target: bool, options: RebootOptions
) -> HostState:
    """Return what both playbooks need to know: the host's pending reboots, and whether it is in service."""
    state = HostState(host, str(variables.get("bcd_pool") or ""), str(variables.get("bcd_site") or ""), is_target)
    state = state._replace(max_unavailable=options.max_unavailable)
    if not facts.is_probed:
        why = " ".join(facts.failure.split())
        return state._replace(
            probe_error=f"Cannot probe the host: {why}" if why else NO_ANSWER,
            unavailable="cannot be probed",
            is_probed=False,
            stays_unavailable=True,
        )
    outage = read_outage(facts, options)
    return state._replace(
        is_due=bool(
            facts.reboot_reasons or facts.request_reason or (facts.rebooted_for and outage.defers_verification)
        ),
        was_rebooted=bool(facts.rebooted_for),
        error=_blocking_error(facts, options)
        or facts.error("unverified")
        or facts.error("patch")
        or facts.error("kept_drain"),
        has_jobs=bool(options.slurm and facts.slurm_node and facts.slurm_node.jobs),
        unavailable=outage.reason or _recorded_outage(facts),
        skip_reason=outage.blocker,
        stays_unavailable=bool(outage.blocker),
        is_refused=outage.is_refused,
        cordoned=outage.needs_release,
        needs_no_place=outage.is_included,
        is_stranded=is_stranded(facts),
    )


def _recorded_outage(facts: Facts) -> str:
    """Even without a scheduler, such a host uses up budget and goes first."""
    if Need.PATCH in facts.maintenance.needs:
        return "its patch is unfinished"
    return "a rollout drained it" if facts.rollout.drained else ""


def reboot_state(
    host: str, facts: Facts, variables: Mapping[str, Any], is_target: bool, options: RebootOptions
) -> HostState:
    """Return the state of a host for the reboot playbook."""
    if was_emptied_by_hand(facts.slurm_node):
        options = options._replace(slurm=False)
    state = availability(host, facts, variables, is_target, options)
    if state.is_refused and facts.error("node"):
        advice = "To reboot without a cordon or drain, set bcd_reboot_cordon=false and bcd_reboot_drain=false."
        state = state._replace(skip_reason=sentences(state.skip_reason, advice))
    if not reboot_may_take(facts, options.again):
        return leave_to_others(state, facts)
    if has_unverified_boot(facts) or Need.PATCH in facts.maintenance.needs:  # only a verification may lift its cordon
        state = state._replace(was_rebooted=True, cordoned=state.cordoned and not state.is_due)
    elif facts.unverified and facts.maintenance.begun_by == REBOOT:  # it ended before the reboot, maybe with no cordon
        state = state._replace(cordoned=True)
    if not state.skip_reason and (held := reboot_owners(facts, options)):
        return state._replace(skip_reason=held)
    will_reboot = facts.reboot_reasons or facts.request_reason
    if will_reboot and not state.skip_reason and (why := next_boot_reason(facts, options)):
        return state._replace(skip_reason=why, is_refused=True)
    return state


def has_unverified_boot(facts: Facts) -> bool:
    """Return whether the host has rebooted, and no run has returned it to service since."""
    return facts.maintenance.has_rebooted or bool(facts.ineffective_reboots)


def reboot_owners(facts: Facts, options: RebootOptions) -> str:
    """Return why holds or guests keep the host up, or "". A Kubernetes hold does while it has pods that will stay."""
    tenants = facts.tenants
    is_idle = options.drain or (options.cordon and all(tenant.kind is not Kind.POD for tenant in tenants))
    owners = blockers(without_paused(tenants, facts), Action.REBOOT, waivers=cordon_waiver(facts, is_idle))
    can_evict = not options.drain and not blockers(owners, Action.REBOOT, waivers=cordon_waiver(facts, True))
    override = "evict their pods with -e bcd_reboot_drain=true" if can_evict else WITH_HOLDS
    return "" if options.with_holds else owner_reason(owners, override)


def was_emptied_by_hand(node: SlurmNode | None) -> bool:
    """Return whether someone else drained a Slurm node and its jobs have ended, as sites do before a reboot."""
    return node is not None and node.drained_by == "others" and not node.jobs and IN_USE.isdisjoint(node.state)


def next_boot_reason(facts: Facts, options: RebootOptions) -> str:
    """Return why the next boot forbids a reboot, or "" if it does not."""
    return _boot_reason("The next boot is broken", facts.next_boot.problems, options)


def new_kernel_reason(facts: Facts, options: RebootOptions) -> str:
    """Return why a patch is unfinished although the old kernel would boot, or ""."""
    return _boot_reason("The newest kernel did not reach the boot menu", facts.next_boot.menu_problems, options)


def _boot_reason(summary: str, problems: Mapping[str, str], options: RebootOptions) -> str:
    comes_up = all(reason in DRIVER_PROBLEMS for reason in problems)
    if not problems or options.ignore_next_boot or (comes_up and options.without_driver):
        return ""
    override = "bcd_reboot_without_driver" if comes_up else "bcd_reboot_ignore_next_boot"
    return sentences(
        f"{summary}, so the host is not rebooted.",
        *problems.values(),
        f"To reboot anyway, add -e {override}=true.",
    )


def _blocking_error(facts: Facts, options: RebootOptions) -> str:
    """Return why the host cannot be rebooted, which stops its pool's rollout, or ""."""
    if facts.reboot_required is None:
        unread = "; ".join(dict.fromkeys(error for name in REBOOT_FACTS for error in facts.errors.get(name, ())))
        root = " Only root can read it: set become." if "reboot_required" in facts.denied else ""
        return f"Cannot read the host's reboot reasons from its state file: {unread.rstrip('.')}.{root}"
    reasons = facts.reboot_reasons
    if reasons and not options.again and all(unit in facts.ineffective_reboots for unit in reasons):
        return sentences(
            *reasons.values(),
            "The last reboot had no effect, so the host is not rebooted again. Check which boot loader and entry it "
            "uses and fix the cause, or force a reboot with -e bcd_reboot_again=true.",
        )
    return ""


def recheck_before_reboot(facts: Facts, options: RebootOptions) -> tuple[str, State]:
    """Return why a host is not rebooted after all, or "", and its outcome in that case. The plan may be hours old."""
    host = reboot_state("", facts, {}, True, options)
    reason = host.probe_error or host.error or host.skip_reason
    if not reason and not host.is_due:
        reason = "The host no longer needs a reboot: it was rebooted or reconfigured since the waves were planned."
    if host.error:
        return reason, FAILED
    return reason, REFUSED if host.is_refused else LEFT_OUT
