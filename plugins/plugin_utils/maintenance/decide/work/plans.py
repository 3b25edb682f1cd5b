# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read what the plan of a section, or the result of a pass, asks of the host."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from .....module_utils.converge.summary import message_of, steps_left, waits_for
from .....module_utils.engine.codes import DRIVER_PROBLEMS, WaitReason
from .....module_utils.engine.results import SectionResult, UnitResult
from .....module_utils.engine.unit_names import (
    CONTAINER_TOOLKIT,
    FABRIC_MANAGER,
    GPU_SHARING,
    K8S_JOIN,
    MIG_LAYOUT,
    NVIDIA_DRIVER,
    VFIO,
)
from .....module_utils.tenants.table import Action
from ...model.options import Section
from ...model.results import layout_wait, pass_error, selected_units
from ...model.work import Needs

ACTIONS = {
    GPU_SHARING: Action.CHANGE_MPS,
    MIG_LAYOUT: Action.REPARTITION,
    VFIO: Action.MOVE_TO_VFIO,
    FABRIC_MANAGER: Action.RESTART_FABRIC_MANAGER,
}


class OpenItem(NamedTuple):
    """A step or a wait of a unit."""

    unit: str
    text: str


def open_items(units: Sequence[UnitResult]) -> list[OpenItem]:
    """Return the steps and removals that are still to do, or else the waits that a drain may end."""
    actions = [(unit["unit"], step["action"]) for unit in units for step in steps_left(unit)]
    actions += [(unit["unit"], "Remove the unit") for unit in units if unit["removal"] and not unit["steps"]]
    return [OpenItem(unit, f"{unit}: {action}") for unit, action in actions] or _open_waits(units)


def _open_waits(units: Sequence[UnitResult]) -> list[OpenItem]:
    waits = []
    for unit in units:
        waits += [OpenItem(unit["unit"], wait["message"]) for wait in unit["pending"] if wait["reason"] != "NotReady"]
    return waits


def is_disruptive(units: Sequence[UnitResult]) -> bool:
    """Return whether these units of a plan need a drained host."""
    has_disruptive_step = any(step["disruption"] != "none" for unit in units for step in steps_left(unit))
    return has_disruptive_step or bool(_open_waits(units)) or any(map(replaces_driver, units))


def replaces_driver(unit: UnitResult) -> bool:
    """Return whether this is the plan of another driver. One that waits for its GPUs has no steps yet."""
    is_replaced = any(step["disruption"] == "gpu" or "known_after" in step for step in steps_left(unit))
    return unit["unit"] == NVIDIA_DRIVER and (is_replaced or waits_for(unit, "Busy"))


def may_repair_boot(problems: Mapping[str, str], units: Sequence[UnitResult]) -> bool:
    """Return whether the driver's work may end these problems of a boot. A failed build also stops dpkg."""
    has_work = any(unit["unit"] == NVIDIA_DRIVER and (steps_left(unit) or replaces_driver(unit)) for unit in units)
    of_kernel = problems.keys() - DRIVER_PROBLEMS
    return has_work and len(of_kernel) < len(problems) and of_kernel <= {"KernelNotConfigured"}


def read_needs(plan: SectionResult, section: Section, applied: Collection[str]) -> Needs:
    """Return the needs of the units that the rollout applies."""
    units = selected_units(plan, section.only)
    waiting = [unit for unit in units if waits_for(unit, "Busy") and not _only_updates_toolkit(unit, section, applied)]
    names = frozenset(unit["unit"] for unit in waiting)
    waits = [(unit["unit"], wait) for unit in waiting for wait in unit["pending"] if wait["reason"] == "Busy"]
    actions = [(ACTIONS[name], wait.get("gpus")) for name, wait in waits if "gpus" in wait or name == FABRIC_MANAGER]
    if layout_wait(plan):
        actions.append((Action.REPARTITION, None))
    return Needs(
        waiting=names,
        actions=tuple(actions),
        takes_devices=any(map(_takes_devices, waiting)),
        to_recreate={container: name for name, wait in waits for container in wait.get("containers", ())},
        reboots=_waiting_for(units, "RebootRequired"),
        not_ready=_waiting_for(units, "NotReady"),
    )


def _waiting_for(units: Sequence[UnitResult], reason: WaitReason) -> frozenset[str]:
    return frozenset(unit["unit"] for unit in units if waits_for(unit, reason))


def _takes_devices(unit: UnitResult) -> bool:
    leaves_cluster = unit["unit"] == K8S_JOIN and bool(unit["removal"])
    return leaves_cluster or unit["unit"] in (MIG_LAYOUT, VFIO, GPU_SHARING)


def _only_updates_toolkit(unit: UnitResult, section: Section, applied: Collection[str]) -> bool:
    """Return whether the unit is a configured toolkit that changes its version, which restarts no runtime."""
    if unit["unit"] != CONTAINER_TOOLKIT or CONTAINER_TOOLKIT not in applied:
        return False
    settings = section.settings.get(CONTAINER_TOOLKIT) or {}
    return bool(settings.get("version")) and all(step["disruption"] == "none" for step in steps_left(unit))


class PassVerdict(NamedTuple):
    """What follows from a pass."""

    problem: str
    needs_drain: bool = False
    needs_reboot: bool = False
    is_settling: bool = False
    awaits_gres: bool = False  # and nothing else


def judge_pass(result: SectionResult, only: list[str] | None) -> PassVerdict:
    """Return what follows from a pass over these units."""
    units = selected_units(result, only)
    reasons = [wait["reason"] for unit in units for wait in unit["pending"]]
    needs_drain = any(reason != "NotReady" for reason in reasons)
    # A driver that asks for the reboot is installed, even if a service then failed to start on the old one.
    has_no_driver = any(
        unit["unit"] == NVIDIA_DRIVER and "reason" in unit and not unit["reboot_required"] for unit in units
    )
    is_settling = bool(reasons) and not needs_drain and not any("reason" in unit for unit in units)
    return PassVerdict(
        problem=pass_error(result) or message_of(units),
        needs_drain=needs_drain,
        needs_reboot=any(waits_for(unit, "RebootRequired") for unit in units) and not has_no_driver,
        is_settling=is_settling,
        awaits_gres=is_settling and all(wait.get("by_slurm_conf") for unit in units for wait in unit["pending"]),
    )
