# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run each operation of a host's sequence once, although the sequence is run again after each of the site's task files.

Only a playbook can include a task file. So the sequence ends with `TaskFileDue`, and later begins again, with the
results in the journal in place of the operations. It must therefore decide from those results alone.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, Protocol, TypeVar, cast

from ....module_utils.engine.polling import poll
from ....module_utils.engine.results import SectionResult
from ..model.blocker import Blocker, Effect
from ..model.canary_state import VersionsRequest
from ..model.json_records import from_json
from ..model.results import Result
from .stops import TaskFileDue, stop_if

Value = TypeVar("Value")


class Link(Protocol):
    """A host, its pool and the operator. A host that does not answer gives a result with `msg` and `unreachable`."""

    def module(self, name: str, options: Mapping[str, Any], *, check: bool = False) -> Result:
        """Run a module of this collection."""

    def section(self, options: Mapping[str, Any], *, plan: bool = False) -> Result:
        """Converge or plan the section in the host's variables. `options` replace variables."""

    def reboot(self, message: str, timeout: int) -> Result:
        """Reboot the host and wait until it answers."""

    def stop_pool(self, cause: Blocker) -> None:
        """Let no further host of the pool begin its change."""

    def pool_stopped(self) -> str:
        """Return why the pool has stopped, or ""."""

    def request_versions(self, request: VersionsRequest) -> Blocker | None:
        """Return why the pool refuses the host a kernel and a driver, or None. Raises CanaryDue."""

    def remember(self, name: str, value: Any) -> None:
        """Keep a JSON value of this host for the rest of the run."""

    def recall(self, name: str) -> Any:
        """Return such a value, or None."""

    def say(self, line: str, *, prints: bool = True) -> None:
        """Name what the host does now. It is repeated from time to time, for as long as that takes."""

    def clock(self) -> float:
        """Return the Unix time."""

    def sleep(self, seconds: float) -> None:
        """Wait."""


class Journal:
    """The operations of a `Link`, each of which returns its recorded result if it has one."""

    def __init__(self, link: Link, results: list[Any] | None = None) -> None:
        self._link = link
        self._results = [] if results is None else results
        self._position = 0
        self._is_in_operation = False

    @property
    def _is_replaying(self) -> bool:
        return self._position < len(self._results)

    def _once(self, operation: Callable[[], Value]) -> Value:
        if self._is_in_operation:  # only the last attempt of a poll is recorded
            return operation()
        if not self._is_replaying:
            self._is_in_operation = True
            try:
                self._results.append(operation())
            finally:
                self._is_in_operation = False
        self._position += 1
        return cast("Value", self._results[self._position - 1])

    def poll(
        self, attempt: Callable[[], Value], awaited: Callable[[Value], str], timeout: float, pause: float = 5
    ) -> Value:
        """Repeat an attempt while `awaited` names something to wait for, up to the timeout. Return its last result.

        The result must be JSON. A replay calls neither function, so they must not raise Stop or keep anything.
        """

        def repeat() -> Value:
            result = None
            for waited in poll(self._link, timeout, pause):
                result = attempt()
                waiting_for = awaited(result)
                if not waiting_for:
                    break
                if waited < timeout:
                    self.say(f"Waiting: {waiting_for}", prints=False)
            return cast("Value", result)

        return self._once(repeat)

    def module(self, name: str, *, check: bool = False, **options: Any) -> Result:
        return self._once(lambda: self._link.module(name, options, check=check))

    def converge(self, **options: Any) -> SectionResult:
        return cast("SectionResult", self._once(lambda: self._link.section(options)))

    def plan(self, **options: Any) -> SectionResult:
        return cast("SectionResult", self._once(lambda: self._link.section(options, plan=True)))

    def reboot(self, message: str, timeout: int) -> Result:
        return self._once(lambda: self._link.reboot(message, timeout))

    def stop_pool(self, cause: Blocker) -> None:
        self._once(lambda: self._link.stop_pool(cause))

    def pool_stopped(self) -> str:
        return self._once(self._link.pool_stopped)

    def request_versions(self, request: VersionsRequest) -> Blocker | None:
        refusal = self._once(lambda: self._link.request_versions(request))
        return from_json(Blocker, refusal) if refusal else None

    def remember(self, name: str, value: Any) -> None:
        self._once(lambda: self._link.remember(name, value))

    def recall(self, name: str) -> Any:
        return self._once(lambda: self._link.recall(name))

    def clock(self) -> float:
        return self._once(self._link.clock)

    def run_tasks(self, kind: str, file: str, prefix: str = "") -> None:
        """Run one of the site's task files. Raises TaskFileDue until the playbook has run it, and Stop if it failed."""
        if not file:
            return
        self.say(f"Running your {kind} tasks")
        if not self._is_replaying:
            raise TaskFileDue(file)
        stop_if(self._once(str), "TasksFailed", Effect.SKIP, prefix)

    def say(self, line: str, *, prints: bool = True) -> None:
        """Name the current stage, unless an earlier run of the sequence did."""
        if not self._is_replaying:
            self._link.say(line, prints=prints)
