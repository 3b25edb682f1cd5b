# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check an assignment's devices: whether they exist on this host, and whether another allocation claims them.

Claims are indexed by GPU, so the cost of a check depends only on the size of the assignment.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from ..engine.codes import AssignmentReason
from ..engine.predicted_host import is_known
from ..errors import NotReady, StepFailed
from ..nvidia.gpu import GPU, MIG, Card, is_slot, parent_gpu
from .assignment import MIG_ID, SLOT, SLOT_ID, Device


class _GpuClaims:
    """The claims on one GPU: on the whole of it, or on parts by atom id."""

    def __init__(self) -> None:
        self.whole = ""  # the allocation that has the whole GPU
        self.parts: dict[str, str] = {}  # id -> allocation
        self.first: dict[bool, str] = {}  # the first slot (True), the first MIG instance (False)

    def add(self, atom: str, is_whole: bool, allocation: str) -> None:
        if is_whole:
            self.whole = self.whole or allocation
            return
        self.parts.setdefault(atom, allocation)
        self.first.setdefault(is_slot(atom), atom)


class Claims:
    """The devices claimed by allocations. `passed` maps the UUIDs of passed-through GPUs to their instances."""

    def __init__(self, passed: Mapping[str, str] | None = None) -> None:
        self._passed = {gpu.lower(): instance for gpu, instance in (passed or {}).items()}
        self._gpus: dict[str, _GpuClaims] = {}
        self._claims_all = ""

    def add(self, allocation: str, devices: Iterable[Device]) -> None:
        """Claim the devices for an allocation. A MIG UUID does not identify its GPU, so it claims every GPU."""
        for device in devices:
            gpu = parent_gpu(device.id)
            if gpu is None:
                self.add_every(allocation)
                continue
            self._gpus.setdefault(gpu.lower(), _GpuClaims()).add(device.id, "/" not in device.id, allocation)

    def add_every(self, allocation: str) -> None:
        """Claim every GPU for an allocation whose devices are unknown."""
        self._claims_all = self._claims_all or allocation

    def has_slots(self, gpu: str) -> bool:
        """Return whether a slot of the GPU is claimed."""
        parts = self._gpus.get(gpu.lower())
        return parts is not None and True in parts.first

    def conflict(self, devices: Iterable[Device]) -> str:
        """Return the failure message for the first conflict with these devices, or ""."""
        ids = [device.id for device in devices]
        if len({atom.lower() for atom in ids}) < len(ids):
            return "a device is listed twice"
        return next(filter(None, map(self._conflict_of, ids)), "")

    def _conflict_of(self, atom: str) -> str:
        gpu = parent_gpu(atom) or atom
        instance = self._passed.get(gpu.lower())
        if instance is not None:
            return f"{gpu} is passed through to instance {instance}"
        parts = self._gpus.get(gpu.lower())
        whole = (parts.whole if parts else "") or self._claims_all
        if whole:
            return f"{gpu} is assigned to {whole}"
        if parts is None:
            return ""
        if atom in parts.parts:
            return f"{atom} is assigned to {parts.parts[atom]}"
        # A GPU in MIG mode has no slots, so MIG instances and slots exclude each other.
        other = parts.first.get(not is_slot(atom), "") if "/" in atom else next(iter(parts.parts), "")
        return f"{gpu} has {other} assigned to {parts.parts[other]}" if other else ""


class ResolvedDevice(NamedTuple):
    """A device that exists, with its GPU's UUID and the GPU or MIG UUID by which the driver exposes it."""

    device: Device
    gpu: str
    visible: str


class Failure(NamedTuple):
    """The reason and message of an AllocationFailed event."""

    reason: AssignmentReason
    message: str


def by_uuid(cards: Sequence[Card]) -> Mapping[str, Card]:
    """Index the GPUs by UUID. Raise the probe's error if `cards` is an Unknown."""
    return {card.uuid: card for card in cards}


def unsupported_device(devices: Sequence[Device]) -> Failure | None:
    """Return the failure for the first device with an unsupported class, or an id that does not fit its class."""
    for device in devices:
        if device.device_class not in (GPU, MIG, SLOT):
            return Failure("unsupported-device", f"device class {device.device_class} cannot be held")
        if device.device_class == MIG and not MIG_ID.fullmatch(device.id):
            return Failure("unsupported-device", f'"{device.id}" is not a MIG instance id (<gpu>/gi<g>/ci<c>)')
        if device.device_class == SLOT and not SLOT_ID.fullmatch(device.id):
            return Failure("unsupported-device", f'"{device.id}" is not a slot id (<gpu>/s<k>)')
    return None


def resolve_devices(
    devices: Sequence[Device], cards: Mapping[str, Card], slots: int | None = None
) -> tuple[ResolvedDevice, ...] | Failure:
    """Find each device among `cards`, the GPUs by UUID, or return the failure.

    `slots` is the slot count per GPU; None accepts any slot, as for an existing hold. Unsupported devices are
    reported first, then all missing ones. Raise NotReady for a GPU that does not respond, because it is not missing.
    """
    failure = unsupported_device(devices)
    if failure:
        return failure
    results = [_resolve_device(device, cards, slots) for device in devices]
    missing = dict.fromkeys(result for result in results if isinstance(result, str))
    if missing:
        return Failure("device-missing", "; ".join(missing))
    return tuple(result for result in results if isinstance(result, ResolvedDevice))


def _resolve_device(device: Device, cards: Mapping[str, Card], slots: int | None) -> ResolvedDevice | str:
    """Return the resolved device, or a message that it is missing."""
    uuid = device.id if device.device_class == GPU else device.id.partition("/")[0]
    card = cards.get(uuid)
    if card is None:
        if uuid.startswith("MIG-") and any(other.error or not is_known(other.mig) for other in cards.values()):
            raise NotReady(f"Cannot look up {uuid}: nvidia-smi does not list the MIG devices of every GPU now.")
        return f"{uuid} not present"
    if card.error:
        raise NotReady(card.error)
    if device.device_class == MIG:
        return _resolve_mig_device(device, card)
    if device.device_class == SLOT:
        slot = device.id.partition("/")[2]
        if slots is not None and int(slot[1:]) >= slots:
            return f"{uuid} has no slot {slot} (slot_count is {slots})"
    return ResolvedDevice(device, uuid, uuid)


def _resolve_mig_device(device: Device, card: Card) -> ResolvedDevice | str:
    match = MIG_ID.fullmatch(device.id)
    try:
        visible = card.mig.get((int(match.group(2)), int(match.group(3)))) if match else None
    except StepFailed as error:
        raise NotReady(error.message) from None
    if not visible:
        return f"{card.uuid} has no MIG instance {device.id.partition('/')[2]}"
    return ResolvedDevice(device, card.uuid, visible)
