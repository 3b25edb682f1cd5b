# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell someone's job, which a restart would lose, from a server, which it would bring back.

Sites also give jobs a restart policy, an enabled service or a port for their metrics. So a program is a job unless its
command is a server's: a server that is taken for a job only has to be named, while a job that is taken for one is lost.
"""

from __future__ import annotations

from collections.abc import Sequence

from ....engine.host import Host
from ....system.docker import Container
from .commands import (
    APPLICATION_SERVER,
    HEALTH_CHECK,
    MODEL_SERVER,
    NOTEBOOK_PART,
    SCRIPT,
    TRAINING,
    WRAPPER,
    describe,
    is_server,
    is_session,
)
from .model import Process, ancestry, gpu_work, has_gpu

ENDLESS = ("always", "unless-stopped")  # the policies that also repeat a command which has succeeded
PLACEHOLDERS = ("sleep", "tail")  # the usual commands of a container for development
TRAINING_THREADS = ("pt_autograd_", "pt_tcpstore")  # PyTorch's, from its first gradient and for its rendezvous
OTHER_FRAMEWORKS = ("/jaxlib/", "/libtensorflow_framework.")  # whose training has no such sign


def find_job(host: Host, container: Container, members: Sequence[Process]) -> str:
    """Return a container's program that is someone's job, or "". So is a server that would not start again."""
    if not has_gpu(members):
        return find_command_job(host, container, members)
    for process in (*gpu_work(members), *_servers(host, members)):
        if not _is_command(host, container, ancestry(process, members)):
            return _describe(host, process)
    return find_command_job(host, container, members) or _find_training(host, members) or _find_script(host, members)


def find_command_job(host: Host, container: Container, members: Sequence[Process]) -> str:
    """Return a program that is a job and would run again with the container, or ""."""
    for process in (*gpu_work(members), *_training(host, members)):
        line = ancestry(process, members)
        if _is_command(host, container, line) and _is_job(host, line, container.restart_policy in ENDLESS):
            return _describe(host, process)
    return ""


def find_service_job(host: Host, members: Sequence[Process]) -> str:
    """Return a service's program that is someone's job, or ""."""
    for process in gpu_work(members):
        line = ancestry(process, members)
        if _is_from_session(host, line) or _is_job(host, line, is_permanent=True):
            return _describe(host, process)
    own = [process for process in members if not process.container]
    script = _find_script(host, own) if any(process.uses_cuda for process in own) else ""
    return script or _find_training(host, members)


def _servers(host: Host, members: Sequence[Process]) -> list[Process]:
    return [process for process in members if is_server(_command(host, process))]


def _training(host: Host, members: Sequence[Process]) -> list[Process]:
    return [process for process in members if TRAINING.search(_command(host, process))]


def _find_training(host: Host, members: Sequence[Process]) -> str:
    """A run that prepares its data has not opened its GPU yet."""
    return next((_describe(host, process) for process in _training(host, members)), "")


def _find_script(host: Host, members: Sequence[Process]) -> str:
    """A script that is no part of a server may be between its runs on the GPU, or may feed a server of its own."""
    servers = _servers(host, members)
    sessions = [process for process in members if is_session(_command(host, process))]
    above = {parent for server in (*servers, *sessions) for parent in ancestry(server, members)[1:]}
    for process in members:
        command = _command(host, process)
        if not SCRIPT.match(command) or process in servers or NOTEBOOK_PART.match(command):
            continue
        line = ancestry(process, members)
        is_wrapper = process in above and WRAPPER.match(command)
        is_worker = any(parent in servers for parent in line) and not _is_from_session(host, line)
        is_check = any(HEALTH_CHECK.match(_command(host, parent)) for parent in line)
        if not (is_wrapper or is_worker or is_check):
            return _describe(host, process)
    return ""


def _command(host: Host, process: Process) -> str:
    return host.read(f"/proc/{process.pid}/cmdline") or ""


def _describe(host: Host, process: Process) -> str:
    return describe(process.program, _command(host, process))


def _is_from_session(host: Host, line: Sequence[Process]) -> bool:
    return any(is_session(_command(host, parent)) for parent in line[1:])


def _is_command(host: Host, container: Container, line: Sequence[Process]) -> bool:
    """Return whether the container's own command has started these processes, and not exec or a user."""
    if line[-1].pid != container.pid or _is_from_session(host, line):
        return False
    return len(line) == 1 or not _is_adopted(line[-2], line[-1])


def _is_adopted(child: Process, first: Process) -> bool:
    """What a user leaves running becomes a child of the container's first process, but keeps the session ID of exec."""
    if child.session_id == child.pid:  # after setsid, which supervisors call too
        return first.program in PLACEHOLDERS
    return child.session_id != first.session_id


def _is_job(host: Host, line: Sequence[Process], is_permanent: bool) -> bool:
    """Judge a process on a GPU, which comes first in the line of its ancestors."""
    commands = [_command(host, process) for process in line]
    if any(map(TRAINING.search, commands)):
        return True
    if any(map(MODEL_SERVER.match, commands)):  # before the threads, which torch.compile may start too
        return False
    if is_permanent and not line[0].uses_cuda:  # such as a monitor
        return False
    return _may_train(host, line[0].pid) or not _is_application(commands)


def _is_application(commands: Sequence[str]) -> bool:
    """A server's workers are forks, or run `python -c`. Another script below it is a job that it has started."""
    for command in commands:
        if APPLICATION_SERVER.match(command):
            return True
        if SCRIPT.match(command):
            break
    return False


def _may_train(host: Host, pid: int) -> bool:
    """An application may train on request."""
    names = (host.read(f"/proc/{pid}/task/{thread}/comm") or "" for thread in host.names(f"/proc/{pid}/task"))
    if any(name.startswith(TRAINING_THREADS) for name in names):
        return True
    libraries = host.read(f"/proc/{pid}/maps") or ""
    return any(name in libraries for name in OTHER_FRAMEWORKS)
