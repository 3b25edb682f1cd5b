# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host's part of a run, from its wait for a place in the budget to its outcome."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from ..model.blocker import Blocker
from ..model.canary_state import VersionsRequest
from ..model.json_records import from_json
from ..model.options import Options
from ..model.outcome import DROPPED, UNCORDON, WORK, Operation, Outcome
from ..pool.admission import GO, Admission
from ..pool.control_nodes import peer_blocker
from ..remote.host import RemoteHost
from ..remote.journal import Link
from ..remote.stops import CanaryDue, TaskFileDue
from ..report.progress import describe_outcome
from ..sequences.maintain import maintain_host
from .ledger import Ledger

POLL_SECONDS = 0.25
ROLL_CALL_SECONDS = 15  # doubles with each call
LOCKSTEP_SECONDS = 2  # for an earlier host's worker to start


class Next(NamedTuple):
    """What the playbook does before it calls the action again: run a task file, or the action on other hosts."""

    file: str = ""
    rechecks: tuple[str, ...] = ()
    is_over: bool = False


@dataclass
class Progress:
    """What a host's maintenance keeps from one call of the action to the next."""

    operation: Operation | None = None  # once it has begun
    refusal: Blocker | None = None  # why it is only uncordoned instead of getting its work
    journal: list[Any] = field(default_factory=list)
    awaits_tasks: bool = False
    has_rechecked_peers: bool = False  # as a control node that its pool has admitted
    roll_calls: int = 0
    is_over: bool = False


def read_progress(ledger: Ledger, host: str) -> Progress | None:
    """Return a host's progress, or None before its first call."""
    saved = ledger.read("progress", host)
    return from_json(Progress, saved) if saved else None


class HostRunner:
    """Maintains a host as far as it can without the playbook. `keep_lease` keeps the lease until the end."""

    def __init__(self, ledger: Ledger, link: Link, host: str, options: Options, keep_lease: Callable[[], None]) -> None:
        self.ledger = ledger
        self.link = link
        self.host = host
        self.options = options
        self.keep_lease = keep_lease
        self.plan = ledger.plan()
        self.pool = self.plan.pool_of[host]
        self.progress = read_progress(ledger, host) or Progress()

    def advance(self, task_error: str, in_play: Collection[str]) -> Next:
        """Go on after the site's tasks, whose error this is. `in_play` are the hosts that Ansible has not dropped."""
        with self.ledger.editing(self.pool) as pool:
            pool.present.append(self.host)
            for host in pool.awaited_elsewhere(self.host):
                if host not in in_play and (host in pool.active or not pool.has_stopped):
                    self.ledger.end_host(pool, host, Outcome(DROPPED, is_unavailable=True), self.link.clock())
        if self.progress.awaits_tasks:
            self.progress.journal.append(task_error)
        try:
            step = self._run(self.progress.operation) if self.progress.operation else self._begin()
        finally:
            with self.ledger.editing(self.pool) as pool:
                pool.present.remove(self.host)
        self.progress.awaits_tasks = bool(step.file)
        self.progress.is_over = step.is_over
        self.ledger.write("progress", self.host, vars(self.progress))
        return step

    def _begin(self) -> Next:
        admission = self._check_peers() if self.progress.has_rechecked_peers else self._await_admission()
        if admission.verdict == "go" and not self.progress.has_rechecked_peers and (peers := self._peers()):
            self.progress.has_rechecked_peers = True
            return Next(rechecks=peers)
        if admission.verdict in ("wait", "probe"):
            return Next(rechecks=admission.hosts)
        pool = self.ledger.pool(self.pool)
        if self.host in pool.ended:  # it has failed since an earlier run changed it
            return Next(is_over=True)
        if admission.blocker and (pool.is_displaced or admission.keeps_drain or self.host not in pool.releasable):
            return self._end(Outcome(admission.blocker, is_unavailable=self.host in pool.unavailable), prints=False)
        self.progress.refusal = admission.blocker
        self.progress.operation = UNCORDON if admission.blocker else pool.operations[self.host]
        if self.host not in pool.lease_hosts:
            self.keep_lease()
        return self._run(self.progress.operation)

    def _peers(self) -> tuple[str, ...]:
        """Return the other control nodes of the pool if this is one. They may have gone down since the plan."""
        if self.host not in self.plan.control_nodes or self.plan.operations[self.host] != WORK:
            return ()
        return tuple(host for host in self.ledger.pool(self.pool).control_nodes if host != self.host)

    def _check_peers(self) -> Admission:
        """Return whether an admitted control node may begin, after the recheck of its peers."""
        pool = self.ledger.pool(self.pool)
        if pool.has_stopped:
            return Admission("leave", blocker=pool.stop_blocker)
        peers = [self.ledger.rechecked(host)._replace(role=self.plan.control_nodes[host]) for host in self._peers()]
        notes = self.ledger.notes(self.pool).hosts
        blocker = peer_blocker(self.ledger.entry(self.host).member, peers, notes, self.plan.playbook)
        return Admission("leave", blocker=blocker) if blocker else GO

    def _run(self, operation: Operation) -> Next:
        try:
            outcome = maintain_host(RemoteHost(self.link, self.progress.journal), self.options, operation)
        except TaskFileDue as due:
            return Next(file=due.file)
        except CanaryDue as due:
            admission = self._await_admission(due.request)
            return Next() if admission.verdict == "wait" else self._run(operation)
        self.progress.journal = []
        return self._end(outcome._replace(blocker=outcome.blocker or self.progress.refusal))

    def _await_admission(self, request: VersionsRequest | None = None) -> Admission:
        """Wait for the pool's verdict on the host's admission, or on a later request.

        Ansible tells a task only at its start which hosts it has dropped. So this returns with "wait" for a roll call
        if an awaited host stays away from its action for long.
        """
        is_lockstep = self.plan.is_lockstep  # then the others cannot go on before this returns
        timeout = LOCKSTEP_SECONDS if is_lockstep else ROLL_CALL_SECONDS * 2**self.progress.roll_calls
        since = self.link.clock()
        printed = ""
        while True:
            with self.ledger.editing(self.pool) as pool:
                if request:
                    admission = pool.admit_to_versions(self.host, request)
                else:
                    admission = pool.admit(self.host, self.link.clock())
                if admission.line and admission.line != printed:
                    self.link.say(admission.line)
                printed = admission.line
                if admission.verdict != "wait":
                    return admission
                waiting = (host for host in pool.operations if host in pool.present and host not in pool.active)
                calls_roll = is_lockstep or request is not None or next(waiting) == self.host
                if not (calls_roll and pool.awaited_elsewhere(self.host)):
                    since = self.link.clock()
            if self.link.clock() - since >= timeout:
                self.progress.roll_calls += 1
                return admission
            self.link.sleep(POLL_SECONDS)

    def _end(self, outcome: Outcome, *, prints: bool = True) -> Next:
        with self.ledger.editing(self.pool) as pool:
            if prints:
                self.link.say(describe_outcome(outcome))
            self.ledger.end_host(pool, self.host, outcome, self.link.clock())
            if self.host not in pool.lease_hosts:
                self.ledger.write("dismissed", self.host, True)
        return Next(is_over=True)
