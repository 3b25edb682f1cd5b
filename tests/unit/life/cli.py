# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run many walks and report every failure, or replay one walk with all its output."""

from __future__ import annotations

import argparse
import secrets
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from functools import partial

import tests.conftest  # noqa: F401 - the settings of Hypothesis and of the garbage collector
from tests.unit import real_machine

from .machine import SITES, draw
from .walk import Walk, failure_of, run, shrink


def guard_machine():
    real_machine.install_guard()
    real_machine.is_allowed = False


def try_seed(seed, kinds):
    started = time.process_time()
    failure, walk = failure_of(draw(seed, kinds))
    return failure, walk, time.process_time() - started


def run_seeds(seeds, kinds, jobs, shrinks):
    """Return whether all walks passed. The shortest walk of each kind of failure is shrunk at the end."""
    print(f"Seeds {seeds[0]} to {seeds[-1]}", flush=True)
    passed, failed, seconds = [], [], 0.0
    with ProcessPoolExecutor(jobs, initializer=guard_machine) as pool:
        for seed, (failure, walk, cost) in zip(seeds, pool.map(partial(try_seed, kinds=kinds), seeds)):
            seconds += cost
            if failure:
                failed.append((walk, failure))
                print(f"\nSeed {seed}: {failure}\n  WALK='{walk}'", flush=True)
            else:
                passed.append(walk)
        operations = sum(len(walk.operations) for walk in passed)
        print(f"\n{len(set(passed))} different walks with {operations} operations passed, and {len(failed)} failed.")
        print(f"A walk took {seconds / len(seeds):.1f} CPU seconds.", flush=True)
        failed.sort(key=lambda pair: -len(pair[0].operations))
        shortest = {failure.args[:2]: (walk, failure) for walk, failure in failed if shrinks}
        for failure, walk in pool.map(shrink, *zip(*shortest.values())):
            print(f"\nShrunk: {failure}\n  WALK='{walk}'", flush=True)
    return not failed


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--walks", type=int, default=300)
    parser.add_argument("--seed", type=int, default=secrets.randbelow(10**9), help="that of the first walk")
    parser.add_argument("--kinds", nargs="+", choices=SITES, default=SITES)
    parser.add_argument("--jobs", type=int, default=2)
    parser.add_argument("--no-shrink", action="store_true")
    parser.add_argument("--replay", type=Walk.parse, metavar="WALK")
    given = parser.parse_args()
    if given.replay:
        guard_machine()
        run(given.replay)
    elif not run_seeds(range(given.seed, given.seed + given.walks), given.kinds, given.jobs, not given.no_shrink):
        sys.exit(1)


if __name__ == "__main__":
    main()
