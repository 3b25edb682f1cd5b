# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ownership of package locks, and drivers that came from elsewhere. tests/real/packages has the real managers."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.fabric_manager.unit import UNIT as FABRIC_MANAGER
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT
from tests.unit.fakes import nvswitch_host, promises
from tests.unit.fakes.driver_hosts import NEW, NEWER, OLD, bare, converge_driver, reasons, running
from tests.unit.fakes.fake_host import Killed

RECORD = "/var/lib/bcd-hostconfig/package-locks.json"
LOCK_FILES = ("/etc/dnf/plugins/versionlock.list", "/etc/zypp/locks")
DISTRIBUTIONS = ["ubuntu", "rocky9", "rocky10", "sles"]


def pinned(distribution):
    host = bare(distribution)
    assert converge_driver(host, {"version": NEW}).state == "converged"
    host.calls.clear()
    return host


def locks(host):
    lines = [line for path in LOCK_FILES for line in (host.text(path) or "").splitlines()]
    return {*host.held, *(line for line in lines if "nvidia" in line)}


@pytest.mark.sampled
@pytest.mark.slow
@pytest.mark.parametrize("distribution", DISTRIBUTIONS)
def test_kill_at_any_step_of_a_pin_change_keeps_locks_and_their_record(distribution):
    def state(host):
        return host.packages, locks(host), host.text(RECORD)

    promises.a_kill_loses_nothing(UNIT, lambda: pinned(distribution), {"version": NEWER}, state)


def test_locks_return_when_a_killed_branch_change_is_abandoned():
    host = bare("sles")
    converge_driver(host, {"branch": "580"})
    before, zypper = locks(host), host.programs["zypper"]

    def killed_after_unlocking(host, argv):
        answer = zypper(host, argv)
        if "removelock" in argv:
            raise Killed
        return answer

    host.programs["zypper"] = killed_after_unlocking
    with pytest.raises(Killed):
        converge_driver(host, {"branch": "550"})
    assert locks(host) == set()
    assert converge_driver(host, {"branch": "580"}).state == "converged"
    assert locks(host) == before


@pytest.mark.parametrize("distribution", DISTRIBUTIONS)
def test_held_back_change_leaves_locks_and_streams(distribution):
    host = pinned(distribution)
    locks_before = locks(host)
    streams_before = dict(host.streams)
    assert reasons(converge_driver(host, {"version": OLD}, max_disruption="none")) == ["HeldBack"]
    assert locks(host) == locks_before
    assert host.streams == streams_before


@pytest.mark.parametrize("distribution", DISTRIBUTIONS)
@pytest.mark.parametrize("recorded", [True, False])
def test_locks_stay_managed_after_the_unit_is_removed(distribution, recorded):
    host = pinned(distribution)
    before = locks(host)
    if not recorded:
        del host.files[RECORD]
    assert converge_driver(host, None).changed is False
    assert locks(host) == before
    assert converge_driver(host, {"version": NEWER}).state == "converged"


def test_hold_from_before_the_first_pass_is_not_adopted():
    host = running(NEW, "-open")
    host.held.update(host.packages)
    assert converge_driver(host, {"version": NEW}).state == "converged"
    assert (
        "apt-mark unhold nvidia-headless-580-server-open" in converge_driver(host, {"version": NEWER}).failure.message
    )
    assert host.held == set(host.packages)


def test_hold_that_the_administrator_removed_and_later_set_is_theirs():
    host = pinned("ubuntu")
    host.held.clear()
    converge_driver(host, {"branch": "580"})
    host.held.add("nvidia-utils-580-server")
    assert "apt-mark unhold nvidia-utils-580-server" in converge_driver(host, {"version": NEWER}).failure.message


def test_administrators_hold_on_fabric_manager_stays():
    host = nvswitch_host.nvswitch(version="580.82.07")
    host.come("nvidia-fabricmanager-580", f"580.82.07{nvswitch_host.BUILD}")
    host.shelf.held.add("nvidia-fabricmanager-580")
    assert promises.converge_unit(FABRIC_MANAGER, host, {}).state == "converged"
    nvswitch_host.load(host, NEW)
    assert (
        "apt-mark unhold nvidia-fabricmanager-580" in promises.converge_unit(FABRIC_MANAGER, host, {}).failure.message
    )


def test_unrecorded_hold_on_fabric_manager_is_lifted():
    host = nvswitch_host.nvswitch(version="580.82.07")
    promises.converge_unit(FABRIC_MANAGER, host, {})
    del host.files[RECORD]
    promises.second_pass_is_quiet(FABRIC_MANAGER, host, {})
    nvswitch_host.load(host, NEW)
    assert promises.converge_unit(FABRIC_MANAGER, host, {}).state == "converged"


@pytest.mark.parametrize("units", ["[]", '{"nvidia-driver": [["name"]]}', '{"nvidia-driver": [[[], ""]]}'])
def test_damaged_record_is_named(units):
    host = pinned("ubuntu")
    host.put(RECORD, f'{{"version": 1, "units": {units}}}')
    assert converge_driver(host, {"version": NEWER}).failure.message.startswith(RECORD)


@pytest.mark.parametrize(
    ("files", "packages", "advice"),
    [
        (["/usr/bin/nvidia-uninstall"], {}, "run /usr/bin/nvidia-uninstall first"),
        (["/usr/bin/nvidia-uninstall", "/usr/bin/nvidia-gridd"], {}, "vGPU software"),
        (["/usr/bin/nvidia-vgpu-mgr"], {}, "vGPU software"),
        ([], {"nvidia-linux-grid-580": NEW}, "vGPU software"),
        ([], {"nvidia-container-toolkit": "1.17.8-1"}, "uninstall it first"),
    ],
)
@pytest.mark.parametrize("check", [False, True])
def test_packages_are_not_installed_over_a_foreign_driver(files, packages, advice, check):
    host = running(NEW, "-open")
    host.packages = dict(packages)
    for path in files:
        host.put(path, "")
    failure = converge_driver(host, {"version": NEWER}, check=check).failure
    assert failure.reason == "Refused"
    assert host.calls == []
    assert advice in failure.message
    assert f"set open to true, and either branch to auto or version to {NEW}," in failure.message
    assert converge_driver(host, {"version": NEW}).state == "converged"


def test_the_advice_for_a_foreign_proprietary_driver_keeps_it():
    host = running(NEW, "")
    host.put("/usr/bin/nvidia-uninstall", "")
    assert "set open to false, and" in converge_driver(host, {"version": NEW, "open": True}).failure.message
    assert converge_driver(host, {"version": NEW, "open": False}).state == "converged"
    assert converge_driver(host, {"version": NEW}).state == "converged"
