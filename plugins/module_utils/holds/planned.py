# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The units' changes that a new hold may depend on: those that check mode has only planned, and those that wait."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from ..engine.unit_names import CONTAINER_TOOLKIT, GPU_SHARING, HUGEPAGES, MIG_LAYOUT, NVIDIA_DRIVER, VFIO
from ..errors import BcdError, NotKnownYet, NotReady
from ..nvidia.gpu import GPU, MIG, Card, Gpu, is_gpu, parent_gpu
from .assignment import MIG_ID, Device

if TYPE_CHECKING:  # the controller imports this file, and needs none of the probes
    from .state import Awaited, State

UNITS = (HUGEPAGES, VFIO, NVIDIA_DRIVER, GPU_SHARING, CONTAINER_TOOLKIT)  # beside mig-layout


def planned_changes(units: Iterable[Mapping[str, Any]]) -> list[dict[str, Any]]:
    """Return the option `planned_changes` for the units' results."""
    changes: list[dict[str, Any]] = []
    for result in units:
        unit = result["unit"]
        steps = result["steps"]
        if any(step["done"] for step in steps):
            continue
        changes += [{**change, "waits": True} for change in _waiting_changes(result)]
        if not result["changed"]:
            continue
        if unit == MIG_LAYOUT and "planned_gpus" in result:
            changes += [{"unit": unit, "gpu": gpu} for gpu in result["planned_gpus"]]
        elif unit in UNITS or (unit == MIG_LAYOUT and any("known_after" in step for step in steps)):
            changes.append({"unit": unit})
    return changes


def _waiting_changes(result: Mapping[str, Any]) -> Iterator[dict[str, str]]:
    unit = result["unit"]
    if unit in (HUGEPAGES, VFIO) and result["pending"]:
        yield {"unit": unit}
    if unit != MIG_LAYOUT:
        return
    for wait in result["pending"]:
        if gpus := wait.get("gpus") or result.get("planned_gpus"):
            yield from ({"unit": unit, "gpu": gpu} for gpu in gpus if is_gpu(gpu))
        elif wait["reason"] != "NotReady":  # as for a restart of the site's daemons, which follows the layout
            yield {"unit": unit}


def first_planned(observed: State, *units: str) -> str:
    """Return the first of these units that has a planned change, or ""."""
    planned = {change.unit for change in observed.planned}
    return next((unit for unit in units if unit in planned), "")


def waiting_for(unit: str, allocation: str) -> NotReady:
    """Return the error of a new hold whose unit has not finished."""
    return NotReady(f"{allocation}: It waits for {unit}. Converge again once that unit can finish.")


def split_devices(devices: Sequence[Device], cards: Mapping[str, Card], observed: State) -> tuple[list[Device], str]:
    """Return the devices that can be checked now, and a unit that will create or replace any of the devices, or "".

    A future MIG device is checked as its GPU.
    """
    checkable = []
    awaited = ""
    for device in devices:
        gpu = parent_gpu(device.id)
        unit = _changing_unit(gpu, cards, observed)
        awaited = awaited or unit
        if not unit:
            checkable.append(device)
        elif gpu and gpu in cards:
            checkable.append(Device(gpu, GPU) if device.device_class == MIG else device)
    return checkable, awaited


def split_awaited(devices: Sequence[Device], cards: Mapping[str, Card], awaited: Awaited) -> tuple[list[Device], str]:
    """Like `split_devices`, for the units that wait. A device that exists waits only on a vacated GPU."""
    checkable = []
    unit = ""
    for device in devices:
        gpu = parent_gpu(device.id) or ""
        if gpu and any(_may_be(gpu, returning, cards) for returning in awaited.returning):
            unit = VFIO
            continue
        is_future = gpu in awaited.partitioned and is_missing_instance(device, cards)
        if is_future or gpu in awaited.vacated:
            unit = unit or MIG_LAYOUT
        checkable.append(Device(gpu, GPU) if is_future else device)
    return checkable, unit


def is_missing_instance(device: Device, cards: Mapping[str, Card]) -> bool:
    """Return whether this is a MIG device whose GPU is present, and is known to lack it."""
    match = MIG_ID.fullmatch(device.id)
    card = cards.get(parent_gpu(device.id) or "")
    if not (match and card and device.device_class == MIG):
        return False
    try:
        return (int(match[2]), int(match[3])) not in card.mig
    except (BcdError, NotKnownYet):  # the probe has deferred its error
        return False


def _changing_unit(gpu: str | None, cards: Mapping[str, Card], observed: State) -> str:
    if gpu is None:  # a MIG UUID may be on any GPU
        return first_planned(observed, MIG_LAYOUT)
    if first_planned(observed, VFIO) and any(_may_be(gpu, taken, cards) for taken in observed.taken):
        return VFIO
    if gpu not in cards:
        return ""
    gets_layout = any(change.unit == MIG_LAYOUT and change.gpu in ("", gpu) for change in observed.planned)
    return MIG_LAYOUT if gets_layout else ""


def _may_be(gpu: str, taken: Gpu, cards: Mapping[str, Card]) -> bool:
    """Return whether a UUID or an unresolved selector may mean this GPU of the vfio unit."""
    if taken.uuid and is_gpu(gpu):
        return gpu == taken.uuid
    return gpu not in cards
