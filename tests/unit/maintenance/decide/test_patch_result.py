# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which patches count, and what a run says of the others."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.update import patch
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.patch_status import read_patch_status
from tests.unit.maintenance.support.fleet import Fleet, at
from tests.unit.maintenance.support.timer import Timer

LOCKED_KERNEL = {"waiting_kernel": "Kernel 6.8.0-90 is kept back."}
OLD_KERNEL_BOOTS = {"kernel": "6.8.0-85-generic", "newest_kernel": "6.8.0-90-generic"}


@pytest.fixture
def left_out(monkeypatch):
    """The list of updates that the hosts' package manager leaves out."""
    groups = []

    def read(*_arguments, **_options):
        return {"changes": [], "left_out": groups[:], "versions": {"kernel": "", "driver": ""}, "warnings": []}

    def install(*_arguments):
        return {"changed": True, "update": "Updated 1 package", "updates": read()}

    monkeypatch.setattr(patch, "read_updates", read)
    monkeypatch.setattr(patch, "install_updates", install)
    return groups


def openssl(cause):
    return {"cause": cause, "packages": ["openssl"], "message": "The reason."}


@pytest.mark.slow
@pytest.mark.parametrize("facts", [LOCKED_KERNEL, OLD_KERNEL_BOOTS], ids=["locked", "not booted"])
def test_a_host_without_its_new_kernel_serves_and_becomes_overdue_until_the_fix(tmp_path, facts):
    timer = Timer(tmp_path, 1)
    timer["a0"].facts = facts
    for _hour in range(2):
        run = timer.patch("2027-01")
        assert "Not fully patched (1): a0" in run.text
        assert "nothing is left" not in run.text
        assert "6.8.0-90" in run.stats["not_patched"]["a0"]
    assert timer["a0"].boots == 1
    assert timer.out_of_service == []

    timer.wait(46)
    assert list(timer.patch("2027-02").stats["overdue"]) == ["a0"]
    assert list(timer.patch("2027-02").stats["overdue"]) == ["a0"]
    assert read_patch_status(timer["a0"].disk)["patched_at"] is None

    timer["a0"].facts = {}
    assert timer.patch("after-the-fix").stats["overdue"] == {}
    assert timer.patch("2027-02").stats["not_patched"] == {}


@pytest.mark.parametrize("cause", ["Site", "UnitLock", "Phasing"])
def test_an_intended_omission_is_named_and_the_patch_counts(tmp_path, left_out, cause):
    timer = Timer(tmp_path, 1, update_system=True)
    left_out.append(openssl(cause))
    run = timer.patch()
    assert "Left out on purpose (1): a0: openssl: The reason." in run.text
    assert run.stats["not_patched"] == {}
    assert read_patch_status(timer["a0"].disk)["patched_at"]


@pytest.mark.slow
@pytest.mark.parametrize("cause", ["Conflict", "KernelLock", "OldRelease"])
def test_any_other_omission_outlasts_a_plain_reboot(tmp_path, left_out, cause):
    timer = Timer(tmp_path, 1, update_system=True)
    left_out.append(openssl(cause))
    assert "Not fully patched (1): a0: openssl: The reason." in timer.patch().text
    timer.run("reboot", request="firmware")
    status = read_patch_status(timer["a0"].disk)
    assert status["patched_at"] is None
    assert status["left_out"] == [openssl(cause)]


def test_the_sites_tasks_may_install_what_the_update_left_out(tmp_path, left_out):
    timer = Timer(tmp_path, 1, update_system=True)
    left_out.append(openssl("Conflict"))
    run = timer.patch(hook=at("patch.yml", lambda _machine: left_out.clear()))
    assert run.stats["rebooted"] == ["a0"]
    assert run.stats["not_patched"] == {}


@pytest.mark.slow
def test_a_request_that_only_rebooted_is_no_finished_patch(tmp_path):
    fleet = Fleet(tmp_path, 1)
    fleet.run("reboot", request="2027-01")
    fleet.run("reboot", request="firmware")

    run = fleet.run("reboot", request="2027-01", patch_tasks="patch.yml")

    assert "Not patched (1): a0: Request 2027-01 has only rebooted the host" in run.text
    assert "adding -e bcd_reboot_request=once-1970-01" in run.text
    assert "Already finished" not in run.text
    assert "patch.yml" in fleet.run("reboot", request="2027-01b", patch_tasks="patch.yml").by_host["a0"]
    assert fleet.run("reboot", request="2027-01", patch_tasks="patch.yml").stats["not_patched"] == {}
