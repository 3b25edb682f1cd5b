# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run a converged playbook, take the medians of interleaved cases, and report the figures."""

from __future__ import annotations

import json
import os
import re
import statistics
import subprocess
import sys
import threading
import time
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from tests.compat.versions import RELEASES, extract_release

TOLERANCE = 0.25  # on two virtual cores, the same ratio often differs by 0.2 between two runs
PLAYBOOK = str(Path(sys.executable).with_name("ansible-playbook"))
ROLE = "bettercompute.bcd.converge"
REWRITTEN = ("var/lib/bcd-hostconfig/asked.json", "etc/nvidia-container-toolkit/bcd-cdi-watch.sh")


class Figure(NamedTuple):
    """A measurement, with any goal. One that is a cost `of_release` is a multiple of the newest release's."""

    name: str
    value: float
    at_most: float | None = None
    at_least: float | None = None
    of_release: bool = False
    tolerance: float = TOLERANCE

    @property
    def goal(self):
        if self.at_most is not None:
            return f"at most {self.at_most:g}"
        return "" if self.at_least is None else f"at least {self.at_least:g}"

    @property
    def is_missed(self):
        is_above = self.at_most is not None and self.value > self.at_most
        return is_above or (self.at_least is not None and self.value < self.at_least)

    @property
    def is_regression(self):
        return self.of_release and self.value > 1 + self.tolerance


def progress(text):
    """Print what the benchmark is doing, apart from its figures."""
    print(f"  {time.strftime('%H:%M:%S')} {text}", file=sys.stderr, flush=True)


@contextmanager
def long_step(text):
    """Print a step when it starts, and again each minute until it ends."""
    ended = threading.Event()

    def repeat():
        while not ended.wait(60):
            progress(f"{text} (still running)")

    progress(text)
    threading.Thread(target=repeat, daemon=True).start()
    try:
        yield
    finally:
        ended.set()


def report(figures):
    """Print each figure as Markdown when it arrives, and return the exit status. Only a regression fails."""
    print("| figure | measured | goal | |\n|---|---|---|---|", flush=True)
    regressions = 0
    for figure in figures:
        name = f"{figure.name}, × release {RELEASES[-1]}" if figure.of_release else figure.name
        verdict = "regression" if figure.is_regression else "missed" if figure.is_missed else ""
        print(f"| {name} | {figure.value:.3g} | {figure.goal} | {verdict} |", flush=True)
        regressions += figure.is_regression
    print(f"\nRegressions against release {RELEASES[-1]}: {regressions}")
    return int(regressions > 0)


def install_release(folder, *more):
    """Put the newest release, with `more` of its paths, below a folder, and return that as a collection path."""
    namespace = folder / "ansible_collections" / "bettercompute"
    namespace.mkdir(parents=True)
    extract_release(RELEASES[-1], namespace / "bcd", "meta", "playbooks", "plugins", "roles", *more)
    return str(folder)


@contextmanager
def files_of_release(trees):
    """Give the release its own copies of REWRITTEN on these hosts, so that no run undoes the other version's."""
    paths = [path for tree in trees for name in REWRITTEN if (path := Path(tree, name)).exists()]
    for path in paths:
        path.rename(path.with_suffix(".checkout"))
        if path.with_suffix(".release").exists():
            path.with_suffix(".release").rename(path)
    yield
    for path in paths:
        if path.exists():
            path.rename(path.with_suffix(".release"))
        path.with_suffix(".checkout").rename(path)


def write_play(path, tasks):
    path.write_text(json.dumps([{"hosts": "all", "gather_facts": False, "tasks": tasks}]))
    return str(path)


def run_playbook(scratch, arguments, settings, may_change=False, prefix=()):
    """Return the wall time of a stock ansible-playbook. Raise if it fails, or makes a change that it may not."""
    (scratch / "stock.cfg").touch()
    environment = {
        **{name: value for name, value in os.environ.items() if not name.startswith(("ANSIBLE_", "PYTHON"))},
        "ANSIBLE_CONFIG": str(scratch / "stock.cfg"),
        "ANSIBLE_HOME": str(scratch / "home"),
        "LC_ALL": "C.UTF-8",
        **settings,
    }
    start = time.perf_counter()
    done = subprocess.run(
        [*prefix, PLAYBOOK, *arguments],
        env=environment,
        cwd=scratch,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    seconds = time.perf_counter() - start
    if done.returncode or (not may_change and re.search(r"\bchanged=[1-9]", done.stdout)):
        raise RuntimeError(f"{' '.join(arguments)} is not a converged run:\n{done.stdout[-3000:]}{done.stderr[-1000:]}")
    return seconds


def medians(subject, cases, rounds, run, warms_up=True):
    """Return {case: {measure: median}}. `run(case, is_warm_up)` returns the measures of one run.

    A round to warm up is not counted. Each round runs every case, so that a change in the machine's speed affects all.
    """
    runs = {case: [] for case in cases}
    for number in range(0 if warms_up else 1, rounds + 1):
        progress(f"{subject}: round {number} of {rounds}" if number else f"{subject}: warming up")
        for case in cases:
            runs[case].append(run(case, number == 0))
    return {
        case: {measure: statistics.median(each[measure] for each in results[-rounds:]) for measure in results[0]}
        for case, results in runs.items()
    }
