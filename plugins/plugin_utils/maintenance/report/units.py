# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The lines of a preview about the units that the work may apply on the side, or reboot for."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from ....module_utils.engine.unit_names import (
    GPU_SETTINGS,
    HUGEPAGES,
    KERNEL_MODULES,
    MIG_LAYOUT,
    NVIDIA_DRIVER,
    VFIO,
    dependents_of,
    in_order,
    restorable,
)
from ...sentences import sentences
from ..decide.work.reboot import awaited_units
from ..model.facts import BootFacts, Facts
from .lines import Line

MAY_REBOOT = "May reboot"
MAY_REBOOT_AGAIN = "May reboot again"
# The units that may find out only during their change that they need a reboot.
CONDITIONS = {
    KERNEL_MODULES: "a module cannot be unloaded",
    HUGEPAGES: "too little memory is free",
    VFIO: "a GPU cannot leave its driver",
    NVIDIA_DRIVER: "the driver cannot be unloaded",
    GPU_SETTINGS: "the ECC mode changes",
    MIG_LAYOUT: "a GPU cannot be reset for its MIG mode",
}


def reboot_conditions(units: Iterable[str]) -> str:
    """Say when these units would need a reboot, or return ""."""
    return sentences("; ".join(f"for {unit}, if {CONDITIONS[unit]}" for unit in units if unit in CONDITIONS))


def restore_line(units: Iterable[str], advice: str = "") -> Line:
    """Name the applied units that the run may restore."""
    names = ", ".join(restorable(units))
    return "Restore if undone", sentences(f"{names}, with the host's own settings.", advice) if names else ""


def pending_line(boot: BootFacts, named: Collection[str] = ()) -> Line:
    """Name the units that wait for a reboot, unless they are `named` already."""
    names = ", ".join(unit for unit in boot.reasons if unit not in named)
    return "May also take effect", f"The pending change of {names}." if names else ""


def following_units(facts: Facts) -> list[str]:
    """Return the accepted units that are applied after a reboot, beside those that it is for."""
    awaited = awaited_units(facts)
    following = {*awaited, *dependents_of(awaited, facts.stored.accepted)}
    return in_order(following.difference(facts.boot.reasons, facts.boot.rebooted_for))


def following_line(facts: Facts) -> Line:
    return "Apply after the reboot", sentences(", ".join(following_units(facts)))
