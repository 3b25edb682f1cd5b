# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Measure what a driver rollout and an unattended patch run with nothing due cost the controller.

With --scale, play a bad, a killed and a resumed rollout instead.
"""

from __future__ import annotations

import argparse
import json
import sys
import tempfile
import time
from collections import Counter
from contextlib import contextmanager
from itertools import chain
from pathlib import Path

from tests.bench.cgroups import Groups
from tests.bench.fleet import JOIN_GROUPS, TRIVIAL_MODULE
from tests.bench.measure import (
    Figure,
    files_of_release,
    install_release,
    long_step,
    medians,
    progress,
    report,
    write_play,
)
from tests.compat.versions import RELEASES
from tests.sim import controller, driver_rollout
from tests.sim.driver_rollout import GOOD, OLD, Pool, section
from tests.sim.few_hosts import RECORDS

RESULTS = ("ok:", "changed:", "skipping: [", "included:")
PATCH = "bettercompute.bcd.patch"
STATUS = "bettercompute.bcd.status"
POOL_SIZE = 20  # of the patch run, with which a larger pool is compared
# The goal is the cost of release 1.3.0, as a multiple of the newest release's. Add each new release: 1.4.0 costs 1.16
# times as much as 1.3.0, and 1.5.0 costs 0.90 times as much as 1.4.0. By the figures in their manuals, 1.5.0 costs 17
# empty tasks a host, and 1.6.0 costs 14. 1.7.0 costs 0.965 times as much as 1.6.0, or 14.4 empty tasks in that run.
# By its manual, 2.0.0 costs 14 empty tasks, as 1.7.0 does by its own.
COST_OF_1_3 = {
    "a961f051": 0.86 / 0.90,
    "2835fbbe": 0.86 / 0.90 / (14 / 17),
    "e1e82765": 0.86 / 0.90 / (14 / 17) / 0.965,
    "cc47f72f": 0.86 / 0.90 / (14 / 17) / 0.965 / (14 / 14),
}
ROLLOUT = "bettercompute.bcd.rollout"
UNATTENDED = {
    "bcd_converge_units": section(OLD),
    "bcd_maintenance_unattended": True,
    "bcd_maintenance_max_unavailable": "25%",
}


@contextmanager
def counted_pool(hosts, is_release=False):
    """Yield a pool whose runs are in the control group `controller`, and the groups. Hosts are in another."""
    progress(f"Setting up {hosts} simulated hosts")
    with tempfile.TemporaryDirectory(prefix="bcd-bench-") as folder:
        groups = Groups(Path(folder).name)
        try:
            controller.freeze(folder)
            version = {"ANSIBLE_COLLECTIONS_PATH": install_release(Path(folder, "release"))} if is_release else {}

            class PoolOfVersion(Pool):
                environment = version  # also for the first converge: each version writes its own asked.json

            pool = PoolOfVersion(Path(folder), hosts)
            pool.within = ("sh", "-c", JOIN_GROUPS, "sh", " ".join(groups.member_files("controller")))
            # A stock controller: without the test hook, and with Ansible's own polling interval.
            pool.environment = {**version, "SIM_GROUPS": " ".join(groups.member_files("host")), "PYTHONPATH": ""}
            pool.environment["ANSIBLE_CONFIG"] = str(Path(folder, "stock.cfg"))
            Path(folder, "stock.cfg").touch()
            yield pool, groups
        finally:
            groups.remove()


def _run(pool, groups, play, given, **settings):
    """Return the controller's CPU seconds for a playbook, and its lines. Raise if it fails."""
    before = groups.cpu("controller")
    played = controller.playbook(
        str(pool.scratch),
        pool.inventory,
        play,
        "-e",
        json.dumps(given),
        variables={**pool.environment, **settings},
        within=pool.within,
        timeout=3600,
    )
    if played.rc:
        raise RuntimeError(played.out[-3000:] + played.err[-1000:])
    return groups.cpu("controller") - before, (played.out + played.err).splitlines()


def measure(hosts):
    """Yield the figures of a rollout with a budget of half the hosts, for each host."""
    with counted_pool(hosts) as (pool, groups):

        def run(play, version=OLD, **settings):
            progress(f"Running {Path(play).name} with driver {version}")
            given = {"bcd_converge_units": section(version), "bcd_rollout_max_unavailable": "50%"}
            return _run(pool, groups, play, given, **settings)

        (pool.scratch / "library").mkdir()
        (pool.scratch / "library" / "trivial.py").write_text(TRIVIAL_MODULE)
        plays = [write_play(pool.scratch / f"{count}.yml", [{"trivial": {}}] * count) for count in (0, 1)]
        run(plays[1])
        empty, trivial = (run(play)[0] for play in plays)
        module = trivial - empty

        def results(output):
            return sum(line.startswith(RESULTS) for line in output) / hosts

        started = time.monotonic()
        change, lines = run(ROLLOUT, GOOD)
        yield Figure(f"a driver change on {hosts} hosts by the clock, seconds", time.monotonic() - started)
        yield Figure("task results, a host", results(lines), at_most=12)
        yield Figure("lines of default output", len(lines) / hosts, at_most=40)
        yield Figure("controller CPU for a driver change, seconds a host", (change - empty) / hosts)
        yield Figure("the same, × a trivial module", (change - empty) / module, at_most=15)
        _idle, idle_lines = run(ROLLOUT, GOOD)
        calm, _lines = run(ROLLOUT, OLD, ANSIBLE_CONFIG=_calm_config(pool.scratch))
        yield Figure("the same with internal_poll_interval 0.05", (calm - empty) / module)
        yield Figure("task results with nothing to do", results(idle_lines), at_most=3)
        yield from _against_release(run, pool.scratch, empty)


def _against_release(run, scratch, empty):
    """Let the checkout and the newest release each take the same hosts from OLD to GOOD, and from GOOD to OLD."""
    settings = {"checkout": {}, "release": {"ANSIBLE_COLLECTIONS_PATH": install_release(scratch / "release")}}
    goal = COST_OF_1_3[RELEASES[-1]]

    def roll_out(name, version):
        with files_of_release((scratch / "trees").iterdir() if name == "release" else ()):
            return run(ROLLOUT, version, **settings[name])

    roll_out("release", OLD)  # the hosts cache its program
    cpu, lines = Counter(), Counter()
    for name, version in (("release", GOOD), ("checkout", OLD), ("checkout", GOOD), ("release", OLD)):
        seconds, output = roll_out(name, version)
        cpu[name] += seconds - empty
        lines[name] += len(output)
    return [
        Figure("controller CPU for a driver change", cpu["checkout"] / cpu["release"], at_most=goal, of_release=True),
        Figure("lines of default output", lines["checkout"] / lines["release"], at_most=1, of_release=True),
    ]


def _calm_config(scratch):
    (scratch / "calm.cfg").write_text("[defaults]\ninternal_poll_interval = 0.05\n")
    return str(scratch / "calm.cfg")


def measure_unattended(hosts, rounds):
    """Yield the figures of a patch run with nothing due, and for a large pool how they have grown."""
    seconds, ratio = yield from _measure_patched_pool(hosts, rounds)
    if hosts > POOL_SIZE:
        small_seconds, small_ratio = yield from _measure_patched_pool(POOL_SIZE, rounds)
        yield Figure(f"controller CPU a host, × that among {POOL_SIZE}", seconds / small_seconds, at_most=1)
        yield Figure("the same, × the growth of status", ratio / small_ratio)


def _measure_patched_pool(hosts, rounds):
    """Yield the figures of one pool. Return the controller's CPU seconds a host, and their multiple of status."""
    with counted_pool(hosts) as (pool, groups):
        empty = write_play(pool.scratch / "empty.yml", [])
        _patch_pool(pool)
        for host in pool.hosts.values():
            host.forget_calls()
        changed = set()

        def run(play, is_warm_up):
            is_watched = play == PATCH and not is_warm_up  # a host's first unattended run starts its watch
            before = _host_files(pool) if is_watched else set()
            seconds, _lines = _run(pool, groups, play, UNATTENDED)
            if is_watched:
                changed.update(path for path, _stamp in before ^ _host_files(pool))
            return {"cpu": seconds}

        cost = medians("An unattended run and status", (PATCH, STATUS, empty), rounds, run)
        refreshes = sum("update" in call for host in pool.hosts.values() for call in host.calls("apt-get"))
    cpu = {play: result["cpu"] for play, result in cost.items()}
    for path in sorted(changed):
        print(f"Changed: {path}")
    idle = cpu[PATCH] - cpu[empty]
    ratio = idle / (cpu[STATUS] - cpu[empty])
    yield Figure(f"files that an unattended run with nothing due changes on {hosts} hosts", len(changed), at_most=0)
    yield Figure("package indexes that it refreshes", refreshes, at_most=0)
    yield Figure("controller CPU for that run, seconds a host", idle / hosts)
    yield Figure("the same, × status", ratio, at_most=1.2)
    yield Figure("the same with Ansible's start", cpu[PATCH] / cpu[STATUS], at_most=1.2)
    return idle / hosts, ratio


def _patch_pool(pool):
    """Patch one host, and give the others its record."""
    first, *others = pool.names
    played = pool.play("patch", "--limit", first, **UNATTENDED, bcd_pool="{{ inventory_hostname }}")
    assert pool.state(first, "patch").get("patched_at"), played.out
    path = f"{RECORDS}/patch.json"
    for name in others:
        pool.hosts[name].write(path, pool.hosts[first].read(path), 0o600)


def _host_files(pool):
    """Return each path on the hosts with its ctime, except the simulator's own records.

    A folder's ctime also shows a file that came and went.
    """
    trees = pool.scratch / "trees"
    paths = (path for path in trees.rglob("*") if "sim" not in path.relative_to(trees).parts)
    return {(str(path.relative_to(trees)), path.lstat().st_ctime_ns) for path in paths}


def measure_scale(hosts, budget):
    """Let the checkout and the newest release each take a pool of its own."""
    peak, most = _play_stories(hosts, budget, is_release=False)
    yield Figure(f"controller memory for {hosts} hosts, GiB", peak / 2**30, at_most=0.5)
    yield Figure("hosts out of service at once", most, at_most=budget)
    released, _most = _play_stories(hosts, budget, is_release=True)
    yield Figure("controller memory", peak / released, of_release=True)


def _play_stories(hosts, budget, is_release):
    """Return the controller's peak memory in tests/sim/driver_rollout.py, and the most hosts out of service at once."""
    with counted_pool(hosts, is_release) as (pool, groups):
        pool.environment["ANSIBLE_FORKS"] = str(budget)
        for story in (
            driver_rollout.a_bad_version_stops_at_the_canary_and_goes_back,
            driver_rollout.a_killed_rollout_resumes_within_the_budget,
        ):
            with long_step(f"Checking that {story.__name__.replace('_', ' ')}"):
                story(pool, budget)
        most = max(map(len, pool.out_of_service()))
        assert most <= budget, f"{most} hosts were out of service at once"
        return groups.peak("controller"), most


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.bench.rollout", description=__doc__)
    parser.add_argument("--scale", action="store_true")
    parser.add_argument("--unattended", action="store_true", help="measure only the patch run")
    parser.add_argument("--hosts", type=int, help="10 for the rollout and 20 for the patch run, or with --scale 200")
    parser.add_argument("--budget", type=int, default=20, help="with --scale")
    parser.add_argument("--rounds", type=int, default=3, help="of the patch run")
    given = parser.parse_args()
    if given.scale:
        return report(measure_scale(given.hosts or 200, given.budget))
    rollout = () if given.unattended else measure(given.hosts or 10)
    return report(chain(rollout, measure_unattended(given.hosts or POOL_SIZE, given.rounds)))


if __name__ == "__main__":
    sys.exit(main())
