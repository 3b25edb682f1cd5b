# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An NVSwitch host computes after a system update and a boot that bcd had no part in."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.next_boot.check import check_next_boot
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.next_boot import next_boot_facts
from tests.unit.lived_in.administrator import doctor_result
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.system_update import DRIVER_UPDATES, system_update

pytestmark = pytest.mark.parametrize("host", ["slurm"], indirect=True)
UNITS = {"fabric-manager": {}}
SERVICE = "bcd-fabric-manager.service"
UNIT_FILE = f"/etc/systemd/system/{SERVICE}"


def reports(admin):
    """Return what the status, the doctor and the facts about the next boot say."""
    boot = next_boot_facts(admin.host)
    assert boot["problems"] == {}
    status = " ".join(line.strip() for line in admin.module("host_status")["report"])
    return status, str(doctor_result()), str(boot)


@pytest.mark.slow
@pytest.mark.parametrize("later", [UNITS, {**UNITS, "nvidia-driver": {"branch": "580"}}, {}])
def test_fabric_manager_follows_the_driver(host, admin, later):
    assert SERVICE in str(admin.converge(UNITS, check=True))
    assert not host.exists(UNIT_FILE)
    admin.converge(UNITS)
    admin.converge(later or {"fabric-manager": "unmanaged"})
    assert StateFiles(host).applied().keys() == later.keys()
    system_update(host)
    assert "does not match the installed driver" not in str(reports(admin))
    host.boot()
    assert host.version_of("nvidia-fabricmanager") == DRIVER_UPDATES[580]
    assert "nvidia-fabricmanager" in host.apt.held
    assert host.faults() == []


def test_a_held_driver_needs_no_service(host, admin):
    admin.converge(UNITS)
    admin.converge({**UNITS, "nvidia-driver": {"branch": "580", "hold": True}})
    assert not [path for path in (*host.files, *host.links) if SERVICE in path or "match-fabric" in path]


def test_a_package_that_the_site_unlocked_is_left_alone(host, admin):
    admin.converge(UNITS)
    system_update(host)
    host.apt.held.clear()
    host.boot()
    assert host.version_of("nvidia-fabricmanager") != DRIVER_UPDATES[580]


@pytest.mark.slow
def test_a_host_without_the_service_is_reported_and_the_advice_works(host, admin):
    admin.converge(UNITS)
    host.play(("systemctl", "disable", SERVICE))
    del host.files[UNIT_FILE]
    system_update(host)
    for report in reports(admin):
        assert "will not start at the next boot" in report
    admin.converge(UNITS)
    host.boot()
    assert host.faults() == []


@pytest.mark.slow
def test_a_failed_repair_is_reported_until_a_pass_completes_it(host, admin, monkeypatch):
    admin.converge(UNITS)
    system_update(host)
    with monkeypatch.context() as patch:
        patch.setitem(host.programs, "apt-get", lambda *_: Answer(100, "", "E: Failed to fetch"))
        host.boot()
    for report in reports(admin):
        assert "The boot did not repair that" in report
    admin.converge(UNITS)
    assert host.cuda_devices()
    assert "does not match the installed driver" not in str(reports(admin))


def update_without_fabric_manager(host):
    host.apt.offer([it for it in host.driver_packages(DRIVER_UPDATES[580]) if "fabricmanager" not in it.name])
    host.apt.upgrade()


@pytest.mark.slow
@pytest.mark.parametrize("way_out", ["mirror", "rollout"])
def test_patch_day_does_not_boot_a_driver_whose_fabric_manager_the_mirror_lacks(host, admin, site, way_out):
    admin.converge(UNITS)
    boots, loaded = host.boots, host.machine.loaded
    tasks = site.task_file("patch.yml", lambda: update_without_fabric_manager(host))
    run = site.run("reboot", request="december", patch_tasks=tasks)
    assert f"The package index has no Fabric Manager {DRIVER_UPDATES[580]}" in run.summary
    assert host.boots == boots
    assert admin.module("host_status")["next_boot_broken"]["reason"] == "FabricManagerMismatch"
    assert "do not reboot yet" in str(doctor_result())

    if way_out == "mirror":
        host.apt.offer(host.driver_packages(DRIVER_UPDATES[580]))
    else:
        assert_done(site.run("rollout", section={**UNITS, "nvidia-driver": {"version": loaded}}))
    assert_done(site.run("reboot", request="december", patch_tasks=tasks))
    assert host.faults() == []


def test_a_sites_lock_on_fabric_manager_breaks_the_next_boot_until_the_advice_is_followed(host, admin):
    host.apt.held.add("nvidia-fabricmanager")
    system_update(host)
    assert "apt-mark unhold nvidia-fabricmanager" in next_boot_facts(host)["problems"]["FabricManagerMismatch"]
    host.apt.held.clear()
    host.apt.upgrade()
    assert next_boot_facts(host)["problems"] == {}


def test_an_emptied_package_index_does_not_break_the_next_boot(host, admin, monkeypatch):
    admin.converge(UNITS)
    system_update(host)
    monkeypatch.setitem(host.programs, "apt-cache", lambda *_: Answer(0, ""))
    assert next_boot_facts(host)["problems"] == {}


def test_the_mismatch_is_known_without_a_readable_boot_menu(host, admin):
    host.apt.held.add("nvidia-fabricmanager")
    system_update(host)
    del host.files["/boot/grub/grub.cfg"]
    assert check_next_boot(host).release is None
    assert list(check_next_boot(host).problems) == ["FabricManagerMismatch"]
