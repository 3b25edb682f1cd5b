# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which packages are transitional, and what a host on a retired branch is told."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia import pci
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages.retired_branch import (
    retirement_advice,
    ubuntus_packages,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.model import Package
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.sources import indexed_offers
from tests.unit.fakes.deb_apt import Apt
from tests.unit.fakes.driver_archives import R570, R580, R595, Deb, nvidia_driver, retired_driver, ubuntu_archive
from tests.unit.fakes.driver_hosts import converge_driver
from tests.unit.fakes.packaged_host import PackagedHost
from tests.unit.lived_in.test_update_limits import H100, V100, fit_gpus

BUILD = "-0ubuntu0.24.04.1"


def host_with(*packages):
    host = PackagedHost()
    host.programs.update(Apt(host, packages).programs)
    return host


def advice_for(host, name, version):
    driver = version.partition("-")[0]
    names = ubuntus_packages([Package(name, version)], driver)
    return retirement_advice(host.ask, names, driver, pci.gpus(host))


@pytest.mark.parametrize(
    "package",
    [
        Deb("nvidia-headless-570-server", "570.211.01-0ubuntu1.24.04.1", "nvidia-headless-580-server"),
        Deb("nvidia-utils-530", f"535.288.01{BUILD}", "nvidia-utils-535"),
        Deb("xserver-xorg-video-nvidia-470", "470.256.02-0ubuntu0.24.04.5", "xserver-xorg-video-nvidia-535"),
        Deb("nvidia-fabricmanager-570", "570.211.01-0ubuntu1.24.04.1", "nvidia-fabricmanager-580"),
        Deb("linux-modules-nvidia-570-open-generic", "6.8.0-100.100", "linux-modules-nvidia-580-open-generic"),
    ],
    ids=lambda package: package.name,
)
def test_a_package_that_leads_to_another_branch_is_no_offer(package):
    assert indexed_offers(host_with(package), "apt", (package.name,), every=False) == ()


@pytest.mark.parametrize(
    "package",
    [
        Deb("nvidia-headless-570-server", R570 + BUILD, "nvidia-dkms-570-server"),
        Deb("linux-modules-nvidia-570-6.8.0-900-generic", "6.8.0-900.1", "linux-image-6.8.0-900-generic"),
        Deb("linux-modules-nvidia-fs-6.8.0-100-generic", "6.8.0-100.100", "nvidia-kernel-common-580"),
        Deb("nvidia-open-570", f"{R570}-1", "nvidia-dkms-580-open | nvidia-dkms-570-open"),
        Deb("nvidia-open", f"{R580}-1", "nvidia-open-580"),
    ],
    ids=lambda package: package.name,
)
def test_any_other_package_is_an_offer(package):
    assert indexed_offers(host_with(package), "apt", (package.name,), every=False) == (package[:2],)


def test_the_advice_skips_a_successor_that_is_retired_too():
    host = host_with(*ubuntu_archive([R595]), *retired_driver(R570, "580"), *retired_driver(R580, "595"))
    fit_gpus(host, H100)
    assert "set branch to 595" in advice_for(host, "nvidia-utils-570-server", R570 + BUILD)


def test_no_branch_is_advised_that_drops_a_gpu():
    host = host_with(*ubuntu_archive([R595]), *retired_driver(R580, "595"))
    fit_gpus(host, V100)
    assert f"keep driver {R580} with hold: true" in advice_for(host, "nvidia-utils-580-server", R580 + BUILD)


@pytest.mark.parametrize(
    ("name", "version"),
    [("nvidia-utils-580", R580 + BUILD), ("nvidia-utils-575", R580 + BUILD), ("nvidia-utils-570", f"{R570}-0ubuntu1")],
    ids=["a current branch", "its transitional package", "nvidias build"],
)
def test_a_driver_that_is_still_offered_gets_no_advice(name, version):
    transitional = Deb("nvidia-utils-575", R580 + BUILD, "nvidia-utils-580")
    host = host_with(*ubuntu_archive([R580]), *retired_driver(R570, "580"), *nvidia_driver(R570), transitional)
    assert advice_for(host, name, version) == ""


@pytest.mark.parametrize("settings", [{"branch": "570"}, {"branch": "auto", "hold": True}])
def test_converge_keeps_the_driver_and_warns_once_the_index_retires_its_branch(settings):
    host = PackagedHost()
    apt = Apt(host, ubuntu_archive([R570, R580]), host.show_packages)
    host.programs.update(apt.programs)
    host.put("/var/lib/apt/lists/lock", "")
    host.mtimes["/var/lib/apt/lists"] = host.time() - 60
    converge_driver(host, {**settings, "branch": "570"})
    assert not converge_driver(host, settings).warnings

    apt.offer(retired_driver(R570, "580"))
    host.mtimes["/var/lib/apt/lists"] += 30
    for is_first in (True, False):
        host.asked.clear()
        outcome = converge_driver(host, settings)
        assert not outcome.changed
        assert "set branch to 580" in " ".join(outcome.warnings)
        assert any(argv[0] == "apt-cache" for argv in host.asked) == is_first
    assert host.running == f"{R570} open"
