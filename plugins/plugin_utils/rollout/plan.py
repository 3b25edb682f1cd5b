# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The plan of a run, which does not change once it is in the ledger."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any


@dataclass
class PoolPlan:
    """A pool's budget and waves. Every field is JSON."""

    size: int
    allowed: int
    room: int  # the budget that is left
    unavailable: dict[str, str]  # host -> why
    cordoned: list[str]  # by bcd
    ended: str  # the host whose error blocks the pool
    canary: int  # the size of the first wave; 0 without a canary
    waves: list[list[str]]


@dataclass
class Plan:
    """Which hosts take which turn, and when. Before the planning it is empty."""

    playbook: str = ""
    waves: list[list[str]] = field(default_factory=list)
    turns: dict[str, str] = field(default_factory=dict)
    pool_of: dict[str, str] = field(default_factory=dict)  # for each host of the run
    pools: dict[str, PoolPlan] = field(default_factory=dict)
    left_out: dict[str, str] = field(default_factory=dict)  # host that is due -> why it has no turn
    failed: dict[str, str] = field(default_factory=dict)
    fails_if_skipped: dict[str, str] = field(default_factory=dict)  # host -> why
    taken: list[str] = field(default_factory=list)  # the pools of another run
    next_runs: dict[str, Sequence[Any]] = field(default_factory=dict)  # host -> its NextRun before this run
    held_back: list[str] = field(default_factory=list)  # the hosts outside the run that an earlier rollout has marked
    problems: list[str] = field(default_factory=list)  # the failed prechecks
    lines: list[str] = field(default_factory=list)
    notes: dict[str, dict[str, str]] = field(default_factory=dict)  # label -> host that no request takes -> text
    files: list[str] = field(default_factory=list)  # the user's task files
    dry: bool = False
    is_retry: bool = False
    has_patch: bool = False
    is_lockstep: bool = False
    in_play: list[str] = field(default_factory=list)
    lease: dict[str, str] = field(default_factory=dict)  # the options run and holder of _maintenance

    @property
    def queue(self) -> list[str]:
        """The hosts that have a turn, in order."""
        return [host for wave in self.waves for host in wave]
