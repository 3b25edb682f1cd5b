# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The operations of a host's sequence, and the journal that lets the sequence pause for the user's task files.

Only a playbook can include a task file. So the sequence ends with `Paused`, and is later run again from its start,
with the results in the journal in place of the operations. It must therefore decide from those results alone.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Protocol, TypeVar, cast

from ..sentences import sentences
from .waves import NO_ANSWER, State

Result = Mapping[str, Any]
Value = TypeVar("Value")


class Link(Protocol):
    """A host, its pool and the operator. A host that does not answer gives a result with `msg` and `unreachable`."""

    def module(self, name: str, options: Mapping[str, Any], check: bool = False) -> Result:
        """Run a module of this collection."""

    def section(self, options: Mapping[str, Any], plan: bool = False) -> Result:
        """Converge or plan the section in the host's variables. `options` replace variables."""

    def reboot(self, message: str, timeout: int) -> Result:
        """Reboot the host and wait until it answers."""

    def stop_pool(self, reason: str) -> None:
        """Let no further host of the pool begin its change."""

    def pool_stopped(self) -> str:
        """Return why the pool has stopped, or ""."""

    def say(self, line: str, prints: bool = True) -> None:
        """Name what the host does now. It is repeated from time to time, for as long as that takes."""

    def clock(self) -> float:
        """Return the Unix time."""

    def sleep(self, seconds: float) -> None:
        """Wait."""


class Stop(Exception):
    """The host cannot go on. Without a `state`, its outcome follows from how far it has come."""

    def __init__(self, reason: str, state: State | None = None) -> None:
        super().__init__(reason)
        self.reason, self.state = sentences(reason), state


def stop_if(problem: str, state: State | None = None, prefix: str = "") -> None:
    """Raise Stop if there is a problem."""
    if problem:
        raise Stop(prefix + problem, state)


class Displaced(Exception):
    """Another run has the host's lease, so this one must not even clean up."""


class Paused(Exception):
    """The playbook has to run a task file, and then add its error, or "", to the journal."""

    def __init__(self, file: str) -> None:
        super().__init__(file)
        self.file = file


def problem_of(result: Result) -> str:
    """Return why a module failed or waits, or ""."""
    waits = [wait["message"] for wait in result.get("pending") or ()]
    has_failed = result.get("failed") or result.get("unreachable")
    return sentences(*waits) or (sentences(result.get("msg") or NO_ANSWER) if has_failed else "")


class Operations:
    """Runs each operation of a sequence once, however often the sequence is run."""

    def __init__(self, link: Link, journal: list[Any]) -> None:
        self._link, self._journal, self._position = link, journal, 0
        self.selection: Callable[[], Mapping[str, Any]] = dict  # of the GPU clients, for each probe

    def once(self, operation: Callable[[Link], Value]) -> Value:
        """Return the result of an operation, which must be JSON and have no effect on the sequence's own state."""
        if self._position == len(self._journal):
            self._journal.append(operation(self._link))
        self._position += 1
        return cast("Value", self._journal[self._position - 1])

    def module(self, name: str, check: bool = False, **options: Any) -> Result:
        """Run a module."""
        return self.once(lambda link: link.module(name, options, check))

    def until(self, attempt: Callable[[Link], tuple[Value, str]], timeout: float, pause: float = 5) -> Value:
        """Repeat an attempt while it names something to wait for, up to the timeout. Return its last result."""

        def poll(link: Link) -> Value:
            deadline = link.clock() + timeout
            while True:
                result, awaited = attempt(link)
                if not awaited or link.clock() >= deadline:
                    return result
                link.say(f"Waiting: {awaited}", prints=False)
                link.sleep(min(pause, max(deadline - link.clock(), 0)))

        return self.once(poll)

    def user_tasks(self, kind: str, file: str) -> None:
        """Run one of the user's task files. Raises Paused until the playbook has run it, and Stop if it failed."""
        if not file:
            return
        self.say(f"Running your {kind} tasks")
        if self._position == len(self._journal):
            raise Paused(file)
        stop_if(self.once(lambda _link: ""))

    def say(self, line: str) -> None:
        """Print the line of a stage, unless an earlier run of the sequence did."""
        if self._position == len(self._journal):
            self._link.say(line)
