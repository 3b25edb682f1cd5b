# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep gres.conf in step during a pass, and drain the node for a new layout of Slurm's GPUs.

A host on which slurm_gres has not run is not affected.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from ...engine.codes import Disruption
from ...engine.host import Host
from ...engine.outcome import Outcome, merge_outcomes
from ...engine.plan import History, Hook, Plan
from ...engine.predicted_host import deferred, is_known
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...engine.unit_names import MIG_LAYOUT
from ...nvidia.claims import SLURM_GRES
from ...system.slurm import drain
from ...system.slurm.model import GRES, LAYOUT
from ...tenants.account import read_tenants
from ...tenants.model import HOLDS, Kind
from ...units.mig_layout.probe import changing_gpus
from .plan import UNIT


def converge_with_slurm(goal: Goal, host: Host, records: StateFiles, max_disruption: Disruption) -> Outcome:
    """Converge mig-layout or nvidia-driver, which decide the GPUs' device nodes, and update Slurm's view of them."""
    if goal.unit.name == MIG_LAYOUT:
        parts = _converge_layout(goal, host, records, max_disruption)
        return merge_outcomes(parts[0], parts)
    outcome = converge(goal, host, records, max_disruption)
    if outcome.state != "converged" or goal.settings is None or MIG_LAYOUT in records.applied():
        return outcome
    return merge_outcomes(outcome, [outcome, *follow_devices(host, records, max_disruption)])


def follow_devices(host: Host, records: StateFiles, max_disruption: Disruption) -> list[Outcome]:
    """Update gres.conf for the GPUs that Slurm has, if it has any."""
    if deferred(host.exists, SLURM_GRES) is not True:
        return []
    return [converge(Goal(UNIT, {}), host, records, max_disruption)]


class _WatchChangingGpus(Hook):
    """Keeps in `uuids` the GPUs that differed from their layout at the last plan."""

    def __init__(self) -> None:
        self.uuids: list[str] = []

    def after_probe(self, settings: Any, observed: Any) -> Any:
        self.uuids.clear()  # the planner may raise
        return observed

    def after_plan(self, settings: Any, observed: Any, plan: Plan) -> None:
        if settings is not None:
            self.uuids.extend(changing_gpus(observed.gpus, settings))


def _needs_drain(host: Host, changing: Sequence[str]) -> bool:
    if not changing:
        return False
    tenants = read_tenants(host, kinds=(*HOLDS, Kind.SLURM))
    return any({tenant.kind for tenant in tenants if tenant.has_any((uuid,))} == {Kind.SLURM} for uuid in changing)


def _converge_layout(goal: Goal, host: Host, records: StateFiles, max_disruption: Disruption) -> list[Outcome]:
    """Keep the node drained while one of Slurm's GPUs differs from its layout and no hold prevents the change."""

    def set_drain(state: str) -> Outcome:
        return converge(Goal(DRAIN_UNIT, {"state": state, "purpose": LAYOUT}), host, records, max_disruption)

    changing = _WatchChangingGpus()
    watched = goal.with_hook(changing)
    outcomes = [converge(watched, host, records, max_disruption)]
    if outcomes[0].failure is None and deferred(_needs_drain, host, changing.uuids) is True:
        outcomes.append(set_drain(drain.DRAINED))
        if outcomes[1].changed and not (outcomes[1].pending or outcomes[1].failure):
            first = outcomes[0].superseded()
            outcomes = [first, outcomes[1], converge(watched, host, records, max_disruption)]
    is_finished = deferred(_needs_drain, host, changing.uuids) is False
    outcomes += follow_devices(host, records, max_disruption)
    slurm = deferred(drain.probe, host)
    purposes = slurm.node.purposes if is_known(slurm) and slurm.node else {}
    if is_finished and LAYOUT in purposes and (GRES in purposes or outcomes[-1].state == "converged"):
        outcomes.append(set_drain(drain.RESUMED))
    return outcomes


def _plan_drain(settings: drain.Settings, observed: drain.State, _history: History) -> Plan:
    """Drain only if the pass may also change the layout."""
    planned = drain.plan(settings, observed)
    disruption: Disruption = "gpu" if settings.state == drain.DRAINED else "none"
    steps = tuple(step._replace(disruption=disruption) for step in planned.steps)
    waits = tuple(wait._replace(drainable=wait.group == drain.JOBS_GROUP) for wait in planned.pending)
    return planned._replace(steps=steps, pending=waits)


DRAIN_UNIT = drain.UNIT._replace(plan=_plan_drain)
