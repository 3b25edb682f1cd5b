# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide which waits fail a task that does not set `fail_on`.

Such a task succeeds only if its settings are in effect, if only a reboot is missing, or if the site has chosen the
wait. A NodeSpec's sender reads the state from the NodeStatus instead, and a prediction has applied nothing.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from ..engine.outcome import Outcome, Pending
from ..engine.state_files import StateFiles
from ..engine.unit_names import (
    CONTAINER_TOOLKIT,
    GPU_SHARING,
    GPU_UNITS,
    HUGEPAGES,
    IOMMU,
    K8S_JOIN,
    KERNEL_ARGUMENTS,
    KERNEL_MODULES,
    MIG_LAYOUT,
    NVIDIA_DRIVER,
    SYSCTL,
    VFIO,
    in_order,
)
from ..errors import BcdError
from .result import render_unit
from .summary import message_of, needs_consent

SLURM_GRES = "slurm-gres"
NEED_DRIVER = (KERNEL_MODULES, VFIO, *GPU_UNITS, SLURM_GRES)
# The other units that may not be ready until each unit has finished.
WAITING_BEHIND = {
    KERNEL_MODULES: (SYSCTL, NVIDIA_DRIVER, *NEED_DRIVER),
    IOMMU: (VFIO,),
    KERNEL_ARGUMENTS: (HUGEPAGES, IOMMU, NVIDIA_DRIVER, *NEED_DRIVER, K8S_JOIN),
    VFIO: (NVIDIA_DRIVER, *NEED_DRIVER),
    NVIDIA_DRIVER: NEED_DRIVER,
    MIG_LAYOUT: (GPU_SHARING, CONTAINER_TOOLKIT, SLURM_GRES),
}


def describe_unmet(
    outcomes: Sequence[Outcome], records: StateFiles | None = None, only: Collection[str] | None = None
) -> str:
    """Return the message with which the waits of a real pass fail its task, or "".

    `records` know the reboots that units outside the pass wait for. `only` are the units that the user has selected.
    """
    unmet = unmet_units(outcomes, records, only)
    by_unit = {outcome.unit: outcome for outcome in outcomes}
    return message_of(render_unit(by_unit[unit]) for unit in unmet)


def unmet_units(outcomes: Sequence[Outcome], records: StateFiles | None, only: Collection[str] | None) -> list[str]:
    """Return the units whose waits fail the task, in order."""
    selected = {outcome.unit: outcome for outcome in outcomes if only is None or outcome.unit in only}
    if not any(outcome.pending for outcome in selected.values()):
        return []
    deferred = {outcome.unit for outcome in outcomes if _is_deferred(outcome, is_selected=outcome.unit in selected)}
    deferred |= awaiting_reboot(records) - {outcome.unit for outcome in outcomes}
    behind = deferred.union(*(WAITING_BEHIND.get(unit, ()) for unit in deferred))
    return [unit for unit in in_order(selected) if _is_unmet(selected[unit], is_behind=unit in behind)]


def is_tolerated(wait: Pending) -> bool:
    """Return whether a task may succeed with this wait, whatever else its host waits for."""
    if wait.reason == "RebootRequired":
        return wait.reboot_can_help
    return wait.reason == "HeldBack" or wait.by_slurm_conf or wait.by_release


def _is_deferred(outcome: Outcome, *, is_selected: bool) -> bool:
    """Return whether the unit's work is left to a reboot or a rollout, or out of the user's limit or selection."""
    if not is_selected and outcome.differs:
        return True
    return any(wait.reboot_can_help or wait.reason == "HeldBack" for wait in outcome.pending)


def awaiting_reboot(records: StateFiles | None) -> set[str]:
    """Return the units that wait for a reboot that can help."""
    if records is None:
        return set()
    try:
        units = records.reboot_reasons().keys() - records.ineffective_reboots()
        return {unit for unit in units if not records.has_survived_reboot(unit)}
    except BcdError:  # the units report a damaged file
        return set()


def _is_unmet(outcome: Outcome, *, is_behind: bool) -> bool:
    if outcome.needs or needs_consent(render_unit(outcome)):
        return True
    waits = [wait for wait in outcome.pending if not is_tolerated(wait)]
    return any(not (is_behind and _may_end_by_itself(wait)) for wait in waits)


def _may_end_by_itself(wait: Pending) -> bool:
    """Return whether the wait may end once the units before it have finished."""
    return wait.reason != "Busy" and not (wait.by_site or wait.blocked)
