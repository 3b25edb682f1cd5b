# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read from a plan what its waiting units need of the host, and find the tenants that are in their way."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import NamedTuple

from ...module_utils.app.run.summary import steps_left, waits_for
from ...module_utils.engine.results import SectionResult, UnitResult
from ...module_utils.engine.unit_names import (
    CONTAINER_TOOLKIT,
    FABRIC_MANAGER,
    GPU_SHARING,
    K8S_JOIN,
    MIG_LAYOUT,
    VFIO,
    restorable,
)
from ...module_utils.tenants.model import Kind, Tenant
from ...module_utils.tenants.table import CLIENTS, POSSIBLE_WORK, Action, blockers
from ..fleet.gate_names import WAITS
from .options import Options

ACTIONS = {
    GPU_SHARING: Action.CHANGE_MPS,
    MIG_LAYOUT: Action.REPARTITION,
    VFIO: Action.MOVE_TO_VFIO,
    FABRIC_MANAGER: Action.RESTART_FABRIC_MANAGER,
}
# A drain ends Slurm's claim, holds are judged for the whole host, and the units handle NVIDIA's services.
RUNNING = (POSSIBLE_WORK | CLIENTS) - {Kind.SLURM_JOB}


class Needs(NamedTuple):
    """What a change needs beyond a drained host."""

    waiting: frozenset[str] = frozenset()  # the units that wait for tenants
    actions: tuple[tuple[Action, list[str] | None], ...] = ()  # each with its GPUs, or None for all
    takes_devices: bool = False  # a hold may lose its devices for good
    to_recreate: tuple[str, ...] = ()  # the containers that would get no GPU afterwards
    reboots: frozenset[str] = frozenset()  # the units that are known to need a reboot
    not_ready: frozenset[str] = frozenset()  # the units that cannot be planned yet

    @property
    def restarts_runtimes(self) -> bool:
        """Whether Docker or the kubelet may have to restart."""
        return not self.waiting.isdisjoint((CONTAINER_TOOLKIT, K8S_JOIN))

    def takes_from(self, hold: Tenant) -> bool:
        """Return whether the hold would lose a device for good. Only some units say which GPUs they wait for."""
        if not self.takes_devices:
            return False
        if self.waiting & {GPU_SHARING, K8S_JOIN}:
            return True
        taken = [gpus for action, gpus in self.actions if action in (Action.REPARTITION, Action.MOVE_TO_VFIO)]
        return not taken or any(gpus is None or hold.has_any(gpus) for gpus in taken)

    def slurm_reservations(self, tenants: tuple[Tenant, ...]) -> list[Tenant]:
        """Return Slurm's reservation if a unit needs one of its GPUs for good."""
        reserved = [tenant for tenant in tenants if tenant.kind is Kind.SLURM]
        return [tenant for action, gpus in self.actions for tenant in blockers(reserved, action, gpus)]

    def blockers(self, tenants: tuple[Tenant, ...], options: Options) -> list[Tenant]:
        """Return the programs that would keep a unit from its GPUs."""
        running = [tenant for tenant in tenants if tenant.kind in RUNNING]
        return [tenant for action, gpus in self.actions for tenant in blockers(running, action, gpus, options.waivers)]


def selected(result: SectionResult, options: Options) -> list[UnitResult]:
    """Return the results of the units that the rollout applies."""
    return [unit for unit in result.get("units") or () if options.only is None or unit["unit"] in options.only]


def left_out(applied: Iterable[str], plan: SectionResult, options: Options) -> list[str]:
    """Return the applied units that the rollout does not apply, and may have to restore."""
    return restorable(set(applied) - {unit["unit"] for unit in selected(plan, options)})


def layout_wait(result: SectionResult) -> str:
    """Return why the MIG gate keeps the pool's layout from the host, which the units' results do not show."""
    return str(result.get("ansible_facts", {}).get(WAITS) or "")


def _only_updates_toolkit(unit: UnitResult, options: Options, applied: Collection[str]) -> bool:
    """Return whether the unit is a configured toolkit that changes its version, which restarts no runtime."""
    if unit["unit"] != CONTAINER_TOOLKIT or CONTAINER_TOOLKIT not in applied:
        return False
    settings = options.settings.get(CONTAINER_TOOLKIT) or {}
    return bool(settings.get("version")) and all(step["disruption"] == "none" for step in steps_left(unit))


def read_needs(plan: SectionResult, options: Options, applied: Collection[str]) -> Needs:
    """Return the needs of the units that the rollout applies."""
    units = selected(plan, options)
    waiting = [unit for unit in units if waits_for(unit, "Busy")]
    waits = [(unit["unit"], wait) for unit in waiting for wait in unit["pending"] if wait["reason"] == "Busy"]
    actions = [(ACTIONS[name], wait.get("gpus")) for name, wait in waits if "gpus" in wait or name == FABRIC_MANAGER]
    if layout_wait(plan):
        actions.append((Action.REPARTITION, None))
    names = frozenset(unit["unit"] for unit in waiting if not _only_updates_toolkit(unit, options, applied))
    leaves = any(unit["unit"] == K8S_JOIN and unit["removal"] for unit in waiting)
    return Needs(
        waiting=names,
        actions=tuple(actions),
        takes_devices=bool(layout_wait(plan) or leaves or names & {MIG_LAYOUT, VFIO, GPU_SHARING}),
        to_recreate=tuple(container for _name, wait in waits for container in wait.get("containers", ())),
        reboots=frozenset(unit["unit"] for unit in units if waits_for(unit, "RebootRequired")),
        not_ready=frozenset(unit["unit"] for unit in units if waits_for(unit, "NotReady")),
    )
