# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell someone's job, which a restart would lose, from a server, which it would bring back.

Sites also give jobs a restart policy or an enabled service. So a program that computes is a job unless it shows that it
serves: a server that is taken for a job only has to be named, while a job that is taken for a server is lost.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from ....engine.host import Host
from ....system.docker import Container
from .model import SESSIONS, Process, ancestry, find_session_work, gpu_work, has_gpu

SHELLS = ("sh", "bash", "dash", "zsh", "fish")
ENDLESS = ("always", "unless-stopped")  # the policies that also repeat a command which has succeeded
JOB_PORTS = frozenset((5678, 6006, 12355, 29400, 29500))  # debugpy, TensorBoard, and PyTorch's usual rendezvous
LAUNCHERS = r"torchrun|torch\.distributed\.(run|launch)|deepspeed|accelerate|horovodrun|mpirun|raylet|axolotl[.\w]*"
TRAINING = re.compile(rf"(^|[/\0])({LAUNCHERS}|[-\w]*(train|fine_?tun)[-\w]*\.(py|sh))(\0|$)|\0(\w+\.)*train(\0|$)")
# These listen only once they have loaded their model, or in a process beside the one on the GPU.
SERVERS = (
    r"vllm(?!\0(run-batch|bench))|vllm[.\w]*\.api_server|sglang\.launch_server|ollama|llama-server|tritonserver"
    r"|trtllm-serve|text-generation-launcher|text-embeddings-router"
)
SERVING = re.compile(rf"([^\0]*python[^\0]*\0(-[^\0]*\0)*)?([^\0]*/)?({SERVERS})\0")
SCRIPT = re.compile(r"[^\0]*(python[\d.]*|sh)\0(-[^\0]*\0)*[^\0]*\.(py|sh)\0")
TRAINING_THREADS = ("pt_autograd_", "pt_tcpstore")  # PyTorch's, from its first gradient and for its rendezvous
OTHER_FRAMEWORKS = ("/jaxlib/", "/libtensorflow_framework.")  # whose training has no such sign
FIRST_RANDOM_PORT = 32768  # the default of each network namespace
LISTENING = "0A"  # the state in /proc/net/tcp


def find_job(host: Host, container: Container, members: Sequence[Process]) -> str:
    """Return a container's program that is someone's job, or "". A user may also have started it inside a server."""
    for process in gpu_work(members):
        if not _is_command(container, ancestry(process, members)):
            return process.program
    job = find_session_work(host, members) or find_command_job(host, container, members)
    return job or _find_training(host, members) or _find_script(host, container, members)


def find_command_job(host: Host, container: Container, members: Sequence[Process]) -> str:
    """Return a program on a GPU that is a job and would run again with the container, or ""."""
    for process in gpu_work(members):
        line = ancestry(process, members)
        if not _is_command(container, line) or find_session_work(host, line):
            continue
        if _is_job(host, line, container.ports, is_permanent=container.restart_policy in ENDLESS):
            return process.program
    return ""


def find_service_job(host: Host, members: Sequence[Process]) -> str:
    """Return a service's program that is someone's job, or ""."""
    for process in gpu_work(members):
        if _is_job(host, ancestry(process, members), frozenset(), is_permanent=True):
            return process.program
    return find_session_work(host, members) or _find_training(host, members)


def _find_training(host: Host, members: Sequence[Process]) -> str:
    """A run that prepares its data has not opened its GPU yet."""
    if not has_gpu(members):
        return ""
    return next((process.program for process in members if TRAINING.search(_command(host, process))), "")


def _find_script(host: Host, container: Container, members: Sequence[Process]) -> str:
    """A script that is no part of a server may be before or between its runs on the container's GPU."""
    scripts = [process for process in members if SCRIPT.match(_command(host, process))]
    if not (scripts and has_gpu(members)):
        return ""
    is_permanent = container.restart_policy in ENDLESS
    sessions = [process for process in members if SESSIONS.search(_command(host, process))]
    servers = [
        process
        for process in members
        if SERVING.match(_command(host, process)) or _listens(host, process, container.ports, is_permanent)
    ]
    launchers = {parent for server in (*servers, *sessions) for parent in ancestry(server, members)}
    for script in scripts:
        parents = set(ancestry(script, members))
        is_worker = parents.isdisjoint(sessions) and not parents.isdisjoint(servers)
        if not (script in launchers or is_worker):
            return script.program
    return ""


def _command(host: Host, process: Process) -> str:
    return host.read(f"/proc/{process.pid}/cmdline") or ""


def _is_command(container: Container, line: Sequence[Process]) -> bool:
    """Return whether the container's own command has started these processes, and not exec or a user's shell."""
    first = line[-1]
    return first.pid == container.pid and not (container.is_interactive and first.program in SHELLS)


def _is_job(host: Host, line: Sequence[Process], published: frozenset[int], is_permanent: bool) -> bool:
    """Judge a process on a GPU, which comes first in the line of its ancestors."""
    commands = [_command(host, process) for process in line]
    if any(map(TRAINING.search, commands)):
        return True
    if any(map(SERVING.match, commands)):  # before the threads, which torch.compile may start too
        return False
    if is_permanent and not line[0].uses_cuda:  # such as a monitor
        return False
    if _may_train(host, line[0].pid):
        return True
    return not any(_listens(host, process, published, is_permanent) for process in line)


def _listens(host: Host, process: Process, published: frozenset[int], is_permanent: bool) -> bool:
    """What the site keeps running may serve behind a proxy, without a published port."""
    ports = listening_ports(host, process.pid) - JOB_PORTS
    return any(port in published or (is_permanent and port < _first_random_port(host)) for port in ports)


def _first_random_port(host: Host) -> int:
    """NCCL, Gloo and MPI listen on ports that the kernel picks."""
    bounds = (host.read("/proc/sys/net/ipv4/ip_local_port_range") or "").split()
    return min([FIRST_RANDOM_PORT, *map(int, bounds)])


def _may_train(host: Host, pid: int) -> bool:
    """A training run may have a port too, as for its metrics."""
    names = (host.read(f"/proc/{pid}/task/{thread}/comm") or "" for thread in host.names(f"/proc/{pid}/task"))
    if any(name.startswith(TRAINING_THREADS) for name in names):
        return True
    libraries = host.read(f"/proc/{pid}/maps") or ""
    return any(name in libraries for name in OTHER_FRAMEWORKS)


def listening_ports(host: Host, pid: int) -> set[int]:
    """Return the TCP ports on which the process itself listens, in its own network namespace."""
    opened = host.links_in(f"/proc/{pid}/fd")
    ports = set()
    for table in ("tcp", "tcp6"):
        for row in (host.read(f"/proc/{pid}/net/{table}") or "").splitlines()[1:]:
            _slot, local, _remote, state, *others = row.split()
            if state == LISTENING and f"socket:[{others[5]}]" in opened:
                ports.add(int(local.rpartition(":")[2], 16))
    return ports
