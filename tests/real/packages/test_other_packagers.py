# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""RPM Fusion's driver stays as it is, and `dnf upgrade` keeps working. The relations are those of its spec files."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver import probe
from tests.real.packages import hosts
from tests.real.packages.hosts import DRIVER, GpuHost, administer, converge
from tests.real.packages.managers import on
from tests.real.packages.repositories import NEW, NEWER
from tests.real.packages.site_repository import install, lock, publish_rpms
from tests.real.packages.test_patch_updates import patch
from tests.real.packages.test_system_update import drivers
from tests.unit.fakes import promises

HELD = {"branch": "580", "hold": True}


class AkmodsHost(GpuHost):
    def _show_packages(self, installed):
        super()._show_packages([(name.replace("akmod", "kmod"), version) for name, version in installed])
        self.module_files[self.release] = " ".join(self.module)


def publish(manager, version):
    same = f"= 3:{version}"
    cuda = ("xorg-x11-drv-nvidia-cuda-libs", "nvidia-persistenced", "nvidia-modprobe")
    packages = {
        **dict.fromkeys(cuda, ()),
        "akmod-nvidia": [f"Provides: nvidia-kmod {same}"],
        "xorg-x11-drv-nvidia-cuda": [
            f"Requires: nvidia-kmod >= 3:{version}",
            *(f"Requires: {it} {same}" for it in cuda),
        ],
    }
    publish_rpms(manager, f"3:{version}-1.el9", packages)


@pytest.fixture
def host(manager, monkeypatch):
    monkeypatch.setattr(hosts, "CHANGES_PACKAGES", {*hosts.CHANGES_PACKAGES, "upgrade"})
    for path in manager.path("/etc/yum.repos.d").glob("cuda*.repo"):
        path.unlink()
    host = AkmodsHost(manager)
    publish(manager, NEW)
    install(host, "akmod-nvidia xorg-x11-drv-nvidia-cuda")
    return host.load("nvidia", "nvidia_uvm")


@on("el9", matrix=["fedora"])
def test_hold_locks_nothing_and_waits(host, manager):
    [wait] = promises.converge_unit(DRIVER, host, HELD).pending
    assert "bcd cannot set the locks for hold" in wait.message
    assert "RPM Fusion" in promises.converge_unit(DRIVER, host, {"branch": "595"}).failure.message

    publish(manager, NEWER)
    administer(host, "dnf -y --refresh upgrade")

    assert drivers(manager) == {NEWER}


@on(matrix=["el9", "fedora"])
def test_the_locks_of_an_earlier_release_are_lifted_and_the_sites_stay(host, manager, monkeypatch):
    lock(host, "nvidia-modprobe")
    with monkeypatch.context() as earlier:
        earlier.setattr(probe, "foreign_driver", lambda *_arguments: None)
        converge(host, {**HELD, "open": False})
    assert manager.locked() == {"nvidia-modprobe", "nvidia-persistenced"}

    promises.converge_unit(DRIVER, host, HELD)

    assert manager.locked() == {"nvidia-modprobe"}


@on(matrix=["el9", "fedora"])
def test_a_patch_updates_it_with_the_system(host, manager):
    promises.converge_unit(DRIVER, host, {"branch": "auto", "hold": True})
    publish(manager, NEWER)
    updates = patch(host)
    assert drivers(manager) == {NEWER}
    assert updates["left_out"] == []
