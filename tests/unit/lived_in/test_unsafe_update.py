# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Patch day installs nothing that would break the GPUs, even if the mirror changes during the drain."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.unit.fakes.driver_archives import Deb
from tests.unit.lived_in.maintenance import snapshot
from tests.unit.lived_in.steering import ONLY_DRIVER
from tests.unit.lived_in.system_update import DRIVER_UPDATES, publish_updates
from tests.unit.lived_in.workstation import Workstation

REMOVES_CUDA = Answer(0, "Remv libnvidia-compute-580 [580.95.05-0ubuntu1]\n")
UNRESOLVABLE = Answer(100, "", "E: Unable to correct problems, you have held broken packages.\n")


@pytest.fixture
def host():
    host = Workstation()
    publish_updates(host)
    return host


def simulate_update_as(host, simulation):
    def apt_get(_host, argv):
        if "-s" in argv and "dist-upgrade" in argv:
            return simulation
        return host.apt.get(host, argv)

    host.programs["apt-get"] = apt_get


@pytest.mark.parametrize(
    ("simulation", "reason"),
    [(REMOVES_CUDA, "would remove libnvidia-compute-580"), (UNRESOLVABLE, "held broken packages")],
)
def test_an_unsafe_update_is_refused_before_the_drain(host, site, simulation, reason):
    simulate_update_as(host, simulation)
    before = snapshot(host)
    drains = []

    run = site.run("patch", drain_tasks=site.task_file("drain.yml", lambda: drains.append(host)))

    assert reason in run.summary
    assert drains == []
    assert snapshot(host) == before


def test_an_update_that_becomes_unsafe_during_the_drain_is_not_installed(host, site):
    before = host.apt.versions()
    change_mirror = site.task_file("drain.yml", lambda: simulate_update_as(host, REMOVES_CUDA))

    run = site.run("patch", drain_tasks=change_mirror)

    assert host.apt.versions() == before
    assert run.has_failed
    assert "would remove libnvidia-compute-580" in run.summary


def test_an_update_that_removes_slurmd_is_refused(host, site):
    host.apt.offer([Deb("slurmd", "23.11")])
    host.apt.set_up([["slurmd"]])
    simulate_update_as(host, Answer(0, "Remv slurmd [23.11]\n"))

    assert "would remove slurmd" in site.run("patch").summary


@pytest.mark.slow
def test_the_advice_for_an_unmanaged_driver_lets_it_be_updated(host, admin, site):
    request = {"request": "2026-12", **ONLY_DRIVER}
    assert 'converge nvidia-driver with branch: "580"' in site.run("patch", **request).summary

    admin.converge({"nvidia-driver": {"branch": "580"}})

    assert not site.run("patch", **request).has_failed
    assert host.machine.loaded == DRIVER_UPDATES[580]


def test_the_update_of_an_unmanaged_driver_is_not_reported_as_done(host, site):
    before = snapshot(host)

    run = site.run("patch", request="2026-12", **ONLY_DRIVER)

    assert snapshot(host) == before
    assert "bcd does not manage driver" in run.summary
