# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Maintenance of a host under Secure Boot whose DKMS key was replaced after its last boot."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.next_boot.check import check_next_boot
from tests.unit.lived_in.maintenance import assert_done, snapshot
from tests.unit.lived_in.sections import on
from tests.unit.units.nvidia_driver.test_secure_boot import CERTIFICATE, OWN, insmod_says, secure, with_unknown_signer


@pytest.mark.slow
@pytest.mark.parametrize("playbook", ["reboot", "rollout"])
@on("slurm")
def test_a_playbook_stops_before_the_drain_and_finishes_after_the_enrollment(host, site, playbook):
    given = {"request": "a"} if playbook == "reboot" else {"section": {"nvidia-driver": {"branch": host.next_branch}}}
    secure(host)
    before = snapshot(host)
    assert f"mokutil --import {CERTIFICATE}" in site.run(playbook, **given).summary
    assert snapshot(host) == before

    OWN.enroll(host)
    assert_done(site.run(playbook, **given))
    assert host.faults() == []


@pytest.mark.slow
@on("slurm")
def test_no_playbook_reboots_into_a_module_that_the_kernel_has_rejected(host, site):
    boot = with_unknown_signer(host).boot_id()
    assert "'Example Corp'" in site.run("rollout", section={"nvidia-driver": {"branch": host.next_branch}}).summary
    assert list(check_next_boot(host).problems) == ["ModuleNotTrusted"]
    site.run("reboot", request="a")
    assert host.boot_id() == boot

    site.run("rollout", rollback=True)
    assert host.machine.library == host.machine.loaded
    assert check_next_boot(host).problems == {}


@pytest.mark.slow
@on("workstation")
def test_a_busy_host_reboots_into_a_module_that_the_kernel_accepts(host, admin, site):
    insmod_says(with_unknown_signer(host), "File exists")
    assert admin.converge({"nvidia-driver": {"branch": host.next_branch}})["reboot_required"]
    assert_done(site.run("reboot"))
    assert host.machine.loaded.startswith(host.next_branch)
