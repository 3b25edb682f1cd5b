# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Containers that were given a GPU, as tenants. An idle one, such as a notebook's, has no device node open."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from ..engine.host import Host
from ..errors import BcdError, NotKnownYet
from ..nvidia.clients import is_service_program
from ..nvidia.containers import Container, find_containers
from ..nvidia.driver import DRIVER
from ..system.kubernetes import probe as kubernetes
from ..system.kubernetes.kubelet import find_kubelet
from ..system.kubernetes.node import Pod
from ..system.processes import program_name, read_cgroup
from .container_names import ContainerNames
from .model import Kind, Tenant
from .survey import Survey

INITS = ("catatonit", "docker-init", "dumb-init", "podman-init", "tini", "tini-static")  # they only reap


def gpu_containers(survey: Survey) -> Iterator[Tenant]:
    """Yield the containers, except NVIDIA's own monitors and the pods that a drain leaves on the node."""
    host = survey.host
    containers = find_containers(host) if host.exists(DRIVER) else ()
    names = ContainerNames(host)
    tenants = [tenant for container in containers if (tenant := _tenant(survey, container, names))]
    pods = read_pods(host) if any(tenant.pod for tenant in tenants) else {}
    for tenant in tenants:
        if not (pod := pods.get(tenant.pod)):
            yield tenant
        elif not pod.belongs_to_node:
            yield tenant._replace(description=f"container {tenant.name} of pod {pod.name} has a GPU")


def _tenant(survey: Survey, container: Container, names: ContainerNames) -> Tenant | None:
    host = survey.host
    pid = container.pids[0]
    if container.sees_all and not container.has_libraries:
        return None
    devices = None if container.sees_all and not container.nodes else survey.devices_of(container.nodes)
    program = "" if devices == () else workload_program(host, container)
    if not program:
        return None
    short_id = read_cgroup(host, pid).container
    return Tenant(
        Kind.GPU_CONTAINER,
        f"{short_id or f'of process {pid}'} ({program})",
        devices,
        f"container {names.of_process(pid, program)} has a GPU",
        program=program,
        pod=survey.pod_of(int(pid)),
        container=short_id,
    )


def workload_program(host: Host, container: Container) -> str:
    """Return the first of the container's programs that is no monitor, or "" if it only monitors."""
    programs = (program_name(host, pid) for pid in container.pids)
    return next((name for name in programs if name not in INITS and not is_service_program(name)), "")


def read_pods(host: Host) -> dict[str, Pod]:
    """Return the Node's pods by the UID in their cgroups. If the API server does not respond, every pod counts."""
    with suppress(BcdError, NotKnownYet):
        if member := kubernetes.read_cluster(host, find_kubelet(host)):
            return {pod.static_uid or pod.uid: pod for pod in kubernetes.pods(host, member)}
    return {}
