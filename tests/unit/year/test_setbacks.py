# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Single runs of the manual's timer after a setback."""

from __future__ import annotations

import json
from contextlib import contextmanager

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.unit.year.dates import DAY, HOUR, request_at, start_of
from tests.unit.year.faults import BadUpdate
from tests.unit.year.hosts import release_of
from tests.unit.year.pool import open_pool
from tests.unit.year.runs import TimerRun

pytestmark = pytest.mark.slow


@contextmanager
def one_host(kind):
    """Yield a pool and its host on a Monday at midnight."""
    with open_pool(kind, 1, [], seed=1) as pool:
        pool.clock.now = start_of(1)
        pool.month = 1
        pool.publish(release_of(1))
        yield pool, pool.host


def patch(pool, *, after):
    pool.clock.now += after
    run = TimerRun(pool, "reboot", bcd_reboot_request=request_at(pool.clock.now))
    run.play()
    return run


def test_a_failed_patch_fails_the_runs_outside_the_window_too():
    with one_host("docker") as (pool, host):
        fault = BadUpdate(1)
        pool.active_faults.append(fault)
        assert patch(pool, after=22 * HOUR).has_failed
        processes = dict(host.pids)

        by_day = patch(pool, after=12 * HOUR)
        assert by_day.has_failed
        assert by_day.stats["reasons"] == {host.name: "PatchUnfinished"}
        assert host.pids == processes

        pool.active_faults.clear()
        fault.end(pool)
        assert patch(pool, after=12 * HOUR).stats["rebooted"] == [host.name]


def test_a_kept_drain_outlasts_an_outage_of_the_mirror(monkeypatch):
    with one_host("slurm") as (pool, host):
        host.start_job()
        patch(pool, after=HOUR)

        with monkeypatch.context() as outage:
            outage.setitem(host.programs, "apt-get", lambda _host, _argv: Answer(100, "", "E: Failed to fetch"))
            assert patch(pool, after=3 * DAY).has_failed
        assert host.is_out

        host.end_job()
        assert patch(pool, after=HOUR).stats["rebooted"] == [host.name]
        assert not host.is_out


@pytest.mark.parametrize("kind", ["slurm", "kubernetes"])
def test_an_administrator_takes_a_kept_drain_over(kind):
    with one_host(kind) as (pool, host):
        host.start_job()
        patch(pool, after=HOUR)
        if kind == "kubernetes":
            host.set_drained(False)
        host.set_drained(True)
        host.end_job()

        assert patch(pool, after=HOUR).stats["rebooted"] == []
        assert pool.run_module("host_status", False, {})["patch"]["wait"]["code"] == "TakenOutByOthers"

        host.set_drained(False)
        assert patch(pool, after=HOUR).stats["rebooted"] == [host.name]


@pytest.mark.parametrize("name", ["patch-watch.json", "pool-notes.json"])
def test_a_run_replaces_its_damaged_file(name):
    path = f"/var/lib/bcd-hostconfig/{name}"
    with one_host("slurm") as (pool, host):
        patch(pool, after=HOUR)
        host.files[path] = host.files[path]._replace(text='{"version": 1, "')

        assert not patch(pool, after=HOUR).has_failed
        assert json.loads(host.files[path].text)["version"] == 1
