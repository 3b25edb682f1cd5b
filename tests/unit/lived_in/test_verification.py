# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host is verified only if it can do all that it could before. What was broken before does not fail it."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import unverified
from tests.gpu.cuda import is_cuda_test
from tests.unit.fakes.sick_host import xid
from tests.unit.lived_in.host import FABRIC_MANAGER, MONITOR, NAME
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import after

pytestmark = [pytest.mark.slow, pytest.mark.sampled]
DRIVER = {"nvidia-driver": {"branch": "580"}}
IOMMU = {"iommu": {"passthrough": True}}
SYSCTL = {"sysctl": {"vm.swappiness": 10}}


def need_reboot(site):
    site.admin.converge(IOMMU)
    StateFiles(site.host).need_reboot("iommu", "iommu: reboot the node")


def reboot(site, effect=lambda: None, **given):
    if not site.runs:
        need_reboot(site)
    return site.run("reboot", section=IOMMU, hook=after("reboot", effect), ready_timeout=10, **given)


def fail_cuda(host, error="802"):
    host.machine.cards[-1].cuda = error


@on("kubernetes", "operator")
def test_a_plugin_that_stays_down_fails_the_canary_and_its_retry(host, site):
    host.plugin_fails_on = "580"
    for retry in (False, True):
        run = site.run("rollout", section=DRIVER, ready_timeout=10, retry=retry)
        assert "0 of its 2 nvidia.com/gpu" in run.stats["failed"][NAME]
        assert host.is_cordoned
    assert site.run("rollout", section=DRIVER, rollback=True).stats["rolled_back"] == [NAME]
    assert host.faults() == []


@on("kubernetes")
def test_the_advised_variable_accepts_a_loss(host, site):
    run = reboot(site, host.stop_plugin, drain=True)
    assert "set bcd_reboot_ignore_lost: [clients, resources] for" in run.summary
    run = reboot(site, ignore_lost="clients,resources")
    assert run.stats["proved"] == [NAME]
    assert "Warning: The Node offers 0" in run.printed


def test_a_plain_reboot_passes_although_the_gpus_are_busy_again(host, site):
    def occupy():
        for index in range(len(host.machine.cards)):
            host.machine.occupy(index, 9000 + index)

    run = reboot(site, occupy)
    assert run.stats["proved"] == [NAME]
    assert "Warning" not in run.printed


@on("workstation")
@pytest.mark.parametrize("is_old_record", [False, True])
def test_a_reboot_fails_until_cuda_works(host, site, is_old_record):
    assert "error 802" in reboot(site, lambda: fail_cuda(host)).stats["failed"][NAME]
    if is_old_record:  # as release 1.1.0 wrote it
        host.put(unverified.PATH, '{"version":1,"playbook":"reboot","boot_id":"1","subjects":[],"known":[]}')
    assert "bcd_reboot_verify_gpus=false" in reboot(site).stats["failed"][NAME]
    fail_cuda(host, "")
    assert reboot(site).stats["proved"] == [NAME]


@pytest.mark.quick
@on("slurm")
def test_a_new_cuda_failure_on_one_gpu_fails_a_rollout(host, site):
    def break_with_the_new_driver(_name, perform):
        if host.machine.loaded == host.next_version:
            fail_cuda(host, "100")
        return perform()

    section = {"nvidia-driver": {"branch": host.next_branch}}
    run = site.run("rollout", section=section, hook=break_with_the_new_driver, ready_timeout=10)
    assert "error 100" in run.stats["failed"][NAME]


@on("workstation")
def test_a_reboot_waits_for_cuda(host, site):
    need_reboot(site)
    breaks, repairs = after("reboot", lambda: fail_cuda(host)), after("gpu_verify", lambda: fail_cuda(host, ""))
    run = site.run("reboot", section=IOMMU, hook=lambda name, do: breaks(name, lambda: repairs(name, do)))
    assert run.stats["proved"] == [NAME]


@on("workstation")
def test_a_mismatch_before_the_reboot_excuses_nothing(host, site):
    host.upgrade_driver()
    assert "error 802" in reboot(site, lambda: fail_cuda(host)).stats["failed"][NAME]


@pytest.mark.parametrize(
    ("host", "service", "words"),
    [("workstation", "gdm.service", "The display"), ("slurm", FABRIC_MANAGER, "fabric"), ("docker", MONITOR, MONITOR)],
    indirect=["host"],
)
def test_a_client_that_does_not_return_fails_the_host(host, site, service, words):
    def stop_after_boot(_name, perform):
        if host.boots > boots:
            host.play(("systemctl", "stop", service))
        return perform()

    boots = host.boots
    need_reboot(site)
    assert words in site.run("reboot", section=IOMMU, hook=stop_after_boot, ready_timeout=0).stats["failed"][NAME]


@on("operator")
@pytest.mark.parametrize("playbook", ["rollout", "reboot", "reset"])
def test_a_gpu_that_was_broken_before_is_only_reported(host, site, playbook):
    fail_cuda(host, "100")
    jobs = {
        "rollout": lambda: site.run("rollout", section=DRIVER),
        "reboot": lambda: reboot(site, drain=True),
        "reset": lambda: site.run("reset", gpus=["0"]),
    }
    run = jobs[playbook]()
    assert not run.has_failed
    assert "Warning, as before the change: GPU verification failed" in run.printed


@on("operator")
def test_a_reset_must_cure_its_gpu_and_does_not_test_it_first(host, site):
    fail_cuda(host, "46")
    xid(host, 1, 119)
    assert "error 46" in site.run("reset").stats["failed"][NAME]
    assert len([argv for argv in host.asked if is_cuda_test(argv) and host.machine.cards[1].uuid in argv[1]]) == 1


@on("workstation")
def test_a_new_driver_needs_one_working_gpu(host, site):
    fail_cuda(host)
    assert site.run("rollout", section=SYSCTL).stats["changed"] == [NAME]
    assert "error 802" in site.run("rollout", section={"nvidia-driver": {"branch": "595"}}).stats["failed"][NAME]


@on("workstation")
def test_a_stated_expectation_is_never_excused(site):
    assert "Expected 2 GPU" in site.run("rollout", section=SYSCTL, bcd_verify_expected_gpus=2).stats["failed"][NAME]


@on("workstation")
@pytest.mark.parametrize("is_by_hand", [False, True])
def test_a_host_that_never_had_a_driver_needs_none(host, site, is_by_hand):
    host.machine.disk = host.machine.library = None
    host.boot()
    need_reboot(site)
    if is_by_hand:
        host.boot()
    assert site.run("reboot", section=IOMMU, ready_timeout=0).stats["proved"] == [NAME]
