# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the jobs of a place: by what they are called or declared to be, and by whether they work."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from functools import cached_property
from typing import NamedTuple

from ...engine.host import Host
from ...nvidia.clients import Role, is_among, programs_of
from ...system.maintenance.declarations import PROCESS, Declarations, to_pattern
from ...system.maintenance.paused import JOB, SERVER, Work
from ...system.processes import read_age, read_cgroup, read_identity
from ...tenants.container_names import ContainerNames
from ...tenants.gpu_containers import INITS
from ...tenants.model import is_desktop
from .activity import Load, sample, total
from .commands import (
    ANSIBLE,
    ANSIBLE_COMMAND,
    EDITOR,
    HELPER,
    LANGUAGE_SERVER,
    NOTEBOOK_PART,
    RUNNER,
    SFTP,
    SHELL,
    SHELLS,
    VIEWER,
    is_session,
)
from .compose import UP
from .jobs import loops, running_cells, training_runs
from .model import Process
from .places import Place
from .trees import Tree

MONITORS = programs_of(*Role)
TOOLS = (VIEWER, LANGUAGE_SERVER, NOTEBOOK_PART, ANSIBLE)
REMOTE_DISPLAY = re.compile(r"X\w*vnc|Xvfb|xrdp.*")
TOO_GENERAL = rf"{SHELLS}|python[\d.]*|sshd.*"  # to declare one a server would cover the jobs of others


class Evidence(NamedTuple):
    """Why a process is a job, and what follows from that."""

    text: str  # a predicate
    may_be_server: bool = False
    may_end_soon: bool = False  # if cron or a timer has started it
    is_declared: bool = False


TRAINS = Evidence("looks like a training run", may_be_server=True)
RUNS_CELL = Evidence("runs a notebook cell", may_end_soon=True)
IS_IN_BATCH = Evidence("was started by a batch system")
IS_DECLARED = Evidence("is declared a job", is_declared=True)


class Judge(NamedTuple):
    """What the places of one host share. `spared` are bcd's own processes and the virtual machines."""

    declarations: Declarations
    spared: Collection[int] = ()


class Verdicts:
    """The jobs of one place. Each maps its first process to the evidence, and includes that process's children."""

    def __init__(self, place: Place, judge: Judge) -> None:
        self.place = place
        self._tree = place.tree
        self._judge = judge
        self.jobs = self._find_known_jobs()

    def _declared(self, kind: str) -> list[Process]:
        """An interpreter's name makes all its scripts jobs, but none of them a server."""
        tree = self._tree
        declarations = self._judge.declarations
        found = []
        for process in tree.members if declarations.has_programs else ():
            script = tree.script(process)
            names = [script] if script and kind == SERVER else [script, *tree.names(process)]
            if declarations.of_program(*filter(None, names)) == kind:
                found.append(process)
        return found

    @cached_property
    def _exempt(self) -> set[Process]:
        """A declared server includes its children, but neither a training run nor what a user starts in its shell."""
        tree = self._tree
        servers = set(self._declared(SERVER))
        below = tree.with_children(servers) - servers
        others = [process for process in below if process in self._training or SHELL.match(tree.command(process))]
        spared = {process for process in tree.members if process.pid in self._judge.spared}
        return spared.union(self.place.servers, servers, below - tree.with_children(others))

    @cached_property
    def _training(self) -> list[Process]:
        return training_runs(self._tree, SERVER if self.place.declared == SERVER else "")

    def _find_known_jobs(self) -> dict[Process, Evidence]:
        tree = self._tree
        jobs = dict.fromkeys((it for it in self._training if self.place.counts_while_idle(it)), TRAINS)
        jobs.update(dict.fromkeys(running_cells(tree), RUNS_CELL))
        jobs.update(dict.fromkeys(tree.members if self.place.is_batch else (), IS_IN_BATCH))
        jobs = {process: evidence for process, evidence in jobs.items() if process not in self._exempt}
        return {**jobs, **{it: IS_DECLARED for it in self._declared(JOB) if it.pid not in self._judge.spared}}

    @cached_property
    def suspects(self) -> set[Process]:
        """The processes that are jobs if they work."""
        tree = self._tree
        if self.place.declared == JOB:
            return set()
        lost = {*self.place.one_offs, *tree.with_children(self._training), *filter(tree.is_by_hand, tree.members)}
        lost -= self._exempt | tree.with_children(self.jobs)
        active = {process for process in lost if not _is_tool(tree, process)}
        parents = {process.parent for process in active}
        return {process for process in active if _may_work(tree, process, has_child=process.pid in parents)}

    def weigh(self, loads: Mapping[int, Load]) -> None:
        """Add the suspects that work."""
        for members in self._tree.programs(self.suspects).values():
            load = total([loads[process.pid] for process in members])
            if load.effort >= 1:
                busiest = max(members, key=lambda process: loads[process.pid].effort)
                self.jobs[self._name_giver(busiest)] = Evidence(load.describe(), may_be_server=True, may_end_soon=True)

    def _name_giver(self, busiest: Process) -> Process:
        """Return the program that someone has asked for, such as make and not its compiler."""
        tree = self._tree
        line = []
        for process in tree.line(busiest):
            if SHELL.match(tree.command(process)):
                break
            line.append(process)
        if not line:  # a shell has the counters of its loop's earlier commands
            line = sorted(it for it in self.suspects if it.parent == busiest.pid)
        named = [it for it in line if it in self.suspects and it.program not in INITS]
        return next((it for it in reversed(named) if not RUNNER.match(tree.command(it))), busiest)

    def to_work(self, work: Work, job: Process) -> Work:
        """Mark the work as this job's, with the evidence and the name that would declare it a server."""
        place = self.place
        host = self._tree.host
        evidence = self.jobs[job]
        name = self._tree.script(job) or job.program
        server = "" if re.fullmatch(TOO_GENERAL, name) else PROCESS + to_pattern(name)
        if place.server and not (place.declared or self._tree.is_by_hand(job)):
            server = place.server
        return work._replace(
            job=f"{self._tree.describe(job)} in {place.title}",
            evidence=f"process {job.pid} of user {_user_of(host, job)} {evidence.text}",
            server=server if evidence.may_be_server else "",
            is_declared=evidence.is_declared,
            age=read_age(host, job.pid) if place.is_recurring and evidence.may_end_soon else None,
        )


def weigh_all(host: Host, verdicts: Sequence[Verdicts], processes: Sequence[Process]) -> None:
    """Sample the suspects of all places at once. Without any, that takes no time."""
    if watched := {process.pid for verdict in verdicts for process in verdict.suspects}:
        loads = sample(host, watched, (process.pid for process in processes))
        for verdict in verdicts:
            verdict.weigh(loads)


def _user_of(host: Host, process: Process) -> str:
    uids = read_identity(host, process.pid).uids
    return ContainerNames(host).account(uids[0] if uids else read_cgroup(host, process.pid).user or "0")


def _is_tool(tree: Tree, process: Process) -> bool:
    """Return whether this is an editor, or a part of a monitor, a language server or Ansible.

    What an editor or Ansible's command module runs is its user's. A container's own `tail` adopts anything.
    """
    if EDITOR.match(tree.command(process)):
        return True
    is_by_hand = tree.is_by_hand(process)
    for member in tree.line(process):
        command = tree.command(member)
        if SHELL.match(command) or tree.is_by_hand(member) != is_by_hand:
            break
        if member != process and ANSIBLE_COMMAND.match(command):
            break
        if any(pattern.match(command) for pattern in TOOLS) or is_among(member.program, MONITORS):
            return True
    return False


def _may_work(tree: Tree, process: Process, *, has_child: bool) -> bool:
    """Terminals, displays and `compose up` only pass on the work of others. A shell may run a loop."""
    command = tree.command(process)
    if SHELL.match(command):
        return has_child or loops(tree, process)
    is_display = is_desktop(process.program) or REMOTE_DISPLAY.fullmatch(process.program)
    is_relay = (is_session(command) or HELPER.match(command) or UP.search(command)) and not SFTP.match(command)
    return bool(command) and not (is_display or is_relay)
