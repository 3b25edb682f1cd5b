# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run a benchmark that calls the host's code directly, and fail if it is slower than in the newest release.

usage: python -m tests.bench.side_by_side holds|inputs|tenants

That code is private, so the release runs its own copy of the benchmark. The times are read from the output of both.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from statistics import geometric_mean

from tests.bench.measure import Figure, install_release, progress, report
from tests.tools.paths import TOP

ROUNDS = 2
# For each benchmark: the name of a case, and its time.
TIMES = {
    "holds": r"(?m)^(\D+\d+)(?: +[\d.]+){4} +([\d.]+) ",
    "inputs": r"(?m)^\| (.+?) \| \d+ \| ([\d.]+) \|",
    "tenants": r"(?m)^(.+ pods): ([\d.]+) s",
}


def run(benchmark, source, collections):
    """Return the finished benchmark of a source tree, and its times by case."""
    command = [sys.executable, "-m", f"tests.bench.{benchmark}"]
    environment = {**os.environ, "PYTHONPATH": str(collections)}
    done = subprocess.run(command, cwd=source, env=environment, stdout=subprocess.PIPE, text=True, check=False)
    times = {case: float(time) for case, time in re.findall(TIMES[benchmark], done.stdout)}
    if not times:
        sys.exit(f"The benchmark in {source} printed no times:\n{done.stdout}")
    return done, times


def main(benchmark):
    with tempfile.TemporaryDirectory(prefix="bcd-bench-") as folder:
        collections = install_release(Path(folder), "tests", "docs")
        source = Path(collections, "ansible_collections/bettercompute/bcd")
        ratios = []
        for number in range(1, ROUNDS + 1):
            progress(f"The release: round {number} of {ROUNDS}")
            _done, released = run(benchmark, source, collections)
            progress(f"The checkout: round {number} of {ROUNDS}")
            done, times = run(benchmark, TOP, TOP / ".build")
            ratios += [time / released[case] for case, time in times.items() if time and released.get(case)]
            print(done.stdout, flush=True)
    return (
        report([Figure("time, geometric mean of the cases", geometric_mean(ratios), of_release=True)])
        or done.returncode
    )


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
