# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Resolve the aliases of devices: MIG UUIDs and GPU selectors. Only the host can map them to atoms."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import cache
from typing import Any

from ..engine.host import Host
from ..engine.predicted_host import deferred, is_known
from ..engine.state_files import StateFiles
from ..formats.gpu_selector import ALL, to_selector
from ..nvidia.gpu import GPU, MIG, Card, Gpu, mig_atom, resolve_atoms
from ..nvidia.inventory import identify_gpus
from ..nvidia.smi.per_gpu import FIELDS
from ..nvidia.vfio import mark_renumbered, read_record, remaining_gpus


def is_alias(name: str) -> bool:
    """Whether the name is a MIG UUID, or starts with another selector in place of the GPU's UUID."""
    selector = to_selector(name.partition("/")[0])
    return name.startswith("MIG-") or (isinstance(selector, Mapping) and "uuid" not in selector)


def resolve_aliases(assignments: Any, host: Host, read_cards: Callable[[], Sequence[Card]]) -> Any:
    """Replace each alias that the host knows with its atoms. The GPUs are read only if there is an alias.

    The assignments are not validated yet. Anything unknown stays, and fails only a hold that is still to be bound.
    """
    atoms = cache(lambda: _atoms_by_uuid(read_cards()))
    gpus = cache(lambda: [gpu for gpu, _row in remaining_gpus(host, FIELDS)])

    def resolve(device: Any) -> list[Any]:
        name = device.get("id") if isinstance(device, Mapping) else None
        if not isinstance(name, str) or not is_alias(name):
            return [device]
        if not name.startswith("MIG-"):
            return [{**device, "id": atom} for atom in _known_atoms(name, gpus) or [name]]
        if device.get("device_class") not in (None, "", MIG):
            return [device]
        # An unknown MIG UUID is a missing device, which the class gpu.mig would report as a malformed id.
        return [{**device, "id": atoms().get(name, name), "device_class": MIG if name in atoms() else GPU}]

    def resolve_all(assignment: Any) -> Any:
        devices = assignment.get("devices") if isinstance(assignment, Mapping) else None
        if not isinstance(devices, list):
            return assignment
        return {**assignment, "devices": [atom for device in devices for atom in resolve(device)]}

    return list(map(resolve_all, assignments)) if isinstance(assignments, list) else assignments


def resolve_passthrough(entries: Any, host: Host, records: StateFiles) -> Any:
    """Replace each selector in `passthrough` with UUIDs. One that the host cannot resolve stays, to be refused.

    A GPU does not report its UUID once its virtual machine has it. That machine then keeps the GPUs that it had.
    """
    gpus = cache(lambda: mark_renumbered(host, identify_gpus(host, read_record(host))))

    def resolve(entry: Any) -> list[Any]:
        name = entry.get("gpu") if isinstance(entry, Mapping) else None
        if not isinstance(name, str) or not is_alias(name) or name.startswith("MIG-"):
            return [entry]
        known, on_bus = _known_atoms(name, gpus), deferred(gpus)
        is_hidden = not is_known(on_bus) or not all(gpu.uuid for gpu in on_bus)
        if is_hidden and (not known or name.lower() == ALL):
            remembered = records.asked().get("devices", {}).get("passthrough") or ()
            known += [it["gpu"] for it in remembered if it["instance"] == entry.get("instance")]
        return [{**entry, "gpu": uuid} for uuid in known or [name]]

    if not isinstance(entries, list):
        return entries
    resolved = [each for entry in entries for each in resolve(entry)]
    return entries if resolved == entries else [it for at, it in enumerate(resolved) if it not in resolved[:at]]


def _known_atoms(name: str, gpus: Callable[[], Sequence[Gpu]]) -> list[str]:
    atoms: list[str] = deferred(lambda: resolve_atoms(name, gpus()))
    return atoms if is_known(atoms) else []


def _atoms_by_uuid(cards: Sequence[Card]) -> dict[str, str]:
    atoms: dict[str, str] = {}
    for card in cards if is_known(cards) else ():
        if is_known(card.mig):
            atoms.update({uuid: mig_atom(card.uuid, *instance) for instance, uuid in card.mig.items()})
    return atoms
