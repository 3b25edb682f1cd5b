# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The files through which the workers of one run share its progress, in Ansible's private temporary directory.

They last only as long as the run. Whatever a later run must know is on the hosts.
"""

from __future__ import annotations

import fcntl
import hashlib
import json
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from ansible import constants

from ..model.blocker import Blocker
from ..model.json_records import from_json
from ..model.outcome import Outcome
from ..pool.admission import Pool
from ..pool.member import Member
from ..pool.plan import Plan
from ..report.run_summary import PlanSummary, RunSummary, count_outcomes
from .entry import Entry, PoolMarks
from .notes import PoolNotes


class Ledger:
    """JSON documents, by a kind and a name such as that of a host or a pool."""

    def __init__(self, folder: Path | None = None) -> None:
        self.folder = folder or Path(constants.DEFAULT_LOCAL_TMP, "bcd-maintenance")

    def path(self, kind: str, name: str = "") -> Path:
        """Return a document's file. A host's name may have any character."""
        return self.folder / f"{kind}-{hashlib.sha256(name.encode()).hexdigest()[:32]}"

    def read(self, kind: str, name: str = "") -> Any:
        """Return a document, or None."""
        try:
            return json.loads(self.path(kind, name).read_bytes())
        except FileNotFoundError:
            return None

    def write(self, kind: str, name: str, value: Any) -> None:
        """Replace a document at once. Only one worker at a time may write it."""
        self.folder.mkdir(mode=0o700, exist_ok=True)
        draft = self.path(kind, name).with_suffix(".new")
        draft.write_text(json.dumps(value, default=str), encoding="utf-8")
        draft.replace(self.path(kind, name))

    def plan(self) -> Plan:
        """Return the run's plan, which is empty before the planning."""
        return from_json(Plan, self.read("plan") or {})

    def pool(self, name: str) -> Pool:
        """Return a pool as it is now."""
        return Pool(**self.read("pool", name))

    @contextmanager
    def editing(self, name: str) -> Iterator[Pool]:
        """Yield a pool under its lock, and save what the block changes."""
        with self.path("lock", name).open("a") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            pool = self.pool(name)
            before = json.dumps(vars(pool))
            yield pool
            if json.dumps(vars(pool)) != before:
                self.write("pool", name, vars(pool))

    def clear(self) -> None:
        """Forget the run, because the same playbook may import another."""
        shutil.rmtree(self.folder, ignore_errors=True)

    def entry(self, host: str) -> Entry:
        return from_json(Entry, self.read("entry", host))

    def rechecked(self, host: str) -> Member:
        """Return a host as the last recheck has found it."""
        return from_json(Member, self.read("rechecked", host))

    def marks(self, pool: str) -> PoolMarks:
        return PoolMarks(*self.read("marks", pool))

    def notes(self, pool: str) -> PoolNotes:
        return from_json(PoolNotes, self.read("notes", pool))

    def outcome(self, host: str) -> Outcome:
        """Return the outcome of a host that its pool counts as ended."""
        return from_json(Outcome, self.read("outcome", host))

    def end_host(self, pool: Pool, host: str, outcome: Outcome, now: float) -> None:
        """Save a host's outcome, and count it in a pool that is being edited."""
        self.write("outcome", host, outcome)
        pool.end(host, outcome, now)

    def stop_pool(self, culprit: Member, cause: Blocker) -> None:
        """Let no further host of the culprit's pool begin."""
        with self.editing(culprit.pool) as pool:
            pool.stop(culprit.host, cause)

    def summary(self) -> RunSummary:
        """Return how the planned run has ended for each host."""
        plan = self.plan()
        pools = {name: self.pool(name) for name in plan.pools}
        ended = {host: self.outcome(host) for pool in pools.values() for host in pool.ended}
        return count_outcomes(plan, from_json(PlanSummary, self.read("plan_summary")), pools, ended)
