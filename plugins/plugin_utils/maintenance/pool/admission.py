# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide when each host of a pool may begin: within the budget, behind the canary, and as soon as a place is free.

Every host that passes lets two more begin, so the waves double although none waits for its slowest host. Only the
canary, and with a soak time every wave, must have ended before the next begins.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from itertools import accumulate
from typing import Literal, NamedTuple

from ..model.blocker import POOL_LEASED, POOL_STOPPED, SOAKING, Blocker, Effect
from ..model.canary_state import VersionsRequest
from ..model.names import first_names, pool_label
from ..model.outcome import WORK, Operation, Outcome
from ..model.schedule import format_moment
from .canaries import Faults, failed_outside_blocker, failed_versions_blocker
from .order import wave_sizes
from .waves import budget_used_up

PROBES_AT_ONCE = 25  # the changed hosts that one waiting host probes in a row
LONGEST_SLEEP = 3600  # of an unattended run, whose lease keeps the other timers from the pool
LONGEST_IDLE = 12 * 3600  # of a kept drain during a soak
QUEUED = Blocker("Queued", Effect.WAIT, "The disruption budget is used up until a draining host has finished.")

Ending = Literal["passed", "failed", "skipped", "draining"]


class Admission(NamedTuple):
    """What a host does next."""

    verdict: Literal["go", "wait", "probe", "leave"]
    line: str = ""  # to print
    hosts: tuple[str, ...] = ()  # the changed ones that it must probe first
    blocker: Blocker | None = None  # why it leaves
    keeps_drain: bool = False  # although it leaves


GO = Admission("go")
NOT_YET = Admission("wait")


@dataclass
class Pool:
    """The progress of a pool in one run. Waiting hosts poll it, so it has no more than plain JSON."""

    name: str
    operations: dict[str, Operation]  # in the order of the plan
    budget: int
    free_budget: int  # the budget less the hosts that the run cannot bring back
    playbook: str = ""  # as the user has typed it
    canary: int = 0  # 0 without a canary
    soak: int = 0
    unavailable: dict[str, str] = field(default_factory=dict)
    releasable: list[str] = field(default_factory=list)  # drained by an earlier run, before it changed anything
    reserved: list[str] = field(default_factory=list)  # the sick hosts that get the next free places
    lease_hosts: list[str] = field(default_factory=list)  # the hosts that carry the pool's lease
    earlier: list[str] = field(default_factory=list)  # changed by the interrupted rollout that this run resumes
    control_nodes: list[str] = field(default_factory=list)
    canary_candidates: list[str] = field(default_factory=list)  # the workers of which one precedes those
    gpu_hosts: list[str] = field(default_factory=list)  # of a rollout, for which no other host is a canary
    is_unattended: bool = False
    # Why it has stopped
    culprit: str = ""
    stop_code: str = ""
    stop_message: str = ""
    stop_fix: str = ""
    is_displaced: bool = False  # another run has the pool
    # Its hosts
    active: list[str] = field(default_factory=list)
    present: list[str] = field(default_factory=list)  # the hosts whose action is running
    ended: dict[str, Ending] = field(default_factory=dict)
    # Its kernel and driver versions
    verified_versions: list[str] = field(default_factory=list)
    canary_dates: dict[str, float] = field(default_factory=dict)
    failed_versions: dict[str, Faults] = field(default_factory=dict)
    expected: str = ""  # of a patch that cannot be predicted
    refused: str = ""  # the failed versions that a host of this run would have got
    trying: dict[str, list[str]] = field(default_factory=dict)  # by canary: the predicted and the installed versions
    without_gpu: list[str] = field(default_factory=list)  # the hosts that have passed, and proved nothing
    failed_outside: list[str] = field(default_factory=list)  # the hosts outside the run with a failed patch
    ignored: list[str] = field(default_factory=list)  # the hosts whose failed work may fail again without a stop
    only_patched: list[str] = field(default_factory=list)  # the hosts that await a patch, and need no recovery
    # Its waves
    wave: int = 0  # the last one that has begun
    announced: int = 0
    changed_at: float = 0.0
    unprobed: list[str] = field(default_factory=list)
    probing: dict[str, list[str]] = field(default_factory=dict)

    @property
    def has_stopped(self) -> bool:
        return bool(self.culprit)

    @property
    def stop_blocker(self) -> Blocker:
        """The blocker of the hosts that the stop keeps from their work."""
        if self.is_unattended and self.is_displaced and self.stop_code == POOL_LEASED:
            return Blocker(POOL_LEASED, Effect.WAIT, self.stop_message, self.stop_fix)
        return Blocker(POOL_STOPPED, Effect.SKIP, self.stop_message, self.stop_fix)

    def passed(self) -> list[str]:
        """Return the hosts that have had their work, and were verified."""
        return [host for host, ending in self.ended.items() if ending == "passed" and self.operations[host] == WORK]

    def draining(self) -> list[str]:
        """Return the hosts that this run leaves drained for their jobs."""
        return [host for host, ending in self.ended.items() if ending == "draining"]

    def admit(self, host: str, now: float) -> Admission:
        """Return what a host does next, and count it as active if it may go."""
        self.probing.pop(host, None)
        uses_budget = self.operations[host] == WORK
        if self.is_displaced or (self.has_stopped and uses_budget):
            return Admission("leave", blocker=self.stop_blocker)
        if uses_budget and self.failed_versions.get(self.refused) and host in self.only_patched:
            blocker = failed_versions_blocker(self.refused, self.failed_versions[self.refused], self.playbook)
            return Admission("leave", blocker=blocker.with_effect(Effect.SKIP))
        admission = self._admit_to_budget(host, now) if uses_budget else GO
        if admission.verdict == "go":
            self.active.append(host)
        return admission

    def _admit_to_budget(self, host: str, now: float) -> Admission:
        if self.unprobed:
            self.probing[host] = self.unprobed[:PROBES_AT_ONCE]
            del self.unprobed[:PROBES_AT_ONCE]
            return Admission("probe", hosts=tuple(self.probing[host]))
        if self._next_in_line() != host or self.probing or len(self.active) >= self.free_budget:
            return NOT_YET
        if blocker := self._lack_of_place(host):
            return NOT_YET if self.active else Admission("leave", blocker=blocker)
        if wait := self._wait_for_canary(host, now):
            return wait
        return self._admit_to_wave(host, now) if self.canary else GO

    def _next_in_line(self) -> str:
        """Return the first host that has yet to begin, or a verification or rollback, whose failure stops the pool."""
        unfinished = (host for host in self.operations if host not in self.ended)
        return next((host for host in unfinished if host not in self.active or self.operations[host] != WORK), "")

    def _lack_of_place(self, host: str) -> Blocker | None:
        """Return why a host may not leave service now. The control nodes also share a budget of one."""
        if host in self.unavailable:
            return None
        taken = {*self.unavailable, *self.active}
        if len(taken) >= self.budget:
            used_up = budget_used_up(self.name, self.unavailable, self.budget, self.playbook)
            return QUEUED if self.draining() else used_up
        if host not in self.reserved and len(taken.union(self.reserved)) >= self.budget:
            return _kept_for(self.reserved)
        if host not in self.control_nodes:
            return None
        awaited = self.control_nodes if self.passed() else [*self.control_nodes, *self.canary_candidates]
        if draining := [name for name in self.draining() if name in awaited]:
            return follows_drain(draining[0])
        sick_peers = [name for name in self.reserved if name in self.control_nodes]
        return _kept_for(sick_peers) if sick_peers and host not in sick_peers else None

    def _admit_to_wave(self, host: str, now: float) -> Admission:
        passed = [name for name in self.passed() if name not in self.without_gpu]
        canary = min(self.canary, self.free_budget)
        begun = len(passed) + len(self.active)  # a skipped host gives its place to the next
        if begun >= _places(canary, len(passed)):
            return NOT_YET
        totals = accumulate(wave_sizes(canary, self.free_budget))
        wave = next(number for number, total in enumerate(totals, 1) if total > begun)
        if wave > self.wave:
            self.changed_at = self.changed_at or now
            if wait := self._wait_for_soak(host, wave, now):
                return wait
            self.wave = wave
            self.unprobed = [name for name in dict.fromkeys((*self.earlier, *self.passed())) if name not in self.active]
            if self.unprobed:
                return self._admit_to_budget(host, now)
        if wave <= self.announced:
            return GO
        self.announced = wave
        return Admission("go", self._describe_progress(wave))

    def _wait_for_canary(self, host: str, now: float) -> Admission | None:
        """Return the wait of a patch until its canary has soaked, which may have begun in an earlier run."""
        if not (self.soak and self.canary_dates and host in self.only_patched):
            return None
        ends = max(self.canary_dates.values()) + self.soak
        if now >= ends:
            return None
        line = f"Soaking the canary of {pool_label(self.name)} until {format_moment(ends)}"
        if not self.is_unattended or ends - now <= LONGEST_SLEEP:
            return Admission("wait", line)
        blocker = Blocker(SOAKING, Effect.WAIT, f"{line}.")
        return Admission("leave", blocker=blocker, keeps_drain=ends - now <= LONGEST_IDLE)

    def _wait_for_soak(self, host: str, wave: int, now: float) -> Admission | None:
        """Return the wait of a wave's first host, or None if the changes before it need no more time."""
        if self.is_unattended and self.canary_dates:  # only the canary of a patch soaks
            return None
        follows_earlier_run = self.earlier and host not in self.unavailable
        if not self.soak or not (self.passed() or follows_earlier_run):
            return None
        if self.active:
            return NOT_YET
        if now < self.changed_at + self.soak:
            return Admission("wait", f"Soaking for {self.soak} seconds before wave {wave} of {pool_label(self.name)}")
        return None

    def _describe_progress(self, wave: int) -> str:
        total = list(self.operations.values()).count(WORK)
        if total == 1:
            return ""
        endings = Counter(self.ended.values())
        others = {"failed": endings["failed"], "skipped": endings["skipped"] + endings["draining"]}
        counts = [f"{len(self.passed())} of {total} hosts done", *(f"{it} {how}" for how, it in others.items() if it)]
        of_pool = f" of {pool_label(self.name)}" if self.name else ""
        return f"Wave {wave}{of_pool}: {', '.join(counts)}"

    def admit_to_versions(self, host: str, request: VersionsRequest) -> Admission:
        """Return whether an active host may get a kernel and a driver."""
        if self.failed_outside and not request.is_retry:
            return Admission("leave", blocker=failed_outside_blocker(self.failed_outside, self.playbook))
        versions = request.versions or ("" if request.is_retry else self.expected)
        if versions == request.running:
            return GO
        faults = self.failed_versions.get(versions)
        if faults and not (request.is_retry and host in faults):
            self.refused = versions
            return Admission("leave", blocker=failed_versions_blocker(versions, faults, self.playbook))
        needed = request.kernel_only or versions
        is_verified = needed == request.running or not {versions, needed}.isdisjoint(self.verified_versions)
        if request.waits and request.versions and not is_verified:
            return self._admit_as_canary(host, needed)
        return GO

    def _admit_as_canary(self, host: str, versions: str) -> Admission:
        canaries = [name for name, tried in self.trying.items() if versions in tried]
        if host in canaries:
            return GO
        if self.has_stopped:
            return Admission("leave", blocker=self.stop_blocker)
        if self.failed_outside:
            return Admission("leave", blocker=failed_outside_blocker(self.failed_outside, self.playbook))
        if len(canaries) >= max(self.canary, 1):
            self.trying.pop(host, None)  # or two hosts could wait for each other
            return Admission("wait", f"Waiting for {canaries[0]}, the canary of {versions}")
        self.trying.setdefault(host, []).append(versions)
        return GO

    def _record_versions(self, host: str, outcome: Outcome) -> None:
        tried = self.trying.pop(host, [])
        if outcome.verified_versions and outcome.blocker is None:
            if not outcome.lacks_gpu:
                self.verified_versions = sorted({*self.verified_versions, *tried, outcome.verified_versions})
            self.failed_versions.get(outcome.verified_versions, {}).pop(host, None)
            self.expected = outcome.verified_versions

    def _precedes_gpu_canary(self, host: str) -> bool:
        """Return whether the host has no GPU, and the first host that has one is still to come."""
        proven = set(self.passed()).difference(self.without_gpu)
        is_awaited = proven.isdisjoint(self.gpu_hosts) and any(name not in self.ended for name in self.gpu_hosts)
        return is_awaited and host not in self.gpu_hosts

    def stop(self, host: str, cause: Blocker) -> None:
        """Let no further host begin. The first cause stays."""
        if not self.has_stopped:
            self.culprit = host
            self.stop_code = cause.code
            self.stop_message = f"{host} stopped the pool: {cause.cause}"
            self.stop_fix = cause.fix

    def displace(self, host: str, cause: Blocker) -> None:
        """Leave the pool alone, because the run has no lease on it."""
        self.stop(host, cause)
        self.stop_message = cause.cause
        self.stop_fix = cause.fix
        self.is_displaced = True

    def end(self, host: str, outcome: Outcome, now: float) -> None:
        """Count a host's outcome, which frees its place unless it stays unavailable."""
        self.active = [name for name in self.active if name != host]
        self.unprobed += self.probing.pop(host, [])
        self.ended[host] = _ending(outcome)
        if outcome.blocker is None and (outcome.lacks_gpu or self._precedes_gpu_canary(host)):
            self.without_gpu.append(host)
        self._record_versions(host, outcome)
        if outcome.is_unavailable:  # its own line has the reason
            self.unavailable[host] = "unfinished" if outcome.is_partial else "out of service"
        else:
            self.unavailable.pop(host, None)
        if outcome.blocker is None:
            self.changed_at = now
            self.reserved = [name for name in self.reserved if name != host]
            if outcome.proven_versions:
                self.canary_dates.setdefault(outcome.proven_versions, now)
        elif outcome.effect is Effect.STOP_POOL and host not in self.ignored:
            self.stop(host, outcome.blocker)

    def awaited_elsewhere(self, host: str) -> list[str]:
        """Return the unfinished hosts that this one may be waiting for, and that are not in their action."""
        order = list(self.operations)
        awaited = {*order[: order.index(host)], *self.active, *self.probing}
        return [name for name in awaited if name not in self.ended and name not in self.present]


def follows_drain(host: str) -> Blocker:
    """Return the wait of a control node for a host with a kept drain."""
    return QUEUED._replace(cause=f"It is a control node, and follows {host}, which is draining.")


def _kept_for(sick: list[str]) -> Blocker:
    return QUEUED._replace(cause=f"The next place in the budget is kept for the reset of {first_names(sick)}.")


def _ending(outcome: Outcome) -> Ending:
    if outcome.blocker is None:
        return "passed"
    if outcome.has_failed:
        return "failed"
    return "draining" if outcome.keeps_drain else "skipped"


def _places(canary: int, passed: int) -> int:
    """Return how many hosts may have begun when `passed` hosts are verified."""
    if passed < canary:
        return canary
    return canary + 2 * passed
