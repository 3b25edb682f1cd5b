# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A kernel that has to wait for the outage fails there, and its host returns to service on the running one."""

from __future__ import annotations

import pytest

from tests.gpu.fake import RELEASE
from tests.unit.fakes.sweeps import sampled_params
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.pool import Pool
from tests.unit.lived_in.system_update import (
    DRIVER_UPDATES,
    NEW_KERNEL,
    NEXT_KERNEL,
    kernel_packages,
    publish_updates,
    system_update,
)
from tests.unit.lived_in.test_early_kernel import MONTH, crash_before, docker, slurm
from tests.unit.lived_in.test_rollback_advice import exclusion
from tests.unit.lived_in.workstation import Workstation
from tests.unit.maintenance.support.fleet import FAILURE


def break_kernel(host, driver=True):
    publish_updates(host, driver)
    host.kernels.failing_builds.add(NEW_KERNEL)


def assert_serves_on_old_kernel(host):
    assert host.faults() == []
    assert host.kernels.running == RELEASE
    host.boot()
    assert host.kernels.running == RELEASE
    assert host.machine.loaded


@docker
def test_the_servers_return_and_the_run_fails(host, site):
    break_kernel(host)
    programs = set(host.pids)
    assert "If a new kernel fails" in site.run("patch", dry_run=True).printed

    run = site.run("patch")

    assert run.has_failed
    assert f"Kernel {NEW_KERNEL} has no NVIDIA module. The host has passed its verification" in run.summary
    assert f"to {NEW_KERNEL}" not in run.summary
    assert set(host.pids) == programs
    assert host.machine.loaded == DRIVER_UPDATES[570]
    assert host.apt.versions()["linux-generic"] == "6.8.0-90.91"
    assert_serves_on_old_kernel(host)


@pytest.mark.slow
@docker
def test_the_host_counts_as_patched_once_the_kernel_is_excluded_and_boots_the_next_one(host, admin, site):
    break_kernel(host)
    failure = site.run("patch").stats["failed"][NAME]

    run = site.run("patch")
    assert f"Kernel {NEW_KERNEL} was given up" in run.stats["not_patched"][NAME]
    assert "reboot" not in run.by_host[NAME]
    assert admin.module("host_status")["patch"]["patched_at"] is None
    assert site.run("patch", **exclusion(failure)).stats["not_patched"] == {}

    site.clock.sleep(3600)
    host.apt.offer(kernel_packages(NEXT_KERNEL))
    assert_done(site.run("patch", **exclusion(failure)))
    assert host.kernels.running == NEXT_KERNEL


@pytest.mark.slow
@docker
@pytest.mark.parametrize("given", [{}, {"unattended": True}, {"request": "2027-01"}], ids=str)
def test_the_advice_to_try_the_kernel_again_works(host, admin, site, given):
    """tests/real/dkms runs the printed command itself."""
    break_kernel(host)
    site.clock.sleep(MONTH)
    request, again = site.run("patch", **given).advice
    host.kernels.failing_builds.clear()
    host.kernels.diverted.clear()
    host.files[f"/boot/vmlinuz-{NEW_KERNEL}"] = host.files.pop(f"/boot/bad-{NEW_KERNEL}")
    host.kernels.follow_packages()
    host.ask(("update-grub",))

    assert_done(site.run("reboot", **request, **again))

    assert host.kernels.running == NEW_KERNEL
    assert site.run("patch", **given).stats["not_patched"] == {}
    assert admin.module("host_status")["patch"]["patched_at"]


@pytest.mark.slow
@docker
def test_the_advice_names_a_new_request_if_its_first_one_is_used_up(host, site):
    break_kernel(host)
    request, again = site.run("patch").advice
    site.run("reboot", **request, **again)
    host.kernels.diverted.clear()
    host.files[f"/boot/vmlinuz-{NEW_KERNEL}"] = host.files.pop(f"/boot/bad-{NEW_KERNEL}")
    host.ask(("update-grub",))
    site.clock.sleep(3600)

    assert f"bcd_reboot_request={NEW_KERNEL}-2 " in site.run("patch", again=True, request="2027-01").summary


@docker
def test_the_next_run_brings_the_servers_back_after_a_reboot_that_did_not_happen(host, site):
    break_kernel(host)
    site.run("patch", hook=lambda operation, perform: FAILURE if operation == "reboot" else perform())
    assert host.faults()

    assert site.run("patch").has_failed

    assert_serves_on_old_kernel(host)


@pytest.mark.slow
@slurm
def test_a_timers_node_takes_jobs_again(host, site):
    break_kernel(host, driver=False)
    site.clock.sleep(MONTH)

    assert site.run("patch", unattended=True).has_failed

    assert not host.node["drain"]
    assert_serves_on_old_kernel(host)
    assert "reboot" not in site.run("patch", unattended=True).by_host[NAME]


@pytest.mark.slow
@docker
def test_a_kernel_from_the_sites_own_tasks_is_given_up_too(host, site):
    host.kernels.failing_builds.add(NEW_KERNEL)
    tasks = site.task_file("patch.yml", lambda: system_update(host))

    assert site.run("reboot", request="2027-01", patch_tasks=tasks).has_failed
    assert_serves_on_old_kernel(host)


@pytest.mark.slow
@docker
def test_a_host_whose_running_kernel_has_no_module_either_is_not_rebooted(host, site):
    break_kernel(host)
    follow_packages = host.apt.on_change

    def fail_all_builds(versions):
        host.kernels.failing_builds.add(RELEASE)
        follow_packages(versions)

    host.apt.on_change = fail_all_builds
    run = site.run("patch")

    assert run.stats["reasons"] == {NAME: "NextBootBroken"}
    assert "reboot" not in run.by_host[NAME]
    assert host.kernels.default == NEW_KERNEL


@pytest.mark.slow
def test_no_other_host_gets_the_kernel_until_it_is_excluded(monkeypatch, tmp_path):
    hosts = {name: Workstation() for name in ("gpu-01", "gpu-02", "gpu-03")}
    for host in hosts.values():
        break_kernel(host)
    pool = Pool("gpus", hosts, monkeypatch, tmp_path)
    packages = hosts["gpu-02"].apt.versions()

    failure = pool.run("patch", max_unavailable=3).stats["failed"]["gpu-01"]
    assert pool.run("patch").has_failed
    assert pool.run("patch", limit=["gpu-02"]).has_failed
    assert hosts["gpu-02"].apt.versions() == hosts["gpu-03"].apt.versions() == packages

    assert not pool.run("patch", **exclusion(failure)).has_failed
    assert {host.machine.loaded for host in hosts.values()} == {DRIVER_UPDATES[580]}


@pytest.mark.slow
@docker
@pytest.mark.parametrize("count", sampled_params([pytest.param(it, id=str(it)) for it in range(8, 40)], 3))
def test_after_a_kill_the_next_run_brings_the_servers_back(host, admin, site, count):
    break_kernel(host)
    site.run("patch", hook=crash_before(host, count))
    host.kill_at = 0
    site.clock.sleep(3600)

    site.run("patch")

    assert admin.module("host_status")["patch"]["patched_at"] is None
    assert_serves_on_old_kernel(host)
