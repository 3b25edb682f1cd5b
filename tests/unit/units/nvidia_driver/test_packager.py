# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The setting `packager`. tests/real/packages/test_packager_setting.py has apt's priorities and the rollouts."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.target import UNINSTALLER
from tests.unit.fakes import promises
from tests.unit.fakes.driver_archives import DGX_OS_7, R580_UPDATE, nvidia_driver
from tests.unit.fakes.driver_hosts import NEW, UNIT, bare, converge_driver, running
from tests.unit.fakes.fake_host import Killed
from tests.unit.units.nvidia_driver import test_successors
from tests.unit.units.nvidia_driver.test_secure_boot import ON, SECURE_BOOT
from tests.unit.units.nvidia_driver.test_successors import HEADLESS, NVIDIAS, converge, pins, refusal

site = test_successors.site
NVIDIAS_DRIVER = (DGX_OS_7[0], ("nvidia-driver-580-open",))


@pytest.mark.parametrize(
    ("distribution", "packager", "fix"),
    [
        ("ubuntu", "canonical", "Use one of ubuntu-server, ubuntu-desktop, distribution, nvidia."),
        ("debian", "ubuntu-server", "set packager to distribution or nvidia, or leave it unset."),
        ("rocky9", "distribution", "set packager to nvidia, or leave it unset."),
        ("sles", "ubuntu-desktop", "set packager to nvidia, or leave it unset."),
    ],
)
def test_a_packager_that_the_distribution_lacks_is_refused(distribution, packager, fix):
    host = bare(distribution)
    outcome = converge_driver(host, {"branch": "580", "packager": packager})
    assert fix in outcome.failure.message
    assert not host.calls


def test_a_host_without_a_gpu_ignores_it():
    outcome = converge_driver(bare("rocky9", gpus=()), {"branch": "580", "packager": "ubuntu-server"})
    assert outcome.state == "converged"


@pytest.mark.parametrize("branch", ["580", "auto"])
def test_a_packager_without_a_source_is_refused(branch):
    message = refusal(bare(), {"branch": branch, "packager": "nvidia"})
    assert "from NVIDIA's packages" in message
    assert "Set repository to vendor" in message


def test_a_driver_from_a_run_file_does_not_pass_for_a_packagers():
    host = running(NEW)
    host.put(UNINSTALLER, "")
    [wait] = converge_driver(host, {"branch": "auto", "packager": "ubuntu-server"}).pending
    assert "Remove packager for this host" in wait.message


@pytest.mark.slow
def test_distribution_keeps_either_series(site):
    host = site((("nvidia-driver-580-open",),), NVIDIAS)
    before = dict(host.packages)
    converge(host, {"branch": "auto", "packager": "distribution"})
    assert host.packages == before


@pytest.mark.slow
def test_a_change_keeps_the_branch_and_version_and_is_predicted(site):
    host = site(HEADLESS)
    settings = {"branch": "auto", "packager": "nvidia"}
    predicted = converge_driver(host, settings, check=True)
    assert "gpu" in {step.disruption for step in predicted.steps}
    assert not converge(host, settings).warnings
    assert host.packages["nvidia-dkms-580-open"] == f"{R580_UPDATE}-0ubuntu1"
    assert not [name for name in host.packages if "-server" in name]


@pytest.mark.slow
def test_nvidias_pin_leaves_with_its_packages(site):
    host = site(NVIDIAS_DRIVER)
    converge(host, {"branch": "580", "packager": "ubuntu-desktop"})
    assert host.packages["nvidia-driver-580-open"] == f"{R580_UPDATE}-0ubuntu0.24.04.1"
    assert not pins(host)


@pytest.mark.slow
def test_nvlink5_keeps_a_host_on_nvidias_packages(site):
    assert "nvlink5-580" in refusal(site(DGX_OS_7), {"branch": "580", "packager": "ubuntu-server"})


@pytest.mark.slow
def test_a_killed_change_is_finished(site):
    host = site(NVIDIAS_DRIVER)
    settings = {"branch": "auto", "packager": "ubuntu-server"}
    host.apt.dies = True
    with pytest.raises(Killed):
        converge_driver(host, settings)
    converge(host, settings)
    assert "nvidia-driver-580-server-open" in host.packages


@pytest.mark.slow
def test_secure_boot_gets_the_signed_module_of_the_series_and_keeps_it_without_a_key(site):
    host = site(())
    host.put(SECURE_BOOT, ON)
    converge_driver(host, {"branch": "580", "packager": "ubuntu-desktop"})
    assert "linux-modules-nvidia-580-open-6.8.0-88-generic" in host.packages
    assert "dkms" not in host.packages
    host.boot()
    assert host.running
    assert "accepts only signed modules" in refusal(host, {"branch": "580", "packager": "nvidia"})


def test_ubuntus_desktop_packages_outlast_an_upgrade_for_as_long_as_they_are_named(site):
    host = site(((f"nvidia-headless-580-open={R580_UPDATE}-0ubuntu0.24.04.1",),), NVIDIAS)
    host.apt.offer(nvidia_driver(R580_UPDATE))
    before = dict(host.packages)
    settings = {"branch": "580", "packager": "ubuntu-desktop"}
    assert promises.check_is_truthful(UNIT, lambda: host, settings).state == "converged"
    host.apt.upgrade()
    assert before.items() <= host.packages.items()

    converge(host, {"branch": "580"})
    assert not host.names("/etc/apt/preferences.d")


@pytest.mark.slow
def test_the_pin_stays_with_the_installed_packager_while_a_change_waits(site):
    host = site(())
    converge(host, {"branch": "580", "packager": "ubuntu-desktop"})
    before = dict(host.packages)
    converge_driver(host, {"branch": "580", "packager": "nvidia"}, max_disruption="none")
    host.apt.upgrade()
    assert host.packages == before
