# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host that one playbook has left unfinished returns to service by the printed commands."""

from __future__ import annotations

import pytest

from tests.unit.fakes import sick_host
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, assert_works, driver_change, patch
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import after, follow, kill

pytestmark = [pytest.mark.slow, pytest.mark.sampled]


def fail_reset(host, site):
    sick_host.xid(host, 0, 119)
    run = site.run("reset", hook=after("gpu_reset", lambda: sick_host.xid(host, 0, 79)))
    assert run.has_failed
    return run


@on("slurm")
@pytest.mark.parametrize("source", ["the failed run", "reset", "rollout", "status"])
def test_every_output_names_the_reboot_that_recovers_a_failed_reset(host, site, admin, source):
    before, loaded = host.site_state(), host.machine.loaded
    text = fail_reset(host, site).summary
    if source == "reset":
        text = site.run("reset").summary
    elif source == "rollout":
        text = driver_change(site)().summary
    elif source == "status":
        text = admin.module("host_status")["rollout"]["message"]
    run = follow(site, text)
    assert run.playbook == "reboot"
    assert_done(run)
    assert host.machine.loaded == loaded
    left = admin.module("host_status")["rollout"] or {}
    assert left.get("phase") == ("planned" if source == "rollout" else None)
    assert_works(site, before)


@on("slurm")
def test_a_gpu_that_outlasts_its_reboot_is_not_rebooted_again_unasked(host, site):
    fail_reset(host, site)
    run = site.run("reboot", hook=after("reboot", lambda: sick_host.xid(host, 0, 79)))
    assert "The reboot did not recover the GPU" in run.stats["failed"][NAME]
    boots = host.boots
    site.run("reboot", if_needed=True)
    assert host.boots == boots
    assert host.node["drain"]
    assert_done(follow(site, run.summary))


@on("slurm")
@pytest.mark.parametrize("playbook", ["rollout", "reboot", "reset"])
def test_any_playbook_verifies_a_host_that_was_rebooted_by_hand(host, site, playbook):
    fail_reset(host, site)
    host.boot()
    boots = host.boots
    assert_done(site.run(playbook, section={}))
    assert host.boots == boots
    assert host.faults() == []


@on("slurm")
@pytest.mark.parametrize(("xid", "cure"), [(79, "reboot"), (95, "reset")])
def test_a_canary_with_a_sick_gpu_is_cured_and_then_retried(host, site, xid, cure):
    section = {"nvidia-driver": {"branch": host.next_branch}}
    failed = driver_change(site)(hook=after("gpu_verify", lambda: sick_host.xid(host, 0, xid)))
    cured = follow(site, failed.summary)
    assert cured.playbook == cure
    assert not cured.has_failed
    assert "verified" not in cured.summary
    assert host.node["drain"]
    assert_done(follow(site, cured.summary, section=section))
    assert host.faults() == []


@on("slurm")
def test_a_rollout_changes_the_driver_of_a_half_patched_host_and_names_the_patch(host, site):
    patch(site)(hook=after("patch.yml", kill))
    site.task_file("patch.yml", lambda: None)
    run = driver_change(site)()
    assert_done(run)
    assert host.node["drain"]
    assert_done(follow(site, run.summary))
    assert host.faults() == []


@on("slurm")
def test_a_patch_leaves_the_drain_of_an_interrupted_rollout_to_it(host, site):
    driver_change(site)(hook=after("slurm_node drained", kill))
    run = patch(site)()
    assert_done(run)
    assert host.node["drain"]
    assert_done(follow(site, run.summary, section={"nvidia-driver": {"branch": host.next_branch}}))
    assert host.faults() == []


@on("slurm")
def test_a_rollout_names_the_reset_of_a_host_that_a_health_check_drained(host, site):
    sick_host.configure(host, "[health]\ncordon = true\n")
    sick_host.xid(host, 0, 95)
    sick_host.check()
    assert_done(follow(site, driver_change(site)().summary))
    assert_done(driver_change(site)())


@on("docker")
def test_the_next_command_has_the_advised_settings(site):
    sick_host.xid(site.host, 0, 95)
    assert_done(follow(site, site.run("reset", bcd_maintenance_restart_workloads=False).summary))


@on("slurm")
def test_a_verified_reboot_leaves_nothing_to_verify(site, admin):
    admin.converge({"gpu-settings": {"ecc": False}})
    assert_done(site.run("reboot"))
    assert site.run("reboot", check=True).stats["waves"] == []


@on("slurm")
def test_a_reboot_that_leaves_a_unit_unconverged_names_the_run_for_it(site):
    run = site.run("reboot", request="firmware", bcd_converge_units={"sysctl": {"vm.swappiness": 1}})
    assert_done(run)
    assert run.end["lines"][-1] == f"Next: for {NAME}, run ansible-playbook bettercompute.bcd.converge"
