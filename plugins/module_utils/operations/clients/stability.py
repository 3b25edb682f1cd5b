# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Watch containers and services after their start, until each has worked for a while or has had its chance.

bcd does not know which of them needs which. So one may crash at first, and for as long as another still loads.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from typing import NamedTuple

from ...engine.cached_host import CachedHost
from ...engine.host import Host
from ...errors import BcdError
from ...formats.playbook_commands import variable_name
from ...system.maintenance.paused import SERVICE, Entry
from . import containers
from .failures import find_failed
from .model import LOOP_SECONDS, WorkloadStatus
from .readiness import read_status

POLL_SECONDS = 5
GRACE_SECONDS = 90  # Docker's delay between two restarts grows to a minute
START_INTERVAL = 30  # seconds between bcd's starts of a container that has no restart policy
SLOW_START_SECONDS = 900
CRASHES = "does not stay up"
UNHEALTHY = "has not become healthy"
UNREADABLE = "cannot be checked"


class ReadinessTimeouts(NamedTuple):
    """For how many seconds a workload must stay up, where 0 turns the watch off, and may take to become healthy."""

    stable_time: int
    ready_timeout: int
    playbook: str  # whose variables these are
    needs_mounts: bool = True  # false if the site accepts their loss
    needs_servers: bool = True  # likewise
    needs_clients: bool = True  # likewise


class _Watch:
    """What has been seen of one workload."""

    def __init__(self, entry: Entry, timeouts: ReadinessTimeouts, may_start: bool) -> None:
        self.entry = entry
        self.timeouts = timeouts
        self.may_start = may_start
        self.status = WorkloadStatus()
        self.is_readable = True
        self.started_at = self.failed_at = self.next_start = 0.0  # by the host's clock
        self.age = 0.0
        self.longest_run = 0.0  # that has ended, and which the next one has to outlast

    def probe(self, host: Host) -> None:
        now = host.clock()
        before = self.status
        try:
            self.status = read_status(host, self.entry)
            self.is_readable = True
        except BcdError:
            self.failed_at = now
            self.is_readable = False
            return
        is_new_run = self.status.run != before.run
        if self.status.has_crashed or (before.run and is_new_run):
            self.failed_at = now
            self.longest_run = min(max(self.longest_run, self.age), LOOP_SECONDS)
        if is_new_run:
            self.started_at = now - self.status.age
        self.age = now - self.started_at if self.status.run else 0

    def start_again(self, host: Host) -> None:
        is_down = self.status.has_crashed and not self.status.is_running
        if self.may_start and is_down and host.clock() >= self.next_start:
            self.next_start = host.clock() + START_INTERVAL
            with suppress(BcdError):  # it still counts as crashed
                containers.start(host, self.entry)

    @property
    def problem(self) -> str:
        """A workload that has finished or was removed has none."""
        if not self.is_readable:
            return UNREADABLE
        if self.status.has_crashed or (self.status.run and self.age < self.longest_run + self.timeouts.stable_time):
            return CRASHES
        return UNHEALTHY if self._lacks_health else ""

    @property
    def _lacks_health(self) -> bool:
        return (self.entry.was_healthy or self.entry.listened) and self.status.is_healthy is False

    @property
    def may_become_healthy(self) -> bool:
        """A server that loads its model may be unhealthy before it is healthy."""
        return self._lacks_health and self.age < self.status.health_delay + self.timeouts.ready_timeout

    @property
    def is_loading(self) -> bool:
        return self.is_readable and self.may_become_healthy and self.age > 2 * self.longest_run + POLL_SECONDS

    def may_recover(self, now: float, grace_end: float) -> bool:
        if not self.problem or self.failed_at > grace_end:
            return False
        if self.problem == UNHEALTHY:
            return self.may_become_healthy or now < grace_end
        return self.status.is_running or self.may_start or not self.is_readable


def await_stable(
    host: Host,
    entries: Sequence[Entry],
    timeouts: ReadinessTimeouts,
    startable: Collection[Entry] = (),
    after_probe: Callable[[], None] = lambda: None,
    essential: Collection[Entry] = (),
) -> dict[Entry, str]:
    """Return the problem of each workload that has one. The `startable` containers are started after a crash.

    Once an `essential` workload has failed for good, only they are still watched, and only crashes count as problems.
    """
    if not timeouts.stable_time:
        return {}
    watches = [_Watch(entry, timeouts, entry in startable) for entry in entries]
    began = host.clock()
    grace_end = began + GRACE_SECONDS
    while True:
        moment = CachedHost(host)
        has_failure = bool(find_failed(moment, essential))
        for watch in watches:
            watch.probe(moment)
            is_recent = watch.started_at < began + GRACE_SECONDS + timeouts.ready_timeout
            if watch.is_loading and is_recent and not has_failure:
                grace_end = host.clock() + GRACE_SECONDS
        after_probe()
        waiting = _worth_waiting_for(host, watches, grace_end, has_failure)
        if not waiting:
            return _collect_problems(watches, has_failure)
        for watch in waiting:
            watch.start_again(host)
        host.sleep(POLL_SECONDS)


def _worth_waiting_for(host: Host, watches: Sequence[_Watch], grace_end: float, has_failure: bool) -> list[_Watch]:
    """Return the workloads that may recover. After an essential one has failed, only those that bcd starts again."""
    recovering = [watch for watch in watches if watch.may_recover(host.clock(), grace_end)]
    if has_failure:
        return [watch for watch in recovering if watch.may_start and watch.problem == CRASHES]
    return recovering


def _collect_problems(watches: Sequence[_Watch], has_failure: bool) -> dict[Entry, str]:
    judged = [watch for watch in watches if watch.status.has_crashed or not has_failure]
    return {watch.entry: watch.problem for watch in judged if watch.problem}


def name_problem(entry: Entry, problem: str) -> str:
    """Return the words that follow the workload's name."""
    return "has not opened its port" if problem == UNHEALTHY and entry.listened else problem


def advise_patience(timeouts: ReadinessTimeouts) -> str:
    """Return the fix for a workload that may only be slow to start."""
    seconds = max(2 * timeouts.ready_timeout, SLOW_START_SECONDS)
    return f"For a slow start, set {variable_name(timeouts.playbook, 'ready_timeout')}: {seconds}."


def describe_problem(host: Host, entry: Entry, problem: str) -> str:
    """Return the error of a watched workload."""
    text = f"{'Service' if entry.kind == SERVICE else 'Container'} {entry.name} {name_problem(entry, problem)}."
    try:
        return f"{text} Check {read_status(host, entry).logs}."
    except BcdError as error:
        return f"{text} {error.message}"


def advise_on(problems: Mapping[Entry, str], timeouts: ReadinessTimeouts, servers: Collection[Entry]) -> str:
    """Return the fixes for these problems, or "". The `servers` among the workloads are declared."""
    fixes = []
    if UNHEALTHY in problems.values():
        fixes.append(advise_patience(timeouts))
    if len(servers) < len(problems):
        fixes.append(f"To skip this check, add the extra variable {variable_name(timeouts.playbook, 'stable_time')}=0.")
    elif servers:
        fixes.append(
            f"To go on without it, set {variable_name(timeouts.playbook, 'ignore_lost')}: [servers] for this host."
        )
    return " ".join(fixes)
