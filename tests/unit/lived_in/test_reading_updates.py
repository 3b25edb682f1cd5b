# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A patch refreshes the index and downloads once, unless something may have outdated that."""

from __future__ import annotations

import pytest

from tests.unit.fakes.driver_archives import Deb
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.steering import after
from tests.unit.lived_in.workstation import Workstation

TIMER = {"bcd_maintenance_unattended": True}


@pytest.fixture
def host():
    host = Workstation()
    host.apt.offer([Deb("openssl", "1")])
    host.apt.set_up([["openssl"]])
    host.apt.offer([Deb("openssl", "2")])
    return host


@pytest.fixture
def site(site):
    site.clock.now = site.host.unix  # the timer needs a date
    site.epoch = 0
    return site


@pytest.fixture
def fetches(host):
    """The refreshes and downloads of apt-get, in their order."""
    made = []
    apt_get = host.programs["apt-get"]

    def recording(machine, argv):
        made.extend(word for word in argv if word in ("update", "--download-only"))
        return apt_get(machine, argv)

    host.programs["apt-get"] = recording
    return made


@pytest.mark.slow
@pytest.mark.parametrize("given", [{}, TIMER])
def test_a_host_that_does_not_wait_reads_once(host, site, fetches, given):
    assert_done(site.run("patch", **given))

    assert fetches == ["update", "--download-only"]
    assert host.apt.versions()["openssl"] == "2"


@pytest.mark.slow
def test_a_host_reads_again_after_a_wait(site, fetches):
    def wait():
        site.clock.now += 3600

    assert_done(site.run("patch", hook=after("lease", wait)))

    assert fetches == ["update", "--download-only"] * 2


@pytest.mark.slow
def test_a_host_reads_again_after_the_sites_drain_tasks(site, fetches):
    drain_tasks = site.task_file("drain.yml", lambda: fetches.append("tasks"))

    assert_done(site.run("patch", drain_tasks=drain_tasks))

    assert fetches == ["update", "--download-only", "tasks", "update", "--download-only"]


def test_a_timers_queued_host_downloads_nothing(site, fetches):
    run = site.run("patch", bcd_patch_window="Mon 00:00-00:01 UTC", **TIMER)

    assert run.stats["reasons"] == {NAME: "WindowClosed"}
    assert fetches == ["update"]
