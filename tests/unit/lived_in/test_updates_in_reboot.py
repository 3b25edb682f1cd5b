# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""reboot installs no updates. Asked to, it stops, and each command that it prints works."""

from __future__ import annotations

import re
import shlex

import pytest
from ansible.utils.vars import load_extra_vars

from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, snapshot
from tests.unit.lived_in.system_update import DRIVER_UPDATES, NEW_KERNEL, publish_updates
from tests.unit.lived_in.workstation import Workstation

COMMAND = "ansible-playbook bettercompute.bcd."
TO_INSTALL = "To install them, run "
WITHOUT = "To reboot without them, run "


@pytest.fixture
def host():
    host = Workstation()
    publish_updates(host)
    return host


def run(site, command, **inventory):
    argv = shlex.split(command)
    extra = dict(word.split("=") for word in argv if "=" in word)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(load_extra_vars, "extra_vars", extra, raising=False)  # Ansible's cache
        return site.run(argv[1].rpartition(".")[2], argv=argv, check="--check" in argv, **inventory | extra)


def advised(stopped, lead):
    return re.search(f"{lead}(ansible-playbook .*?)(?= To reboot| In the inventory)", stopped.error)[1]


@pytest.mark.parametrize(
    ("typed", "printed"),
    [
        (
            "-e bcd_reboot_request=may -e bcd_reboot_update_system=true -e bcd_reboot_timeout=60 --limit gpu",
            (
                "-e bcd_patch_request=may -e bcd_patch_update_system=true -e bcd_patch_reboot_timeout=60 --limit gpu "
                "-e bcd_patch_update_driver=false"
            ),
        ),
        (
            "--check -e bcd_reboot_update_system=true -e bcd_reboot_update_driver=true",
            "--check -e bcd_patch_update_system=true -e bcd_patch_update_driver=true",
        ),
    ],
    ids=["system", "dry"],
)
def test_it_stops_untouched_with_the_same_command_for_patch(host, site, typed, printed):
    before = snapshot(host)

    stopped = run(site, f"{COMMAND}reboot {typed}")

    assert advised(stopped, TO_INSTALL) == f"{COMMAND}patch {printed}"
    assert snapshot(host) == before


def test_a_job_is_told_which_playbook_to_launch(site):
    stopped = site.run("reboot", argv=(), request="may", update_system=True)
    assert "run the patch playbook in place of reboot, adding -e bcd_patch_update_driver=false" in stopped.error


@pytest.mark.slow
@pytest.mark.parametrize("request_", ["-e bcd_reboot_request=may", ""])
def test_the_command_for_only_the_driver_installs_nothing_else(host, admin, site, request_):
    admin.converge({"nvidia-driver": {"branch": "580", "hold": True}})
    kernel = host.kernels.running
    stopped = run(site, f"{COMMAND}reboot {request_} -e bcd_reboot_update_driver=true")

    assert not run(site, advised(stopped, TO_INSTALL)).has_failed

    assert host.machine.loaded == DRIVER_UPDATES[580]
    assert host.kernels.running == kernel


@pytest.mark.slow
def test_a_site_with_the_variable_in_its_inventory_can_run_both_playbooks(host, site):
    inventory = {"bcd_reboot_update_system": True}
    versions = host.apt.versions()
    stopped = run(site, f"{COMMAND}reboot -e bcd_reboot_request=firmware", **inventory)

    assert run(site, advised(stopped, WITHOUT), **inventory).stats["rebooted"] == [NAME]
    assert host.apt.versions() == versions

    assert_done(run(site, f"{COMMAND}patch", **inventory))
    assert host.kernels.running == NEW_KERNEL


@pytest.mark.parametrize("inventory", [{"bcd_patch_update_system": True}, {"bcd_reboot_update_system": False}], ids=str)
def test_a_renamed_or_false_variable_does_not_stop_it(host, site, inventory):
    versions = host.apt.versions()
    assert_done(site.run("reboot", request="firmware", **inventory))
    assert host.apt.versions() == versions


def test_the_inventorys_variable_does_not_stop_a_reboot_without_a_request(host, admin, site):
    admin.converge({"kernel-arguments": {"arguments": ["nosmt"]}})
    versions = host.apt.versions()
    assert_done(run(site, f"{COMMAND}reboot", bcd_reboot_update_system=True))
    assert host.apt.versions() == versions
