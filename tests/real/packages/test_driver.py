# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Install, pin and change the NVIDIA driver with real package managers."""

from __future__ import annotations

import pytest

from tests.real.packages.hosts import DRIVER, GpuHost, administer, converge
from tests.real.packages.managers import driver_versions, on
from tests.real.packages.repositories import KERNEL, NEW, NEWER, NEXT_KERNEL, OLD, PLUGINS
from tests.unit.fakes import promises


def assert_driver(host, version, flavour="open"):
    assert driver_versions(host.real.installed()) == {version}
    assert host.running == f"{version} {flavour}"


@on("el9", "ubuntu", matrix=["sles", "fedora"])
def test_install_pin_and_change_branch(host, manager):
    converge(host, {"branch": "580"})
    assert_driver(host, NEWER)

    converge(host, {"version": NEW})
    manager.upgrade_everything()
    assert_driver(host, NEW)

    assert promises.check_is_truthful(DRIVER, lambda: host, {"version": NEWER}).state == "converged"
    promises.second_pass_is_quiet(DRIVER, host, {"version": NEWER})
    assert_driver(host, NEWER)
    assert manager.locked() == {name for name, _version in manager.installed() if "nvidia" in name}

    converge(host, {"branch": "570"})
    assert_driver(host, OLD)

    converge(host, {"branch": "580"})
    assert_driver(host, NEWER)


@on(matrix=["el10", "fedora", "sles"])
def test_branch_without_streams_survives_upgrade_and_flavour_change(host, manager):
    converge(host, {"branch": "570"})
    converge(host, {"branch": "570", "open": False})
    manager.upgrade_everything()
    assert_driver(host, OLD, "proprietary")


@on(matrix=["el9", "fedora"])
def test_pinned_driver_follows_a_new_kernel(host, manager):
    converge(host, {"version": NEW})
    assert "kernel-devel" not in manager.locked()
    host.boot_kernel(f"{NEXT_KERNEL}.x86_64")
    converge(host, {"version": NEW})
    assert {("kernel-devel", KERNEL), ("kernel-devel", NEXT_KERNEL)} <= set(manager.installed())
    assert_driver(host, NEW)


@on(matrix=["sles"])
def test_pinned_driver_on_suse_does_not_block_kernel_headers(host):
    """SUSE's modules need no headers from bcd, so the administrator's update brings them."""
    converge(host, {"version": NEW})
    administer(host, f"zypper --non-interactive install kernel-devel={NEXT_KERNEL}")
    promises.second_pass_is_quiet(DRIVER, host, {"version": NEW})


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("distribution", "kernel", "headers"),
    [
        ("fedora", f"{KERNEL}.x86_64+64k", ("kernel-64k-devel", KERNEL)),
        ("el9", "6.12.40-1.x86_64", ("kernel6.12-devel", "6.12.40-1")),
    ],
    ids=["64k", "other-name"],
)
def test_headers_of_other_kernel_flavours(manager, kernel, headers):
    converge(GpuHost(manager, kernel), {"branch": "580"})
    assert [package for package in manager.installed() if package[0].startswith("kernel")] == [headers]


NOISY_PLUGIN = """
import dnf

class Nvidia(dnf.Plugin):
    name = "nvidia"

    def sack(self):
        print("NVIDIA driver: filtering kernel 5.14.0-570.17.1.el9_6, no precompiled modules available")
"""


@on(matrix=["el9"])
def test_output_of_dnf_plugins_is_ignored(host, manager):
    manager.write(f"{PLUGINS}/nvidia.py", NOISY_PLUGIN)
    converge(host, {"branch": "580"})
    assert "filtering kernel" in manager.check("dnf", "-q", "-C", "repoquery", "dkms")
    assert_driver(host, NEWER)
