# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the service, container or pod that runs a tenant, so that maintenance can tell whether a drain ends it."""

from __future__ import annotations

import re
from contextlib import suppress
from functools import cached_property

from ..engine.host import Host
from ..errors import BcdError, NotKnownYet
from ..system import docker
from ..system.kubernetes.node import Pod
from ..system.processes import Cgroup, read_cgroup
from ..system.systemd.boot import starts_at_boot
from .gpu_containers import read_pods
from .model import Tenant

# These run the programs of others, so nobody should be advised to stop them.
LAUNCHERS = re.compile(
    r"(user|sshd?|crond?|atd|(serial-)?getty|slurmd|pbs|lsfd|condor|nomad|docker|containerd|kubelet|(k3s|rke2)[\w-]*)[@.]"
)


def with_service_named(host: Host, tenant: Tenant) -> Tenant:
    """Add a process's service to its description, because systemd would restart a process that was only killed."""
    if tenant.pid and not tenant.pod:
        with suppress(BcdError, NotKnownYet):
            if service := _service_of(read_cgroup(host, tenant.pid)):
                description = tenant.description.replace(tenant.name, f"{tenant.name} of {service}", 1)
                return tenant._replace(description=description)
    return tenant


def _service_of(cgroup: Cgroup) -> str:
    return "" if LAUNCHERS.match(cgroup.service) else cgroup.service


class Origins:
    """Reads Docker's containers and the Node's pods at most once."""

    def __init__(self, host: Host) -> None:
        self.host = host

    def locate(self, tenant: Tenant) -> Tenant:
        """Return the tenant with `service`, `container` and `is_permanent`, as far as they can be read."""
        if tenant.pid or tenant.container or tenant.pod:
            with suppress(BcdError, NotKnownYet):
                return self._locate(tenant)
        return tenant

    def _locate(self, tenant: Tenant) -> Tenant:
        if tenant.pod:
            pod = self._pods.get(tenant.pod)
            return tenant._replace(container="", is_permanent=bool(pod and pod.belongs_to_node))
        if tenant.container:
            return self._in_container(tenant, tenant.container)
        cgroup = read_cgroup(self.host, tenant.pid)
        if service := _service_of(cgroup):
            return tenant._replace(service=service, is_permanent=starts_at_boot(self.host, service))
        if cgroup.container:
            return self._in_container(tenant, cgroup.container)
        return tenant

    def _in_container(self, tenant: Tenant, short_id: str) -> Tenant:
        for container in self._containers:
            if container.id.startswith(short_id):
                return tenant._replace(container=container.name, is_permanent=container.is_kept)
        return tenant._replace(container=short_id)

    @cached_property
    def _containers(self) -> tuple[docker.Container, ...]:
        return tuple(docker.read_containers(self.host))

    @cached_property
    def _pods(self) -> dict[str, Pod]:
        return read_pods(self.host)
