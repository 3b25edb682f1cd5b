# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Single runs of the manual's timer after a setback."""

from __future__ import annotations

import json
from contextlib import contextmanager

import pytest

from tests.unit.year.dates import DAY, HOUR, start_of
from tests.unit.year.faults import BadUpdate, MirrorOutage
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
    run = TimerRun(pool, "patch")
    run.play()
    return run


def test_a_failed_patch_fails_the_runs_outside_the_window_too():
    with one_host("docker") as (pool, host):
        fault = BadUpdate(1)
        pool.active_faults.append(fault)
        assert patch(pool, after=22 * HOUR).has_failed
        processes = dict(host.pids)

        assert patch(pool, after=12 * HOUR).has_failed
        by_day = patch(pool, after=DAY)  # when the recorded failure no longer stands in for a test
        assert by_day.has_failed
        assert by_day.stats["reasons"] == {host.name: "PatchUnfinished"}
        assert host.pids == processes

        pool.active_faults.clear()
        fault.end(pool)
        assert patch(pool, after=12 * HOUR).stats["rebooted"] == [host.name]


def test_the_timer_tests_a_failed_server_once_a_day():
    with one_host("docker") as (pool, host):
        pool.active_faults.append(BadUpdate(1))
        patch(pool, after=22 * HOUR)
        processes = dict(host.pids)

        assert patch(pool, after=HOUR).has_failed
        assert host.pids == processes

        assert patch(pool, after=DAY).has_failed
        assert host.pids != processes


def test_a_pool_moves_to_patch_in_the_middle_of_a_round():
    with open_pool("slurm", 4, [], seed=1) as pool:
        pool.clock.now = start_of(1)
        pool.publish(release_of(1))
        busy = list(pool.hosts.values())[1:]
        for host in busy:
            host.start_job()
        assert patch(pool, after=HOUR).stats["rebooted"] == ["node-01"]
        path = "/var/lib/bcd-hostconfig/kept-drain.json"
        drain = json.loads(busy[0].text(path))
        del drain["windows"]  # as release 1.4.0 wrote it
        drain.update(playbook="reboot", settings=["bcd_reboot_request=2029-01", "bcd_reboot_update_system=true"])
        busy[0].files[path] = busy[0].files[path]._replace(text=json.dumps(drain))

        pool.publish(release_of(1, is_fix=True))
        assert patch(pool, after=HOUR).stats["rebooted"] == []
        pool.select("node-02")
        message = pool.run_module("host_status", False, {})["rollout"]["message"]
        assert message.startswith("A patch has kept the host drained since 2029-01-01 01:")
        assert message.endswith("bettercompute.bcd.patch --limit HOST -e bcd_patch_keep_draining=true.")

        for host in busy:
            host.end_job()
        assert patch(pool, after=HOUR).stats["rebooted"] == ["node-02", "node-03", "node-04"]
        assert not any(host.is_out for host in busy)


def test_each_outage_of_the_mirror_is_a_wait_for_a_day():
    with one_host("slurm") as (pool, host):
        host.start_job()
        outage = MirrorOutage(1)
        for is_drained in (False, True):
            outage.begin(pool)
            assert not patch(pool, after=HOUR).has_failed
            assert patch(pool, after=23 * HOUR).stats["reasons"] == {host.name: "PackagesUnavailable"}
            for _hour in range(2):
                run = patch(pool, after=2 * HOUR)
                assert run.has_failed
                assert run.stats["reasons"] == {host.name: "UpdateFailed"}
            assert host.is_out == is_drained
            outage.end(pool)
            assert not patch(pool, after=HOUR).has_failed

        host.end_job()
        assert patch(pool, after=HOUR).stats["rebooted"] == [host.name]
        assert not host.is_out


def test_an_attended_run_fails_at_once_without_its_mirror():
    with one_host("slurm") as (pool, host):
        pool.recipe["bcd_patch_unattended"] = False
        MirrorOutage(1).begin(pool)

        assert patch(pool, after=HOUR).stats["reasons"] == {host.name: "UpdateFailed"}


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
