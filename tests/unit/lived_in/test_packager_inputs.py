# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every input takes `packager`. The host offers all of Ubuntu's and NVIDIA's packages, and has no driver yet."""

from __future__ import annotations

import pytest

from tests.unit.fleet.test_host_units import of_profile
from tests.unit.guide.hosts import NewServer

pytestmark = pytest.mark.slow
INPUTS = {
    "module": lambda site, driver: site.run_module("nvidia_driver", False, driver),
    "inventory": lambda site, driver: site.admin.converge({"nvidia-driver": driver}),
    "FleetConfig": lambda site, driver: site.admin.converge(of_profile({"nvidia-driver": driver})),
    "NodeSpec": lambda site, driver: site.admin.converge({"nvidia-driver": driver}, node_spec="given"),
    "image": lambda site, driver: site.admin.converge({"nvidia-driver": driver}, target="image"),
}


@pytest.fixture
def host():
    return NewServer()


@pytest.mark.parametrize("way", INPUTS)
def test_a_bare_host_gets_nvidias_build_in_place_of_ubuntus_server_series(host, site, way):
    result = INPUTS[way](site, {"branch": "580", "open": True, "packager": "nvidia"})

    assert "msg" not in result
    assert host.apt.versions()["nvidia-dkms-580-open"].endswith("-0ubuntu1")
    assert not host.version_of(".*-580-server.*")


def test_without_the_setting_that_host_gets_the_server_series(host, admin):
    admin.converge({"nvidia-driver": {"branch": "580", "open": True}})
    assert host.version_of(".*-580-server.*")
