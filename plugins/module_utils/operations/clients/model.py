# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The processes from which GPU clients are recognized."""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from ...engine.host import Host
from ...errors import BcdError
from ...nvidia.clients import Role, is_among, is_service_program, programs_of
from ...nvidia.containers import find_containers
from ...nvidia.gpu_users import program_name
from ...nvidia.smi.client import compute_apps
from ...system.maintenance.paused import Client
from ...tenants.container_names import CONTAINER_ID
from ...tenants.gpu_containers import INITS
from ...tenants.origins import SERVICE as SERVICE_CGROUP
from ...tenants.survey import Survey
from .declarations import Declarations

MONITORS = programs_of(Role.MONITOR, Role.AGENT)
CONMON = "conmon"  # Podman has one for each container
LOOP_SECONDS = 120  # a workload that has restarted by itself within this time may be in a crash loop
CUDA_NODE = "/dev/nvidia-uvm"
USER_MANAGER = re.compile(r"/user@(\d+)\.service/")
USER_SERVICE = re.compile(r"/user@\d+\.service/(?:[^/\n]+\.slice/)*([^/\n]+\.service)")
LOGIN = re.compile(r"/user-(\d+\.slice/(?:.*/)?(?:session-c?\d+|(?:tmux-spawn|vte-spawn|run)-[-\w]+))\.(scope|service)")
STATUS = re.compile(r" (?P<state>\S) (?P<parent>\d+) \d+ (?P<session>\d+)(?: \S+){15} (?P<started>\d+)")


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
    """A process with the service, the container (by its short ID) and the pod that it runs in, or ""."""

    pid: int
    parent: int
    session_id: int
    started: int
    program: str
    service: str
    container: str
    pod: str
    has_gpu: bool
    has_node_open: bool
    computes: bool
    uses_cuda: bool  # also known while nvidia-smi fails
    user: str = ""  # the UID under whose systemd it runs
    login: str = ""  # the cgroup of its login, terminal or systemd-run --user, from the UID on
    user_service: str = ""


class Status(NamedTuple):
    """The fields of /proc/PID/stat. A process that has ended has the defaults."""

    is_running: bool = False
    parent: int = 0
    session_id: int = 0
    started: int = 0  # in hundredths of a second since the boot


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


def read_age(host: Host, pid: int) -> float:
    """Return the seconds since the process started, or 0 if that is unknown."""
    uptime = re.match(r"\d+", host.read("/proc/uptime") or "")
    started = read_status(host, f"/proc/{pid}").started
    return max(int(uptime[0]) - started / 100, 0) if uptime and started else 0


def read_status(host: Host, folder: str) -> Status:
    """Return the status of the process or thread that has this folder in /proc."""
    fields = STATUS.match((host.read(f"{folder}/stat") or "").rpartition(")")[2])
    if not fields:
        return Status()
    return Status(fields["state"] == "R", int(fields["parent"]), int(fields["session"]), int(fields["started"]))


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
    processes = []
    for pid in map(int, filter(str.isdecimal, host.names("/proc"))):
        cgroup = host.read(f"/proc/{pid}/cgroup") or ""
        status = read_status(host, f"/proc/{pid}")
        process = Process(
            pid=pid,
            parent=status.parent,
            session_id=status.session_id,
            started=status.started,
            program=program_name(host, str(pid)),
            service=_first_group(SERVICE_CGROUP.search(cgroup)),
            container=_first_group(CONTAINER_ID.search(cgroup)),
            pod=survey.pod_of(pid),
            has_gpu=pid in with_gpu,
            has_node_open=pid in openers,
            computes=pid in computing,
            uses_cuda=pid in with_cuda,
            user=_first_group(USER_MANAGER.search(cgroup)),
            login=_first_group(LOGIN.search(cgroup)),
            user_service=_first_group(USER_SERVICE.search(cgroup)),
        )
        processes.append(process)
    return processes


def _first_group(match: re.Match[str] | None) -> str:
    return match[1] if match else ""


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
