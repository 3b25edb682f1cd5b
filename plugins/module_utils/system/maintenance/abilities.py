# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a host can do, as maintenance records it before a change, and the comparison of two such records."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from ...engine.unit_names import FABRIC_MANAGER, GPU_SETTINGS, K8S_JOIN, MIG_LAYOUT, VFIO

DEVICES, FABRIC, RESOURCES, SLURM, HOLDS, CLIENTS, UNITS, MOUNTS, RDMA, GUESTS, SERVERS, SPEED = KINDS = (
    "devices",
    "fabric",
    "resources",
    "slurm",
    "holds",
    "clients",
    "units",
    "mounts",
    "rdma",
    "guests",
    "servers",
    "speed",
)
STOPPED_BY = {
    "service nvidia-persistenced.service": GPU_SETTINGS,
    "service nvidia-fabricmanager.service": FABRIC_MANAGER,
}
CHECK_PLUGIN = "Check the pod of the device plugin or DRA driver on this Node."
SPEED_UNITS = {"memory": "GB/s", "arithmetic": "GFLOPS"}
Speeds = Mapping[str, Mapping[str, int]]  # of the CUDA test: by device, and by those names
SHAPE = {
    **dict.fromkeys(("gpus", "passed_through", "joined"), int),
    **{name: {str: int} for name in ("mig", "node", "kubelet", "dra", "slurm")},
    "offered": {str: bool},
    "clients": [str],
    "mounts": ({str: bool}, None),
    "active_ports": ({str: str}, None),
    "inactive_ports": ([str], None),
    "control": ([str], None),
    "rates": ({str: int}, None),
    "lanes": ({str: int}, None),
    "slowdowns": ({str: str}, None),
}


class Abilities(NamedTuple):
    """The resources of bcd's own plugin are left out, because they follow the holds."""

    gpus: int = 0  # of the driver
    passed_through: int = 0  # GPUs on vfio-pci
    joined: int = 0  # GPUs in the NVLink fabric
    mig: Mapping[str, int] = {}  # MIG devices by profile
    node: Mapping[str, int] = {}  # the allocatable GPU resources of a Ready Node
    kubelet: Mapping[str, int] = {}  # the same in the kubelet, which is seconds ahead of the Node
    dra: Mapping[str, int] = {}  # published devices by running driver
    offered: Mapping[str, bool] = {}  # for each GPU that has a CUDA device: whether pods are offered all, by UUID
    slurm: Mapping[str, int] = {}  # GPUs by GRES name
    clients: Sequence[str] = ()  # those that have a GPU open and start by themselves
    running: Sequence[str] = ()  # those, and all other services and containers: a server may open its GPU on demand
    failed: Sequence[str] = ()  # the clients of the baseline that nothing will start again
    mounts: Mapping[str, bool] | None = None  # whether each needed mount point is mounted. None if unknown
    active_ports: Mapping[str, str] = {}  # the names of RDMA ports, by adapter and number
    inactive_ports: Sequence[str] = ()
    rates: Mapping[str, int] = {}  # of the active ports, in Gb/s
    lanes: Mapping[str, int] = {}  # of each GPU's PCIe link, by UUID
    slowdowns: Mapping[str, str] = {}  # for each GPU: the description of its hardware slowdown, or ""
    control: Sequence[str] = ()  # the programs of a control node
    is_worker: bool = True  # false only if the host is known to be in no cluster
    errors: Sequence[str] = ()  # of the sources that could not be read, and count as empty

    def record(self) -> dict[str, Any]:
        """Return the fields that a later comparison needs."""
        return {name: getattr(self, name) for name in SHAPE}


class Loss(NamedTuple):
    """Something that a host could do, and no longer can. `kind` is one of KINDS."""

    kind: str
    message: str
    fix: str = ""
    is_final: bool = False  # no wait ends it


def to_abilities(fields: Mapping[str, Any] | None) -> Abilities:
    """Return the abilities in a fact or a record. The records of release 1.1.0 have none."""
    fields = fields or {}
    return Abilities(**{name: fields[name] for name in Abilities._fields if fields.get(name) is not None})


def find_losses(before: Abilities, after: Abilities, units: Collection[str] = ()) -> Iterator[Loss]:
    """Yield what the host has lost, except what a change of these `units` intends."""
    yield from lost_mounts_and_ports(before, after)
    for program in before.control:
        if program not in after.control:
            yield Loss(
                CLIENTS, f"{program} ran on this control node before, and is down now.", f"Check {program}'s log."
            )
    yield from _slower_gpus(before, after)
    has_moved = VFIO in units and after.passed_through != before.passed_through
    has_new_devices = has_moved or (MIG_LAYOUT in units and _layout(after) != _layout(before))
    # libvirt moves a GPU to vfio-pci and back with its guest, so only the sum lasts.
    had, has = ({"GPU(s)": side.gpus + side.passed_through} for side in (before, after))
    yield from _fewer(DEVICES, "The host has", had, has, "Check that the driver is loaded, and the kernel log.")
    if has_moved and not after.gpus:
        return
    if not has_new_devices:
        advice = "MIG devices outlast a reboot only with the unit mig-layout or a service of your own."
        yield from _fewer(DEVICES, "The MIG layout has", before.mig, after.mig, advice)
        advice = "Check Fabric Manager's log."
        yield from _fewer(FABRIC, "The NVLink fabric has", {"GPU(s)": before.joined}, {"GPU(s)": after.joined}, advice)
        yield from _fewer(SLURM, "Slurm has", before.slurm, after.slurm, "Check journalctl -u slurmd.")
    has_left = K8S_JOIN in units and not after.is_worker
    if has_new_devices and not has_left:
        yield from _unoffered_devices(before, after)
    elif not has_left:
        yield from _lost_resources(before, after)
    for client in before.clients:
        is_intended = STOPPED_BY.get(client) in units or (has_left and client.startswith("pod "))
        if client not in after.running and not is_intended:
            message = f"The {client} ran on the GPUs before, and does not now."
            yield Loss(CLIENTS, message, f"Check the log of the {client}.", is_final=client in after.failed)


def lost_mounts_and_ports(before: Abilities, after: Abilities) -> Iterator[Loss]:
    """Yield the losses that no unit intends."""
    if points := lost_mounts(before, after.mounts):
        names = ", ".join(points)
        yield Loss(MOUNTS, f"{names} {'are' if points[1:] else 'is'} no longer mounted.", f"Mount {names}.")
    if ports := _lost_ports(before, after):
        advice = "Check their driver, their links and the subnet manager."
        yield Loss(RDMA, f"RDMA ports are no longer active: {', '.join(ports)}.", advice)
    for port, had in before.rates.items():
        if after.rates.get(port, had) < had:
            message = f"RDMA port {after.active_ports[port]} ran at {had} Gb/s, and now runs at {after.rates[port]}."
            yield Loss(RDMA, message, "Check its cable, its transceivers and its switch port.")


def _slower_gpus(before: Abilities, after: Abilities) -> Iterator[Loss]:
    for gpu, had in before.lanes.items():
        if after.lanes.get(gpu, had) < had:
            message = f"{gpu} had {had} PCIe lanes, and now has {after.lanes[gpu]}."
            yield Loss(SPEED, message, "Power the host off and on. If the link stays narrow, reseat the GPU.")
    for gpu, slowdown in after.slowdowns.items():
        if slowdown and before.slowdowns.get(gpu) == "":
            message = f"{gpu} had no slowdown, and now has one that lasts. {slowdown}"
            yield Loss(SPEED, message, "Check the host's fans and power supplies.")


def slower_tests(before: Speeds, after: Speeds) -> Iterator[Loss]:
    """Yield each device that has lost half of its speed. Heat and the host's other work explain less than that."""
    for device, speeds in after.items():
        for name, speed in speeds.items():
            if 2 * speed < (had := before.get(device, {}).get(name, 0)):
                message = f"The {name} of {device} reached {had} {SPEED_UNITS[name]}, and now reaches {speed}."
                yield Loss(SPEED, message, "Check its clocks and its power limit with nvidia-smi -q.")


def lost_mounts(before: Abilities, mounts: Mapping[str, bool] | None) -> list[str]:
    """Return the mount points that were mounted and are not, unless the site has removed them from the boot."""
    had = [point for point, was_mounted in (before.mounts or {}).items() if was_mounted]
    return had if mounts is None else [point for point in had if mounts.get(point) is False]


def _lost_ports(before: Abilities, after: Abilities) -> list[str]:
    lost = before.active_ports.keys() - after.active_ports.keys()
    vanished = lost.difference(after.inactive_ports)
    appeared = after.active_ports.keys() - {*before.active_ports, *before.inactive_ports}
    if len(appeared) >= len(vanished):  # a boot can renumber the PCI bus
        lost -= vanished
    return sorted(before.active_ports[port] for port in lost)


def _layout(abilities: Abilities) -> tuple[Mapping[str, int], int]:
    return abilities.mig, len(abilities.offered)


def _fewer(kind: str, subject: str, before: Mapping[str, int], after: Mapping[str, int], advice: str) -> list[Loss]:
    lost = [f"{after.get(name, 0)} of its {had} {name}" for name, had in before.items() if after.get(name, 0) < had]
    if not lost:
        return []
    return [Loss(kind, f"{subject} {', and '.join(lost)}.", advice)]


def _lost_resources(before: Abilities, after: Abilities) -> Iterator[Loss]:
    on_node = _fewer(RESOURCES, "The Node offers", before.node, after.node, CHECK_PLUGIN)
    yield from on_node or _fewer(RESOURCES, "The kubelet has", before.kubelet, after.kubelet, CHECK_PLUGIN)
    yield from _fewer(RESOURCES, "DRA offers", before.dra, after.dra, CHECK_PLUGIN)


def _unoffered_devices(before: Abilities, after: Abilities) -> Iterator[Loss]:
    """The plugin chooses the names and counts of new devices, so check that it offers them at all."""
    missing = [gpu for gpu, is_offered in after.offered.items() if before.offered.get(gpu) and not is_offered]
    sources = ((before.node, after.node), (before.kubelet, after.kubelet), (before.dra, after.dra))
    if missing:
        yield Loss(RESOURCES, f"Pods are not offered the new devices of {', '.join(missing)}.", CHECK_PLUGIN)
    elif after.offered and any(had and not has for had, has in sources):
        yield Loss(RESOURCES, "The Node no longer offers any GPU.", CHECK_PLUGIN)
    elif before.node:
        yield from _fewer(RESOURCES, "The Node offers", after.kubelet, after.node, "Check the kubelet log.")
