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
    MODEL_SERVER,
    PASSIVE,
    PLACEHOLDER,
    SCRIPT,
    SHELL,
    TRAINING,
    WRAPPER,
    is_server,
    is_session,
)
from .idle import is_idle
from .model import Process, gpu_work, has_gpu
from .trees import ContainerTree, Tree

ENDLESS = ("always", "unless-stopped")  # the policies that also repeat a command which has succeeded
TRAINING_THREADS = ("pt_autograd_", "pt_tcpstore")  # PyTorch's, from its first gradient and for its rendezvous
OTHER_FRAMEWORKS = ("/jaxlib/", "/libtensorflow_framework.")  # whose training has no such sign


def find_job(host: Host, container: Container, members: Sequence[Process], has_service: bool = False) -> str:
    """Return a container's program that is someone's job, or "". So is a server that would not start again."""
    tree = ContainerTree(host, container, members)
    is_permanent = has_service or container.restart_policy in ENDLESS
    jobs = [*started_by_hand(tree), *_own_jobs(tree, is_permanent)]
    if has_gpu(members):
        jobs += _scripts(tree)
        if not is_permanent:
            jobs += _batch_programs(tree)
    return _describe_first(tree, jobs)


def find_command_job(host: Host, container: Container, members: Sequence[Process]) -> str:
    """Return a program that is a job and would run again with the container, or ""."""
    tree = ContainerTree(host, container, members)
    return _describe_first(tree, _own_jobs(tree, container.restart_policy in ENDLESS))


def find_service_job(host: Host, members: Sequence[Process]) -> str:
    """Return a service's program that is someone's job, or ""."""
    tree = Tree(host, members)
    jobs = [*started_by_hand(tree), *_own_jobs(tree, is_permanent=True)]
    if any(process.uses_cuda for process in members):
        jobs += _scripts(tree)
    return _describe_first(tree, jobs)


def started_by_hand(tree: Tree) -> list[Process]:
    """Return the processes of users that are at work, or have data on a GPU."""
    on_gpu = set(gpu_work(tree.members))
    of_users = [it for it in tree.members if tree.is_by_hand(it) or SHELL.match(tree.command(it))]
    return [process for process in of_users if process in on_gpu or not is_idle(tree, process)]


def training_runs(tree: Tree) -> list[Process]:
    """Return the processes whose commands look like training."""
    return [process for process in tree.members if TRAINING.search(tree.command(process))]


def _describe_first(tree: Tree, jobs: Sequence[Process]) -> str:
    return next(map(tree.describe, gpu_work(jobs) or jobs), "")


def _own_jobs(tree: Tree, is_permanent: bool) -> list[Process]:
    """A training run that prepares its data has not opened its GPU yet."""
    own = [process for process in (*gpu_work(tree.members), *training_runs(tree)) if not tree.is_by_hand(process)]
    return [process for process in own if _is_job(tree, process, is_permanent)]


def _servers(tree: Tree) -> set[Process]:
    return {process for process in tree.members if is_server(tree.command(process))}


def _scripts(tree: Tree) -> list[Process]:
    """A script that is no part of a server may be between its runs on the GPU, or may feed a server of its own."""
    servers = _servers(tree)
    sessions = [process for process in tree.members if is_session(tree.command(process))]
    placeholders = [process for process in tree.members if PLACEHOLDER.match(tree.command(process))]
    above = {parent for lasting in (*servers, *sessions, *placeholders) for parent in tree.line(lasting)[1:]}
    scripts = []
    for process in tree.members:
        command = tree.command(process)
        is_wrapper = process in above and WRAPPER.match(command)
        if SCRIPT.match(command) and not is_wrapper and servers.isdisjoint(tree.line(process)):
            scripts.append(process)
    return [script for script in scripts if not is_idle(tree, script)]


def _batch_programs(tree: Tree) -> list[Process]:
    """Beside a server, an unknown program is its proxy or its cache. Alone, it is what the container was run for."""
    if _servers(tree):
        return []
    commands = {process: tree.command(process) for process in tree.members if not is_idle(tree, process)}
    return [it for it, text in commands.items() if not (PASSIVE.match(text) or WRAPPER.match(text) or is_session(text))]


def _is_job(tree: Tree, process: Process, is_permanent: bool) -> bool:
    """Judge a process on a GPU by its own command and those of its ancestors."""
    commands = [tree.command(member) for member in tree.line(process)]
    if any(map(TRAINING.search, commands)):
        return True
    if any(map(MODEL_SERVER.match, commands)):  # before the threads, which torch.compile may start too
        return False
    if is_permanent and not process.uses_cuda:  # such as a monitor
        return False
    return _may_train(tree.host, process.pid) or not _is_application(commands)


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
