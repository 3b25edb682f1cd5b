# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Name what a reboot without a drain would end, for `reboot_now`."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from typing import TypeVar

from ...engine.host import Host
from ...errors import BcdError, NotKnownYet
from ...system.kubernetes import probe as kubernetes
from ...system.kubernetes.kubelet import find_kubelet, pod_cgroups
from ...system.kubernetes.node import jobs, with_declarations
from ...system.maintenance.declarations import Declarations
from ...system.maintenance.paused import CONTAINER, Client, Work
from ...system.slurm import daemon as slurm_daemon
from ...system.slurm import probe as slurm
from ...system.systemd.boot import starts_at_boot
from ...tenants.account import read_tenants
from ...tenants.model import Kind, Tenant
from ...tenants.reboot import find_ended, includes
from ...tenants.waivers import Waivers
from .bystanders import find_running
from .guests import find_guests
from .model import Selection
from .pause import find_clients
from .pod_work import find_pod_work
from .work import WorkSurvey

USERS = (Kind.GUEST, Kind.POD, Kind.GPU_CONTAINER, Kind.PROCESS, Kind.CLIENT)
Item = TypeVar("Item")


def find_running_work(host: Host, declarations: Declarations, ignore_lost: Collection[str]) -> list[str]:
    """Return a name for each job, guest, mount and user of a GPU. A source that cannot be read counts as work."""
    unknown: list[str] = []

    def read(subject: str, source: Callable[[], Iterable[Item]]) -> list[Item]:
        try:
            return list(source())
        except BcdError as error:
            unknown.append(f"any {subject}, which cannot be listed ({error.cause.removesuffix('.')})")
        except NotKnownYet as error:
            unknown.append(f"any {subject}, which are known after {error.after}")
        return []

    guests = read("virtual machines", lambda: find_guests(host))
    work = read("programs", lambda: WorkSurvey(host, declarations).find_work(samples=True))
    selection = Selection(pods=False, workloads=True, declarations=declarations)
    clients = read("GPU workloads", lambda: find_clients(host, selection))
    restarted = read("GPU workloads", lambda: _restarted(host, clients, declarations))
    tenants = read("GPU users", lambda: read_tenants(host, kinds=USERS, waivers=Waivers.NONE))
    scheduled = read("Slurm jobs", lambda: _slurm_jobs(host)) + read("pods", lambda: _job_pods(host, declarations))

    ended = find_ended(work, guests, tenants, restarted=restarted, declarations=declarations, ignore_lost=ignore_lost)
    named = {pid for job in ended.jobs for pid in job.pids}
    placed = {guest.pid for guest in guests}.union(*(it.pids for it in work))
    users = [*ended.gpu_users, *(it for it in tenants if it.kind is Kind.GUEST and it.pid not in placed)]
    names = [
        *(f"virtual machine {guest.name}" for guest in ended.guests),
        *(f"virtual machine {guest.name}, which has no autostart" for guest in ended.stranded_guests),
        *scheduled,
        *map(_describe_job, ended.jobs),
        *(f"{mount.name}, {mount.why}" for mount in ended.mounts),
        *_name_users(host, [user for user in users if user.pid not in named], clients),
    ]
    return list(dict.fromkeys((*names, *unknown)))


def _describe_job(job: Work) -> str:
    advice = f"if it is a server, add {job.server} to bcd_maintenance_servers" if job.server else ""
    remarks = "; ".join(filter(None, (job.evidence, advice)))
    return f"{job.job} ({remarks})" if remarks else job.job


def _restarted(host: Host, clients: Sequence[Client], declarations: Declarations) -> Iterator[Client]:
    """Yield the GPU servers that the boot starts again, and the idle ones, which lose nothing."""
    at_boot = {it.id for it in find_running(host, declarations) if it.starts_at_boot} if clients else ()
    for client in clients:
        returns = client.id in at_boot if client.kind == CONTAINER else starts_at_boot(host, client.name)
        if client.pauses and (returns or not client.uses_cuda):
            yield client


def _slurm_jobs(host: Host) -> list[str]:
    if not slurm.has_slurmd(host):
        return []
    names = tuple(slurm_daemon.read_processes(host).jobs)
    try:
        node = slurm.read_node(host, slurm.find_clients(host))
    except BcdError:  # a new node may not be in the cluster yet, and a running job has a slurmstepd
        node = None
    if node and node.busy:
        names = node.jobs or ("(hidden)",)
    return [f"Slurm job {name}" for name in names]


def _job_pods(host: Host, declarations: Declarations) -> list[str]:
    try:
        member = kubernetes.find_cluster(host, find_kubelet(host))
        pods = kubernetes.pods(host, member) if member else ()
    except BcdError:
        if pod_cgroups(host):
            raise
        return []
    names = [f"pod {pod.name}" for pod in jobs(with_declarations(pods, *declarations))]
    return [*names, *map(_describe_job, find_pod_work(host, pods, declarations, samples=True).values())]


def _name_users(host: Host, users: Sequence[Tenant], clients: Sequence[Client]) -> Iterator[str]:
    for user in users:
        client = next((client for client in clients if includes(client, user)), None)
        if user.unreadable:
            if user.kind is not Kind.POD or pod_cgroups(host):
                yield f"any work, because {user.description}"
        elif client:
            programs = (other.program for other in users if other.program and includes(client, other))
            yield f"{client.job or next(programs, 'a program')} in {client.kind} {client.name}"
        else:
            nouns = {Kind.POD: "pod", Kind.GUEST: "virtual machine", Kind.GPU_CONTAINER: "container"}
            yield f"{nouns.get(user.kind, 'process')} {user.name}"
