# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Checks of the host's state in Kubernetes and Slurm, and of its maintenance window."""

from __future__ import annotations

from .....module_utils.system.maintenance.state import Need, Phase
from ...model.blocker import Reason
from ...model.facts import Facts, SlurmNode
from ...model.names import first_names
from ...model.work import WorkKind
from ..availability import awaits_new_gres, borrows_cordon, is_out_for_a_change
from ..remedies import advise
from ..situation import Situation


def node_is_unreadable_and_skippable(situation: Situation) -> Reason | None:
    """A scheduler cannot be queried, and the run goes on past such hosts."""
    if not situation.options.pool.skip_unreachable:
        return None
    return kubernetes_node_is_unreadable(situation) or slurm_node_is_unreadable(situation)


def node_to_drain_is_unreadable(situation: Situation) -> Reason | None:
    """A scheduler that a rollout would need cannot be queried."""
    schedulers = situation.availability.schedulers
    if error := schedulers.node_error:
        return Reason(
            f"Cannot query the host's Node: {error}", "To go ahead without it, set bcd_rollout_kubernetes=ignore."
        )
    if error := schedulers.slurm_error:
        return Reason(
            f"Cannot query the host's Slurm node: {error}", "To go ahead without it, set bcd_rollout_slurm=false."
        )
    return None


def kubernetes_node_is_unreadable(situation: Situation) -> Reason | None:
    """The Node cannot be queried."""
    error = situation.availability.schedulers.node_error
    if not error:
        return None
    advice = ""
    if WorkKind.REBOOT in situation.work.kinds:
        advice = advise(situation.options, {"cordon": "false", "drain": "false"}, "reboot without a drain").fix
    return Reason(f"Cannot determine whether the Node is cordoned: {error}", advice)


def slurm_node_is_unreadable(situation: Situation) -> Reason | None:
    """The Slurm node cannot be queried."""
    error = situation.availability.schedulers.slurm_error
    return Reason(f"Cannot determine whether the host runs Slurm jobs: {error}") if error else None


def host_is_shutting_down(situation: Situation) -> Reason | None:
    """Someone has begun a shutdown."""
    going_down = situation.facts.boot.going_down
    return Reason(f"The host is already shutting down: {going_down}") if going_down else None


def node_was_drained_by_others(situation: Situation) -> Reason | None:
    """Someone else has taken the Slurm node out of service."""
    node = situation.facts.slurm_node
    if not (node and situation.availability.has_foreign_drain):
        return None
    options = situation.options
    reason = Reason(f"{node.describe_foreign_drain()}, so the host is left alone.", "Have an administrator resume it.")
    if WorkKind.REBOOT in situation.work.kinds and node.was_emptied_by_others:  # no remedy: it may ruin their work
        fix = f"If it was drained for this reboot, set {options.variable('skip_drained')}=false for it."
        return reason._replace(fix=f"{reason.fix} {fix}")
    if WorkKind.CHANGE in situation.work.kinds and node.stays_empty:
        fix = "If it was drained for this change, set bcd_rollout_include_drained=true for it."
        return reason._replace(fix=f"{reason.fix} {fix}")
    return reason


def node_was_cordoned_by_others(situation: Situation) -> Reason | None:
    """Someone else has cordoned the Node."""
    node = situation.facts.node
    if not (node and situation.availability.schedulers.has_foreign_cordon):
        return None
    if situation.options.drain.takes_cordoned:
        cause = f"Node {node.name} was cordoned outside bcd, and still has jobs."
        return Reason(cause, "Run again when they have ended.")
    fix = f"Have whoever cordoned it run kubectl uncordon {node.name}."
    if WorkKind.REBOOT in situation.work.kinds:  # no remedy: it may ruin their work
        fix += f" If it was cordoned for this reboot, set {situation.options.variable('skip_drained')}=false for it."
    elif WorkKind.CHANGE in situation.work.kinds:
        fix += " If it was cordoned for this change, set bcd_rollout_include_drained=true for it."
    return Reason(f"Node {node.name} was cordoned outside bcd, so the host is left alone.", fix)


def host_would_stay_out_of_service(situation: Situation) -> Reason | None:
    """The host is out of service for a reason that no change would end."""
    facts = situation.facts
    availability = situation.availability
    if not availability.outage or is_out_for_a_change(facts, availability.state):
        return None
    if Need.CHANGE in availability.state.needs and awaits_new_gres(facts):  # only a rollout can return it
        return None
    if availability.has_own_drain or availability.is_included or facts.stored.rollout.drained:
        return None
    return Reason(f"The host is out of service: {availability.outage}.", "Restore it.")


def drained_node_is_unreadable(situation: Situation) -> Reason | None:
    """A node that the run has drained can no longer be queried."""
    facts = situation.facts
    drain = situation.options.drain
    if drain.cordons and situation.start.node and not facts.node:
        return Reason(f"Cannot query the host's Node: {facts.error('node') or 'It no longer exists'}")
    if drain.slurm and situation.start.slurm_node and not facts.slurm_node:
        return Reason(f"Cannot query the host's Slurm node: {facts.error('slurm_node') or 'It is gone'}")
    return None


def drain_was_undone(situation: Situation) -> Reason | None:
    """Someone has undone the run's drain, so new work may have reached the host."""
    drain = situation.options.drain
    node = situation.facts.node
    owners = ("us", "others") if borrows_cordon(situation.start, drain) else ("us",)
    if drain.cordons and situation.start.node and node and node.cordoned_by not in owners:
        return Reason(f"Someone uncordoned Node {node.name} after its drain, so it may have new pods. Check who did.")
    slurm = situation.facts.slurm_node
    if drain.slurm and situation.start.slurm_node and slurm and (slurm.jobs or not slurm.drained_by):
        return Reason(
            f"Someone resumed Slurm node {slurm.name} after its drain, so it may have new jobs. Check who did."
        )
    return None


def slurm_node_has_jobs(situation: Situation) -> Reason | None:
    """The host has Slurm jobs although it had no node to drain."""
    node = situation.availability.schedulers.slurm_node
    if not (node and node.jobs):
        return None
    return Reason(f"The Slurm node has jobs again: {first_names(node.jobs)}. Check who resumed it.")


def slurm_drain_by_others_has_ended(situation: Situation) -> Reason | None:
    """The site's own drain, on which the run relies, has ended."""
    before = situation.start.slurm_node or SlurmNode()
    now = situation.facts.slurm_node or SlurmNode()
    if situation.options.drain.slurm and before.drained_by == "others" and not now.was_emptied_by_others:
        return Reason("The Slurm node is no longer drained and empty.")
    return None


def window_is_closed(situation: Situation) -> Reason | None:
    """The host may not begin a disruption at this time."""
    windows = situation.options.pool.window
    if not windows or any(window.is_open(situation.now) for window in windows) or _is_disrupted(situation.facts):
        return None
    return Reason(f"Its window is closed: {'; '.join(window.text for window in windows)}.")


def _is_disrupted(facts: Facts) -> bool:
    """Return whether an earlier run's work keeps the host from its workloads, so that waiting would only harm."""
    state = facts.maintenance
    if not state.begun_by:
        return False
    if facts.users.paused:
        return True
    if state.phase is Phase.DRAINING:
        return False
    return (
        state.records.is_kept_out
        or facts.nvidia.driver.has_mismatch
        or facts.stored.rollout.has_partial_disruptive_change
    )
