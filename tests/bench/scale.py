# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""How a converged pass goes with the number of hosts: the controller's time and memory, and what a job of AWX writes.

Hosts beyond the trees that there are share them: the n-th of a job has the tree n modulo their number, so that hosts
which are on at the same time have trees of their own.
"""

from __future__ import annotations

import json
import os
import shutil
import sys
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from statistics import fmean, median
from typing import Any, NamedTuple

from tests.bench.bench import WARM, Bench
from tests.bench.cases import CONVERGE, Case
from tests.bench.figures import Figure, Result
from tests.bench.medians import Spread, spread
from tests.bench.stubs import Unanswered
from tests.bench.trial import Cost, Failed, clean_environment

KIND = "whole"
LANES, TREES = 2, 64  # benches that run side by side, and the trees of each
FORKS, FEW, MOST = 50, 100, 1000
STRATEGIES = ("linear", "free", "host_pinned")
FLOOR = "raw"  # the play of one command that does nothing, with nothing of ours: how Ansible grows by itself
RUNNER = os.path.join(os.path.dirname(sys.executable), "ansible-runner")
PER_HOST = Figure("controller per host: 1,000 hosts over 100", 1.15, prototype="flat to 200")
MEMORY = Figure("controller's memory at 1,000 hosts, forks 50, GiB", 1.0, unit="GiB")
EVENTS = Figure("job events of a converged pass, beyond two a host", 10, prototype="4", unit="events")


class Load(NamedTuple):
    """A pass over so many hosts; `slices`: as many jobs, one after another, which AWX cuts its inventory into."""

    hosts: int
    forks: int = FORKS
    strategy: str = "linear"
    slices: int = 1
    play: str = CONVERGE
    is_paired: bool = False  # with passes over a hundred at the same time

    @property
    def name(self) -> str:
        """For a table."""
        cut = f", {self.slices} slices" if self.slices > 1 else ""
        play = "" if self.play == CONVERGE else f", {self.play}"
        pair = ", paired" if self.is_paired else ""
        return f"{self.hosts} hosts, forks {self.forks}, {self.strategy}{cut}{play}{pair}"


class Row(NamedTuple):
    """What a load took: the run, and an empty play over the same hosts."""

    load: Load
    cost: Cost
    empty: Cost
    hundreds: tuple[float, ...] = ()  # of a load that is paired: `per_host` of each pass beside it
    pace: float = 0.0  # what a host itself took over one of theirs, for the same work: 1 where both fared alike

    @property
    def per_host(self) -> float:
        """Seconds of the controller's processor time a host, over the empty play."""
        return (self.cost.controller - self.empty.controller) / self.load.hosts


class Events(NamedTuple):
    """What a job wrote: events, bytes of them all, and bytes of its result for each host."""

    hosts: int
    events: int
    event_bytes: int
    result_bytes: float


USUAL = (FORKS, "linear")
WAYS = [(forks, strategy) for forks in (FORKS, 10) for strategy in STRATEGIES]
BOUNDED = (Load(MOST, *USUAL, is_paired=True),)
ALL = (
    *(Load(MOST, *way, play=play, is_paired=True) for way in WAYS for play in (CONVERGE, FLOOR)),
    *(Load(many, *way) for way in WAYS for many in (1, 10, FEW, MOST)),
    Load(FEW, slices=4),
    Load(MOST, slices=10),
)


def run(bench: Bench, load: Load) -> Row:
    """One pass and one empty play; the wall and processor times of slices are added, of the memory the most counts."""
    costs: dict[str, list[Cost]] = {"empty": [], load.play: []}
    for one in range(load.slices):
        for play, found in costs.items():
            part = range(one, load.hosts, load.slices)  # of an inventory in order, as AWX takes host[i::n]
            case = Case(load.name, KIND, len(part), play)
            with bench.looked_after(case):
                found.append(bench.run(case, len(part), load.forks, load.strategy, part)[0])
    return Row(load, together(costs[load.play]), together(costs["empty"]))


def paired(lanes: Sequence[Bench], load: Load) -> Row:
    """The load in one lane, and for as long as it takes the same over a hundred hosts in the other, again and again.

    A machine's pace may change by more than the bound from one minute to the next. This way it does for both.
    """
    few = load._replace(hosts=FEW)
    with ThreadPoolExecutor(max_workers=1) as pool:
        long = pool.submit(run, lanes[0], load)
        hundreds = [run(lanes[1], few)]
        while not long.done():
            hundreds.append(run(lanes[1], few))
    row, beside = long.result(), hundreds[:-1] or hundreds  # the last has ended alone
    pace = (row.cost.host / load.hosts) / (fmean(one.cost.host for one in beside) / FEW)
    return row._replace(hundreds=tuple(one.per_host for one in beside), pace=pace)


def together(costs: Sequence[Cost]) -> Cost:
    """Of jobs that ran one after another."""
    peaks = [cost.peak for cost in costs if cost.peak is not None]
    wall, controller, host, tools = (sum(getattr(cost, part) for cost in costs) for part in Cost._fields[:4])
    return Cost(wall, controller, host, tools, max(peaks, default=None))


def events(bench: Bench, scratch: Path, hosts: int) -> Events:
    """What ansible-runner, AWX's own engine, writes of a converged pass over so many hosts."""
    job = scratch / f"job-{hosts}"
    shutil.rmtree(job, ignore_errors=True)
    (job / "project").mkdir(parents=True)
    (job / "env").mkdir()
    play = [{"name": "Converge", "ansible.builtin.import_playbook": CONVERGE}]
    (job / "project" / "converge.yml").write_text(json.dumps(play), encoding="utf-8")
    settings = {"idle_timeout": 0, "job_timeout": 0}
    (job / "env" / "settings").write_text(json.dumps(settings), encoding="utf-8")
    words = [RUNNER, "run", str(job), "-p", "converge.yml", "--inventory", bench.inventory(KIND, hosts), "-q"]
    values = bench.environment(clean_environment(), FORKS)
    values["PATH"] = os.pathsep.join([os.path.dirname(RUNNER), values["PATH"]])  # it looks for ansible-playbook
    values["ANSIBLE_CALLBACKS_ENABLED"] = "bettercompute.bcd.pass_report"  # as docs/awx-project has it
    bench.meter.run(words, values, job)
    found = []
    for path in sorted(job.glob("artifacts/*/job_events/*.json")):
        if not path.name.endswith("-partial.json"):
            found.append(path.read_bytes())
    results = [json.loads(event)["event_data"].get("res") for event in found if b'"runner_on_ok"' in event]
    sizes = [len(json.dumps(result)) for result in results if result]
    return Events(hosts, len(found), sum(map(len, found)), sum(sizes) / hosts)


def growth(rows: Sequence[Row], forks: int, strategy: str, play: str = CONVERGE) -> Spread | None:
    """The controller's time a host at 1,000 hosts over that of the hundreds beside them; None where none was run.

    Over their mean: a slow minute is in the long run too.
    """
    load = Load(MOST, forks, strategy, play=play, is_paired=True)
    ratios = [row.per_host / fmean(row.hundreds) for row in rows if row.load == load]
    return spread(ratios) if ratios else None


def controls(rows: Sequence[Row]) -> dict[str, float]:
    """By name, what tells the worth of each growth: the same of Ansible by itself, and of work that does not grow."""
    found = {}
    for forks, strategy in WAYS:
        name, load = f"1,000 hosts over 100, {strategy}, forks {forks}", Load(MOST, forks, strategy, is_paired=True)
        if floor := growth(rows, forks, strategy, FLOOR):
            found[f"{name}, Ansible alone"] = floor.median
        if paces := [row.pace for row in rows if row.load == load]:
            found[f"{name}, the hosts' own time"] = median(paces)
    return found


def results(rows: Sequence[Row], written: Events | None) -> list[Result]:
    """The bounds on scale, by what was run: that on growth is of every strategy and number of forks."""
    found = []
    for forks, strategy in WAYS:
        ratios = growth(rows, forks, strategy)
        if (forks, strategy) == USUAL:
            found.append(Result(PER_HOST, ratios, "" if ratios else "100 and 1,000 hosts were not run"))
        elif ratios:
            found.append(Result(PER_HOST._replace(name=f"1,000 hosts over 100, {strategy}, forks {forks}"), ratios))
    most = [row.cost.peak for row in rows if row.load[:2] == (MOST, FORKS) and row.load.play == CONVERGE]
    peaks = [peak / (1 << 30) for peak in most if peak is not None]
    why_not = "the kernel tells no peak" if most else "1,000 hosts were not run"
    found.append(Result(MEMORY, spread([max(peaks)])) if peaks else Result(MEMORY, None, why_not))
    if written is None:
        return [*found, Result(EVENTS, None, "no job was run")]
    beyond = float(written.events - 2 * written.hosts)
    return [*found, Result(EVENTS, Spread(beyond, beyond, beyond))]


def shown(rows: Sequence[Row], written: Sequence[Events]) -> str:
    """Tables for the terminal."""
    form = "{:<46} {:>8} {:>14} {:>9} {:>9} {:>8}"
    lines = [form.format("converged pass, over empty", "wall s", "controller ms", "host ms", "tools ms", "MiB")]
    for row in rows:
        many = row.load.hosts
        each = (1000 * row.per_host, 1000 * row.cost.host / many, 1000 * row.cost.tools / many)
        wall, peak = f"{row.cost.wall - row.empty.wall:.1f}", (row.cost.peak or 0) >> 20
        times = (f"{value:.1f}" for value in each)
        lines.append(form.format(row.load.name, wall, *times, peak or "-"))
        if row.hundreds:
            name = f"  beside it, {len(row.hundreds)} of {FEW} hosts"
            lines.append(form.format(name, "", f"{1000 * fmean(row.hundreds):.1f}", "", "", "").rstrip())
    for one in written:
        each_host = f"{one.event_bytes / one.hosts / 1000:.1f} kB of them a host"
        results = f"{one.result_bytes / 1000:.1f} kB of results a host"
        lines.append(f"a job over {one.hosts} hosts: {one.events} events, {each_host}, {results}")
    return "\n".join(lines)


def measured(
    lanes: Sequence[Bench], scratch: Path, loads: Sequence[Load], turns: int, told: Callable[[str], None]
) -> tuple[list[Row], list[Events], list[str]]:
    """All loads so often, in turns, the events of two jobs, and why a run did not do what it was to."""
    rows: list[Row] = []
    faults: list[str] = []
    for bench in list(lanes) * WARM:  # on hosts, too, that no case had
        bench.run(Case("warm", KIND, TREES, CONVERGE), TREES)
    for turn in range(turns):
        for load in loads:
            told(f"turn {turn + 1} of {turns}: {load.name}")
            try:
                rows.append(paired(lanes, load) if load.is_paired else run(lanes[0], load))
            except (Failed, Unanswered) as fault:
                faults.append(str(fault).partition("\n")[0])
                told(f"FAILED: {fault}")
    return rows, [events(lanes[0], scratch, hosts) for hosts in (10, 100)], faults


def document(rows: Sequence[Row], written: Sequence[Events]) -> dict[str, Any]:
    """As plain values."""
    return {
        "loads": [
            {
                **row.load._asdict(),
                "cost": row.cost._asdict(),
                "empty": row.empty._asdict(),
                "per_host": row.per_host,
                "hundreds": list(row.hundreds),
                "pace": row.pace,
            }
            for row in rows
        ],
        "events": [one._asdict() for one in written],
    }
