# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the processes on the GPUs: those that nvidia-smi lists, and those with device nodes open."""

from __future__ import annotations

import re
from typing import NamedTuple

from ..engine.host import Host
from ..errors import StepFailed, Unreadable
from ..formats.pci_address import normalize_pci_address
from ..system.processes import DELETED_SUFFIX, list_pids, program_name
from .driver import DRIVER, driver_gpus
from .gpu import Gpu, ListedGpu, parent_gpu
from .smi.client import ComputeApp, compute_apps, listed_gpus

CAPABILITY = re.compile(r"^DeviceFileMinor:\s*(\d+)\s*$", re.MULTILINE)


class Holder(NamedTuple):
    """A process that has a device node open."""

    pid: int
    program: str  # "nvidia-persistenced"


def device_holders(host: Host, prefix: str | tuple[str, ...] = "/dev/nvidia") -> dict[str, tuple[Holder, ...]]:
    """Return the processes that have each device node with the prefix open, by path.

    Raise Unreadable, or NotKnownYet in check mode, if this account cannot see the open files of other accounts.
    """
    by_node: dict[str, dict[int, Holder]] = {}
    for pid in list_pids(host):
        opened = _open_files(host, pid)
        # Reloading the driver deletes and recreates the nodes.
        for node in {path.removesuffix(DELETED_SUFFIX) for path in opened if path.startswith(prefix)}:
            by_node.setdefault(node, {})[pid] = Holder(pid, program_name(host, pid))
    return {node: tuple(holders[pid] for pid in sorted(holders)) for node, holders in sorted(by_node.items())}


def _open_files(host: Host, pid: int) -> frozenset[str]:
    try:
        return host.links_in(f"/proc/{pid}/fd")
    except Unreadable as error:
        if host.uid() != 0:
            raise
        raise StepFailed(
            f"{error.message} To find the processes that use the GPUs, run as root on the host, not in a container."
        ) from None


def gpu_nodes(host: Host, gpus: tuple[Gpu, ...]) -> dict[str, tuple[str, ...]]:
    """Return each GPU's device nodes by UUID, including those of its MIG instances.

    The minor number is not the index: the driver reports it by PCI address. If it does not, the tuple is empty, and
    any node may belong to that GPU.
    """
    minors = {gpu.pci: gpu.minor for gpu in driver_gpus(host)}
    nodes = {}
    for gpu in gpus:
        minor = minors.get(normalize_pci_address(gpu.pci) or gpu.pci)
        nodes[gpu.uuid] = () if minor is None else (f"/dev/nvidia{minor}", *mig_nodes(host, minor))
    return nodes


def mig_nodes(host: Host, minor: int, only: str = "") -> tuple[str, ...]:
    """Return the nodes of a GPU's MIG instances, such as /dev/nvidia-caps/nvidia-cap12, or `only` of "gi3"."""
    top = f"{DRIVER}/capabilities/gpu{minor}/mig"
    nodes = []
    for gi in (only,) if only else host.names(top):
        for path in (f"{top}/{gi}", *(f"{top}/{gi}/{ci}" for ci in host.names(f"{top}/{gi}") if ci.startswith("ci"))):
            match = CAPABILITY.search(host.read(f"{path}/access") or "")
            if match:
                nodes.append(f"/dev/nvidia-caps/nvidia-cap{match.group(1)}")
    return tuple(nodes)


def _try_list_gpus(host: Host) -> tuple[ListedGpu, ...]:
    """Return the GPUs and their MIG devices, or nothing if the listing fails. MIG UUIDs then claim every GPU."""
    try:
        return listed_gpus(host)
    except StepFailed:
        return ()


def compute_apps_by_gpu(host: Host, gpus: tuple[Gpu, ...]) -> dict[str, tuple[tuple[ComputeApp, ...], str]]:
    """Return each GPU's compute processes and query error, by UUID. One failed GPU does not hide the others.

    A process reported under a MIG UUID counts for that device's GPU, or for every GPU if the UUID is not listed.
    """
    try:
        apps = compute_apps(host)
    except StepFailed:
        return {gpu.uuid: _apps_of_one_gpu(host, gpu) for gpu in gpus}
    listed = _try_list_gpus(host) if any(app.gpu_uuid.startswith("MIG-") for app in apps) else ()
    parents = {device.uuid: gpu.uuid for gpu in listed for device in gpu.devices}
    by_app = [(app, (parent_gpu(parents.get(app.gpu_uuid, app.gpu_uuid)) or "").lower()) for app in apps]
    return {gpu.uuid: (tuple(app for app, where in by_app if where in ("", gpu.uuid.lower())), "") for gpu in gpus}


def _apps_of_one_gpu(host: Host, gpu: Gpu) -> tuple[tuple[ComputeApp, ...], str]:
    try:
        return compute_apps(host, gpu.selector), ""
    except StepFailed as error:
        return (), error.message
