# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The plan of a run, which does not change once it is in the ledger."""

from __future__ import annotations

from dataclasses import dataclass, field

from ..model.blocker import Blocker, Effect
from ..model.outcome import Operation


@dataclass
class PoolPlan:
    """A pool's budget and waves."""

    size: int
    allowed: int
    free_budget: int  # the budget that is left
    unavailable: dict[str, str]  # host -> why
    releasable: list[str]  # the hosts that an earlier run has drained, and not changed
    reserved: list[str]  # the sick hosts that get the next free places
    culprit: str  # the host whose error blocks the pool
    canary: int  # the size of the first wave; 0 without a canary
    canary_candidates: list[str]  # the workers of which one precedes the control nodes
    waves: list[list[str]]


@dataclass
class Plan:
    """Which hosts get which operation, and when. Before the planning it is empty."""

    playbook: str = ""
    waves: list[list[str]] = field(default_factory=list)
    operations: dict[str, Operation] = field(default_factory=dict)
    pool_of: dict[str, str] = field(default_factory=dict)  # for each host of the run
    pools: dict[str, PoolPlan] = field(default_factory=dict)
    blockers: dict[str, Blocker] = field(default_factory=dict)  # of the hosts that do not get their work
    taken: list[str] = field(default_factory=list)  # the pools of another run
    control_nodes: dict[str, str] = field(default_factory=dict)  # with their scheduler, also outside the run
    is_dry: bool = False
    # For the plays
    files: list[str] = field(default_factory=list)  # the site's task files
    alone: list[str] = field(default_factory=list)  # no other host is in progress during their maintenance
    is_lockstep: bool = False
    in_play: list[str] = field(default_factory=list)
    lease: dict[str, str] = field(default_factory=dict)  # the options run and holder of _maintenance

    @property
    def queue(self) -> list[str]:
        """The hosts that have an operation, in order."""
        return [host for wave in self.waves for host in wave]

    def blockers_with(self, *effects: Effect) -> dict[str, Blocker]:
        """Return the blockers that have one of these effects, by host."""
        return {host: blocker for host, blocker in self.blockers.items() if blocker.effect in effects}
