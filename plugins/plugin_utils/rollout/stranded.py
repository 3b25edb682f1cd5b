# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the hosts that may take their turn although the budget is used up: stranded ones without workloads.

Two such hosts that need different runs would otherwise wait for each other's place in the budget.
"""

from __future__ import annotations

from ...module_utils.system.maintenance_state import Need
from ...module_utils.system.slurm.model import GRES, LAYOUT
from ...module_utils.tenants.model import Kind
from ...module_utils.tenants.table import GUESTS, LOCAL_WORK
from .facts import Facts
from .operations import Operations
from .options import Options


def is_stranded(facts: Facts) -> bool:
    """Return whether bcd keeps the host out of service until a run cures or finishes it."""
    state = facts.maintenance
    if state.cure and (state.records.is_kept_out or state.records.is_quarantined):
        return True
    if facts.slurm_node and {LAYOUT, GRES}.intersection(facts.slurm_node.purposes):
        return True
    return Need.PATCH in state.needs or (state.is_half_changed and facts.rollout.drained)


def has_workloads(ops: Operations, facts: Facts, options: Options) -> bool:
    """Return whether a turn could end a workload. A drain only waits for Slurm's jobs, so they do not count."""
    work = [tenant for tenant in facts.tenants if tenant.kind in (*LOCAL_WORK, *GUESTS, Kind.POD)]
    if facts.slurm_node and facts.slurm_node.jobs:
        if not options.slurm:
            return True
        work = [tenant for tenant in work if tenant.kind not in LOCAL_WORK or tenant.is_permanent]
    if work:
        return True
    if facts.node is None:
        return False
    pods = ops.module("kube_node", True, state="cordoned").get("pods")  # also those without a GPU
    return pods is None or bool(pods)
