# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read why a host is out of service from its schedulers."""

from __future__ import annotations

from typing import NamedTuple

from ...module_utils.system.slurm.model import IN_USE
from ..sentences import sentences
from .budget import RebootOptions
from .facts import Facts, SlurmNode


class Outage(NamedTuple):
    """Why a host is out of service, and who may return it. The defaults describe a host in service."""

    reason: str = ""  # why it takes no work, according to its schedulers or a shutdown
    blocker: str = ""  # why no run may return it, with advice
    is_refused: bool = False  # the blocker fails the host
    defers_verification: bool = False  # it is unknown whether the host could return afterwards
    needs_release: bool = False  # an earlier run left a cordon, the record of one, or a drain that this run heeds
    is_included: bool = False  # someone else has drained it, and this run may change it


def read_outage(facts: Facts, options: RebootOptions) -> Outage:
    """Return the outage of a probed host. Of several reasons, a shutdown comes first, then Slurm's, then the Node's."""
    outage = _with_node(facts, options)
    if options.slurm:
        outage = _with_slurm_node(outage, facts, options)
    if facts.going_down:
        why = sentences(f"The host is already shutting down: {facts.going_down}")
        return outage._replace(reason="shutting down", blocker=why, defers_verification=True)
    return outage


def is_drained_and_empty(node: SlurmNode | None) -> bool:
    """Return whether someone else has drained a Slurm node, so that it stays empty even after a reboot."""
    if node is None or node.jobs or IN_USE.intersection(node.state):
        return False
    return node.drained_by == "others" and "DRAIN" in node.state


def _with_node(facts: Facts, options: RebootOptions) -> Outage:
    """Return the state of the host's Node, if it is a Kubernetes worker."""
    outage = Outage()
    node = facts.node
    if node is None:
        error = facts.error("node")
        if not error or not (options.cordon or options.drain):
            return outage
        why = f"Cannot determine whether the Node is cordoned: {error}"
        return _unqueried(outage, "Node", why)._replace(is_refused=True)
    name = node.name
    if node.cordoned_by == "us":
        return outage._replace(needs_release=True, reason=f"its Node {name} was cordoned by an earlier run")
    if node.cordoned_by == "health":
        return outage._replace(reason=f"its Node {name} was cordoned by a health check")
    if node.cordoned_by:
        why = (
            f"Node {name} was cordoned outside bcd, so the host is left alone. Have whoever cordoned it run kubectl "
            f"uncordon {name}, then run the playbook again."
        )
        return outage._replace(blocker=why, reason=f"its Node {name} was cordoned outside bcd")
    outage = outage._replace(needs_release=node.remembered)  # an earlier run was killed around its cordon
    return outage if node.ready else outage._replace(reason=f"its Node {name} is not ready")


def _with_slurm_node(outage: Outage, facts: Facts, options: RebootOptions) -> Outage:
    """Add the state of the host's Slurm node, if it has one."""
    node, error = facts.slurm_node, facts.error("slurm_node")
    if not (node or error):
        return outage
    if not node:
        return _unqueried(outage, "Slurm node", f"Cannot determine whether the host runs Slurm jobs: {error}")
    name = f"Slurm node {node.name}"
    if options.include_drained and is_drained_and_empty(node):
        return outage._replace(is_included=True, reason=f"its {name} is out of service")
    if node.drained_by == "others":
        why = (
            f"{name} was taken out of service outside bcd ({node.reason or '+'.join(node.state)}), so the host "
            "is left alone. Have an administrator resume it, then run the playbook again."
        )
        return outage._replace(blocker=why, reason=f"its {name} is out of service")
    if "maintenance" in node.purposes and facts.maintenance.waiting:
        return outage._replace(needs_release=True, reason=f"its {name} is draining for a later run")
    if "maintenance" in node.purposes:
        return outage._replace(needs_release=True, reason=f"its {name} was drained by an earlier run")
    if node.purposes:
        cause = "by a health check" if "health" in node.purposes else "for a change of its GPUs"
        return outage._replace(reason=f"its {name} was drained {cause}")
    return outage if node.ready else outage._replace(reason=f"its {name} is not ready")


def _unqueried(outage: Outage, node: str, why: str) -> Outage:
    return outage._replace(reason=f"its {node} cannot be queried", blocker=why, defers_verification=True)
