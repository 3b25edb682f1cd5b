# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""AlmaLinux's signed kernel module with real dnf, with and without NVIDIA's repository beside it."""

from __future__ import annotations

import pytest

from tests.real.packages import test_downloads
from tests.real.packages.hosts import GpuHost, administer, converge
from tests.real.packages.managers import driver_versions
from tests.real.packages.repositories import KERNEL, NEW, NEWER, NEXT_KERNEL, OLD, RpmBuilder
from tests.real.packages.stock_archives import red_hat_kernel
from tests.real.packages.stock_host import SECURE_BOOT
from tests.real.packages.test_driver_620 import RememberingManager
from tests.real.packages.upstream_archives import almalinux
from tests.updates import update_driver

pytestmark = pytest.mark.matrix
serve = test_downloads.serve
MODULE = "kmod-nvidia-open"


class AlmaHost(GpuHost):
    """Its signed module needs no headers."""

    def __init__(self, root, release, has_nvidia):
        manager = RememberingManager(root / "manager", f"el{release}", almalinux())
        manager.distribution = manager.distribution._replace(os_release=f"ID=almalinux\nVERSION_ID={release}.1\n")
        if not has_nvidia:
            next(manager.path("/etc/yum.repos.d").glob("cuda*")).unlink()
        super().__init__(manager)
        self.signs = True
        self.enable("signed")

    def enable(self, name, folder="repositories"):
        text = f"[{name}]\nname={name}\nbaseurl=file:///{folder}/{name}\ngpgcheck=0\n"
        self.real.write(f"/etc/yum.repos.d/{name}.repo", text)

    def _show_packages(self, installed):
        super()._show_packages(installed)
        self.packages = dict(installed)
        if MODULE in self.packages:
            others = [f"{version}.x86_64" for name, version in installed if name == "kernel-core"]
            self.module_files.update(dict.fromkeys((self.release, *others), " ".join(self.module)))

    def add_kernels(self):
        for version in (KERNEL, NEXT_KERNEL):
            RpmBuilder(self.real).build("kernels", version, red_hat_kernel(version))
        self.real.check("createrepo_c", "/out/kernels")
        self.enable("kernels", "out")
        administer(self, f"dnf -y install kernel-{KERNEL}")
        return self

    def set_up(self):
        administer(self, f"dnf -y install nvidia-open-kmod-{NEW} nvidia-driver-cuda-{NEW}")
        self.boot()
        return self


@pytest.mark.parametrize(("release", "has_nvidia"), [(9, True), (9, False)])
def test_a_rollout_and_its_rollback_keep_the_signed_module(tmp_path, serve, release, has_nvidia):
    host = AlmaHost(tmp_path, release, has_nvidia)
    mirror = serve(host.real)
    host.set_up().put(SECURE_BOOT, "\x06\x00\x00\x00\x01")
    converge(host, {"branch": "580"})
    test_downloads.change_and_roll_back(host, mirror, {"version": NEWER}, NEWER)
    assert driver_versions(host.real.installed()) == {NEW}
    assert "dkms" not in host.packages


def test_secure_boot_gets_the_signed_module_and_its_rebuilds_for_new_kernels(tmp_path):
    host = AlmaHost(tmp_path, 10, has_nvidia=True).add_kernels()
    host.put(SECURE_BOOT, "\x06\x00\x00\x00\x01")
    converge(host, {"version": NEW, "holdKernel": False})
    host.enable("rebuild")
    host.real.upgrade_everything()
    installed = host.real.installed()
    assert (MODULE, f"{NEW}-2.el9") in installed
    assert driver_versions(installed) == {NEW}
    assert "dkms" not in dict(installed)


def test_patch_day_moves_the_held_module_with_the_kernel(tmp_path):
    host = AlmaHost(tmp_path, 9, has_nvidia=False).add_kernels().set_up()
    settings = {"branch": "580", "hold": True}
    converge(host, settings)
    before = host.real.installed()
    host.real.upgrade_everything()
    assert host.real.installed() == before

    update_driver(host, only_checks=False)
    host.boot_kernel(f"{NEXT_KERNEL}.x86_64")
    assert host.running == f"{NEWER} open"
    converge(host, settings)
    assert host.real.locked() >= {MODULE, "kernel-core", "nvidia-driver-cuda"}


def test_a_driver_that_only_nvidia_has_replaces_it_with_a_warning(tmp_path):
    host = AlmaHost(tmp_path, 10, has_nvidia=True).set_up()
    assert "The host has AlmaLinux" in repr(converge(host, {"branch": OLD[:3]}))
    assert MODULE not in host.packages
