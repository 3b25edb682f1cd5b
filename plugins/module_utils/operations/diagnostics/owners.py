# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Each GPU's owners and health, from the host's tenants and health check, for the status and the fleet report.

This is pure, and also runs on the controller.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from ...formats.pci_address import normalize_pci_address
from ...health.verdicts import CANNOT_COMPUTE, IGNORE, LOST
from ...nvidia.gpu import Gpu, is_gpu, is_slot, parent_gpu
from ...tenants.model import NO_JOB, Kind, Tenant, ids_of, overlaps, part_of, possible_ids
from ..health.text import DRIVER_FAULT

Facts = Mapping[str, Any]

HEALTHY = "healthy"
SICK = "sick"
UNKNOWN = "unknown"
# The kinds that own a GPU, each with its label and the subject of its source. The others only have a GPU open.
LABELS = {
    Kind.HOLD.value: ("hold {}", "holds"),
    Kind.KUBERNETES_HOLD.value: ("Kubernetes hold {}", "holds"),
    Kind.RELEASE.value: ("releasing {}", "releases"),
    Kind.SLURM.value: ("Slurm", "Slurm"),
    Kind.SITE_SLURM.value: ("Slurm", "Slurm"),
    Kind.VFIO.value: ("for VM {}", "VMs"),
    Kind.SLURM_JOB.value: ("Slurm {}", "Slurm's jobs"),
    Kind.GUEST.value: ("VM {}", "VMs"),
    Kind.POD.value: ("pod {}", "pods"),
    Kind.GPU_CONTAINER.value: ("container {}", "containers"),
    Kind.PROCESS.value: ("process {}", "processes"),
    Kind.UNLISTED.value: ("process {}", "processes"),
}
SHOWN_BY_WORK = {Kind.SLURM: Kind.SLURM_JOB, Kind.VFIO: Kind.GUEST}  # reservations that their running work implies
UNSET_KEYS = (
    "name", "index", "mig_mode", "layout", "slices", "sharing", "allocations", "processes", "holders", "mig_devices",
    "slots",
)  # fmt: skip


def with_owners(
    gpus: Sequence[Facts] | None, tenants: Sequence[Tenant] | None, health: Facts | None, on_bus: Iterable[Gpu] = ()
) -> dict[str, Any]:
    """Return `gpus`, and the `unlisted_gpus` that nvidia-smi lacks, each with `owners`, `health` and `problems`.

    Without tenants, the owners are None. `health` is the result of a health check, if there was one.
    """
    health = health or {}
    listed = [_listed_gpu(facts) for facts in gpus or ()]
    unlisted = _unlisted(listed, (*on_bus, *_traced(tenants or (), health)))

    def describe(facts: Facts, gpu: Gpu, is_listed: bool) -> dict[str, Any]:
        owners = None if tenants is None else _owners(gpu, (*listed, *unlisted), tenants)
        is_passed_through = not is_listed and any(owner["kind"] == Kind.VFIO.value for owner in owners or ())
        return {**facts, "owners": owners, **_health_facts(facts, gpu, health, is_listed, is_passed_through)}

    described = None
    if gpus is not None:
        described = [describe(facts, gpu, is_listed=True) for facts, gpu in zip(gpus, listed)]
    return {"gpus": described, "unlisted_gpus": [describe(_identity(gpu), gpu, is_listed=False) for gpu in unlisted]}


def _listed_gpu(facts: Facts) -> Gpu:
    uuid = facts["uuid"] if is_gpu(facts["uuid"]) else ""
    return Gpu(0, uuid, facts["pci"] or "", "")


def _health_facts(facts: Facts, gpu: Gpu, health: Facts, is_listed: bool, is_passed_through: bool) -> dict[str, Any]:
    problems = [finding["code"] for finding in _fatal(health) if _address(finding["pci"]) == _address(gpu.pci)]
    if not is_passed_through and {"", _address(gpu.pci)}.intersection(health.get(DRIVER_FAULT, ())):
        problems.append(CANNOT_COMPUTE)
    if problems:
        return {"health": SICK, "problems": list(dict.fromkeys(problems))}
    if is_listed and facts["mig_mode"] is None and facts["mig_devices"] is None:
        return {"health": SICK, "problems": [LOST]}  # nvidia-smi returned an error in place of its row
    if is_listed and health.get("healthy") is not None and not health.get("unreadable"):
        return {"health": HEALTHY, "problems": []}
    return {"health": UNKNOWN, "problems": []}


def _fatal(health: Facts) -> list[Facts]:
    return [finding for finding in health.get("findings") or () if finding["verdict"] != IGNORE]


def _address(pci: str) -> str:
    return normalize_pci_address(pci) or pci


def _identity(gpu: Gpu) -> dict[str, Any]:
    return {**dict.fromkeys(UNSET_KEYS), "uuid": gpu.uuid or gpu.pci, "pci": gpu.pci, "name": gpu.name or None}


def _traced(tenants: Iterable[Tenant], health: Facts) -> Iterator[Gpu]:
    """Yield the GPUs that vfio-pci has or that have a finding. That of an NVSwitch has no UUID."""
    for tenant in tenants:
        if tenant.kind is Kind.VFIO and tenant.devices and normalize_pci_address(tenant.devices[0]):
            yield Gpu(0, next(filter(is_gpu, tenant.devices), ""), tenant.devices[0], "")
    for finding in _fatal(health):
        if finding["uuid"] or finding["code"] == LOST:
            yield Gpu(0, finding["uuid"], finding["pci"], "")


def _unlisted(listed: Sequence[Gpu], others: Iterable[Gpu]) -> list[Gpu]:
    """Return the other GPUs by address, each with the first UUID and name that are known for it."""
    addresses = {_address(gpu.pci) for gpu in listed}
    found: dict[str, Gpu] = {}
    for gpu in others:
        first = found.get(address := _address(gpu.pci), gpu)
        found[address] = Gpu(0, first.uuid or gpu.uuid, address, first.name or gpu.name)
    return [gpu for address, gpu in sorted(found.items()) if address not in addresses]


def _owners(gpu: Gpu, gpus: Sequence[Gpu], tenants: Sequence[Tenant]) -> list[dict[str, Any]]:
    """Return one owner for each kind and name. One without `parts` has the whole GPU."""
    owners: dict[tuple[Kind, str | None], dict[str, Any]] = {}
    for tenant in _owning_tenants(gpu, gpus, tenants):
        owner = _as_owner(tenant, gpu)
        merged = owners.setdefault((Kind(owner["kind"]), owner["name"]), owner)
        if merged["parts"] and owner["parts"]:
            merged["parts"] = sorted({*merged["parts"], *owner["parts"]})
        else:
            merged["parts"] = []
    working = {kind for (kind, _name), owner in owners.items() if owner["certain"]}
    return [owner for (kind, name), owner in owners.items() if name != "" or SHOWN_BY_WORK.get(kind) not in working]


def _owning_tenants(gpu: Gpu, gpus: Sequence[Gpu], tenants: Sequence[Tenant]) -> list[Tenant]:
    """Return the tenants that may own the GPU. A pod stands for its containers and processes."""
    possible = possible_ids(gpu, gpus, tenants)
    own = [tenant for tenant in tenants if tenant.kind.value in LABELS and tenant.has_any(possible)]
    pods = {tenant.pod for tenant in own if tenant.kind is Kind.POD and tenant.pod}
    return [tenant for tenant in own if not (tenant.kind in (Kind.GPU_CONTAINER, Kind.PROCESS) and tenant.pod in pods)]


def _as_owner(tenant: Tenant, gpu: Gpu) -> dict[str, Any]:
    kind = tenant.kind
    if kind is Kind.SITE_SLURM or (kind is Kind.SLURM_JOB and tenant.name == NO_JOB):
        kind = Kind.SLURM
    parts = {part_of(device) for device in tenant.devices or () if _is_on_gpu(device, gpu)}
    return {
        "kind": kind.value,
        "name": _owner_name(tenant, kind),
        "parts": [] if "" in parts else sorted(parts),
        "certain": bool(parts) and not tenant.unreadable,
    }


def _is_on_gpu(device: str, gpu: Gpu) -> bool:
    return bool(parent_gpu(device)) and any(overlaps(device, name) for name in ids_of(gpu))


def _owner_name(tenant: Tenant, kind: Kind) -> str | None:
    if tenant.unreadable:
        return None
    if kind is Kind.SLURM or _is_vfio_driver(tenant):
        return ""
    if kind is Kind.GPU_CONTAINER and tenant.container:
        return f"{tenant.container} ({tenant.program})"
    return tenant.name


def _is_vfio_driver(tenant: Tenant) -> bool:
    """Return whether the tenant is vfio-pci itself, which has GPUs by address, and not an instance."""
    return tenant.kind is Kind.VFIO and any(map(normalize_pci_address, tenant.devices or ()))


def tenant_errors(tenants: Iterable[Tenant]) -> list[str]:
    """Return a message for each source of owners that could not be read."""
    unread = (tenant for tenant in tenants if tenant.unreadable and tenant.kind.value in LABELS)
    return list(dict.fromkeys(f"tenants: {tenant.description}." for tenant in unread))


def all_gpus(host: Facts) -> list[Facts]:
    """Return every GPU of a status or of a host in a fleet document, also if a release without owners wrote it."""
    if any("health" not in gpu for gpu in host.get("gpus") or ()):
        health = host.get("health")
        host = with_owners(host["gpus"], None, {"findings": health} if isinstance(health, list) else health)
    return [*(host.get("gpus") or ()), *host.get("unlisted_gpus", ())]


def is_sick(host: Facts) -> bool:
    """Return whether a status or a host in a fleet document has a sick GPU or NVSwitch."""
    health = host.get("health") or {}
    has_finding = _fatal({"findings": health} if isinstance(health, list) else health)
    return bool(has_finding) or any(gpu["health"] == SICK for gpu in all_gpus(host))


def owners_of(gpu: Facts) -> list[Facts]:
    """Return a GPU's owners. If the tenants were not read, these are its holds and one unknown owner."""
    if gpu["owners"] is not None:
        return list(gpu["owners"])
    parts: dict[str | None, list[str]] = {name: [] for name in gpu["allocations"] or ()}
    for part, facts in _parts(gpu):
        parts.setdefault(facts["allocation_id"], []).append(part)
    holds = [
        {"kind": Kind.HOLD.value, "name": name, "parts": own, "certain": True} for name, own in parts.items() if name
    ]
    return [*holds, {"kind": "", "name": None, "parts": [], "certain": False}]


def _parts(gpu: Facts) -> Iterator[tuple[str, Facts]]:
    yield from ((mig_part(device), device) for device in gpu["mig_devices"] or ())
    yield from ((f"s{slot['slot']}", slot) for slot in gpu["slots"] or ())


def mig_part(device: Facts) -> str:
    """Return the name of a MIG device within its GPU."""
    return f"gi{device['gi']}/ci{device['ci']}"


def owned_slots(owners: Iterable[Facts]) -> list[int]:
    """Return the numbers of the slots that have owners of their own."""
    parts = (part for owner in owners for part in owner["parts"] if is_slot(f"GPU/{part}") and len(part) <= 10)
    return sorted({int(part[1:]) for part in parts})


def part_owners(owners: Sequence[Facts], part: str) -> list[Facts]:
    """Return the owners of a MIG device or slot, or else those of its whole GPU that can have a slot."""
    own = [owner for owner in owners if any(overlaps(f"GPU/{part}", f"GPU/{other}") for other in owner["parts"])]
    beside = [(Kind.GPU_CONTAINER.value, True), (Kind.PROCESS.value, True)] if is_slot(f"GPU/{part}") else []
    return own or [owner for owner in owners if not owner["parts"] and (owner["kind"], owner["certain"]) not in beside]


def label(owner: Facts) -> str:
    """Return "pod default/train-0", "possibly Slurm" or "unknown (pods)"."""
    form, subject = LABELS.get(owner["kind"], ("{}", ""))
    if owner["name"] is None:
        return f"{UNKNOWN} ({subject})" if subject else f"owner {UNKNOWN}"
    text = "vfio-pci" if (owner["kind"], owner["name"]) == (Kind.VFIO.value, "") else form.format(owner["name"])
    return text if owner["certain"] else f"possibly {text}"


def labels(gpu: Facts, owners: Sequence[Facts]) -> list[str]:
    """Return the labels of a GPU's or a part's owners. Only a GPU that responds and is not sick can be "free"."""
    named = [label(owner) for owner in owners if owner["kind"] or len(owners) == 1]
    is_usable = gpu["health"] != SICK and gpu["mig_devices"] is not None
    return list(dict.fromkeys(named)) or ["free" if is_usable else "no owner"]


def health_label(gpu: Facts) -> str:
    """Return "healthy", "health unknown" or "sick (xid-79)"."""
    if gpu["health"] == SICK:
        return f"{SICK} ({', '.join(gpu['problems'])})"
    return HEALTHY if gpu["health"] == HEALTHY else f"health {UNKNOWN}"
