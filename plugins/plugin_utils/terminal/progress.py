# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Describe a run's progress in one line: how many hosts have finished the task, and which have run longest.

The caller supplies times, in seconds of a monotonic clock. Hosts are counted for each task, so any strategy works.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import NamedTuple

from ...module_utils.formats.duration import format_duration
from ...module_utils.formats.text import join_first
from .text import display_width, sanitize, truncate

ROLE_PREFIX = re.compile(r"^[\w.]+ : (?=.)")  # the role prefix of a task name, dropped to leave space for hosts
MAX_HOSTS = 3  # running hosts that are named
NAME_WIDTH = 32  # columns of a host's name, and of a loop's item


class Running(NamedTuple):
    """A host's current task, its start time, and a note to show beside it."""

    task: str
    since: float
    note: str = ""


class Progress:
    """The progress of the current play, or of its current batch."""

    def __init__(self) -> None:
        self._play = ""
        self._hosts: set[str] = set()
        self._passed = 0  # hosts of the play's batches before this one
        self._total = 0  # hosts of the play
        self._lost: set[str] = set()  # failed or unreachable, with no task since
        self._names: dict[str, str] = {}
        self._run_once: set[str] = set()  # task IDs
        self._done: dict[str, set[str]] = {}
        self._running: dict[str, Running] = {}

    def begin(self, play: str, batch: Iterable[str], total: int) -> None:
        """Start a play or its next batch. `total` counts the hosts of all its batches."""
        self._passed = self._passed + len(self._hosts) if play == self._play else 0
        self._play = play
        self._hosts = set(batch)
        self._total = total
        self._names = {}
        self._run_once = set()
        self._done = {}
        self._running = {}

    def task(self, task: str, name: str, run_once: bool = False) -> None:
        """Register a task."""
        self._names[task] = " ".join(ROLE_PREFIX.sub("", sanitize(name)).split()) or "a task"
        if run_once:
            self._run_once.add(task)

    def start(self, host: str, task: str, now: float) -> None:
        """Record that a host started a task."""
        self._lost.discard(host)
        self._running[host] = Running(task, now)

    def note(self, host: str, text: str) -> None:
        """Show an event beside a running host, such as a finished loop item or a retry."""
        if host in self._running:
            self._running[host] = self._running[host]._replace(
                note=truncate(" ".join(sanitize(text).split()), NAME_WIDTH)
            )

    def finish(self, host: str, task: str, lost: bool = False) -> None:
        """Record that a host finished a task. `lost` means that it has probably left the play."""
        self._running.pop(host, None)
        self._done.setdefault(task, set()).add(host)
        if lost:
            self._lost.add(host)

    def line(self, now: float, width: int, slow: float) -> str:
        """Return the line in at most `width` columns, or "" if no host is running.

        The line names the task of the longest-running host; a host in another task has that task beside it. After
        `slow` seconds, "running" becomes "waiting for".
        """
        order = sorted(self._running.items(), key=lambda entry: (entry[1].since, entry[0]))
        if not order:
            return ""
        task = order[0][1].task
        counts = f": {self._counts(task)}, {self._verb(order[0][1], now, slow)} "
        name = self._names.get(task, "a task")
        shown = min(MAX_HOSTS, len(order))
        hosts = [self._host(host, running, now, task) for host, running in order]
        while True:
            rest = counts + join_first(hosts, shown, rest=", {} more")
            room = width - display_width(rest)
            if room >= min(display_width(name), NAME_WIDTH):
                return truncate(name, room) + rest
            if shown == 1:
                return truncate(truncate(name, NAME_WIDTH) + rest, width)
            shown -= 1

    def _counts(self, task: str) -> str:
        """Count the hosts that have finished a task, out of those still in the play."""
        done = self._done.get(task, set())
        here = {host for host, running in self._running.items() if running.task == task}
        expected = done | here if task in self._run_once else (self._hosts - self._lost) | done | here
        noun = "host" if len(expected) == 1 else "hosts"
        text = f"{len(done)} of {len(expected)} {noun}"
        if len(self._hosts) >= self._total:
            return text
        return f"{text} in this batch, {self._passed} of {self._total} in earlier batches"

    def _verb(self, longest: Running, now: float, slow: float) -> str:
        return "waiting for" if now - longest.since >= slow else "running"

    def _host(self, host: str, running: Running, now: float, task: str) -> str:
        text = f"{truncate(sanitize(host), NAME_WIDTH)} {format_duration(now - running.since)}"
        beside = []
        if running.task != task:
            beside.append(truncate(self._names.get(running.task, "a task"), NAME_WIDTH))
        if running.note:
            beside.append(running.note)
        if beside:
            text += f" ({', '.join(beside)})"
        return text
