# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a host's maintenance has cost its users, for the summary."""

from __future__ import annotations

from collections.abc import Iterable

from ....module_utils.system.maintenance.abilities import CLIENTS, SERVERS, Loss, to_abilities
from ....module_utils.system.maintenance.paused import AWAITS_WORKLOAD, CONTAINER, INTERRUPTED, MOUNT, NO_AUTOSTART
from ....module_utils.system.maintenance.paused import Work as UserWork
from ....module_utils.system.maintenance.unverified import Baseline
from ...sentences import sentences
from ..decide.regressions import baseline_of
from ..model.facts import Facts
from ..model.names import describe_by_clause
from ..model.options import Options
from ..model.results import Result, problem_of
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
        programs = [job for job in jobs if job.why not in (NO_AUTOSTART, AWAITS_WORKLOAD)]  # the baseline has those
        new = [job for job in programs if job.name not in self.ended]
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

    def count(self, facts: Facts, options: Options, *, has_paused_workloads: bool) -> list[Loss]:
        """Ask the host what has not come back, and return the declared servers and failed services among that.

        Print it too, because a verified host is about to forget it.
        """
        self.drop_survivors(facts)
        has_rebooted = facts.maintenance.has_rebooted
        baseline = baseline_of(facts)
        has_servers = bool(baseline and baseline.get("servers"))
        lost: dict[str, Loss] = {}
        if has_rebooted or has_paused_workloads or has_servers:
            self._host.say("Checking that the host's services and containers stay up", prints=False)
            result = self._host.find_losses(readiness_timeouts(options))
            self._missing = result.get("losses") or {}
            self._remark = ""
            is_down = any(name.startswith(CONTAINER) and not clause for name, clause in self._missing.items())
            if problem := problem_of(result):
                self._remark = f"Cannot tell: {problem}"
            elif is_down and has_rebooted and not options.workloads.restart_workloads:
                self._remark = f"Next time, set {options.restart_switch}: true."
            if baseline and (has_servers or not problem):
                lost = _lost_servers(result, baseline, options)
            if SERVERS not in options.verification.ignore_lost:  # the failure names them
                self._missing = {name: clause for name, clause in self._missing.items() if name not in lost}
        if text := describe_by_clause({**self._missing, **self.ended}):
            self._host.say(f"{NOT_BACK}: {text}")
        return list(lost.values())

    def describe(self) -> str:
        """Return the host's text for the summary, or ""."""
        has_mount = any(name.startswith(f"{MOUNT} /") for name in self.ended)
        advice = "Mount it again, then restart what uses it." if has_mount else ""
        return sentences(describe_by_clause({**self._missing, **self.ended}), advice, self._remark)


def _lost_servers(result: Result, baseline: Baseline, options: Options) -> dict[str, Loss]:
    """Return the losses by server. One with a GPU is a client too, whose loss the site may have accepted as such."""
    if problem := problem_of(result):
        return {"": Loss(SERVERS, f"Cannot check the declared servers: {problem}")}
    accepted = to_abilities(baseline["abilities"]).clients if CLIENTS in options.verification.ignore_lost else ()
    return {name: Loss(*loss) for name, loss in result.get("servers", {}).items() if name not in accepted}
