# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell the programs that only wait for a user from those that do a user's work. An unknown one does."""

from __future__ import annotations

import re

from ....engine.host import Host
from ....errors import Unreadable
from .commands import HELPER, KERNEL, NOTEBOOK_PART, SHELL, VIEWER
from .model import Process, read_status
from .trees import Tree

# In /proc/PID/syscall: the number, then the file descriptor and, as the fourth argument, a timeout of -1.
ENDLESS_WAIT = re.compile(r"\d+ 0x(?P<descriptor>[0-9a-f]+) \S+ \S+ 0xf{8,} ")
EPOLL = "anon_inode:[eventpoll]"


def is_idle(tree: Tree, process: Process) -> bool:
    """Return whether ending the process would interrupt no work. Its children may still have some."""
    command = tree.command(process)
    if not command or HELPER.match(command):
        return True
    if KERNEL.match(command):
        return _awaits_cell(tree.host, process.pid) and not _is_on_cpu(tree.host, process.pid)
    if SHELL.match(command):
        return not _loops(tree, process)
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
    return any(read_status(host, f"/proc/{pid}/task/{it}").is_running for it in host.names(f"/proc/{pid}/task"))


def _loops(tree: Tree, shell: Process) -> bool:
    """The commands of a loop may each be too short to be among the members."""
    children = (tree.host.read(f"/proc/{shell.pid}/task/{shell.pid}/children") or "").split()
    return _is_on_cpu(tree.host, shell.pid) or not all(tree.has_running(int(pid)) for pid in children)
