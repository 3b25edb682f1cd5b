# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The patterns for kernel packages, on the names of each family.

Debian's are from its indexes, Proxmox's from debian/control.in of pve-kernel, and Ubuntu's from its security notices
and from published output of dpkg.
"""

from __future__ import annotations

from fnmatch import fnmatchcase

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.update.guards import PROTECTED
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages.choice import kernel_images
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages.kernel_lock import (
    SELECTORS,
    is_prebuilt,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages.lineage import installed_packager
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.boot.reboot_causes import newest_of_flavour
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.distribution import distribution
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.updates import has_kernel
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.kernel_marks import release_of
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.kernels import kernel_release
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.model import Package, Packages
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.preview import KERNELS
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.kernel_packages import (
    _deb_module_prefixes,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.successors import MAY_GO
from tests.unit.fakes.whole_host import WholeHost

MODULES = ("linux-modules-", "linux-modules-extra-")
GPUDIRECT = "linux-modules-nvidia-fs-"
# The metapackage's suffix, a release, and the packages that go with its image
FAMILIES = [
    ("azure-fips", "4.15.0-2026-azure-fips", ("linux-modules-", "linux-image-hmac-")),
    ("generic", "6.8.0-63-generic", MODULES),
    ("generic-64k-6.8", "6.8.0-63-generic-64k", MODULES),
    ("generic-hwe-24.04", "7.0.0-34-generic", MODULES[:1]),
    ("lowlatency-hwe-22.04", "6.8.0-63-lowlatency", MODULES[:1]),
    ("nvidia", "6.8.0-1030-nvidia", MODULES),
    ("nvidia-hwe-24.04", "6.17.0-1008-nvidia", ("linux-modules-", GPUDIRECT)),
    ("nvidia-64k-6.8", "6.8.0-1030-nvidia-64k", MODULES),
    ("nvidia-lowlatency", "6.8.0-1030-nvidia-lowlatency", MODULES),
    ("aws-lts-24.04", "6.8.0-1031-aws", MODULES),
    ("gcp-64k", "6.8.0-1032-gcp-64k", MODULES),
    ("gke", "6.8.0-1027-gke", MODULES),
    ("oracle-6.8", "6.8.0-1028-oracle", MODULES),
    ("oem-24.04b", "6.11.0-1025-oem", MODULES[:1]),
    ("cloud-amd64", "6.1.0-40-cloud-amd64", ()),
    ("rt-amd64", "6.12.117+deb13-rt-amd64", ()),
    ("amd64", "6.12.90+deb12.1-amd64", ()),
    ("amd64", "7.3.8+deb13-amd64", MODULES[:1]),
    ("6.12-amd64", "6.12.122+deb12-amd64", ()),
]


def installed(*names):
    host = WholeHost()
    host.put("/etc/os-release", "ID=ubuntu\nVERSION_ID=24.04\n")
    return Packages("apt", distribution(host), installed={name: Package(name, "1") for name in names})


@pytest.mark.parametrize(("suffix", "release", "parts"), FAMILIES)
def test_each_package_of_a_family_is_taken_for_what_it_is(suffix, release, parts):
    image = f"linux-image-{release}"
    metapackage = f"linux-image-{suffix}"
    own = [image, f"linux-headers-{release}", *(part + release for part in parts)]
    names = [*own, metapackage, f"linux-headers-{suffix}"]
    packages = installed(*names, f"linux-modules-nvidia-580-open-{release}")

    assert list(kernel_images(packages)) == [suffix]
    assert list(filter(SELECTORS.fullmatch, names)) == [metapackage]
    assert list(filter(KERNELS.fullmatch, names)) == [image]
    assert kernel_release(packages.installed[image], packages) == release
    assert [name for name in names if release_of(name) == release] == own
    assert _deb_module_prefixes(list(packages.installed.values()), release) == list(parts)
    assert not [name for name in names for glob in MAY_GO if fnmatchcase(name, glob)]


@pytest.mark.parametrize("part", ["base", "binary", "binary-unsigned"])
def test_debians_split_image_belongs_to_its_kernel(part):
    assert release_of(f"linux-{part}-7.3.8+deb13-amd64") == "7.3.8+deb13-amd64"


@pytest.mark.parametrize("release", ["6.8.12-13-pve", "6.14.8-2-bpo12-pve"])
def test_proxmoxs_image_is_a_kernel(release):
    image = f"proxmox-kernel-{release}-signed"
    others = ["proxmox-kernel-6.14", "proxmox-kernel-helper", "proxmox-kernel-libc-dev", f"{image}-template"]

    assert list(filter(KERNELS.fullmatch, [image, *others])) == [image]
    assert kernel_release(Package(image, "1"), installed()) == release
    assert has_kernel({"packages": ["proxmox-kernel-6.14"]})
    assert not has_kernel({"packages": ["proxmox-kernel-helper"]})


def test_gpudirects_module_is_not_the_drivers():
    name = f"{GPUDIRECT}6.17.0-1008-nvidia"
    versions = {name: "6.17.0-1008.8", "libnvidia-compute-580": "580.95.05-0ubuntu1"}

    assert not any(pattern.fullmatch(name) for pattern in PROTECTED)
    assert not is_prebuilt(versions)
    assert installed_packager(installed().distribution, versions) == ""


@pytest.mark.parametrize(
    ("old", "new", "follows"),
    [
        ("6.1.0-40-amd64", "6.12.95+deb12-amd64", True),
        ("6.8.12-13-pve", "6.14.8-2-bpo12-pve", True),
        ("6.1.0-40-amd64", "6.12.95+deb12-rt-amd64", False),
        ("6.8.0-1030-nvidia", "6.17.0-1018-nvidia-64k", False),
    ],
)
def test_a_backport_keeps_its_flavour(old, new, follows):
    assert newest_of_flavour(old, [new]) == (new if follows else old)
