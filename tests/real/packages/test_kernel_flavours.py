# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Kernels whose packages have unusual names, on real apt. tests/unit/nvidia/packages/test_kernel_names.py has more."""

from __future__ import annotations

import pytest

from tests.real.packages.ageing_host import AgeingHost
from tests.real.packages.hosts import administer, converge
from tests.real.packages.repositories import Deb, write_debs
from tests.real.packages.test_patch_updates import HELD, patch


def offer_kernel(host, flavour, release, version):
    parts = [f"linux-image-{release}"]
    if flavour == "fips":
        parts.append(f"linux-image-hmac-{release}")
    packages = [
        *(Deb(name, version) for name in (*parts, f"linux-headers-{release}")),
        Deb(f"linux-image-{flavour}", version, ", ".join(parts)),
        Deb(f"linux-headers-{flavour}", version, f"linux-headers-{release}"),
    ]
    write_debs(host.real.path("/srv/kernels"), packages)
    host.real.write("/etc/apt/sources.list.d/kernels.list", "deb [trusted=yes] file:/srv/kernels ./\n")
    administer(host, "apt-get update")


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("flavour", "release", "version"),
    [
        ("fips", "6.8.0-{}-fips", "6.8.0-{}.1+fips1"),
        ("6.12-amd64", "6.12.{}+deb12-amd64", "6.12.{}-1~deb12u1"),
        ("nvidia-64k-hwe-24.04", "6.17.0-1{}-nvidia-64k", "6.17.0-1{}.1"),
    ],
)
def test_the_host_converges_and_its_next_kernel_has_the_driver(tmp_path, flavour, release, version):
    host = AgeingHost(tmp_path, "ubuntu")
    offer_kernel(host, flavour, release.format(101), version.format(101))
    administer(host, f"apt-get -y install linux-image-{flavour}")
    host.boot()
    converge(host, HELD)
    assert f"linux-headers-{flavour}" in dict(host.packages)

    offer_kernel(host, flavour, release.format(102), version.format(102))

    assert patch(host)["left_out"] == []
    assert release.format(102) in host.modules
