# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""After a system update by the real package manager, the default kernel has the driver's module."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.update.patch import read_updates
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.next_boot.advice import describe_module
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages.waiting_kernel import INDEX_FOLDERS
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.updates import Scope
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.fabric_manager.boot_repair import repair_at_boot
from tests.real.packages import test_stock_images
from tests.real.packages.hosts import DRIVER, administer, converge
from tests.real.packages.managers import driver_versions, on
from tests.real.packages.repositories import NEW, NEWER, NEXT_KERNEL, RpmBuilder
from tests.real.packages.stock_archives import LATE_595
from tests.real.packages.stock_host import IMAGES, UPDATES
from tests.real.packages.test_sources import unattended_command
from tests.real.packages.test_stock_images import VENDOR, assert_boots_a_new_kernel, example
from tests.unit.converge.test_whole_host import run_pass, states
from tests.unit.fakes import promises
from tests.updates import update_driver

stock = test_stock_images.stock
matrix = pytest.mark.matrix


def converge_all(host, units):
    result = run_pass(host, units)
    assert states(result) == dict.fromkeys(units, "converged"), result.get("msg")
    return result


def signed_ubuntu(stock, **changes):
    """Run the README's example under Secure Boot, then publish a kernel and a driver."""
    host, units = stock("ubuntu", secure_boot=True, without=IMAGES["ubuntu"].sources), example("ubuntu")
    settings = {**units["nvidia-driver"], **changes}
    units["nvidia-driver"] = {name: value for name, value in settings.items() if value is not None}
    host.real.enable("earlier")
    converge_all(host, units)
    for source in IMAGES["ubuntu"].sources:
        host.real.enable(source)
    return host, units


def assert_updates_both(host, units):
    locked = host.real.locked()
    for only_checks in (True, False):
        assert update_driver(host, only_checks)["changed"] != only_checks
    assert host.real.locked() >= locked
    assert_boots_a_new_kernel(host, NEWER)
    assert "kept back" not in str(converge_all(host, units))
    assert not converge_all(host, units)["changed"]


@pytest.mark.parametrize("hold", [True, pytest.param(None, marks=matrix)], ids=["hold", "fabric manager's lock"])
def test_the_kernel_waits_for_a_locked_signed_driver(stock, hold):
    host, units = signed_ubuntu(stock, hold=hold)
    for command in ("apt -y upgrade", "apt-get -y dist-upgrade"):
        host.update_system(command)
        assert host.kernels() == [host.release]
        assert host.modules[host.release][0] == NEW
    assert "Kernel 6.8.0-88.89 and its security fixes are kept back" in str(converge_all(host, units))
    assert_updates_both(host, units)
    assert {"linux-generic", f"linux-modules-extra-{host.release}"} <= set(dict(host.packages))
    assert ("nvidia-fabricmanager-580", f"{NEWER}-1") in host.packages


@matrix
@pytest.mark.parametrize("holds_kernel", [True, False])
def test_unattended_upgrades_bring_a_kernel_without_a_module_unless_it_is_locked(stock, holds_kernel):
    host, units = signed_ubuntu(stock, holdKernel=holds_kernel)
    host.update_system(" ".join(unattended_command(host.real, "site=*")))
    assert (host.kernels()[-1] in host.modules) == holds_kernel
    del units["nvidia-driver"]["holdKernel"]
    converge_all(host, units)
    assert_updates_both(host, units)


@matrix
def test_a_signed_driver_on_an_outdated_kernel_gets_its_metapackage_as_advised(stock):
    host, units = stock("ubuntu", secure_boot=True), {"nvidia-driver": {"branch": "580"}}
    host.real.enable("previous")
    assert "the next kernel will have no driver" in str(converge_all(host, units))
    assert_updates_both(host, units)
    assert "linux-modules-nvidia-580-server-open-generic" in dict(host.packages)


@matrix
@pytest.mark.parametrize("hold", [True, False])
@pytest.mark.parametrize("name", ["debian", "proxmox"])
def test_the_headers_follow_the_kernel(stock, name, hold):
    host, units = stock(name, without=("main",) if name == "debian" else ()), example("debian")
    units["nvidia-driver"]["hold"] = hold
    if name == "debian":
        host.real.enable("earlier")
    converge_all(host, units)
    assert host.kernels() == [host.release]
    host.real.enable("main")
    host.update_system()
    assert_boots_a_new_kernel(host, LATE_595)


@matrix
@pytest.mark.parametrize("hold", [True, False])
def test_the_plan_shows_the_headers_metapackage(stock, hold):
    host = stock("debian")
    promises.converge_unit(DRIVER, host, {"version": "595.1.1", **VENDOR})  # which adds only the source
    settings = {"branch": "595", "hold": hold, **VENDOR}
    for outcome in (promises.converge_unit(DRIVER, host, settings, check=True), converge(host, settings)):
        assert "Install linux-headers-amd64" in " ".join(promises.lines(outcome))
        assert "The packages bring a kernel" in " ".join(outcome.warnings)
    assert "linux-headers-amd64" in dict(host.packages)


@matrix
def test_an_existing_host_gets_no_kernel_with_its_headers_until_it_follows_the_advice(stock):
    host, settings = stock("debian"), {"branch": "595", **VENDOR}
    converge(host, {**settings, "allowNewKernel": False})
    [warning] = converge(host, settings).warnings
    assert host.kernels() == [host.release]
    administer(host, re.search("apt-get .*", warning)[0] + " -y")
    assert converge(host, settings).warnings == ()
    assert_boots_a_new_kernel(host, LATE_595)


@matrix
@pytest.mark.parametrize("kind", ["signed", "precompiled"])
def test_dnf_keeps_the_kernel_back_for_a_locked_prebuilt_driver(stock, kind):
    host, units = stock("rocky"), {"nvidia-driver": {"branch": "580", "hold": True}}
    host.put("/etc/os-release", "ID=almalinux\nVERSION_ID=9.6\n")
    host.real.enable(f"{kind}-old")
    administer(host, "dnf -y install nvidia-driver-cuda")
    host.boot()
    converge_all(host, units)
    host.real.enable(f"{kind}-new")
    host.update_system()
    assert host.kernels() == [host.release]
    advice = str(converge_all(host, units))
    assert f"Kernel {NEXT_KERNEL} and its security fixes are kept back" in advice
    if kind == "signed":
        assert_updates_both(host, units)
    else:
        assert "converge with hold: false" in advice
        converge(host, {"branch": "580", "hold": False})
        assert host.real.locked() == set()
        host.update_system()
        assert_boots_a_new_kernel(host, NEWER)


@pytest.mark.matrix
def test_a_kernel_waits_for_nvidias_precompiled_kmod(stock):
    host, units = stock("rocky", without=("main",)), {"nvidia-driver": {"branch": "auto", "hold": True}}
    host.real.enable("precompiled-old")
    administer(host, "dnf -y install nvidia-driver-cuda")
    host.boot()
    host.real.enable("main")
    administer(host, "dnf makecache")

    warnings = str(converge_all(host, units))
    updates = read_updates(host, StateFiles(host), Scope(), refreshes=True, downloads=False, is_preview=False)

    for advice in (warnings, str(updates["left_out"])):
        assert f"Kernel {NEXT_KERNEL} waits for NVIDIA" in advice
        assert "hold: false" not in advice


@matrix
def test_a_kernel_that_came_before_its_precompiled_kmod_is_said_to_wait(stock):
    host = stock("rocky")
    host.real.enable("precompiled-old")
    administer(host, "dnf -y install nvidia-driver-cuda")
    host.update_system()

    advice = describe_module(host, f"{NEXT_KERNEL}.x86_64", "", NEW)["ModuleMissing"].message

    assert f"Kernel {NEXT_KERNEL} waits for NVIDIA" in advice
    assert f"grubby --set-default /boot/vmlinuz-{host.release}" in advice


@on(matrix=["el10", "fedora", "sles"])
def test_the_update_moves_the_locks_of_rpm_systems(host, manager):
    converge(host, {"version": NEW})
    converge(host, {"branch": "580", "hold": True})
    locked = manager.locked()
    update_driver(host, only_checks=False)
    assert manager.locked() == locked
    host.boot()
    converge(host, {"branch": "580", "hold": True})
    assert driver_versions(pair for pair in manager.installed() if "-kmp-" not in pair[0]) == {NEWER}


@matrix
@pytest.mark.parametrize("name", ["ubuntu", "rocky"])
def test_a_refresh_that_finds_updates_changes_the_folder_of_the_index(stock, name):
    manager = stock(name, without=("main",)).real
    refresh = UPDATES[manager.name][0].split()
    manager.check(*refresh)
    folder = manager.path(INDEX_FOLDERS[manager.name])
    before = folder.stat().st_ctime_ns
    manager.enable("main")
    manager.check(*refresh)
    assert folder.stat().st_ctime_ns > before


@matrix
def test_suses_locked_module_serves_the_next_kernel(stock):
    host = stock("suse")
    host.real.enable("previous")
    converge(host, {"branch": "580", "hold": True})
    host.update_system()
    assert_boots_a_new_kernel(host, NEW)


@matrix
def test_fabric_manager_alone_keeps_the_kernel_of_a_signed_driver(stock):
    host = stock("ubuntu", secure_boot=True, without=IMAGES["ubuntu"].sources)
    driver, alone = {"nvidia-driver": {"branch": "580"}}, {"fabric-manager": {}}
    host.real.enable("earlier")
    converge_all(host, driver)
    run_pass(host, {"nvidia-driver": "unmanaged"})
    assert not host.real.locked()
    converge_all(host, alone)
    for source in IMAGES["ubuntu"].sources:
        host.real.enable(source)
    host.update_system("apt-get -y dist-upgrade")
    assert host.kernels()[-1] in host.modules
    assert "converge nvidia-driver with branch: " in str(converge_all(host, alone))
    converge_all(host, {**driver, **alone})
    assert_updates_both(host, {**driver, **alone})


@matrix
def test_hold_false_frees_the_kernel_beside_ubuntus_fabric_manager(stock):
    host, units = signed_ubuntu(stock, hold=True)
    units["nvidia-driver"]["hold"] = False
    converge_all(host, units)
    assert host.real.locked() == set()
    host.update_system("apt-get -y dist-upgrade")
    assert_boots_a_new_kernel(host, NEWER)
    assert ("nvidia-fabricmanager-580", f"{NEWER}-1") in host.packages


@matrix
@pytest.mark.parametrize("kind", ["signed", "precompiled"])
def test_hold_false_frees_the_kernel_beside_nvidias_fabric_manager(stock, kind):
    host = stock("rocky")
    host.put("/etc/os-release", "ID=almalinux\nVERSION_ID=9.6\n")
    host.real.enable(f"{kind}-old")
    builder = RpmBuilder(host.real)
    for version in (NEW, NEWER):
        builder.build("fabric", f"{version}-1", {"nvidia-fabricmanager": []})
    host.real.check("createrepo_c", "/out/fabric")
    host.real.write("/etc/yum.repos.d/fabric.repo", "[fabric]\nbaseurl=file:///out/fabric\ngpgcheck=0\n")
    administer(host, "dnf -y install nvidia-driver-cuda")
    host.boot()
    units = {"nvidia-driver": {"branch": "580", "hold": True}, "fabric-manager": {}}
    converge_all(host, units)

    units["nvidia-driver"]["hold"] = False
    result = converge_all(host, units)
    assert host.real.locked() == {"nvidia-fabricmanager"}
    assert "Fabric Manager stays locked" in str(result)
    host.real.enable(f"{kind}-new")
    host.update_system()
    assert_boots_a_new_kernel(host, NEWER)
    assert host.exists("/etc/systemd/system/bcd-fabric-manager.service")
    assert repair_at_boot(host) == 0
    assert ("nvidia-fabricmanager", f"{NEWER}-1") in host.packages
