# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a host's turn has cost its users, for the summary."""

from __future__ import annotations

from collections.abc import Iterable

from ....module_utils.system.maintenance.paused import CONTAINER, INTERRUPTED, NO_AUTOSTART
from ....module_utils.system.maintenance.paused import Work as UserWork
from ...sentences import sentences
from ..model.facts import Facts
from ..model.names import describe_by_clause
from ..model.options import RESTART_SWITCH, Options
from ..model.results import problem_of
from ..remote.host import RemoteHost, readiness_timeouts

NOT_BACK = "Did not come back"


class Losses:
    """`ended` has the programs that pauses and reboots have ended, by name and with a clause, also in earlier runs."""

    def __init__(self, host: RemoteHost, start: Facts) -> None:
        self._host = host
        self._boot_id = start.boot.id
        self._expected: list[UserWork] = []  # by this run
        self._missing: dict[str, str] = {}  # like `ended`, for the workloads of the baseline
        self._remark = ""
        self.ended: dict[str, str] = dict(start.stored.unverified.get("ended", {})) if start.stored.unverified else {}
        self.drop_survivors(start)

    def expect(self, jobs: Iterable[UserWork]) -> None:
        """Record programs on the host before they are ended, because this run may not reach its summary."""
        new = [job for job in jobs if job.name not in self.ended and job.why != NO_AUTOSTART]  # the baseline has guests
        if new:
            self._expected += new
            self.ended.update((job.name, job.why) for job in new)
            self._host.save_ended(self.ended)

    def drop_survivors(self, facts: Facts) -> None:
        """Forget the programs that were not ended after all, or that someone has started again."""
        pids = {pid for job in self._expected for pid in job.pids if facts.boot.id == self._boot_id}
        for job in facts.users.work:
            if job.why != INTERRUPTED or not pids.isdisjoint(job.pids):
                self.ended.pop(job.name, None)

    def count(self, facts: Facts, options: Options, *, has_paused_workloads: bool) -> None:
        """Ask the verified host what has not come back. Print it too, because the host is about to forget it."""
        self.drop_survivors(facts)
        has_rebooted = facts.maintenance.has_rebooted
        if has_rebooted or has_paused_workloads:
            self._host.say("Waiting for the workloads to stay up", prints=False)
            result = self._host.find_losses(readiness_timeouts(options))
            self._missing = result.get("losses") or {}
            self._remark = ""
            is_down = any(name.startswith(CONTAINER) and not clause for name, clause in self._missing.items())
            if problem := problem_of(result):
                self._remark = f"Cannot tell: {problem}"
            elif is_down and has_rebooted and not options.workloads.restart_workloads:
                self._remark = f"Next time, set {RESTART_SWITCH}: true."
        if text := describe_by_clause({**self._missing, **self.ended}):
            self._host.say(f"{NOT_BACK}: {text}")

    def describe(self) -> str:
        """Return the host's text for the summary, or ""."""
        return sentences(describe_by_clause({**self._missing, **self.ended}), self._remark)
