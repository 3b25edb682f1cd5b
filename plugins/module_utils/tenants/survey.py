# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The queries that the sources of tenants share, so that one account reads /proc and nvidia-smi once."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from typing import NamedTuple

from ..engine.host import Host
from ..engine.lease import read_lease
from ..engine.predicted_host import deferred
from ..engine.state_format import UNVERIFIED_RECORD
from ..errors import BcdError
from ..nvidia.driver import DRIVER, DriverGpu, driver_gpus
from ..nvidia.gpu import mig_atom
from ..nvidia.gpu_users import Holder, device_holders, mig_nodes
from ..nvidia.mig.probe import Tables, device_uuids
from ..nvidia.smi.client import listed_gpus
from ..system.processes import list_pids, program_name, read_cgroup
from .model import Kind
from .table import Action
from .waivers import Waivers, read_waivers

GPU_NODE = re.compile(r"/dev/nvidia\d+")
UVM_NODE = "/dev/nvidia-uvm"  # every CUDA process opens this, and an MPS client may open nothing else
CAPABILITY_NODES = "/dev/nvidia-caps/"
VFIO_NODES = "/dev/vfio/"


class Opener(NamedTuple):
    """A process with open NVIDIA device nodes. `devices` is None if the driver does not attribute a GPU's node."""

    pid: int
    program: str
    nodes: tuple[str, ...]
    devices: tuple[str, ...] | None


class Survey:
    """One reading of a host, for an action or else for a view. Each property raises the error of its query."""

    def __init__(
        self,
        host: Host,
        kinds: frozenset[Kind],
        action: Action | None,
        places: bool = True,
        waivers: Waivers | None = None,
    ) -> None:
        self.host = host
        self.kinds = kinds
        self.action = action
        self.places = places
        self._given_waivers = waivers

    @cached_property
    def waivers(self) -> Waivers:
        """The caller's waivers, or else those of a rollout that is changing the host."""
        if self._given_waivers is not None:
            return self._given_waivers
        return read_waivers(self.host)

    @cached_property
    def gpus(self) -> tuple[DriverGpu, ...]:
        """The GPUs that the NVIDIA driver has."""
        return driver_gpus(self.host)

    @cached_property
    def holders(self) -> Mapping[str, tuple[Holder, ...]]:
        """The processes that have each NVIDIA or VFIO device node open."""
        return deferred(device_holders, self.host, ("/dev/nvidia", VFIO_NODES))

    @cached_property
    def openers(self) -> tuple[Opener, ...]:
        """The processes that have a node of the NVIDIA driver open, by PID."""
        opened: dict[Holder, list[str]] = {}
        for node, holders in self.holders.items():
            if node.startswith(VFIO_NODES):
                continue
            for holder in holders:
                opened.setdefault(holder, []).append(node)
        return tuple(Opener(*holder, tuple(nodes), self.devices_of(nodes)) for holder, nodes in sorted(opened.items()))

    def devices_of(self, nodes: Sequence[str]) -> tuple[str, ...] | None:
        """Return the GPU instances among the nodes, and the other GPUs whole, or None if one is not known."""
        devices: list[str] = []
        known = set()
        for gpu in self.gpus:
            gpu_node = f"/dev/nvidia{gpu.minor}"
            known.add(gpu_node)
            instances = self._instances_among(nodes, gpu.minor)
            if instances and gpu.uuid:
                devices += [f"{gpu.uuid}/{gi}" for gi in instances]
            elif instances or gpu_node in nodes:
                devices.append(gpu.uuid or gpu.pci)
        if any(GPU_NODE.fullmatch(node) and node not in known for node in nodes):
            return None
        return tuple(devices)

    def _instances_among(self, nodes: Sequence[str], minor: int | None) -> list[str]:
        """Return the instances of one GPU, such as "gi3", that have a capability among the nodes."""
        if minor is None or not any(node.startswith(CAPABILITY_NODES) for node in nodes):
            return []
        names = self.host.names(f"{DRIVER}/capabilities/gpu{minor}/mig")
        return [gi for gi in names if not set(nodes).isdisjoint(mig_nodes(self.host, minor, gi))]

    @cached_property
    def is_cordoned(self) -> bool:
        """Whether the API server shows a cordon now. Someone else's counts only while a playbook is watching it."""
        from ..system.kubernetes import cordon  # like the sources, not for a converged pass

        with suppress(BcdError):
            is_in_turn = self.host.exists(UNVERIFIED_RECORD) and read_lease(self.host) is not None
            if is_in_turn or self.host.exists(cordon.RECORD) or self.host.exists(cordon.HEALTH_RECORD):
                state = cordon.probe(self.host, None)
                owner = cordon.cordoned_by(state.node, state.record, state.health_record)
                return is_in_turn if owner == cordon.OTHERS else owner is not None
        return False

    def pod_of(self, pid: int) -> str:
        """Return the UID of the pod that a process runs in, or "" if it runs in none."""
        return read_cgroup(self.host, pid).pod

    def place(self, device: str) -> str:
        """Return the atom id for a MIG UUID, or else its GPU. One that nvidia-smi does not list stays as it is."""
        if self.places and device.upper().startswith("MIG-"):
            return self._mig_devices.get(device.lower(), device)
        return device

    @cached_property
    def _mig_devices(self) -> dict[str, str]:
        placed: dict[str, str] = {}
        with suppress(BcdError):
            tables = Tables(self.host)
            listed = [gpu for gpu in listed_gpus(self.host) if gpu.devices]
            placed = {device.uuid.lower(): gpu.uuid for gpu in listed for device in gpu.devices}
            for gpu in listed:
                order = sorted(tables.compute_instances(gpu.index), key=lambda ci: (ci.gi, ci.id))
                for ci, uuid in zip(order, device_uuids(gpu.index, order, gpu.devices)):
                    placed[uuid.lower()] = mig_atom(gpu.uuid, ci.gi, ci.id)
        return placed

    def with_program(self, pattern: str) -> list[str]:
        """Return the PIDs of the processes whose program's name matches the pattern."""
        matches = re.compile(pattern).fullmatch
        return [pid for pid, name in self._programs.items() if matches(name)]

    @cached_property
    def _programs(self) -> dict[str, str]:
        return {str(pid): program_name(self.host, pid) for pid in list_pids(self.host)}
