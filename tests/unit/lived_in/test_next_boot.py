# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lived-in hosts after a kernel update that went wrong."""

from __future__ import annotations

import json
import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent.service import reapply
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.metrics.families import exposition
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.metrics.history import History
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kernel.page_pools import SIZE_1G
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.hugepages.boot_arguments import (
    RECORDS,
    render_record,
)
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.pass_table import PassReport
from tests.gpu.fake import RELEASE
from tests.output_schemas import FLEET_REPORT
from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, snapshot
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.system_update import MENU, NEW_KERNEL

ARGUMENT = {"kernel-arguments": {"arguments": ["nosmt"]}}
INITRAMFS = f"/boot/initrd.img-{NEW_KERNEL}"


def lose_initramfs(host):
    host.upgrade_kernel()
    del host.files[INITRAMFS]


def fail_build(host):
    """Install a kernel that only the next branch of the driver supports."""
    kernels, follow = host.kernels, host.kernels.follow_packages

    def build():
        is_supported = (host.machine.library or "").startswith(host.next_branch)
        kernels.failing_builds = set() if is_supported else {NEW_KERNEL}
        follow()

    kernels.follow_packages = build
    host.upgrade_kernel()


def before_the_menu(host, damage):
    """A hook of the kernel's package fails, so that update-grub does not run."""
    menu = host.text(MENU)
    damage(host)
    host.put(MENU, menu)
    host.kernels.default = RELEASE


def conditions(result):
    return {condition["type"]: condition["reason"] for condition in result["section"]["conditions"]}


@pytest.mark.parametrize(
    "units",
    [ARGUMENT, {"iommu": {}}, {"cpu": {"isolate": "2-3"}}, {"hugepages": {"pages1g": 1}}],
    ids=lambda units: next(iter(units)),
)
@on("slurm")
def test_no_unit_makes_a_broken_kernel_the_default(host, admin, units):
    for path in [path for path in host.files if "hugepages-2048kB" in path]:
        host.put(path.replace("2048kB", "1048576kB"), "0\n")
    host.put(RECORDS[SIZE_1G], render_record(2))  # huge pages need an argument only once the kernel has fallen short
    before_the_menu(host, lose_initramfs)
    for check in (True, False):
        result = admin.converge(units, check)
        assert f"Kernel {NEW_KERNEL} has no initramfs" in printed(result)
        assert not result["reboot_required"]
    assert host.kernels.default == RELEASE

    host.put(INITRAMFS, "image")
    assert "boot menu" not in printed(admin.converge(units))
    assert host.kernels.default == NEW_KERNEL


@pytest.mark.parametrize("is_removal", [True, False], ids=["removal", "follow-up"])
@on("slurm")
def test_nor_does_a_removal_or_a_pending_follow_up(host, admin, is_removal):
    admin.converge(ARGUMENT)
    before_the_menu(host, lose_initramfs)
    if not is_removal:
        StateFiles(host).add_follow_ups("kernel-arguments", ("update-grub",))
    units = {"kernel-arguments": "absent"} if is_removal else ARGUMENT
    assert "boot menu is not written" in printed(admin.converge(units))
    assert host.kernels.default == RELEASE


@pytest.mark.slow
@on("slurm")
def test_every_output_reports_it_until_the_advice_is_followed(host, admin, site):
    admin.converge(ARGUMENT)
    host.kernels.failing_builds.add(NEW_KERNEL)
    host.upgrade_kernel()
    problem = f"Kernel {NEW_KERNEL} has no NVIDIA module"

    result = admin.converge(ARGUMENT)
    assert conditions(result)["NextBootBroken"] == "ModuleMissing"
    assert "To reboot" not in printed(result)
    assert ": reboot the node" not in printed(result)
    assert problem in printed(admin.plan(ARGUMENT))
    single = site.run_module("kernel_arguments", False, {"arguments": ["nosmt"]})
    assert printed(single).count(problem) == 1
    assert single["conditions"][0]["type"] == "NextBootBroken"
    assert "next boot broken" in admin.module("host_status")["report"][0]
    assert "bcd_next_boot_broken 1" in exposition(History(), host)
    log = []
    reapply(host, StateFiles(host), log.append)
    assert problem in " ".join(log)
    admin.inspect()
    outputs = dict(admin.outputs)
    assert problem in outputs["doctor"]
    assert problem in outputs["fleet.html"]
    document = json.loads(outputs["fleet.json"])
    FLEET_REPORT.validate(document)
    assert document["summary"]["next_boot_broken"] == 1

    host.kernels.failing_builds.clear()
    [command] = re.findall("`(.*)`", printed(result))
    assert host.play(tuple(command.split())).rc == 0
    assert list(conditions(admin.converge(ARGUMENT))) == ["RebootRequired"]
    assert "bcd_next_boot_broken 0" in exposition(History(), host)


@pytest.mark.slow
@on("slurm")
def test_the_report_has_a_host_without_a_section(host, admin):
    lose_initramfs(host)
    admin.inspect()
    [condition] = json.loads(dict(admin.outputs)["fleet.json"])["hosts"][NAME]["conditions"]
    assert condition["reason"] == "InitramfsMissing"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("playbook", "given"), [("reboot", {}), ("reboot", {"request": "a"}), ("rollout", {"section": ARGUMENT})]
)
@on("slurm")
def test_a_playbook_refuses_before_the_drain_and_finishes_after_the_repair(host, admin, site, playbook, given):
    if not given:
        admin.converge(ARGUMENT)
    lose_initramfs(host)
    before = snapshot(host)
    run = site.run(playbook, bcd_reboot_without_driver=True, **given)
    assert {"bcd_reboot_ignore_next_boot": "true"} in run.advice
    assert snapshot(host) == before

    host.put(INITRAMFS, "image")
    assert_done(site.run(playbook, **given))
    assert host.kernels.running == NEW_KERNEL
    assert host.faults() == []


@pytest.mark.slow
@on("slurm")
def test_a_patch_that_breaks_the_boot_stops_and_one_that_repairs_it_runs(host, site):
    del host.programs["update-grub"]  # so bcd cannot make the running kernel the default
    tasks = site.task_file("patch.yml", lambda: lose_initramfs(host))
    assert "has no initramfs" in site.run("reboot", request="a", patch_tasks=tasks).summary
    assert host.kernels.running == RELEASE

    site.task_file("patch.yml", lambda: host.put(INITRAMFS, "image"))
    assert_done(site.run("reboot", request="a", patch_tasks=tasks))
    assert host.faults() == []


@pytest.mark.slow
@pytest.mark.parametrize("damage", [lose_initramfs, lambda host: before_the_menu(host, lose_initramfs)])
@on("slurm")
def test_tasks_that_fail_even_without_their_broken_kernel_fail_the_host(host, site, damage):
    def fail_patch(name, perform):
        result = perform()
        return {"failed": True, "msg": "non-zero return code"} if name == "patch.yml" else result

    tasks = site.task_file("patch.yml", lambda: NEW_KERNEL in host.kernels.installed or damage(host))
    summary = site.run("reboot", request="a", patch_tasks=tasks, hook=fail_patch).summary
    assert "Your patch tasks failed" in summary
    assert "the running one is the default again" in summary
    assert host.kernels.default == RELEASE


@pytest.mark.slow
@pytest.mark.parametrize("damage", [fail_build, lambda host: before_the_menu(host, fail_build)])
@on("slurm")
def test_a_rollout_may_bring_the_driver_that_repairs_it(host, site, damage):
    damage(host)
    assert_done(site.run("rollout", section={**ARGUMENT, "nvidia-driver": {"branch": host.next_branch}}))
    assert host.kernels.running == NEW_KERNEL
    assert host.faults() == []


@pytest.mark.slow
@on("slurm")
def test_unrelated_work_is_verified(host, site):
    lose_initramfs(host)
    assert_done(site.run("rollout", section={"sysctl": {"vm.swappiness": 10}}))
    assert host.faults() == []


@pytest.mark.slow
@on("kubernetes")
def test_a_reset_checks_again_after_the_drain_and_obeys_the_override(host, site):
    def update_during_the_drain(operation, perform):
        if operation == "kube_node drained":
            lose_initramfs(host)
        return perform()

    run = site.run("reset", gpus=["0"], allow_reboot=True, hook=update_during_the_drain)
    assert host.kernels.running == RELEASE
    assert host.faults() == []
    assert_done(site.run("reset", gpus=["0"], allow_reboot=True, **run.advice[0]))
    assert host.kernels.running == NEW_KERNEL


@on("workstation")
def test_the_table_names_the_hosts_that_must_not_reboot(host, admin):
    units = {"sysctl": {"vm.swappiness": 10}}
    report = PassReport()
    report.add("healthy", admin.converge(units))
    lose_initramfs(host)
    report.add("damaged", admin.converge(units))
    assert [line.split()[0] for line in report.lines() if "converged, next boot broken" in line] == ["damaged"]
    assert report.details()[0].startswith("damaged: NextBootBroken: The next boot is broken")


@on("slurm")
def test_a_patch_that_hides_a_failed_kernel_fails_on_the_running_one(host, site):
    tasks = site.task_file("patch.yml", lambda: before_the_menu(host, lose_initramfs))
    failure = site.run("reboot", request="a", patch_tasks=tasks).stats["failed"][NAME]
    assert f"Kernel {NEW_KERNEL} has no initramfs. The host has passed" in failure
    assert host.kernels.running == host.kernels.default == RELEASE
    assert host.faults() == []


def install_zfs(host, release):
    index = f"/lib/modules/{release}/modules.dep"
    host.put(index, f"{host.text(index)}extra/zfs.ko:\n")
    host.put(f"/lib/modules/{release}/extra/zfs.ko", "")


@pytest.mark.safeguard
@pytest.mark.parametrize("way", ["patch", "override"])
@on("slurm")
def test_a_kernel_without_zfs_is_not_booted(host, site, way):
    host.upgrade_kernel()
    install_zfs(host, RELEASE)
    host.put("/proc/modules", "zfs 6602752 6 - Live 0x0000000000000000 (POE)\n")
    before = snapshot(host)
    run = site.run("reboot", request="kernel", without_driver=True)
    assert "lacks the loaded module(s) zfs" in run.stats["failed"][NAME]
    assert snapshot(host) == before

    repair = {"patch_tasks": site.task_file("zfs.yml", lambda: install_zfs(host, NEW_KERNEL))}
    assert_done(site.run("reboot", request="kernel", **(repair if way == "patch" else run.advice[0])))
    assert host.kernels.running == NEW_KERNEL
