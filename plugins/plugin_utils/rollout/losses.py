# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a host's turn has cost its users, for the summary."""

from __future__ import annotations

from collections.abc import Iterable

from ...module_utils.system.paused import CONTAINER, INTERRUPTED, NO_AUTOSTART, Work
from ..sentences import sentences
from .clients import patience
from .facts import Facts
from .operations import Link, Operations, Result, problem_of, stop_if
from .options import Options
from .workloads import SWITCH, describe_by_clause

NOT_BACK = "Did not come back"


class Losses:
    """`ended` has the work that pauses and reboots have ended, by name and with a clause."""

    def __init__(self, operations: Operations) -> None:
        self._ops = operations
        self.ended: dict[str, str] = {}
        self._expected: list[Work] = []  # by this run
        self._missing: dict[str, str] = {}  # the same for the workloads of the baseline
        self._boot_id = self._remark = ""

    def take_over(self, first: Facts) -> None:
        """Begin with what an unfinished run has ended."""
        self._boot_id = first.boot_id
        if first.unverified:
            self.ended.update(first.unverified.get("ended", {}))
            self.drop_survivors(first)

    def expect(self, work: Iterable[Work]) -> None:
        """Record work on the host before it is ended, because this run may not reach its summary. Raises Stop."""
        new = [it for it in work if it.name not in self.ended and it.why != NO_AUTOSTART]  # the baseline has guests
        if new:
            self._expected += new
            self.ended.update((it.name, it.why) for it in new)
            result = self._ops.module("_maintenance", ended=dict(self.ended))
            stop_if(problem_of(result), prefix="Cannot record the work on the host: ")

    def drop_survivors(self, facts: Facts) -> None:
        """Forget the work that was not ended after all, or that someone has started again."""
        pids = {pid for work in self._expected for pid in work.pids if facts.boot_id == self._boot_id}
        for work in facts.work:
            if work.why != INTERRUPTED or not pids.isdisjoint(work.pids):
                self.ended.pop(work.name, None)

    def settle(self, facts: Facts, options: Options, has_paused: bool) -> None:
        """Ask the verified host what has not come back. Print it too, because the host is about to forget it."""

        def ask(link: Link) -> Result:
            link.say("Waiting for the workloads to stay up", prints=False)
            return link.module("_maintenance", {"losses": True, **patience(options)})

        self.drop_survivors(facts)
        has_rebooted = bool(facts.unverified and facts.unverified["boot_id"] != facts.boot_id)
        if has_rebooted or (has_paused and options.pauses_workloads):
            result = self._ops.once(ask)
            self._missing, self._remark = result.get("losses") or {}, ""
            is_down = any(name.startswith(CONTAINER) and not clause for name, clause in self._missing.items())
            if problem := problem_of(result):
                self._remark = f"Cannot tell: {problem}"
            elif is_down and has_rebooted and not options.restart_workloads:
                self._remark = f"Next time, set {SWITCH}: true."
        if text := describe_by_clause({**self._missing, **self.ended}):
            self._ops.say(f"{NOT_BACK}: {text}")

    def describe(self) -> str:
        """Return the host's text for the summary, or ""."""
        return sentences(describe_by_clause({**self._missing, **self.ended}), self._remark)
