# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The driver's packages beside a correctly loaded driver, and the packages that follow the kernel."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT
from tests.unit.fakes import promises
from tests.unit.fakes.driver_hosts import NEW, NEWER, bare, converge_driver, running
from tests.unit.fakes.driver_machine import DriverMachine, ubuntu

MODULES = "linux-modules-nvidia-580-server-open"
SECURE_BOOT = "/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c"
UTILS = "nvidia-compute-utils-580-server"


def host_with_mixed_packages(version: str = NEWER, have: str = NEW) -> DriverMachine:
    """Return a host with the right module and library, but another version of the persistenced and MPS package."""
    host = running(have, "-open")
    converge_driver(host, {"branch": "580"})
    host.packages[UTILS] = f"{version}-0ubuntu0.24.04.1"
    host.calls.clear()
    return host


def versions(host: DriverMachine) -> set[str]:
    return {version.partition("-")[0] for version in host.packages.values()}


@pytest.mark.slow
def test_packages_of_mixed_versions_are_upgraded_to_the_newest() -> None:
    """An interrupted upgrade leaves mixed versions, and the newest was its target."""
    done = promises.check_is_truthful(UNIT, host_with_mixed_packages, {"branch": "580"})
    assert done.state == "converged"
    assert done.changed is True
    host = host_with_mixed_packages()
    converge_driver(host, {"branch": "580"})
    assert host.running == f"{NEWER} open"
    assert versions(host) == {NEWER}
    promises.second_pass_is_quiet(UNIT, host, {"branch": "580"})


def test_an_older_package_is_upgraded_without_an_unload() -> None:
    host = host_with_mixed_packages(NEW, NEWER)
    done = converge_driver(host, {"branch": "580"})
    assert done.state == "converged"
    assert host.running == f"{NEWER} open"
    assert versions(host) == {NEWER}
    assert {step.disruption for step in done.steps} == {"none"}


@pytest.mark.parametrize(
    ("distribution", "name", "older"),
    [
        ("rocky9", "kmod-nvidia-open-dkms", f"3:{NEW}-1.el9"),
        ("rocky10", "nvidia-driver-cuda", f"3:{NEW}-1.el10"),
        ("sles", "nvidia-compute-utils-G06", f"{NEW}-1"),
    ],
)
def test_mismatched_rpm_packages_are_upgraded_too(distribution: str, name: str, older: str) -> None:
    host = bare(distribution)
    assert converge_driver(host, {"branch": "580"}).state == "converged"
    whole = host.packages[name]
    host.packages[name] = older
    done = converge_driver(host, {"branch": "580"})
    assert done.state == "converged"
    assert done.changed is True
    assert host.packages[name] == whole
    promises.second_pass_is_quiet(UNIT, host, {"branch": "580"})


def test_all_packages_get_the_exact_version() -> None:
    host = host_with_mixed_packages()
    done = converge_driver(host, {"version": NEW})
    assert done.state == "converged"
    assert host.running == f"{NEW} open"
    assert versions(host) == {NEW}
    assert UTILS in host.held
    assert not [call for call in host.calls if call.startswith("rmmod")]


def test_a_held_package_decides_the_version() -> None:
    host = host_with_mixed_packages()
    host.held.add("nvidia-headless-580-server-open")
    done = converge_driver(host, {"branch": "580"})
    assert done.state == "converged"
    assert host.running == f"{NEW} open"
    assert versions(host) == {NEW}
    assert host.held == {"nvidia-headless-580-server-open"}


def test_mismatched_packages_wait_for_holds_and_processes() -> None:
    host = host_with_mixed_packages()
    host.put("/etc/cdi/bcd-a.json", "{")
    done = converge_driver(host, {"branch": "580"})
    assert [wait.reason for wait in done.pending] == ["Busy"]
    assert done.changed is False
    assert host.calls == []
    del host.files["/etc/cdi/bcd-a.json"]
    host.open_nodes(4242, "python3", "/dev/nvidia0")
    done = converge_driver(host, {"branch": "580"})
    assert [wait.reason for wait in done.pending] == ["RebootRequired"]
    assert versions(host) == {NEWER}


def test_a_half_configured_package_of_the_driver_is_finished() -> None:
    host = running(NEW, "-open")
    converge_driver(host, {"branch": "580"})
    host.broken.add(UTILS)
    done = converge_driver(host, {"branch": "580"})
    assert done.state == "converged"
    assert host.broken == set()


def test_a_leftover_metapackage_of_another_repository_is_removed() -> None:
    """The driver's own packages are correct, and the mismatched one is not among them."""
    host = running(NEW, "-open")
    converge_driver(host, {"branch": "580"})
    host.packages["nvidia-open-580"] = "580.82.07-1"
    done = converge_driver(host, {"branch": "580"})
    assert done.state == "converged"
    assert "nvidia-open-580" not in host.packages
    assert host.running == f"{NEW} open"


def test_a_converged_host_needs_one_package_query() -> None:
    host = running(NEW, "-open")
    converge_driver(host, {"branch": "580"})
    host.asked.clear()
    converge_driver(host, {"branch": "580"})
    assert [argv[0] for argv in host.asked if argv[0] in ("dpkg-query", "apt-cache", "apt-get", "find")] == [
        "dpkg-query"
    ]


def test_an_unpackaged_driver_is_left_alone() -> None:
    """For example, a driver from NVIDIA's installer or from unrecognized packages."""
    host = running(NEW, "-open")
    host.packages.clear()
    assert converge_driver(host, {"branch": "580"}).state == "converged"
    promises.second_pass_is_quiet(UNIT, host, {"branch": "580"})
    host.put("/etc/os-release", "ID=arch\n")
    promises.second_pass_is_quiet(UNIT, host, {"branch": "580"})


# -- modules that Ubuntu signs


def signed(image: str = "", modules: str = "6.8.0-88.89+1") -> DriverMachine:
    """Ubuntu with Secure Boot, its signed modules, and the metapackages that follow a kernel's."""
    host = bare()
    host.repo = {**ubuntu(NEWER)}
    host.put(SECURE_BOOT, "\x06\x00\x00\x00\x01")
    host.put("/sys/kernel/security/lockdown", "none [integrity] confidentiality\n")
    host.signs = True
    version = f"{NEWER}-0ubuntu0.24.04.1"
    host.repo["nvidia-headless-no-dkms-580-server-open"] = (f"{NEW}-0ubuntu0.24.04.1", version)
    host.repo[f"{MODULES}-{host.release}"] = ("6.8.0-88.89+1",)
    host.repo[f"{MODULES}-generic"] = (modules,)
    host.repo[f"{MODULES}-generic-hwe-24.04"] = ("6.17.0-40.40~24.04.1",)
    if image:
        host.install(image)
    return host


def test_no_modules_metapackage_is_installed_without_a_kernel_metapackage() -> None:
    host = signed()
    assert converge_driver(host, {"branch": "580"}).state == "converged"
    assert [name for name in host.packages if name.startswith(MODULES)] == [f"{MODULES}-{host.release}"]


def test_modules_for_future_kernels_follow_the_kernel_metapackage() -> None:
    """Otherwise the GPUs would be down from a kernel upgrade until the next pass."""

    def machine() -> DriverMachine:
        return signed("linux-image-generic=6.8.0-88.89").install("linux-image-6.8.0-88-generic=6.8.0-88.89")

    done = promises.check_is_truthful(UNIT, machine, {"branch": "580"})
    assert done.state == "converged"
    assert done.failure is None
    host = machine()
    converge_driver(host, {"branch": "580"})
    assert [name for name in sorted(host.packages) if name.startswith(MODULES)] == [
        f"{MODULES}-6.8.0-88-generic",
        f"{MODULES}-generic",
    ]
    promises.second_pass_is_quiet(UNIT, host, {"branch": "580"})


def test_packages_that_follow_the_kernel_are_held_with_it() -> None:
    host = signed("linux-image-generic=6.8.0-88.89")
    assert converge_driver(host, {"version": NEWER}).state == "converged"
    assert f"{MODULES}-generic" in host.packages
    assert "nvidia-headless-no-dkms-580-server-open" in host.held
    assert {name for name in host.held if name.startswith("linux-")} == {"linux-image-generic", f"{MODULES}-generic"}
    promises.second_pass_is_quiet(UNIT, host, {"version": NEWER})


def test_a_newer_kernel_is_not_installed_for_its_module() -> None:
    """The module metapackage depends on the newest kernel image only, so the host would boot an incomplete kernel."""
    host = signed("linux-image-generic=6.8.0-88.89", modules="6.8.0-90.91")
    assert converge_driver(host, {"branch": "580"}).state == "converged"
    assert f"{MODULES}-generic" not in host.packages
    host = signed("linux-image-generic=6.8.0-88.89")
    host.held.add("linux-image-generic")
    assert converge_driver(host, {"branch": "580"}).state == "converged"
    assert f"{MODULES}-generic" not in host.packages
