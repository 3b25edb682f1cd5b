# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The system update's refusals and predictions. tests/real/packages has them on the real package managers."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.distribution import Distribution
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.kernels import kernel_release
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.model import Package, Packages
from tests.unit.fakes.package_machine import Shelf, dnf, dnf_host
from tests.updates import update_system


@pytest.fixture
def host():
    shelf = Shelf({"glibc": ["2.9-1", "2.10-1"], "editor": ["1-1", "2-1"]})
    shelf.installed = {"glibc": "2.9-1", "editor": "1-1"}
    host = dnf_host(shelf)
    host.put("/proc/sys/kernel/osrelease", "5.14.0-570.12.1.el9_6.x86_64\n")
    return host


def test_the_update_returns_its_changes_and_what_a_lock_keeps_back(host):
    host.put("/etc/dnf/plugins/versionlock.list", "editor-0:1-1.*\n")

    updates = update_system(host, only_checks=False)["updates"]

    assert updates["changes"] == [{"name": "glibc", "old": "2.9-1", "new": "2.10-1"}]
    [group] = updates["left_out"]
    assert group["cause"] == "Site"
    assert group["packages"] == ["editor"]


@pytest.mark.parametrize("only_checks", [True, False])
def test_duplicates_are_refused_and_the_advice_removes_the_older(host, only_checks):
    duplicates = Answer(0, "glibc|x86_64|0:2.10-1\n\nglibc|x86_64|0:2.9-1\n\n")
    host.programs["dnf"] = lambda _host, argv: duplicates if "--duplicates" in argv else dnf(host, argv)

    with pytest.raises(StepFailed, match=r"rpm -e --nodeps glibc-0:2\.9-1\.x86_64 &&"):
        update_system(host, only_checks)


@pytest.mark.parametrize(
    ("manager", "name", "version", "release"),
    [
        ("apt", "linux-image-unsigned-6.8.0-90-generic", "6.8.0-90.91", "6.8.0-90-generic"),
        ("apt", "linux-image-6.12.48+deb13-arm64-unsigned", "6.12.48-1", "6.12.48+deb13-arm64"),
        ("apt", "proxmox-kernel-6.14.8-2-pve-signed", "6.14.8-2", "6.14.8-2-pve"),
        ("dnf", "kernel-core", "5.14.0-570.17.1.el9_6", "5.14.0-570.17.1.el9_6.aarch64"),
        ("dnf", "kernel-64k-core", "5.14.0-570.17.1.el9_6", "5.14.0-570.17.1.el9_6.aarch64+64k"),
        ("dnf", "kernel6.12", "1:6.12.40-63.114.amzn2023", "6.12.40-63.114.amzn2023.aarch64"),
        ("zypper", "kernel-default", "6.4.0-150600.23.25.1", "6.4.0-150600.23.25-default"),
        ("zypper", "kernel-default-base", "6.4.0-150600.23.25.1.150600.12.10.2", "6.4.0-150600.23.25-default"),
    ],
)
def test_a_kernels_package_gives_its_release(manager, name, version, release):
    observed = Packages(manager, Distribution("linux", arch="aarch64"))
    assert kernel_release(Package(name, version), observed) == release
