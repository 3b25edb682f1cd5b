# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell someone's job, which a restart would lose, from a server, which it would bring back.

The site's declaration decides. Without one, a program is a job unless its command is a known server's: a server that is
taken for a job only has to be declared, while a job that is taken for a server is lost.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

from ...engine.host import Host
from ...errors import Unreadable
from ...system.docker import Container
from ...system.maintenance.paused import JOB, NOTEBOOK_KERNEL, SERVER
from ...system.processes import read_name, read_stat
from ...tenants.gpu_containers import INITS
from .commands import (
    APPLICATION_SERVER,
    HELPER,
    KERNEL,
    MODEL_SERVER,
    NOTEBOOK_PART,
    PASSIVE,
    PLACEHOLDER,
    SCRIPT,
    SHELL,
    TRAINING,
    VIEWER,
    WRAPPER,
    is_server,
    is_session,
    is_training,
)
from .model import Process, gpu_work, has_gpu
from .trees import ContainerTree, Tree

ENDLESS = ("always", "unless-stopped")  # the policies that also repeat a command which has succeeded
GRADIENT_THREAD = "pt_autograd_"  # PyTorch's, from its first gradient
RENDEZVOUS_THREAD = "pt_tcpstore"  # which a server on several GPUs has too
OTHER_FRAMEWORKS = ("/jaxlib/", "/libtensorflow_framework.")  # whose training has no such sign

# In /proc/PID/syscall: the number, then the file descriptor and, as the fourth argument, a timeout of -1.
ENDLESS_WAIT = re.compile(r"\d+ 0x(?P<descriptor>[0-9a-f]+) \S+ \S+ 0xf{8,} ")
EPOLL = "anon_inode:[eventpoll]"


def find_job(
    host: Host, container: Container, members: Sequence[Process], declared: str, has_service: bool = False
) -> str:
    """Return a container's program that is someone's job, or "". So is a server that would not start again."""
    tree = ContainerTree(host, container, members)
    if declared:
        return _find_declared_job(tree, declared)
    is_permanent = has_service or container.restart_policy in ENDLESS
    jobs = [*started_by_hand(tree), *_own_jobs(tree, is_permanent)]
    if has_gpu(members):
        jobs += _scripts(tree)
        if not is_permanent:
            jobs += _batch_programs(tree)
    return _describe_first(tree, jobs)


def find_command_job(host: Host, container: Container, members: Sequence[Process], declared: str) -> str:
    """Return a program that is a job and would run again with the container, or ""."""
    tree = ContainerTree(host, container, members)
    if declared:
        return describe_main(tree) if declared == JOB else ""
    return _describe_first(tree, _own_jobs(tree, container.restart_policy in ENDLESS))


def find_unknown_program(tree: Tree) -> str:
    """Return a program of the workload's own command that is no known server, or ""."""
    programs = [*_scripts(tree), *_batch_programs(tree)]
    return _describe_first(tree, [process for process in programs if not tree.is_by_hand(process)])


def find_service_job(host: Host, members: Sequence[Process], declared: str) -> str:
    """Return a service's program that is someone's job, or ""."""
    tree = Tree(host, members)
    if declared:
        return _find_declared_job(tree, declared)
    jobs = [*started_by_hand(tree), *_own_jobs(tree, is_permanent=True)]
    if any(process.uses_cuda for process in members):
        jobs += _scripts(tree)
    return _describe_first(tree, jobs)


def _find_declared_job(tree: Tree, declared: str) -> str:
    if declared == JOB:
        return describe_main(tree)
    return _describe_first(tree, [*started_by_hand(tree), *running_cells(tree), *training_runs(tree, SERVER)])


def describe_main(tree: Tree) -> str:
    """Name the workload's program on a GPU, or else its oldest."""
    return _describe_first(tree, tree.members) or "its command"


def may_be_server(tree: Tree) -> bool:
    """Return whether the workload shows neither a training run nor a user's program."""
    has_training_command = any(_training_words(tree.command(process)) for process in tree.members)
    return not (has_training_command or _find_declared_job(tree, SERVER))


def started_by_hand(tree: Tree) -> list[Process]:
    """Return the processes of users that are at work, or have data on a GPU."""
    on_gpu = set(gpu_work(tree.members))
    of_users = [it for it in tree.members if tree.is_by_hand(it) or SHELL.match(tree.command(it))]
    return [process for process in of_users if process in on_gpu or not _is_idle(tree, process)]


def training_runs(tree: Tree, declared: str = "") -> list[Process]:
    """Return the processes that look like training. In a declared job, all do."""
    if declared == JOB:
        return tree.members
    if declared == SERVER:
        own_words = {word for command in _own_commands(tree) for word in _training_words(command)}
        return [process for process in tree.members if _trains_in_server(tree, process, own_words)]
    return [process for process in tree.members if is_training(tree.command(process))]


def running_cells(tree: Tree) -> list[Process]:
    """Return the notebooks' kernels that run a cell, or have data on a GPU."""
    kernels = [process for process in tree.members if KERNEL.match(tree.command(process))]
    return [kernel for kernel in kernels if kernel.uses_cuda or not _is_idle(tree, kernel)]


def _own_commands(tree: Tree) -> list[str]:
    """Return the workload's first command and, while that only wraps one other, the wrapped one."""
    commands = []
    level = tree.members[:1]
    while len(level) == 1:
        [process] = level
        commands.append(tree.command(process))
        is_wrapper = process.program in INITS or WRAPPER.match(commands[-1])
        if process.uses_cuda or not is_wrapper:
            break
        level = [child for child in tree.members if child.parent == process.pid and child != process]
    return commands


def _training_words(command: str) -> set[str]:
    """Return the launchers and scripts in a command that suggest training. Servers run on Ray too."""
    if not is_training(command):
        return set()
    words = (word for word in command.split("\0") if TRAINING.search(f"python\0{word}"))
    return {word.rpartition("/")[2] for word in words} - {"raylet"}


def _trains_in_server(tree: Tree, process: Process, own_words: set[str]) -> bool:
    """Return whether a declared server's process trains. Its workers may repeat the words of its own command."""
    if _training_words(tree.command(process)) - own_words:
        return True
    # A model server may have that thread from torch.compile.
    is_model_server = any(MODEL_SERVER.match(tree.command(member)) for member in tree.line(process))
    return not is_model_server and _has_thread(tree.host, process.pid, GRADIENT_THREAD)


def _describe_first(tree: Tree, jobs: Sequence[Process]) -> str:
    first = next(iter(gpu_work(jobs) or jobs), None)
    if first is None:
        return ""
    return NOTEBOOK_KERNEL if KERNEL.match(tree.command(first)) else tree.describe(first)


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
    return [script for script in scripts if not _is_idle(tree, script)]


def _batch_programs(tree: Tree) -> list[Process]:
    """Beside a server, an unknown program is its proxy or its cache. Alone, it is what the container was run for."""
    if _servers(tree):
        return []
    commands = {process: tree.command(process) for process in tree.members if not _is_idle(tree, process)}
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


def _has_thread(host: Host, pid: int, *prefixes: str) -> bool:
    names = (read_name(host, f"{pid}/task/{thread}") for thread in host.names(f"/proc/{pid}/task"))
    return any(name.startswith(prefixes) for name in names)


def _may_train(host: Host, pid: int) -> bool:
    """An application may train on request."""
    if _has_thread(host, pid, GRADIENT_THREAD, RENDEZVOUS_THREAD):
        return True
    libraries = host.read(f"/proc/{pid}/maps") or ""
    return any(name in libraries for name in OTHER_FRAMEWORKS)


def _is_idle(tree: Tree, process: Process) -> bool:
    """Return whether ending the process would interrupt no work. Its children may still have some.

    An unknown program counts as working.
    """
    command = tree.command(process)
    if not command or HELPER.match(command):
        return True
    if KERNEL.match(command):
        return _awaits_cell(tree.host, process.pid) and not _is_on_cpu(tree.host, process.pid)
    if SHELL.match(command):
        return not loops(tree, process)
    parents = filter(tree.is_by_hand, tree.line(process)[1:])  # a container's own `tail` adopts anything
    return any(VIEWER.match(it) or NOTEBOOK_PART.match(it) for it in (command, *map(tree.command, parents)))


def _awaits_cell(host: Host, pid: int) -> bool:
    """A cell that downloads uses no CPU. But only between cells does ipykernel wait in epoll without a timeout."""
    try:
        call = ENDLESS_WAIT.match(host.read(f"/proc/{pid}/syscall") or "")
    except Unreadable:  # Yama or SELinux may forbid even root to trace
        return False
    return call is not None and host.link(f"/proc/{pid}/fd/{int(call['descriptor'], 16)}") == EPOLL


def _is_on_cpu(host: Host, pid: int) -> bool:
    return any(read_stat(host, f"{pid}/task/{it}").is_running for it in host.names(f"/proc/{pid}/task"))


def loops(tree: Tree, shell: Process) -> bool:
    """The commands of a loop may each be too short to be among the members."""
    children = (tree.host.read(f"/proc/{shell.pid}/task/{shell.pid}/children") or "").split()
    return _is_on_cpu(tree.host, shell.pid) or not all(tree.has_running(int(pid)) for pid in children)
