# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Measure what programs do over a few seconds.

When a process ends, the kernel adds its counters to its parent's. So the sum over a tree also covers the children that
have come and gone between two readings, as a compiler's do.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable
from typing import NamedTuple

from ...engine.host import Host
from ...system.processes import TICKS, list_pids, read_io, read_stat

SAMPLE_SECONDS = 3
MIN_CORES = 0.1
MIN_MEGABYTES = 1  # in a second
CPU = "cpu"


class Load(NamedTuple):
    """What a process and its new children have used, in each second of the sample."""

    cores: float
    bytes: Counter[str]  # by the counters of `read_io`
    is_runnable: bool  # at both readings, so a crowded host may only have starved it

    @property
    def megabytes(self) -> float:
        return max(self.bytes.values(), default=0) / 1e6

    @property
    def effort(self) -> float:
        """The multiple of the load from which a program works."""
        return max(self.cores / MIN_CORES, self.megabytes / MIN_MEGABYTES, self.is_runnable)

    def describe(self) -> str:
        """Return the evidence, as a predicate."""
        cpu = f"uses {max(self.cores, 0):.0%} of a core"
        if self.megabytes < MIN_MEGABYTES:
            return cpu if self.cores >= MIN_CORES else f"{cpu} and waits for more"
        traffic = f"moves {self.megabytes:.0f} MB/s"
        return f"{cpu} and {traffic}" if self.cores >= MIN_CORES else traffic


def total(loads: Collection[Load]) -> Load:
    """Return the load of a tree. That of one member is negative if it has ended."""
    moved: Counter[str] = Counter()
    for load in loads:
        moved.update(load.bytes)
    return Load(sum(load.cores for load in loads), moved, any(load.is_runnable for load in loads))


def sample(host: Host, watched: Collection[int], known: Iterable[int]) -> dict[int, Load]:
    """Return the load of each watched process. One that is not `known` counts for its nearest ancestor that is."""
    live = host.live()
    older = set(known)
    began = live.clock()
    before, ran_before = _read_counters(live, watched, older)
    live.sleep(SAMPLE_SECONDS)
    seconds = max(live.clock() - began, SAMPLE_SECONDS)
    after, ran_after = _read_counters(live, watched, older)
    loads = {}
    for pid, counters in after.items():
        counters.subtract(before[pid])
        cores = counters.pop(CPU, 0) / TICKS / seconds
        moved = Counter({name: round(count / seconds) for name, count in counters.items()})
        loads[pid] = Load(cores, moved, pid in ran_before and pid in ran_after)
    return loads


def _read_counters(host: Host, watched: Collection[int], known: set[int]) -> tuple[dict[int, Counter[str]], set[int]]:
    """Return the counters of the watched processes, and the processes that run."""
    counters: dict[int, Counter[str]] = {pid: Counter() for pid in watched}
    stats = {pid: read_stat(host, pid) for pid in list_pids(host) if pid in counters or pid not in known}
    for pid, stat in stats.items():
        owner = pid
        for _generation in stats:  # bounded, because the IDs were not read at one moment
            if owner in known or owner not in stats:
                break
            owner = stats[owner].parent
        if owner in counters:
            counters[owner].update({CPU: stat.cpu_time, **read_io(host, pid)})
    return counters, {pid for pid, stat in stats.items() if stat.is_running}
