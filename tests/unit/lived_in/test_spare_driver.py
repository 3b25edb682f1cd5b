# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""With spare_driver, converge leaves a driver that is in use to a rollout."""

from __future__ import annotations

import re

import pytest

from tests.manual import units_of
from tests.unit.guide.hosts import NewServer
from tests.unit.lived_in.administrator import Administrator, printed
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, attempt, driver_change
from tests.unit.lived_in.sections import TOOLKIT, apply, new_driver, on
from tests.unit.lived_in.steering import settings_for

OTHERS = {"fabric-manager": {}, **TOOLKIT}
OLD = {"nvidia-driver": {"branch": "570"}, **OTHERS}
NEW = {"nvidia-driver": {"branch": "580"}, **OTHERS}


@pytest.fixture
def serving(host, admin):
    """All containers use CDI, so nothing else holds the new packages back."""
    for container in host.containers:
        container.driver = "cdi"
        host.start(container)
    apply(admin, OLD)
    host.interrupted.clear()


def waits(result):
    return {unit["unit"]: [wait["reason"] for wait in unit["pending"]] for unit in result["units"] if unit["pending"]}


def roll_out_as_advised(site, advice, section):
    assert "bettercompute.bcd.rollout" in advice
    settings = dict(re.findall(r"-e (\w+)=(\w+)", advice))
    return site.run("rollout", section=section, bcd_converge_spare_driver=True, **settings)


@on("docker")
@pytest.mark.usefixtures("serving")
def test_the_driver_keeps_working_until_the_printed_rollout_changes_it(host, admin, site):
    assert waits(admin.converge(NEW, check=True, spare_driver=True)) == {"nvidia-driver": ["Busy"]}
    result = admin.converge(NEW, spare_driver=True)
    assert waits(result) == {"nvidia-driver": ["Busy"]}
    assert not result["changed"]
    assert not result["reboot_required"]
    assert "containers notebook" in printed(result)
    assert waits(admin.module("host_status")) == {"nvidia-driver": ["Busy"]}
    assert host.faults() == []

    assert_done(roll_out_as_advised(site, printed(result), NEW))
    assert host.machine.loaded.startswith("580.")
    assert host.faults() == []
    assert admin.converge(NEW, spare_driver=True)["state"] == "converged"


@pytest.mark.slow
def test_no_kind_of_host_is_broken(host, admin, site):
    advice = printed(admin.converge(new_driver(host), spare_driver=True))
    assert host.faults() == []
    assert_done(roll_out_as_advised(site, advice, new_driver(host)))


@pytest.mark.slow
@on("docker")
@pytest.mark.usefixtures("serving")
def test_the_default_installs_under_the_loaded_driver_and_the_rollback_stays_open(host, admin):
    assert waits(admin.converge(NEW))["nvidia-driver"] == ["RebootRequired"]
    assert host.machine.library.startswith("580.")

    assert admin.converge(OLD, spare_driver=True)["state"] == "converged"
    assert host.faults() == []


@on("docker")
@pytest.mark.usefixtures("serving")
def test_a_patch_and_a_reboot_do_not_slip_the_change_in(host, admin, site):
    admin.converge(NEW, spare_driver=True)
    assert "Roll it out first" in site.run("patch", restart_workloads=True).summary
    assert "Rebooted and verified" in site.run("reboot", restart_workloads=True, request="2027-01").summary
    assert host.machine.loaded.startswith("570.")
    assert host.faults() == []


@pytest.mark.slow
@on("workstation")
def test_a_rollback_that_needs_a_reboot_is_not_spared(host, admin, site):
    earlier = host.machine.loaded
    admin.converge({"nvidia-driver": {"branch": earlier.partition(".")[0]}}, spare_driver=True)
    host.machine.cards[0].cuda = f"46@{host.next_version}"
    run = attempt(host, driver_change(site, rollback=True), *settings_for(host))
    assert run.stats["rolled_back"] == [NAME], run.summary
    assert host.machine.loaded == earlier


@pytest.mark.slow
def test_a_bare_host_gets_its_first_driver_and_an_idle_one_another(monkeypatch):
    host = NewServer()
    admin = Administrator(host, monkeypatch)
    units = units_of("gpus.yml")
    assert admin.converge(units, spare_driver=True)["state"] == "converged"
    assert host.machine.loaded.startswith("595.")

    units["nvidia-driver"]["branch"] = "580"
    assert admin.converge(units, spare_driver=True)["state"] == "converged"
    assert host.machine.loaded.startswith("580.")
