# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A patch keeps a driver that bcd does not manage on its branch."""

from __future__ import annotations

import shutil

import pytest

from tests.real.packages import hosts
from tests.real.packages.managers import on
from tests.real.packages.repositories import NEW, NEWER, red_hat_driver
from tests.real.packages.site_repository import SITE, install, offer, publish_debs, publish_rpms
from tests.real.packages.stock_archives import LATE_595, LATEST
from tests.real.packages.test_patch_updates import causes, patch, read
from tests.real.packages.test_system_update import drivers
from tests.unit.fakes.driver_archives import Deb, nvidia_driver
from tests.unit.lived_in.test_update_limits import H100, V100, fit_gpus


@pytest.fixture(autouse=True)
def libraries_follow_updates(monkeypatch):
    monkeypatch.setattr(hosts, "CHANGES_PACKAGES", {*hosts.CHANGES_PACKAGES, "dist-upgrade", "upgrade", "update"})


def publish(manager, *versions):
    for version in versions:
        if manager.name == "apt":  # with NVIDIA's names for Debian
            build = f"{version}-1"
            tools = Deb("nvidia-driver-cuda", build, f"libnvidia-ml1 (= {build})")
            publish_debs(manager, tools, Deb("libnvidia-ml1", build))
        else:
            publish_rpms(manager, f"3:{version}-1.el9", red_hat_driver(version))


def set_up(host, gpu, version=NEW):
    fit_gpus(host, gpu)
    publish(host.real, version)
    offer(host.real, "1-1", editor="")
    install(host, f"editor nvidia-driver-cuda-{version}" if "dnf" in host.real.name else "editor nvidia-driver-cuda")


@on("ubuntu", matrix=["solver3", "el10", "fedora", "sles"])
def test_it_gets_the_updates_of_its_own_branch(host, manager):
    set_up(host, V100)
    publish(manager, NEWER, LATE_595, LATEST)
    offer(manager, "2-1", editor="")

    updates = patch(host)

    assert drivers(manager) == {NEWER}
    assert ("editor", "2-1") in manager.installed()
    assert causes(updates) == {"UnitLock"}


@on(matrix=["ubuntu", "el10"])
def test_an_exclusion_applies_too(host, manager):
    set_up(host, H100)
    publish(manager, NEWER, LATEST)
    offer(manager, "2-1", editor="")
    assert causes(patch(host, "editor")) == {"UnitLock", "Site"}
    assert drivers(manager) == {NEWER}


@on(matrix=["ubuntu", "el10"])
@pytest.mark.parametrize(("gpu", "expected"), [(V100, NEWER), (H100, LATEST)])
def test_it_leaves_a_dropped_branch_as_far_as_its_gpus_allow(host, manager, gpu, expected):
    set_up(host, gpu, "575.57.08")
    shutil.rmtree(manager.path(SITE))
    publish(manager, NEWER, LATEST)
    patch(host)
    assert drivers(manager) == {expected}


@on(matrix=["ubuntu"])
def test_a_metapackage_does_not_replace_the_packages_that_name_their_branch(host, manager):
    def metapackage(version):
        return Deb("cuda-drivers", f"{version}-0ubuntu1", f"cuda-drivers-580 (>= {version})")

    publish_debs(manager, *nvidia_driver(NEW), metapackage(NEW), Deb("xserver-xorg-core", "21-1"))
    install(host, "cuda-drivers")
    publish_debs(manager, *nvidia_driver(NEWER), metapackage(NEWER), *nvidia_driver(LATEST))
    assert causes(patch(host)) == {"UnitLock"}
    assert drivers(manager) == {NEWER}


@on("ubuntu", matrix=["el10", "fedora", "sles"])
def test_a_pattern_that_matches_no_package_is_named(host, manager):
    offer(manager, "1-1", slurmd="")
    [warning] = read(host, "nvidia-.*", "slurm*")["warnings"]
    assert "'nvidia-.*'" in warning
