# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide when each host of a pool may begin: within the budget, behind the canary, and as soon as a place is free.

Every host that passes lets two more begin, so the waves double although none waits for its slowest host. Only the
canary, and with a soak time every wave, must have ended before the next begins.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from itertools import accumulate
from typing import Any, Literal, NamedTuple

from .waves import (
    DONE,
    FAILED,
    LEFT_OUT,
    PARTIAL,
    PLAYBOOKS,
    WAITING,
    Outcome,
    describe_lost_budget,
    pool_label,
    wave_sizes,
)

PROBES_AT_ONCE = 25  # the changed hosts that one waiting host probes in a row
QUEUED = "The disruption budget is used up until a draining host has finished."


class Admission(NamedTuple):
    """`text` is a line to print, or why the host is left out. `hosts` are the changed ones that it must probe first."""

    verdict: Literal["go", "wait", "probe", "leave"]
    text: str = ""
    hosts: tuple[str, ...] = ()


WAIT = Admission("wait")


@dataclass
class Pool:
    """The progress of a pool in one run. Every field is JSON."""

    name: str
    turns: dict[str, str]  # in the order of the plan
    budget: int
    room: int  # the budget less the hosts that the run cannot bring back
    canary: int = 0  # 0 without a canary
    soak: int = 0
    unavailable: dict[str, str] = field(default_factory=dict)
    cordoned: list[str] = field(default_factory=list)  # by an earlier run, before it changed anything
    anchors: list[str] = field(default_factory=list)  # the hosts that carry the pool's lease
    outside: list[str] = field(default_factory=list)  # its hosts outside the run that this run marks
    marked: list[str] = field(default_factory=list)
    unfinished: list[str] = field(default_factory=list)  # an earlier rollout has begun on them
    is_whole: bool = True  # every host answered the first probe
    earlier: list[str] = field(default_factory=list)  # changed by the interrupted rollout that this run resumes
    stopped: str = ""
    culprit: str = ""
    is_displaced: bool = False  # another run has the pool
    active: list[str] = field(default_factory=list)
    present: list[str] = field(default_factory=list)  # the hosts whose action is running
    outcomes: dict[str, list[Any]] = field(default_factory=dict)
    wave: int = 0  # the last one that has begun
    announced: int = 0
    changed_at: float = 0.0
    unprobed: list[str] = field(default_factory=list)
    probing: dict[str, list[str]] = field(default_factory=dict)

    def outcome(self, host: str) -> Outcome | None:
        """Return the outcome of a host whose turn has ended."""
        return Outcome(*self.outcomes[host]) if host in self.outcomes else None

    def passed(self) -> list[str]:
        """Return the hosts that were changed and verified."""
        done = [host for host, (state, *_more) in self.outcomes.items() if state == DONE]
        return [host for host in done if self.turns[host] in PLAYBOOKS]

    def draining(self) -> list[str]:
        """Return the hosts that this run leaves drained for their jobs."""
        return [host for host, (state, *_more) in self.outcomes.items() if state == WAITING]

    def admit(self, host: str, now: float) -> Admission:
        """Return what a host does next, and count it as active if it may go."""
        self.probing.pop(host, None)
        is_budgeted = self.turns[host] in PLAYBOOKS
        if self.is_displaced or (self.stopped and is_budgeted):
            return Admission("leave", self.stopped)
        admission = self._admit_to_budget(host, now) if is_budgeted else Admission("go")
        if admission.verdict == "go":
            self.active.append(host)
        return admission

    def _admit_to_budget(self, host: str, now: float) -> Admission:
        if self.unprobed:
            self.probing[host], self.unprobed = self.unprobed[:PROBES_AT_ONCE], self.unprobed[PROBES_AT_ONCE:]
            return Admission("probe", hosts=tuple(self.probing[host]))
        # A verification or a rollback comes first, because its failure stops the pool.
        waiting = (
            name
            for name, turn in self.turns.items()
            if name not in self.outcomes and (name not in self.active or turn not in PLAYBOOKS)
        )
        if next(waiting) != host or self.probing or len(self.active) >= self.room:
            return WAIT
        if host not in self.unavailable and len({*self.unavailable, *self.active}) >= self.budget:
            if self.active:
                return WAIT
            return Admission("leave", QUEUED if self.draining() else describe_lost_budget(self.name, self.unavailable))
        return self._admit_to_wave(host, now) if self.canary else Admission("go")

    def _admit_to_wave(self, host: str, now: float) -> Admission:
        passed, canary = self.passed(), min(self.canary, self.room)
        begun = len(passed) + len(self.active)  # a skipped host gives its place to the next
        if begun >= _places(canary, len(passed)):
            return WAIT
        wave = next(at for at, total in enumerate(accumulate(wave_sizes(canary, self.room)), 1) if total > begun)
        if wave > self.wave:
            self.changed_at = self.changed_at or now
            if wait := self._wait_for_soak(host, wave, now):
                return wait
            self.wave = wave
            self.unprobed = [name for name in dict.fromkeys((*self.earlier, *passed)) if name not in self.active]
            if self.unprobed:
                return self._admit_to_budget(host, now)
        if wave <= self.announced:
            return Admission("go")
        self.announced = wave
        return Admission("go", self._describe_progress(wave))

    def _wait_for_soak(self, host: str, wave: int, now: float) -> Admission | None:
        """Return the wait of a wave's first host, or None if the changes before it need no more time."""
        follows_earlier_run = self.earlier and host not in self.unavailable
        if not self.soak or not (self.passed() or follows_earlier_run):
            return None
        if self.active:
            return WAIT
        if now < self.changed_at + self.soak:
            return Admission("wait", f"Soaking for {self.soak} seconds before wave {wave} of {pool_label(self.name)}")
        return None

    def _describe_progress(self, wave: int) -> str:
        states = [state for state, *_more in self.outcomes.values()]
        skipped = states.count(LEFT_OUT) + states.count(PARTIAL) + states.count(WAITING)
        total = sum(turn in PLAYBOOKS for turn in self.turns.values())
        return (
            f"Wave {wave} of {pool_label(self.name)}. So far {len(self.passed())} of {total} changed, "
            f"{len(states) - states.count(DONE) - skipped} failed, {skipped} skipped."
        )

    def stop(self, host: str, reason: str) -> None:
        """Let no further host begin. The first reason stays."""
        if not self.stopped:
            self.culprit, self.stopped = host, f"The rollout of {pool_label(self.name)} stopped at {host}: {reason}"

    def end(self, host: str, outcome: Outcome, now: float) -> None:
        """Record a host's outcome, which frees its place unless it stays unavailable."""
        self.active = [name for name in self.active if name != host]
        self.unprobed += self.probing.pop(host, [])
        self.outcomes[host] = list(outcome)
        if outcome.state == PARTIAL:
            self.unavailable[host] = "unfinished"
        elif outcome.is_unavailable:
            self.unavailable[host] = "out of service"  # its own line has the reason
        else:
            self.unavailable.pop(host, None)
        if outcome.state == FAILED:
            self.stop(host, outcome.reason)
        if outcome.state == DONE:
            self.changed_at = now

    def awaited_elsewhere(self, host: str) -> list[str]:
        """Return the unfinished hosts that this one may be waiting for, and that are not in their action."""
        order = list(self.turns)
        awaited = {*order[: order.index(host)], *self.active, *self.probing}
        return [name for name in awaited if name not in self.outcomes and name not in self.present]


def _places(canary: int, passed: int) -> int:
    """Return how many hosts may have begun when `passed` hosts are verified."""
    if passed < canary:
        return canary
    return canary + 2 * passed
