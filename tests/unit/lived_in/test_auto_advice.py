# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The advice on the driver works with the README's branch: auto and hold: true."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.next_boot.check import check_next_boot
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.patch_status import read_patch_status
from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, edit_as_advised, snapshot
from tests.unit.lived_in.steering import ONLY_DRIVER
from tests.unit.lived_in.system_update import (
    DRIVER_UPDATES,
    NEW_KERNEL,
    publish_updates,
    system_update,
    use_prebuilt_modules,
)
from tests.unit.lived_in.workstation import Workstation

pytestmark = pytest.mark.slow
OLD, NEW = "580.105.08", DRIVER_UPDATES[580]
AUTO = {"branch": "auto", "hold": True}
README = {"nvidia-driver": AUTO}
PINNED = {"nvidia-driver": {"version": OLD, "hold": True}}


@pytest.fixture
def host():
    return Workstation()


@pytest.fixture
def pinned(host, admin, site):
    """The host has every update but the driver's."""
    admin.converge(PINNED)
    publish_updates(host)
    return site.run("patch", bcd_converge_units=PINNED)


def test_a_refusal_shows_on_a_host_whose_patch_has_failed(host, admin, site):
    admin.converge(README)
    publish_updates(host)
    host.machine.cards[0].cuda = f"46@{NEW}"
    failure = site.run("patch").stats["failed"][NAME]

    refused = site.run("rollout", section={"nvidia-driver": {**AUTO, "version": OLD}})

    assert refused.has_failed
    assert "remove branch" in refused.summary
    assert "bcd.patch" not in refused.summary
    assert not site.run("rollout", section={"nvidia-driver": edit_as_advised(AUTO, failure)}).has_failed
    assert site.run("patch").stats["proved"] == [NAME]
    assert host.machine.loaded == OLD


def test_a_version_names_the_driver_that_it_keeps_back(pinned):
    assert_done(pinned)
    assert f"Driver {NEW} is kept back by version: {OLD}." in pinned.summary
    assert edit_as_advised(PINNED["nvidia-driver"], pinned.summary) == AUTO


@pytest.mark.parametrize("given", [{}, {"request": "2027-01", **ONLY_DRIVER}], ids=["system", "driver"])
@pytest.mark.usefixtures("pinned")
def test_patch_names_converge_once_the_version_is_deleted(host, admin, site, given):
    site.clock.sleep(86400)
    before = snapshot(host)
    patched_at = read_patch_status(host)["patched_at"]

    refused = site.run("patch", bcd_converge_units=README, **given)

    assert refused.has_failed
    assert "Up to date" not in refused.printed
    assert f"Next: for {NAME}, run ansible-playbook bettercompute.bcd.converge" in refused.summary
    assert snapshot(host) == before
    assert read_patch_status(host)["patched_at"] == patched_at
    admin.converge(README)
    assert_done(site.run("patch", bcd_converge_units=README, **given))
    assert host.machine.loaded == NEW


@pytest.mark.usefixtures("pinned")
def test_patch_names_rollout_once_the_version_is_raised(host, site):
    units = {"nvidia-driver": {"version": NEW}}

    assert "run ansible-playbook bettercompute.bcd.rollout" in site.run("patch", bcd_converge_units=units).summary

    assert_done(site.run("rollout", section=units))
    assert not site.run("patch", bcd_converge_units=units).has_failed
    assert host.machine.loaded == NEW


def test_a_deleted_version_that_keeps_nothing_back_stops_no_patch(host, admin, site):
    admin.converge(PINNED)
    publish_updates(host, driver=False)

    assert_done(site.run("patch", bcd_converge_units=README))


def test_a_tasks_version_stops_no_patch(host, admin, site):
    admin.converge(README)
    admin.converge({"nvidia-driver": {"version": OLD}}, writer="task")
    publish_updates(host)

    assert_done(site.run("patch", bcd_converge_units=README))
    assert host.machine.loaded == OLD


@pytest.mark.parametrize("settings", [AUTO, PINNED["nvidia-driver"]], ids=["auto", "version"])
def test_a_next_kernel_without_a_module_gets_it_as_advised(host, admin, site, settings):
    use_prebuilt_modules(host)
    admin.converge({"nvidia-driver": {**settings, "holdKernel": False}})
    system_update(host)

    advice = check_next_boot(host).problems["ModuleMissing"]

    assert advice.endswith("run the playbook bettercompute.bcd.patch.")
    if "version" in settings:
        assert f'replace version: "{OLD}" with branch: auto in nvidia-driver and converge' in advice
        admin.converge(README)
    assert_done(site.run("patch", bcd_converge_units=README))
    assert host.kernels.running == NEW_KERNEL
    assert host.machine.loaded == NEW


def test_the_locks_that_outlast_hold_are_lifted_as_advised(host, admin):
    admin.converge(README)

    assert "To lift the locks, set hold: false." in str(admin.converge({"nvidia-driver": {"branch": "auto"}}))

    assert "stay locked" not in printed(admin.converge({"nvidia-driver": {**AUTO, "hold": False}}))
    system_update(host)
    assert host.machine.library == NEW
