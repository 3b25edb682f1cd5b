# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A driver that bcd does not know how to change. The package names are from each packager's spec files."""

from __future__ import annotations

import pytest

from tests.unit.fakes import promises
from tests.unit.fakes.driver_hosts import NEW, UNIT, bare, converge_driver, running
from tests.unit.units.nvidia_driver.test_source import MIRROR

PACKAGES = {
    "RPM Fusion": "akmod-nvidia kmod-nvidia-5.14.0-570.el9.x86_64 xorg-x11-drv-nvidia-cuda nvidia-persistenced",
    "ELRepo": "kmod-nvidia-open nvidia-x11-drv nvidia-x11-drv-libs",
    "negativo17": "dkms-nvidia nvidia-driver-cuda nvidia-kmod-common nvidia-persistenced",
}
EVERYTHING = {"hold": True, "holdKernel": True, "repository": MIRROR, "allowNewKernel": True, "components": ["video"]}


def repackaged(packager):
    host = bare("rocky9")
    host.install(f"kmod-nvidia-open-dkms=3:{NEW}-1.el9", f"nvidia-driver-cuda=3:{NEW}-1.el9").load(
        "nvidia", "nvidia_uvm"
    )
    host.packages = dict.fromkeys(PACKAGES[packager].split(), f"3:{NEW}-1.el9")
    return host


def from_run_file():
    host = running(NEW, "-open")
    host.packages = {}
    host.put("/usr/bin/nvidia-uninstall", "")
    return host


def warned_settings(outcome):
    return [warning.split()[1] for warning in outcome.warnings]


@pytest.mark.parametrize("packager", PACKAGES)
@pytest.mark.parametrize("branch", ["580", "auto"])
def test_another_packagers_driver_is_left_alone_and_cannot_be_locked(packager, branch):
    host = repackaged(packager)
    packages = dict(host.packages)

    outcome = promises.check_is_truthful(UNIT, lambda: host, {"branch": branch, **EVERYTHING})

    locks, components = outcome.pending
    assert "Remove hold and holdKernel for this host" in locks.message
    assert "The driver lacks video" in components.message
    assert warned_settings(outcome) == ["repository", "allowNewKernel"]
    assert host.packages == packages
    assert not [call for call in host.calls if "dnf" in call or "yum.repos.d" in call]
    without_locks = converge_driver(host, {"branch": branch})
    assert without_locks.state == "converged"
    assert without_locks.warnings == ()


def test_nvidias_own_rpms_are_locked_without_a_warning():
    host = bare("rocky9")
    converge_driver(host, {"branch": "580"})
    assert converge_driver(host, {"branch": "580", "hold": True}).warnings == ()
    assert [call for call in host.calls if "versionlock add" in call]


@pytest.mark.parametrize("setting", ["hold", "allowNewKernel"])
def test_a_run_files_driver_gets_the_warning_too(setting):
    outcome = converge_driver(from_run_file(), {"branch": "auto", setting: EVERYTHING[setting]})
    assert outcome.state == "converged"
    assert warned_settings(outcome) == [setting]


@pytest.mark.parametrize(
    ("component", "paths"),
    [
        ("video", ["/usr/lib/x86_64-linux-gnu/libnvidia-encode.so.1"]),
        ("graphics", ["/usr/lib64/libGLX_nvidia.so.0"]),
        ("display", ["/usr/lib64/libGLX_nvidia.so.0", "/usr/lib64/xorg/modules/drivers/nvidia_drv.so"]),
    ],
)
def test_a_run_files_driver_waits_only_for_a_component_that_it_lacks(component, paths):
    host = from_run_file()
    settings = {"branch": "auto", "components": [component]}
    [wait] = converge_driver(host, settings).pending
    assert f"The driver lacks {component}" in wait.message
    assert converge_driver(host, {**settings, "components": []}).state == "converged"

    for path in paths:
        host.put(path, "")
    outcome = converge_driver(host, settings)
    assert outcome.state == "converged"
    assert outcome.warnings == ()


@pytest.mark.parametrize("settings", [{"version": NEW}, {"branch": "auto"}])
def test_a_run_files_driver_without_its_module_is_not_told_to_set_version(settings):
    host = from_run_file()
    host.module_files.clear()
    host.boot()
    message = converge_driver(host, settings).failure.message
    assert f"The running kernel has no module file for version {NEW}. To keep it, rebuild or reinstall it." in message
    assert "version to" not in message
