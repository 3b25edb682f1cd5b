# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run the manual's timers for a year on pools of 24 hosts and on small clusters, and report each violated property."""

from __future__ import annotations

import argparse
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from random import Random

from tests.unit.life.cli import guard_machine

from .dates import DAY
from .faults import draw_small_year, draw_year
from .hosts import KINDS, SMALL_WORLDS
from .pool import open_pool, open_small_world

HOSTS, MONTHS = 24, 12


@contextmanager
def open_year(kind, seed, write):
    random = Random(f"{kind} {seed}")
    if kind in SMALL_WORLDS:
        with open_small_world(kind, draw_small_year(random), seed, write) as pool:
            yield pool
    else:
        with open_pool(kind, HOSTS, draw_year(random), seed, write) as pool:
            pool.become_whole_cluster()
            yield pool


def live_year(kind, seed, folder):
    """Print a pool's progress and result, and return whether it passed."""
    label = f"{kind}, seed {seed}"
    path = folder / f"{kind}-{seed}.log"
    started = time.process_time()
    with path.open("w") as log, open_year(kind, seed, lambda text: print(text, file=log)) as pool:
        pool.hold_drivers()
        judge = pool.judge
        for month in range(1, MONTHS + 1):
            pool.live_month()
            if month in (3, 6, 9):
                print(f"  {label}: month {month} of {MONTHS}", flush=True)
        judge.end()
    print(
        f"{label}: {'FAILED' if judge.violations else 'passed'} in {time.process_time() - started:.0f} CPU seconds. "
        f"{judge.patches} patches, at most {judge.longest_gap / DAY:.0f} days apart; "
        f"{judge.failed_runs} of {len(pool.runs)} runs failed, and a person had to act on "
        f"{len(judge.alarm_days)} days; "
        f"{len(pool.faults)} faults, and {len(judge.quiet_months())} months without one.",
        flush=True,
    )
    for name, message in judge.violations.items():
        print(f"  {name}: {message}")
    if judge.violations:
        print(f"  Read {path}, or repeat it with: make year POOLS={kind} SEEDS={seed}", flush=True)
    return not judge.violations


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pools", nargs="+", choices=[*KINDS, *SMALL_WORLDS], required=True)
    parser.add_argument("--seeds", nargs="+", type=int, required=True)
    parser.add_argument("--jobs", type=int, default=2)
    parser.add_argument("--logs", type=Path, required=True, help="the folder for the output of every run")
    given = parser.parse_args()
    given.logs.mkdir(parents=True, exist_ok=True)
    with ProcessPoolExecutor(given.jobs, initializer=guard_machine) as workers:
        years = [workers.submit(live_year, kind, seed, given.logs) for seed in given.seeds for kind in given.pools]
    passed = sum(year.result() for year in years)
    print(f"{passed} of {len(years)} years passed.")
    sys.exit(passed < len(years))


if __name__ == "__main__":
    main()
