# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the running work of a hold, which keeps it from being released or edited.

A container that merely has the same GPU is none, whether it has another slot or every GPU of the host.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress

from ..engine.host import Host
from ..engine.predicted_host import deferred
from ..errors import Unreadable
from ..formats.text import join_first
from ..nvidia.containers import find_containers
from ..nvidia.gpu import is_slot
from ..system import docker
from ..system.processes import program_name
from ..tenants.account import read_tenants
from ..tenants.container_names import ContainerNames
from ..tenants.gpu_requests import HOLD_VARIABLE
from ..tenants.model import Kind
from .assignment import KUBERNETES
from .cdi_spec import cdi_name
from .kubernetes_releases import pod_users
from .slices import slice_name
from .state import Held, Slice


def read_users(host: Host, holds: Iterable[Held], slices: Mapping[str, Slice]) -> dict[str, str]:
    """Describe each hold's running work, by allocation: "" for none, and an Unknown if that cannot be read."""
    return {held.allocation: deferred(_describe_users, host, held, slices) for held in holds}


def _describe_users(host: Host, held: Held, slices: Mapping[str, Slice]) -> str:
    if held.binding == KUBERNETES:
        pods = pod_users(host, tuple(device.id for device in held.devices))
        return join_first(dict.fromkeys(filter(None, pods.values())), 3, "; ")
    if names := list(_container_names(host, held)):
        return join_first((f"container {name} is running" for name in names), 3, "; ")
    if slices.get(held.allocation, Slice()).populated:
        return f"{slice_name(held.allocation)} has processes"
    return ""


def _container_names(host: Host, held: Held) -> Iterator[str]:
    """Docker records a container's CDI devices. Any container also has the hold's variable, from its spec or file."""
    of_docker = {container.id[:12]: container for container in docker.read_containers(host) if container.is_running}
    devices = {cdi_name(device.id) for device in held.devices}
    if requesting := [container.name for container in of_docker.values() if devices.intersection(container.devices)]:
        yield from requesting
        return
    has_lost_variables = False
    for container in find_containers(host):
        variables = _read_variables(host, container.pids)
        if variables.get(HOLD_VARIABLE) == held.allocation:
            pid = container.pids[0]
            yield ContainerNames(host).of_process(pid, program_name(host, pid))
        elif not variables:
            has_lost_variables = True
    if has_lost_variables:  # a server that sets its process title overwrites them, so go by its devices
        own = [device.id for device in held.devices if not is_slot(device.id)]
        for tenant in read_tenants(host, kinds=(Kind.GPU_CONTAINER,)):
            if tenant.devices and tenant.container not in of_docker and _has_only(tenant.devices, own):
                yield tenant.name


def _has_only(devices: Iterable[str], own: list[str]) -> bool:
    """A container with a MIG device also has the nodes of its GPU and its GPU instance."""
    return all(any(f"{atom}/".startswith(f"{device}/") for atom in own) for device in devices)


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
