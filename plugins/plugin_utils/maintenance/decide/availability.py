# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Whether a host takes work now. One that does not counts against its pool's disruption budget."""

from __future__ import annotations

from dataclasses import replace
from typing import NamedTuple

from ....module_utils.system.maintenance.pool_notes import WORKER
from ....module_utils.system.maintenance.rollout_record import ROLLED_BACK
from ....module_utils.system.maintenance.state import REBOOTING, Maintenance, Need
from ....module_utils.system.slurm.model import GRES, LAYOUT
from ...roles.maintenance_settings import DrainOptions
from ..model.facts import Facts, Node, SlurmNode
from ..model.work import WorkKind


class Schedulers(NamedTuple):
    """The host's nodes in the schedulers that the run takes into account, or why they cannot be queried."""

    node: Node | None
    node_error: str
    slurm_node: SlurmNode | None
    slurm_error: str
    borrows_cordon: bool

    @property
    def has_foreign_cordon(self) -> bool:
        """Whether someone else has cordoned the Node, and the run leaves it alone."""
        return self.node is not None and self.node.cordoned_by == "others" and not self.borrows_cordon


class Availability(NamedTuple):
    """Why a host is out of service, and who may return it."""

    schedulers: Schedulers
    state: Maintenance
    outage: str  # according to its schedulers, or a shutdown
    unavailable: str  # the same, or else according to its state files
    is_unknown: bool  # whether it could return to service
    has_foreign_drain: bool  # in Slurm, and the run leaves it alone
    is_included: bool  # someone else has drained it, and the run may change it
    has_own_drain: bool  # an earlier run left a cordon, the record of one, or a drain

    @property
    def is_out_of_reach(self) -> bool:
        """Whether no run can return the host to service."""
        return self.is_unknown or self.has_foreign_drain or self.schedulers.has_foreign_cordon


def read_availability(facts: Facts, drain: DrainOptions, kinds: WorkKind) -> Availability:
    """Return the availability of a host for work of these kinds."""
    schedulers = _read_schedulers(facts, drain, is_reboot=WorkKind.REBOOT in kinds)
    slurm_node = schedulers.slurm_node or SlurmNode()
    state = facts.derive_state(counts_cordon=schedulers.node is not None)
    outage = _host_outage(facts) or _slurm_outage(schedulers, state) or _node_outage(schedulers)
    includes_slurm_node = drain.include_drained and slurm_node.stays_empty
    return Availability(
        schedulers,
        state,
        outage=outage,
        unavailable=outage or _recorded_outage(facts),
        is_unknown=bool(_host_outage(facts) or schedulers.node_error or schedulers.slurm_error),
        has_foreign_drain=slurm_node.drained_by == "others" and not includes_slurm_node,
        is_included=includes_slurm_node or (drain.include_drained and schedulers.borrows_cordon),
        has_own_drain=_has_own_drain(schedulers.node or Node(), slurm_node),
    )


def _read_schedulers(facts: Facts, drain: DrainOptions, *, is_reboot: bool) -> Schedulers:
    # A reboot takes a Node down even without a cordon, and may take a node that the site has emptied for it.
    is_emptied = is_reboot and _borrows_slurm_drain(facts, drain)
    node = facts.node if drain.cordons or is_reboot else None
    if node and is_reboot and borrows_cordon(facts, drain):
        node = replace(node, cordoned_by=None, remembered=False)
    return Schedulers(
        node=node,
        node_error=facts.error("node") if drain.cordons else "",
        slurm_node=facts.slurm_node if drain.slurm and not is_emptied else None,
        slurm_error=facts.error("slurm_node") if drain.slurm else "",
        borrows_cordon=borrows_cordon(facts, drain),
    )


def borrows_cordon(facts: Facts, drain: DrainOptions) -> bool:
    """Return whether the run may take the host under someone else's cordon, which then stays."""
    is_cordoned = (facts.node or Node()).cordoned_by == "others"
    has_jobs = facts.users.has_job_pods or facts.error("has_job_pods")
    return is_cordoned and drain.takes_cordoned and not has_jobs


def _borrows_slurm_drain(facts: Facts, drain: DrainOptions) -> bool:
    return (facts.slurm_node or SlurmNode()).was_emptied_by_others and not drain.skip_drained


def borrowed_drain(facts: Facts, drain: DrainOptions) -> str:
    """Describe someone else's drain under which the reboot playbook may take the host, or return ""."""
    if facts.slurm_node and _borrows_slurm_drain(facts, drain):
        return f"{facts.slurm_node.describe_foreign_drain()}."
    if facts.node and borrows_cordon(facts, drain):
        return f"Node {facts.node.name} was cordoned outside bcd."
    return ""


def is_drained_by_others(facts: Facts) -> bool:
    """Return whether an administrator has drained or cordoned the host. Slurm sets a silent node DOWN by itself."""
    slurm_node = facts.slurm_node or SlurmNode()
    is_drained = slurm_node.drained_by == "others" and "DRAIN" in slurm_node.state
    return is_drained or (facts.node or Node()).cordoned_by == "others"


def is_parked(facts: Facts, drain: DrainOptions, kinds: WorkKind) -> bool:
    """Return whether an administrator has drained or cordoned the host, and work of these kinds leaves it alone."""
    return is_drained_by_others(facts) and read_availability(facts, drain, kinds).is_out_of_reach


def _has_own_drain(node: Node, slurm_node: SlurmNode) -> bool:
    if node.cordoned_by == "us":
        return True
    if node.remembered and not node.cordoned_by:  # a run was killed around its cordon
        return True
    return "maintenance" in slurm_node.purposes and slurm_node.drained_by != "others"


def _host_outage(facts: Facts) -> str:
    if not facts.is_probed:
        return "cannot be probed"
    return "shutting down" if facts.boot.going_down else ""


def _slurm_outage(schedulers: Schedulers, state: Maintenance) -> str:
    node = schedulers.slurm_node
    if node is None:
        return "its Slurm node cannot be queried" if schedulers.slurm_error else ""
    subject = f"its Slurm node {node.name}"
    if node.drained_by == "others":
        return f"{subject} is out of service"
    if "maintenance" in node.purposes:
        return f"{subject} is draining for a later run" if state.waiting else f"{subject} was drained by an earlier run"
    if "health" in node.purposes:
        return f"{subject} was drained by a health check"
    if node.purposes:
        return f"{subject} was drained for a change of its GPUs"
    return "" if node.ready else f"{subject} is not ready"


def _node_outage(schedulers: Schedulers) -> str:
    node = schedulers.node
    if node is None:
        return "its Node cannot be queried" if schedulers.node_error else ""
    if node.cordoned_by:
        origins = {"us": "by an earlier run", "health": "by a health check"}
        return f"its Node {node.name} was cordoned {origins.get(node.cordoned_by, 'outside bcd')}"
    return "" if node.ready else f"its Node {node.name} is not ready"


def _recorded_outage(facts: Facts) -> str:
    """Return the unfinished work for which even a host without a scheduler uses up budget, or ""."""
    if facts.awaits_manual_reboot:
        is_serving = not (facts.users.paused or facts.nvidia.driver.has_mismatch)
        return "" if is_serving else "it waits for you to reboot it"
    if Need.PATCH in facts.maintenance.needs:
        return "its patch is unfinished"
    return "a rollout drained it" if facts.stored.rollout.drained else ""


def read_role(facts: Facts) -> str:
    """Return the scheduler of a control node, WORKER for any other host, or "" if that is unknown."""
    if facts.control.scheduler:
        return facts.control.scheduler
    return WORKER if facts.is_probed and not facts.error("node") else ""


def control_outage(facts: Facts) -> str:
    """Return why the host could not stand in for another control node, or "". A cordon is no reason."""
    if facts.control.stopped:
        return f"its {facts.control.stopped[0]} is down"
    if facts.error("node") or (facts.node and not facts.node.ready):
        return "its Node is not ready"
    return _host_outage(facts)


def has_unverified_work(facts: Facts) -> bool:
    """Return whether the host has had a change, a patch or a reboot that has not passed, and might harm others."""
    state = facts.maintenance
    if not state.is_verifiable or facts.stored.rollout.phase == ROLLED_BACK:
        return True
    return state.begun_by in REBOOTING and state.has_rebooted


def is_stranded(facts: Facts, state: Maintenance) -> bool:
    """Return whether bcd keeps the host out of service until a run recovers its GPUs or finishes its work."""
    if state.recovery_action and (state.records.is_kept_out or state.records.is_quarantined):
        return True
    if facts.slurm_node and {LAYOUT, GRES}.intersection(facts.slurm_node.purposes):
        return True
    return Need.PATCH in state.needs or facts.stored.rollout.has_partial_disruptive_change


def awaits_new_gres(facts: Facts) -> bool:
    """Return whether bcd has drained the host's Slurm node, as it does until Slurm knows its new GPUs."""
    return bool(facts.slurm_node and facts.slurm_node.purposes)


def is_out_for_a_change(facts: Facts, state: Maintenance) -> bool:
    """Return whether bcd keeps the host out only for what a rollout may bring: a service, or Slurm's new GPUs."""
    if state.needs:
        return False
    if state.records.is_quarantined:
        return facts.nvidia.findings == ()
    return awaits_new_gres(facts)
