# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The processes from which GPU clients are recognized."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from ...engine.host import Host
from ...errors import BcdError
from ...nvidia.clients import Role, is_among, is_service_program, programs_of
from ...nvidia.containers import find_containers
from ...nvidia.smi.client import compute_apps
from ...system.maintenance.declarations import Declarations
from ...system.maintenance.paused import Client
from ...system.processes import Cgroup, list_pids, program_name, read_cgroup, read_stat
from ...tenants.gpu_containers import INITS
from ...tenants.survey import Survey

MONITORS = programs_of(Role.MONITOR, Role.AGENT)
CONMON = "conmon"  # Podman has one for each container
LINGERING = "/var/lib/systemd/linger"  # a boot starts the systemd of these users
LOOP_SECONDS = 120  # a workload that has restarted by itself within this time may be in a crash loop
CUDA_NODE = "/dev/nvidia-uvm"
CGROUP_FIELDS = ("service", "container", "pod", "manager", "login", "user_service", "scope", "is_of_slurm")


class Selection(NamedTuple):
    """The services and containers that the site has named, and whether the run may touch pods and holds.

    `workloads` adds all that can be started again, except the `spared` ones.
    """

    services: Sequence[str] = ()
    containers: Sequence[str] = ()
    pods: bool = True
    holds: bool = False
    workloads: bool = False
    spared: Sequence[str] = ()
    declarations: Declarations = Declarations()

    def covers(self, name: str) -> bool:
        """Return whether a workload may be paused although the site has not named it."""
        return self.workloads and name not in self.spared


def selection_of(servers: Sequence[str] = (), jobs: Sequence[str] = (), **fields: Any) -> Selection:
    """Return the selection in the arguments of a request."""
    return Selection(**fields, declarations=Declarations(servers, jobs))


class Process(NamedTuple):
    """A process, with the fields of its `Cgroup` and its use of GPUs."""

    pid: int
    parent: int
    session_id: int
    started: int
    program: str
    service: str = ""
    container: str = ""
    pod: str = ""
    manager: str = ""
    login: str = ""
    user_service: str = ""
    scope: str = ""
    is_of_slurm: bool = False
    has_gpu: bool = False
    has_node_open: bool = False
    computes: bool = False
    uses_cuda: bool = False  # also known while nvidia-smi fails

    @property
    def is_scheduled(self) -> bool:
        """Whether it belongs to a scheduler, which a drain empties."""
        return bool(self.pod or self.is_of_slurm)


class WorkloadStatus(NamedTuple):
    """How a service or container is doing. One that has finished or was removed has the defaults."""

    is_running: bool = False  # or waits for its restart
    has_crashed: bool = False
    run: str = ""  # differs after each start, and is empty while it is down
    age: float = 0  # the seconds since that start
    restarts: int = 0
    is_healthy: bool | None = None  # None without a health check
    health_delay: float = 0
    logs: str = ""  # the command that shows them
    is_starting: bool = False  # systemd has queued or begun its start
    has_failed: bool = False  # it has crashed, and neither systemd nor Docker will start it again

    @property
    def is_stable(self) -> bool:
        """Whether it is up, and in no crash loop."""
        return bool(self.run) and (bool(self.is_healthy) or not self.restarts or self.age >= LOOP_SECONDS)


def client_of(kind: str, name: str, members: Sequence[Process]) -> Client:
    """Return a client that consists of these processes."""
    containers = sorted({process.container for process in members if process.container})
    pids = [process.pid for process in members]
    uses_cuda = any(process.uses_cuda for process in members)
    return Client(kind, name, pids=pids, containers=containers, computes=computes(members), uses_cuda=uses_cuda)


def read_processes(host: Host) -> list[Process]:
    """Return all processes. Raises BcdError."""
    survey = Survey(host, frozenset(), None)
    computing: set[int] = set()
    with suppress(BcdError):  # after a driver update, a known monitor is still a monitor
        computing = {app.pid for app in compute_apps(host)}
    openers = {opener.pid for opener in survey.openers}
    with_cuda = computing | {opener.pid for opener in survey.openers if CUDA_NODE in opener.nodes}
    with_gpu = computing | openers
    for container in find_containers(host):
        if container.has_libraries or not container.sees_all:
            with_gpu.update(map(int, container.pids))
    return [
        process._replace(
            has_gpu=process.pid in with_gpu,
            has_node_open=process.pid in openers,
            computes=process.pid in computing,
            uses_cuda=process.pid in with_cuda,
        )
        for process in read_table(host)
    ]


def read_table(host: Host) -> list[Process]:
    """Return all processes, as if the host had no GPU. Raises BcdError."""
    processes = []
    places: dict[Cgroup, dict[str, Any]] = {}  # most processes share their cgroup
    for pid in list_pids(host):
        cgroup = read_cgroup(host, pid)
        if cgroup not in places:
            places[cgroup] = {name: getattr(cgroup, name) for name in CGROUP_FIELDS}
        stat = read_stat(host, pid)
        program = program_name(host, pid)
        processes.append(Process(pid, stat.parent, stat.session_id, stat.started, program, **places[cgroup]))
    return processes


def has_gpu(members: Sequence[Process]) -> bool:
    """Return whether one of the processes has a GPU open, or its container was given one."""
    return any(process.has_gpu for process in members)


def computes(members: Sequence[Process]) -> bool:
    """Return whether nvidia-smi lists one of the processes."""
    return any(process.computes for process in members)


def gpu_work(members: Sequence[Process]) -> list[Process]:
    """Return the processes that use a GPU and are no monitors. An open node counts, for when nvidia-smi fails."""
    return [it for it in members if (it.computes or it.has_node_open) and not is_service_program(it.program)]


def only_monitor(members: Sequence[Process], programs: frozenset[str] = MONITORS) -> bool:
    """Return whether the processes are monitors and their children. A job that starts a monitor is none."""
    others = {process.pid: process for process in members if process.program not in INITS}
    leaders = [process for process in others.values() if process.parent not in others]
    return bool(leaders) and all(is_among(leader.program, programs) for leader in leaders) and not computes(members)
