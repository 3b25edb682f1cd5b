# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find a hold's workload, which keeps it from being released or edited, and whatever else keeps it from being idle.

A container that merely has the same GPU is neither, whether it has another slot or every GPU of the host.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import cached_property

from ..engine.host import Host
from ..errors import StepFailed, Unreadable
from ..formats.text import join_first
from ..nvidia.containers import find_containers
from ..nvidia.gpu import is_slot
from ..nvidia.gpu_users import device_holders
from ..system import docker
from ..system.maintenance.paused import HOLD, IN_USE, read_pause
from ..system.processes import program_name
from ..tenants.account import read_tenants
from ..tenants.container_names import ContainerNames
from ..tenants.gpu_requests import HOLD_VARIABLE
from ..tenants.model import Kind, Tenant, describe
from .assignment import KUBERNETES
from .cdi_spec import cdi_name
from .kubernetes_releases import pod_users
from .slices import slice_name
from .state import Held, Slice


class Users:
    """Reads each source at most once, for any number of holds. The methods raise if a source cannot be read."""

    def __init__(self, host: Host, slices: Mapping[str, Slice]) -> None:
        self._host = host
        self._slices = slices

    def describe_workload(self, held: Held) -> str:
        """Return a clause on the hold's running workload, or ""."""
        if held.binding == KUBERNETES:
            pods = pod_users(self._host, tuple(device.id for device in held.devices))
            return join_first(dict.fromkeys(filter(None, pods.values())), 3, "; ")
        if names := list(self._container_names(held)):
            return join_first((f"container {name} is running" for name in names), 3, "; ")
        if self._slices.get(held.allocation, Slice()).populated:
            return f"{slice_name(held.allocation)} has processes"
        if pids := self._openers.get(held.allocation):
            return join_first((f"process {pid} ({program_name(self._host, pid)}) is running" for pid in pids), 3, "; ")
        return ""

    def describe_use(self, held: Held) -> str:
        """Return a clause on why the hold is not idle, or ""."""
        if workload := self.describe_workload(held):
            return workload
        if held.allocation in self._paused:
            return "maintenance has paused its workload"
        return describe(process for process in self._processes if self._computes_on(process, held))

    def _computes_on(self, process: Tenant, held: Held) -> bool:
        """Return whether the process computes on the hold's devices. Only its variable tells on which slot."""
        if process.has_any(device.id for device in held.devices if not is_slot(device.id)):
            return True
        if not process.has_any(device.id for device in held.devices):
            return False
        return process.unreadable or hold_of(self._host, process.pid) == held.allocation

    def _container_names(self, held: Held) -> Iterator[str]:
        """Docker records a container's CDI devices. Any container has the hold's variable, from its spec or file."""
        devices = {cdi_name(name) for name in (held.allocation, *(device.id for device in held.devices))}
        if requesting := [it.name for it in self._of_docker.values() if devices.intersection(it.devices)]:
            yield from requesting
            return
        for pid, variables in self._variables.items():
            if variables.get(HOLD_VARIABLE) == held.allocation:
                yield ContainerNames(self._host).of_process(pid, program_name(self._host, pid))
        if not all(self._variables.values()):  # a server that sets its process title overwrites them
            own = [device.id for device in held.devices if not is_slot(device.id)]
            for tenant in self._containers:
                if tenant.devices and tenant.container not in self._of_docker and _has_only(tenant.devices, own):
                    yield tenant.name

    @cached_property
    def _of_docker(self) -> dict[str, docker.Container]:
        return {
            container.id[:12]: container for container in docker.read_containers(self._host) if container.is_running
        }

    @cached_property
    def _variables(self) -> dict[str, dict[str, str]]:
        """The variables of each container with a GPU, by its first process."""
        return {it.pids[0]: _read_variables(self._host, it.pids) for it in find_containers(self._host)}

    @cached_property
    def _openers(self) -> dict[str, list[int]]:
        """By allocation: the processes that have its env file and a GPU open. This never calls the driver."""
        found: dict[str, list[int]] = {}
        with suppress(StepFailed):  # a release does not need every process's files
            for pid in sorted({holder.pid for holders in device_holders(self._host).values() for holder in holders}):
                found.setdefault(hold_of(self._host, pid), []).append(pid)
        return found

    @cached_property
    def _containers(self) -> tuple[Tenant, ...]:
        return read_tenants(self._host, kinds=(Kind.GPU_CONTAINER,))

    @cached_property
    def _processes(self) -> tuple[Tenant, ...]:
        return read_tenants(self._host, kinds=(Kind.PROCESS,))

    @cached_property
    def _paused(self) -> set[str]:
        return {entry.name for entry in read_pause(self._host).of_kind(HOLD) if entry.setting == IN_USE}


def _has_only(devices: Iterable[str], own: list[str]) -> bool:
    """A container with a MIG device also has the nodes of its GPU and its GPU instance."""
    return all(any(f"{atom}/".startswith(f"{device}/") for atom in own) for device in devices)


def hold_of(host: Host, pid: int) -> str:
    """Return the allocation whose CDI spec or env file the process has, or ""."""
    return _read_variables(host, [str(pid)]).get(HOLD_VARIABLE, "")


def _read_variables(host: Host, pids: Iterable[str]) -> dict[str, str]:
    """Return the variables that tell how a container got its GPUs, from the first process that has them."""
    for pid in pids:
        with suppress(Unreadable):  # it is exiting
            entries = (entry.partition("=") for entry in (host.read(f"/proc/{pid}/environ") or "").split("\0"))
            variables = {
                name: value for name, _equals, value in entries if name in (HOLD_VARIABLE, docker.VISIBLE_DEVICES)
            }
            if variables:
                return variables
    return {}
