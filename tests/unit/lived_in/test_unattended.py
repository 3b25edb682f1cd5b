# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Scheduled runs: the window, and a reset that goes on to one reboot."""

from __future__ import annotations

from functools import partial

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.paused import (
    SERVICE,
    Entry,
    Pause,
    save_pause,
)
from tests.unit.fakes import sick_host
from tests.unit.lived_in.host import LivedInHost
from tests.unit.lived_in.long_jobs import JOBS, end_job
from tests.unit.lived_in.maintenance import assert_done, assert_works, driver_change, patch, snapshot
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import after, follow

pytestmark = [pytest.mark.slow, on("slurm"), pytest.mark.sampled]
CLOSED = {"bcd_maintenance_window": "Mon 00:00-04:00 UTC"}  # the clock starts on a Thursday


@pytest.mark.parametrize("job", JOBS)
def test_outside_the_window_only_the_printed_override_begins(host, site, job):
    start = partial(JOBS[job](site), **CLOSED)
    untouched = snapshot(host)
    waited = start(fail_on_skipped=True)
    assert not waited.has_failed
    assert snapshot(host) == untouched
    assert_done(start(**waited.advice[-1]))


@pytest.mark.parametrize("job", JOBS)
def test_a_kept_drain_lasts_until_the_next_window(host, site, job):
    host.sleep = partial(LivedInHost.sleep, host)
    start = partial(JOBS[job](site), keep_draining=True)
    start()
    end_job(host)
    assert "Next: when the window is open" in start(**CLOSED).summary
    assert host.node["drain"]
    site.clock.sleep(4 * 86400)
    assert_done(start(**CLOSED))
    assert host.faults() == []


def test_a_leftover_pause_does_not_open_the_window(host, site):
    save_pause(host, Pause("reboot", entries=(Entry(SERVICE, "netdata.service"),)))
    assert "Waiting (1)" in JOBS["patch"](site)(**CLOSED).summary


@pytest.mark.parametrize("xid", [79, 119])
def test_a_failed_reset_goes_on_to_a_reboot(host, site, xid):
    before, boots = host.site_state(), host.boots
    sick_host.xid(host, 0, 119)
    assert "May reboot" in site.run("reset", allow_reboot=True, check=True).printed
    assert_done(site.run("reset", allow_reboot=True, hook=after("gpu_reset", lambda: sick_host.xid(host, 0, xid))))
    assert host.boots == boots + 1
    assert_works(site, before)


def test_only_an_unattended_reset_reboots_for_the_verdict_reboot(host, site):
    before, boots = host.site_state(), host.boots
    sick_host.xid(host, 0, 79)
    site.run("reset", allow_reboot=True)
    site.run("reset", unattended=True)
    assert host.boots == boots

    scheduled = partial(site.run, "reset", unattended=True, allow_reboot=True)
    assert "Drain and reboot" in scheduled(check=True).printed
    assert_done(scheduled())
    assert host.boots == boots + 1
    assert_works(site, before)


def test_a_gpu_that_stays_off_the_bus_gets_one_reboot(host, site):
    boots = host.boots
    sick_host.xid(host, 0, 79)
    for _hour in range(3):
        stays_sick = after("reboot", lambda: sick_host.xid(host, 0, 79))
        assert site.run("reset", unattended=True, allow_reboot=True, hook=stays_sick).has_failed
    assert host.boots == boots + 1


@pytest.mark.parametrize("fault", [79, 119, "cuda"])
@pytest.mark.parametrize("way_out", ["boot", "status"])
def test_a_host_that_stays_sick_is_left_alone_until_its_repair(host, site, admin, fault, way_out):
    def stay_sick(operation, perform):
        result = perform()
        if operation in ("gpu_reset", "reboot"):
            if fault == "cuda":
                host.machine.cards[0].cuda = "46"
            else:
                sick_host.xid(host, 0, fault)
        return result

    boots = host.boots
    sick_host.xid(host, 0, 119)
    scheduled = partial(site.run, "reset", allow_reboot=True, hook=stay_sick)
    assert scheduled().has_failed
    for _night in range(2):
        site.run("reboot", if_needed=True, hook=stay_sick)
        for other in (patch(site), driver_change(site)):
            run = other(hook=stay_sick)
            assert not run.stats["failed"]
            assert "Check the hardware" in run.stats["left_out"]["gpu-01"]
        later = scheduled()
        assert later.has_failed
        assert not later.changed
    assert host.boots == boots + 1
    assert host.node["drain"]

    host.machine.cards[0].cuda = ""
    if way_out == "boot":
        advice = admin.module("host_status")["rollout"]["message"]
        host.boot()
        assert_done(follow(site, advice))
    elif fault == 79:
        assert_done(site.run("reboot", if_needed=True, again=True))
    else:
        assert_done(site.run("reset", bcd_reboot_again=True))
    assert host.faults() == []
