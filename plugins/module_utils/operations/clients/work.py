# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The work that a restart would lose: what users have started by hand, jobs, and virtual machines."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from ...engine.host import Host
from ...system.maintenance.declarations import Declarations
from ...system.maintenance.paused import BY_HAND, INTERRUPTED, JOB, OF_USER, Work
from .behaviour import Judge, Verdicts, weigh_all
from .guests import read_guest_names, work_of_guests
from .holds import waiting_holds
from .jobs import started_by_hand
from .model import Process, read_processes
from .places import find_places
from .storage import mounts_lost_by_reboot
from .trees import LoginTree, Tree


class WorkSurvey:
    """One reading of the programs outside the schedulers, which a drain empties. Raises BcdError."""

    def __init__(self, host: Host, declarations: Declarations) -> None:
        self._host = host
        self._declarations = declarations
        self._processes = read_processes(host)
        self._guests = read_guest_names(host)
        self._own = own_pids(host, self._processes)
        judge = Judge(declarations, self._own | self._guests.keys())
        self._verdicts = [Verdicts(place, judge) for place in find_places(host, self._processes, declarations)]

    @property
    def needs_sample(self) -> bool:
        """Whether a program is a job if it works."""
        return any(verdicts.suspects for verdicts in self._verdicts)

    def find_work(self, *, samples: bool) -> list[Work]:
        """Return the work, with the mounts that a reboot would lose. A sample may take a few seconds."""
        if samples:
            weigh_all(self._host, self._verdicts, self._processes)
        found = []
        for verdicts in self._verdicts:
            has_bcd = any(process.pid in self._own for process in verdicts.place.tree.members)
            found += [work for work in _work_in(verdicts, self._own) if work.job or not has_bcd]
        found += work_of_guests(self._host, self._guests, self._processes, self._declarations)
        return found + waiting_holds(self._host) + mounts_lost_by_reboot(self._host)


def own_pids(host: Host, processes: Sequence[Process]) -> set[int]:
    """Return this process, its ancestors and its children."""
    tree = Tree(host, processes)
    own_pid = host.link("/proc/self")
    own = [process for process in processes if str(process.pid) == own_pid]
    return {process.pid for it in own for process in (*tree.line(it), *tree.with_children(own))}


def _work_in(verdicts: Verdicts, own: Collection[int]) -> Iterator[Work]:
    place = verdicts.place
    tree = place.tree
    members = [process for process in tree.members if process.pid not in own]
    working = set(members) if place.declared == JOB else tree.with_children(verdicts.jobs)
    by_hand = set()
    if place.lists_users:
        by_hand = {*started_by_hand(tree), *filter(tree.is_by_hand, verdicts.jobs)}
        working = {process for process in working if not tree.is_by_hand(process)}
    found = [
        *programs_in(verdicts, by_hand.intersection(members), BY_HAND),
        *programs_in(verdicts, working, INTERRUPTED),
    ]
    if place.why_lost and members:
        pids = [process.pid for process in members]
        found.append(Work(place.title, pids, outlasts_pause=place.why_lost != OF_USER, why=place.why_lost))
    for work in found:
        if place.declared == JOB:
            yield work._replace(job=place.title, evidence="", server="", is_declared=True, age=None)
        else:
            yield work._replace(is_in_login=isinstance(tree, LoginTree))


def programs_in(verdicts: Verdicts, processes: Collection[Process], why: str) -> Iterator[Work]:
    """Group the processes by their oldest ancestor. A group is a job if it has one, or is a part of one."""
    tree = verdicts.place.tree
    for first, members in tree.programs(processes).items():
        work = Work(f"{tree.describe(first)} in {verdicts.place.title}", [it.pid for it in members], why=why)
        job = next((process for process in (*members, *tree.line(first)) if process in verdicts.jobs), None)
        yield verdicts.to_work(work, job) if job else work
