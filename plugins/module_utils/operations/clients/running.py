# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The running work that a reboot without a drain would end. Jobs are recognized as in maintenance."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import cached_property

from ...engine.host import Host
from ...errors import BcdError, NotKnownYet
from ...nvidia.driver import DRIVER
from ...system.kubernetes import probe as kubernetes
from ...system.kubernetes.kubelet import find_kubelet, pod_cgroups
from ...system.kubernetes.node import jobs, with_declarations
from ...system.maintenance.paused import CONTAINER, Client, Work
from ...system.slurm import daemon as slurm_daemon
from ...system.slurm import probe as slurm
from ...tenants.account import read_tenants
from ...tenants.model import HOLDS, Kind, Tenant
from ...tenants.qemu import running_domains
from ...tenants.waivers import Waivers
from . import containers, services
from .declarations import Declarations
from .jobs import ENDLESS
from .model import Selection, read_processes
from .work import find_work

USERS = (Kind.GUEST, Kind.POD, Kind.GPU_CONTAINER, Kind.PROCESS)
ALL_WORKLOADS = Selection(workloads=True)


def find_running_work(host: Host) -> list[str]:
    """Return a name for each job, hold's workload, guest, and pod that has a GPU or is a job.

    Servers that the boot starts again are left out. A source that cannot be read counts as work.
    """
    return _Search(host).run()


class _Search:
    """One reading of a host. Programs are named once, by the first source that has one of their processes."""

    def __init__(self, host: Host) -> None:
        self.host = host
        self.named_pids: set[int] = set()

    def run(self) -> list[str]:
        sources: dict[str, Callable[[], Iterator[str]]] = {
            "virtual machines": self._guests,
            "Slurm jobs": self._slurm_jobs,
            "pods": self._job_pods,
            "programs": self._programs,
            "GPU workloads": self._gpu_jobs,
            "GPU users": self._gpu_users,
        }
        found: list[str] = []
        for subject, source in sources.items():
            try:
                found += source()
            except BcdError as error:
                found.append(f"any {subject}, which cannot be listed ({error.cause.removesuffix('.')})")
            except NotKnownYet as unknown:
                found.append(f"any {subject}, which are known after {unknown.after}")
        return list(dict.fromkeys(found))

    def _is_new(self, pids: Sequence[int]) -> bool:
        is_new = self.named_pids.isdisjoint(pids)
        self.named_pids.update(pids)
        return is_new

    def _guests(self) -> Iterator[str]:
        for domain in running_domains(self.host):
            self.named_pids.add(domain.pid)
            yield f"virtual machine {domain.names[0]}"

    def _slurm_jobs(self) -> Iterator[str]:
        if not slurm.has_slurmd(self.host):
            return
        names = tuple(slurm_daemon.read_processes(self.host).jobs)
        try:
            node = slurm.read_node(self.host, slurm.find_clients(self.host))
        except BcdError:  # a new node may not be in the cluster yet, and a running job has a slurmstepd
            node = None
        if node and node.busy:
            names = node.jobs or ("(hidden)",)
        yield from (f"Slurm job {name}" for name in names)

    def _job_pods(self) -> Iterator[str]:
        try:
            member = kubernetes.find_cluster(self.host, find_kubelet(self.host))
            pods = kubernetes.pods(self.host, member) if member else ()
        except BcdError:
            if pod_cgroups(self.host):
                raise
            return
        yield from (f"pod {pod.name}" for pod in jobs(with_declarations(pods, (), ())))

    @cached_property
    def _work(self) -> list[Work]:
        return find_work(self.host, Declarations())

    def _programs(self) -> Iterator[str]:
        """Yield the declared jobs, the training runs and the running notebook cells, with or without a GPU."""
        for work in self._work:
            if work.job and self._is_new(work.pids):
                yield work.name

    @cached_property
    def _clients(self) -> list[Client]:
        if not self.host.exists(DRIVER):
            return []
        processes = read_processes(self.host)
        found = containers.find_containers(self.host, processes, ALL_WORKLOADS)
        attached = containers.with_attached(self.host, processes, found, Declarations())
        return [*services.find_services(self.host, processes, ALL_WORKLOADS, attached), *found]

    def _gpu_jobs(self) -> Iterator[str]:
        for client in self._clients:
            if client.job and self._is_new(client.pids):
                yield f"{client.job} in {client.kind} {client.name}"

    def _gpu_users(self) -> Iterator[str]:
        """Yield the pods and guests with a GPU, the users of a held one, and the programs that are no known server."""
        tenants = read_tenants(self.host, kinds=(*HOLDS, *USERS), waivers=Waivers.NONE)
        holds = [tenant for tenant in tenants if tenant.kind in HOLDS]
        for user in tenants:
            if user.kind not in USERS or user.pid in self.named_pids:
                continue
            if user.unreadable:
                if user.kind is not Kind.POD or pod_cgroups(self.host):
                    yield f"any work, because {user.description}"
            elif user.kind is Kind.POD:
                yield f"pod {user.name}"
            elif user.kind is Kind.GUEST:
                yield f"virtual machine {user.name}"
            elif hold := next((hold for hold in holds if _shares_device(hold, user)), None):
                yield f"the workload of hold {hold.name}"
            elif user.kind is Kind.PROCESS and user.pid not in self._server_pids:
                yield f"process {user.name}"

    @cached_property
    def _server_pids(self) -> set[int]:
        """The processes of the GPU servers that the boot starts again."""
        endless = {it.id for it in containers.running_containers(self.host) if it.restart_policy in ENDLESS}
        servers = [it for it in self._clients if it.pauses and (it.kind != CONTAINER or it.id in endless)]
        not_enabled = {pid for work in self._work if work.outlasts_pause for pid in work.pids}
        return {pid for server in servers for pid in server.pids} - not_enabled


def _shares_device(hold: Tenant, user: Tenant) -> bool:
    return user.devices is None or hold.has_any(user.devices)
