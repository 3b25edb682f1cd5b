# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List the GPUs and MIG devices as Slurm names them, and choose those that Slurm gets."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from ...engine.host import Host
from ...engine.predicted_host import deferred
from ...engine.unit_names import GPU_SHARING
from ...errors import NotReady, Refused, StepFailed
from ...formats.pci_address import normalize_pci_address
from ...holds.probe import ENABLED, read_cards
from ...nvidia import mps
from ...nvidia.driver import DRIVER, driver_gpus
from ...nvidia.gpu import Card, Gpu, Select, describe_unmatched, is_unmatched, matches, mig_atom, resolve_atoms
from ...nvidia.gpu_index import remaining_gpus
from ...nvidia.gpu_users import CAPABILITY
from ...nvidia.smi.client import listed_gpus
from ...nvidia.smi.per_gpu import FIELDS, Row
from ...system.systemd.model import ADMIN_UNIT_DIR
from ...tenants.account import read_tenants
from ...tenants.model import HOLDS, Kind, Tenant, describe
from ...tenants.table import Action, blockers
from .record import Share

KEEPS_EXCLUSIONS = "If omitted, the option keeps its last value, and [] clears it."
EXCLUDED = "it is excluded"
RESERVATIONS = (*HOLDS, Kind.VFIO)  # only files are read for these


class Resource(NamedTuple):
    """A whole GPU or a MIG device. `numbers` has the GPU's minor number, then those of a MIG device's capabilities."""

    id: str  # the atom
    uuid: str  # for CUDA_VISIBLE_DEVICES
    type: str  # the product or the MIG profile, until type_names.rename has replaced it with the site's name
    product: str
    pci: str
    numbers: tuple[int, ...]
    owner: str = ""  # why Slurm cannot have it

    @property
    def gpu(self) -> str:
        """The UUID of the whole GPU."""
        return self.id.partition("/")[0]

    @property
    def files(self) -> tuple[str, ...]:
        """The device nodes."""
        minor, *capabilities = self.numbers
        return (f"/dev/nvidia{minor}", *(f"/dev/nvidia-caps/nvidia-cap{number}" for number in capabilities))


class Choice(NamedTuple):
    """Slurm's share of each GPU, its devices sorted by type like `Gres=`, and why it lacks each other device."""

    shares: Mapping[str, Share]
    given: tuple[Resource, ...]
    withheld: Mapping[str, str]


Inventory = Mapping[Gpu, Sequence[Resource]]  # the devices of a GPU that does not respond raise when they are used


def read_inventory(host: Host) -> Inventory:
    """Return each GPU's devices, and who has reserved them. Raises StepFailed if that is unknown."""
    cards = {card.uuid: card for card in read_cards(host)}
    tenants = read_tenants(host, Action.GIVE_TO_SLURM, RESERVATIONS)
    if unknown := describe(tenant for tenant in tenants if tenant.unreadable):
        raise StepFailed(f"Cannot tell which GPUs are free for Slurm: {unknown}.", retryable=False)
    served = mps.served_gpus(host.file(f"{ADMIN_UNIT_DIR}/{mps.SERVICE}"))

    def owned(gpu: Gpu, row: Row) -> list[Resource]:
        shared = f"{GPU_SHARING} serves it through MPS" if gpu.uuid in served else ""
        return [resource._replace(owner=shared) for resource in _resources(host, gpu, row, cards[gpu.uuid])]

    rows = remaining_gpus(host, FIELDS) if cards else ()
    return with_owners({gpu: deferred(owned, gpu, row) for gpu, row in rows}, tenants)


def with_owners(inventory: Inventory, tenants: Sequence[Tenant]) -> Inventory:
    """Return the inventory with the devices of these tenants marked as theirs."""

    def owned(resources: Sequence[Resource]) -> list[Resource]:
        return [
            device._replace(
                owner=describe(blockers(tenants, Action.GIVE_TO_SLURM, (device.id, device.pci))) or device.owner
            )
            for device in resources
        ]

    return {gpu: deferred(owned, resources) for gpu, resources in inventory.items()}


def _resources(host: Host, gpu: Gpu, row: Row, card: Card) -> list[Resource]:
    pci = normalize_pci_address(gpu.pci) or gpu.pci
    minor = next((listed.minor for listed in driver_gpus(host) if listed.pci == pci), None)
    if card.error or minor is None:
        problem = card.error or f"The driver reports no device node for GPU {gpu.index}."
        raise StepFailed(f"{problem} To go on without this GPU, run slurm_gres with {gpu.pci} in exclude.")
    product = default_type(gpu.name)
    if row["mig.mode.current"] != ENABLED:
        return [Resource(gpu.uuid, gpu.uuid, product, product, pci, (minor,))]
    profiles = {device.uuid: device.profile for listed in listed_gpus(host) for device in listed.devices}
    resources = []
    for (gi, ci), uuid in card.mig.items():
        numbers = (minor, _capability(host, minor, f"gi{gi}"), _capability(host, minor, f"gi{gi}/ci{ci}"))
        resources.append(
            Resource(mig_atom(gpu.uuid, gi, ci), uuid, default_type(profiles[uuid]), product, pci, numbers)
        )
    return resources


def _capability(host: Host, minor: int, instance: str) -> int:
    path = f"{DRIVER}/capabilities/gpu{minor}/mig/{instance}/access"
    match = CAPABILITY.search(host.read(path) or "")
    if not match:
        raise StepFailed(f"{path} has no DeviceFileMinor. Retry when the MIG layout is not being changed.")
    return int(match[1])


def default_type(name: str) -> str:
    """Return "h100_80gb_hbm3" for "NVIDIA H100 80GB HBM3", and "1g.10gb_me" for "1g.10gb+me"."""
    return re.sub(r"[^a-z0-9.]+", "_", name.lower().removeprefix("nvidia ")).strip("_")


def choose_free(
    inventory: Inventory, exclude: Sequence[Select], exclude_devices: Sequence[str], has_hidden_gpus: bool
) -> Choice:
    """Choose every free device that is not excluded.

    Raises Refused for an exclusion that matches nothing, unless it may name a GPU that vfio-pci hides.
    """
    if not has_hidden_gpus:
        _refuse_unknown_gpus(exclude, inventory)
    excluded = [gpu for gpu in inventory if any(matches(select, gpu) for select in exclude)]
    included = {gpu.uuid: list(resources) for gpu, resources in inventory.items() if gpu not in excluded}
    exclude_devices = [atom for name in exclude_devices for atom in resolve_atoms(name, inventory) or [name]]
    withheld = {gpu.uuid: EXCLUDED for gpu in excluded}
    if not has_hidden_gpus:
        _refuse_unknown_devices(exclude_devices, included, tuple(withheld))
    return _choose(included, exclude_devices, withheld)


def _refuse_unknown_gpus(exclude: Sequence[Select], inventory: Inventory) -> None:
    for select in exclude:
        if is_unmatched(select, exclude, inventory):
            raise Refused(f"{describe_unmatched('exclude', select, list(inventory))} {KEEPS_EXCLUSIONS}")


def _refuse_unknown_devices(
    atoms: Sequence[str], included: Mapping[str, list[Resource]], excluded_gpus: tuple[str, ...]
) -> None:
    known = [resource.id for resources in included.values() for resource in resources]
    for atom in atoms:
        if atom not in known and not atom.startswith(excluded_gpus):
            problem = f"exclude_devices has {atom!r}, which does not exist."
            raise Refused(f"{problem} Use one of {', '.join(known)}. {KEEPS_EXCLUSIONS}")


def missing_gpus(inventory: Inventory, shares: Mapping[str, Share]) -> list[str]:
    """Return the UUIDs of Slurm's GPUs that the host does not have."""
    return [uuid for uuid, share in shares.items() if share.given and all(gpu.uuid != uuid for gpu in inventory)]


def follow_layouts(inventory: Inventory, shares: Mapping[str, Share]) -> Choice:
    """Choose Slurm's devices again, and all free devices of those of its GPUs that have a new layout."""
    included = {gpu.uuid: list(resources) for gpu, resources in inventory.items() if gpu.uuid in shares}
    if missing := missing_gpus(inventory, shares):
        raise NotReady(
            f"Slurm has {', '.join(missing)}, which nvidia-smi does not list. To go on without it, run slurm_gres."
        )
    excluded = [
        resource.id
        for uuid, resources in included.items()
        for resource in resources
        if _layout(resources) == shares[uuid].layout and resource.id not in shares[uuid].given
    ]
    others = dict.fromkeys((gpu.uuid for gpu in inventory if gpu.uuid not in shares), EXCLUDED)
    return _choose(included, excluded, others)


def _choose(included: Mapping[str, list[Resource]], excluded: Sequence[str], withheld: dict[str, str]) -> Choice:
    shares = {}
    given = []
    for uuid, resources in included.items():
        reasons = {device.id: device.owner or EXCLUDED for device in resources if device.owner or device.id in excluded}
        free = [resource for resource in resources if resource.id not in reasons]
        if free or not resources:  # a GPU in MIG mode without instances is Slurm's once it has some
            shares[uuid] = Share(_layout(resources), tuple(resource.id for resource in free))
        given += free
        withheld.update(reasons)
    return Choice(shares, tuple(sorted(given, key=lambda device: (device.type, device.numbers))), withheld)


def _layout(resources: Iterable[Resource]) -> tuple[str, ...]:
    return tuple(f"{resource.id} {resource.type}" for resource in resources)


def needs_prolog(choice: Choice, *, is_constrained: bool) -> bool:
    """Return whether Slurm's own numbers in CUDA_VISIBLE_DEVICES may name other devices than a job's.

    CUDA counts the GPUs that a job can open: the fastest model first, and by PCI address within a model.
    """
    if not choice.given:
        return False
    if choice.withheld or any(device.id != device.uuid for device in choice.given):
        return True
    addresses = [device.pci for device in choice.given]
    is_in_cuda_order = len({device.product for device in choice.given}) == 1 and addresses == sorted(addresses)
    return not (is_constrained or is_in_cuda_order)


def count_types(resources: Iterable[Resource]) -> Counter[str]:
    """Count the devices by type, in their order."""
    return Counter(resource.type for resource in resources)
