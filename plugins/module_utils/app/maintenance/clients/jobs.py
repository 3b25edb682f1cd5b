# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell someone's job, which a restart would lose, from a server, which it would bring back."""

from __future__ import annotations

import re
from collections.abc import Sequence

from ....engine.host import Host
from ....system.docker import Container
from .model import Process, ancestry, find_session_work, gpu_work

SHELLS = ("sh", "bash", "dash", "zsh", "fish")
ENDLESS = ("always", "unless-stopped")  # the policies that also repeat a command which has succeeded
JOB_PORTS = frozenset((6006, 29400, 29500))  # TensorBoard's, and the defaults of PyTorch's rendezvous
LAUNCHERS = r"torchrun|torch\.distributed\.(run|launch)|deepspeed|accelerate|horovodrun|mpirun|axolotl[.\w]*"
TRAINING = re.compile(rf"(^|[/\0])({LAUNCHERS}|[-\w]*(train|fine_?tun)[-\w]*\.(py|sh)|(\w+\.)*train)(\0|$)")
LISTENING = "0A"  # the state in /proc/net/tcp


def find_job(host: Host, container: Container, members: Sequence[Process]) -> str:
    """Return a program on a GPU that is someone's job, or "". A user may also have started it inside a server."""
    for process in gpu_work(members):
        if not _is_command(container, ancestry(process, members)):
            return process.program
    return find_session_work(host, members) or find_command_job(host, container, members)


def find_command_job(host: Host, container: Container, members: Sequence[Process]) -> str:
    """Return a program on a GPU that is a job and would run again with the container, or ""."""
    for process in gpu_work(members):
        line = ancestry(process, members)
        if _is_command(container, line) and not (find_session_work(host, line) or _serves(host, container, line)):
            return process.program
    return ""


def find_training(host: Host, members: Sequence[Process]) -> str:
    """Return a program on a GPU that a known command for training has started, or ""."""
    for process in gpu_work(members):
        if _is_training(host, ancestry(process, members)):
            return process.program
    return ""


def _is_training(host: Host, line: Sequence[Process]) -> bool:
    return any(TRAINING.search(host.read(f"/proc/{process.pid}/cmdline") or "") for process in line)


def _is_command(container: Container, line: Sequence[Process]) -> bool:
    """Return whether the container's own command has started these processes, and not exec or a user's shell."""
    first = line[-1]
    return first.pid == container.pid and not (container.is_interactive and first.program in SHELLS)


def _serves(host: Host, container: Container, line: Sequence[Process]) -> bool:
    """A published port proves nothing by itself: a job may have one for a notebook or a dashboard beside it."""
    if _is_training(host, line):
        return False
    if container.restart_policy in ENDLESS:
        return True
    ports = container.ports - JOB_PORTS
    return bool(ports) and any(ports & listening_ports(host, process.pid) for process in line)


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
