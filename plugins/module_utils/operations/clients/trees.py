# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The processes of one container, service or login, and which of them someone has started by hand."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from functools import cached_property

from ...engine.host import Host
from ...system.docker import Container
from ...system.processes import read_command
from .commands import PASSIVE, describe, is_health_check, is_session
from .model import Process

ENTRYPOINT_TICKS = 10 * 100  # the time in which a container's entrypoint starts its daemons


class Tree:
    """A service's processes."""

    def __init__(self, host: Host, members: Sequence[Process]) -> None:
        self.host = host
        self.members = sorted(members, key=lambda process: process.started)
        self._by_pid = {process.pid: process for process in members}

    def command(self, process: Process) -> str:
        """Return the command line, or "" if the process has ended."""
        return read_command(self.host, process.pid)

    def describe(self, process: Process) -> str:
        """Name the process for a message."""
        return describe(process.program, self.command(process))

    def script(self, process: Process) -> str:
        """Return the name of the script that an interpreter runs, or ""."""
        return self.describe(process).removeprefix(process.program).strip()

    def names(self, process: Process) -> list[str]:
        """Return the names of its program: that of its file, and the one by which it was called."""
        return [process.program, self.command(process).partition("\0")[0].rpartition("/")[2]]

    def with_children(self, roots: Collection[Process]) -> set[Process]:
        """Return the members that are among these, or below one."""
        return {process for process in self.members if roots and any(it in roots for it in self.line(process))}

    def programs(self, processes: Collection[Process]) -> dict[Process, list[Process]]:
        """Group the processes by their oldest ancestor among them."""
        programs: dict[Process, list[Process]] = {}
        for process in sorted(processes):
            oldest = [parent for parent in self.line(process) if parent in processes][-1]
            programs.setdefault(oldest, []).append(process)
        return programs

    def has_running(self, pid: int) -> bool:
        """Return whether this is a member that has not ended."""
        return pid in self._by_pid and bool(self.command(self._by_pid[pid]))

    def line(self, process: Process) -> list[Process]:
        """Return the process and its ancestors among the members, the oldest last."""
        line = [process]
        while (parent := self._by_pid.get(line[-1].parent)) and parent not in line:
            line.append(parent)
        return line

    def is_by_hand(self, process: Process) -> bool:
        """Return whether a user has started the process, so that a restart would not bring it back."""
        line = self.line(process)
        has_left_terminal = self._has_users and line[-1].session_id != self.members[0].session_id
        return has_left_terminal or self._has_session(line[1:])

    @cached_property
    def _has_users(self) -> bool:
        return self._has_session(self.members)

    def _has_session(self, processes: Sequence[Process]) -> bool:
        return any(is_session(self.command(process)) for process in processes)


class LoginTree(Tree):
    """A login's processes, which may have outlived their terminal."""

    def is_by_hand(self, process: Process) -> bool:
        return True


class ContainerTree(Tree):
    """A container's processes, without its health check, which comes in as exec does."""

    def __init__(self, host: Host, container: Container, members: Sequence[Process]) -> None:
        super().__init__(host, members)
        self._container = container
        self.members = [process for process in self.members if not self._is_check(self.line(process)[-1])]

    def _is_check(self, root: Process) -> bool:
        return root.pid != self._container.pid and is_health_check(self.command(root), self._container.health_check)

    def is_by_hand(self, process: Process) -> bool:
        """What a user leaves running becomes a child of the first process, but keeps the session ID of exec."""
        *below, first = self.line(process)
        if first.pid != self._container.pid:
            return True
        if not below:
            return False
        child = below[-1]
        is_daemon = child.session_id == child.pid  # after setsid, which supervisors call too
        if is_daemon and PASSIVE.match(self.command(first)):
            return child.started - first.started > ENTRYPOINT_TICKS or self._has_session(below[1:])
        is_adopted = not is_daemon and child.session_id != first.session_id
        return is_adopted or self._has_session([*below[1:], first])
