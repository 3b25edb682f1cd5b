# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host that passes its verification with a new kernel and driver, and falls sick under load."""

from __future__ import annotations

from contextlib import contextmanager

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.health.check import health_result
from tests.unit.lived_in.system_update import NEW_KERNEL, publish_updates
from tests.unit.year.dates import HOUR, start_of
from tests.unit.year.faults import Xid79, Xid119
from tests.unit.year.pool import open_pool
from tests.unit.year.runs import TimerRun

pytestmark = pytest.mark.slow


@contextmanager
def round_in_progress(patched):
    """Yield a pool of four, whose other hosts had jobs during the first run."""
    with open_pool("slurm", 4, [], seed=1) as pool:
        pool.clock.now = start_of(1)
        pool.set_budget(3)
        hosts = list(pool.hosts.values())
        for host in hosts:
            publish_updates(host)
        for host in hosts[patched:]:
            host.start_job()
        assert len(patch(pool).stats["rebooted"]) == patched
        for host in hosts[patched:]:
            host.end_job()
        pool.set_budget(4)  # a place for the reset
        yield pool


def run_timer(pool, playbook, **variables):
    pool.clock.now += HOUR
    run = TimerRun(pool, playbook, **variables)
    run.play()
    return run


def patch(pool, **variables):
    return run_timer(pool, "patch", **variables)


def with_new_kernel(pool):
    return [name for name, host in pool.hosts.items() if NEW_KERNEL in host.kernels.installed]


def reset_timer(pool):
    assert run_timer(pool, "reset").stats["reset"] == ["node-01"]


def health_check_and_power_cycle(pool):
    health_result(check_mode=False)
    pool.host.boot()


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("fault", "cure"), [(Xid119, reset_timer), (Xid79, reset_timer), (Xid119, health_check_and_power_cycle)]
)
def test_an_update_whose_canary_falls_sick_reaches_no_further_host(fault, cure):
    with round_in_progress(patched=1) as pool:
        fault(1).strike(pool.select("node-01"))
        cure(pool)

        for _hour in range(2):
            assert patch(pool).has_failed
            assert with_new_kernel(pool) == ["node-01"]
            assert not any(host.is_out for host in pool.hosts.values())
        pool.select("node-02")
        assert f"xid-{fault.xid}" in pool.run_module("host_status", False, {})["patch"]["wait"]["message"]

        assert not patch(pool, bcd_reboot_ignore_failed="node-01").has_failed
        assert with_new_kernel(pool) == list(pool.hosts)


def test_a_stray_xid_late_in_a_round_stops_nothing():
    with round_in_progress(patched=3) as pool:
        Xid119(1).strike(pool.select("node-01"))
        reset_timer(pool)

        assert not patch(pool).has_failed
        assert with_new_kernel(pool) == list(pool.hosts)


def test_a_gpu_that_keeps_failing_reaches_a_person_and_its_pool_goes_on():
    with open_pool("slurm", 4, [], seed=1) as pool:
        pool.clock.now = start_of(1)
        pool.set_budget(2)
        for _repair in range(2):
            Xid119(1).strike(pool.select("node-01"))
            reset_timer(pool)
        Xid119(1).strike(pool.select("node-01"))
        Xid119(1).strike(pool.select("node-02"))

        run = run_timer(pool, "reset")

        assert (list(run.stats["failed"]), run.stats["reset"]) == (["node-01"], ["node-02"])
        for host in pool.hosts.values():
            publish_updates(host)
        patch(pool)
        assert with_new_kernel(pool) == list(pool.hosts)
        pool.select("node-01").machine.cards[1].uuid = "GPU-99999999-0000-4000-8000-000000000009"
        pool.host.boot()
        assert not run_timer(pool, "reset").has_failed
