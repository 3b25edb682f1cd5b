# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""With real apt, no update moves a part of Ubuntu's driver past bcd's lock on Fabric Manager."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from tests.real.packages import test_stock_images
from tests.real.packages.hosts import administer
from tests.real.packages.repositories import NEW, NEWER, OLD, ubuntu_driver, write_debs
from tests.real.packages.test_kernel_updates import converge_all
from tests.real.packages.test_stock_images import assert_boots_a_new_kernel, driver_versions
from tests.unit.converge.test_whole_host import run_pass
from tests.updates import update_driver, update_system

FABRIC = "nvidia-fabricmanager-580"
stock = test_stock_images.stock
pytestmark = [pytest.mark.matrix, pytest.mark.parametrize("tied", [True, False], ids=["current", "before 2025-09"])]


def units(branch="580", **settings):
    return {"nvidia-driver": {"branch": branch, **settings}, "fabric-manager": {}}


@pytest.fixture
def host(stock, tied):
    host = stock("ubuntu", without=("restricted", "multiverse"))
    host.real.write("/etc/apt/sources.list.d/builds.list", "deb [trusted=yes] file:/srv/builds ./\n")
    publish(host, NEW, tied)
    return host


def publish(host, version, tied):
    write_debs(host.real.path("/srv/builds"), ubuntu_driver(version, tied))
    administer(host, "apt-get update")


@pytest.mark.parametrize("command", ["apt -y upgrade", "apt-get -y dist-upgrade"])
def test_an_update_leaves_the_whole_driver_to_patch_day(host, tied, command):
    converge_all(host, units())
    publish(host, NEWER, tied)
    host.update_system(command)
    assert driver_versions(host) == {NEW}
    assert_boots_a_new_kernel(host, NEW)
    assert not converge_all(host, units())["changed"]

    assert update_driver(host, only_checks=False)["changed"]
    host.boot()
    converge_all(host, units())
    assert driver_versions(host) == {NEWER}
    assert not converge_all(host, units())["changed"]


@pytest.mark.parametrize("keeps_unit", [True, False])
@pytest.mark.parametrize("earlier", [{"hold": True}, {}], ids=["held", "locked by fabric-manager"])
def test_after_hold_false_an_update_moves_the_driver_with_fabric_manager(host, tied, earlier, keeps_unit):
    converge_all(host, units(**earlier))
    later = units(hold=False)
    if not keeps_unit:
        del later["fabric-manager"]
    run_pass(host, later)
    assert host.real.locked() == set()
    assert not converge_all(host, later)["changed"]
    publish(host, NEWER, tied)
    host.update_system()
    assert driver_versions(host) == {NEWER}
    assert_boots_a_new_kernel(host, NEWER)
    assert (FABRIC, f"{NEWER}-1") in host.packages


def test_a_sites_lock_on_fabric_manager_keeps_the_driver_whole_until_the_printed_command(host, tied):
    converge_all(host, units(hold=False))
    assert host.real.locked() == set()
    administer(host, f"apt-mark hold {FABRIC}")
    converge_all(host, units(hold=True))
    [command] = set(re.findall(r"apt-mark unhold [-\w ]+", str(converge_all(host, units(hold=False)))))
    publish(host, NEWER, tied)
    host.update_system()
    assert driver_versions(host) == {NEW}
    administer(host, command)
    converge_all(host, units(hold=False))
    assert host.real.locked() == set()


def test_patch_day_does_not_lose_an_unlocked_fabric_manager_that_the_mirror_lacks(host, tied):
    converge_all(host, units(hold=False))
    write_debs(host.real.path("/srv/builds"), [deb for deb in ubuntu_driver(NEWER, tied) if deb.name != FABRIC])
    with pytest.raises(StepFailed, match=f"would remove {FABRIC}"):
        update_system(host, only_checks=True)


def test_only_the_printed_command_lets_an_update_move_the_driver(host, tied):
    converge_all(host, units())
    [command] = set(re.findall(r"apt-mark unhold [-\w ]+", str(run_pass(host, dict.fromkeys(units(), "unmanaged")))))
    publish(host, NEWER, tied)
    administer(host, "apt-mark unhold nvidia-fabricmanager-580")
    host.update_system()
    assert driver_versions(host) == {NEW}
    administer(host, command)
    host.update_system()
    assert driver_versions(host) == {NEWER}


def test_the_locks_follow_a_change_of_branch(host, tied):
    publish(host, OLD, tied)
    converge_all(host, units("570"))
    converge_all(host, units("580"))
    assert driver_versions(host) == {NEW}
    assert host.real.locked() == {name for name, _version in host.packages if "nvidia" in name}
