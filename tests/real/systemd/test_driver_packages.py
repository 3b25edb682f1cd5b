# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The driver's packages with real apt and dpkg. The tests depend on each other, in their order."""

from __future__ import annotations

import json

import pytest

from tests.real.systemd import interrupts
from tests.real.systemd.driver_state import assert_installed, installed_packages, loaded_driver
from tests.real.systemd.gpu_container import DEBIAN_DRIVER, gpu_container
from tests.real.systemd.host_state import STATE, file_listing, unit_property
from tests.real.systemd.nvidia_packages import OPEN, PROPRIETARY, Driver
from tests.real.systemd.playbooks import Login

pytestmark = pytest.mark.matrix


@pytest.fixture(scope="module")
def host():
    with gpu_container() as container:
        yield container


def converge(root, driver, **settings):
    run = root.converge({"nvidia-driver": settings})
    assert run.rc == 0, run.messages
    assert run.state == "CONVERGED", run.messages
    assert_installed(root.host, driver)
    assert loaded_driver(root.host) == driver
    assert unit_property(root.host, "nvidia-persistenced", "ActiveState") == "active"


def held(host):
    return set(host.run("apt-mark showhold").stdout.split())


def test_check_mode_does_not_even_refresh_the_index(host, root):
    before = file_listing(host, "/etc", "/var/lib")
    run = root.converge({"nvidia-driver": {"branch": "580"}}, "--check")
    assert run.rc == 0, run.messages
    assert run.changed == 1, run.messages
    assert file_listing(host, "/etc", "/var/lib") == before


def test_an_installation_that_was_killed_is_completed(host, root):
    interrupts.schedule(host, ("SIGKILL", "apt-get -y *install *nvidia-driver-cuda=*"))
    assert root.converge({"nvidia-driver": {"branch": "580"}}).rc != 0
    assert interrupts.remaining(host) == []
    converge(root, Driver("580.105.08", OPEN), branch="580")
    assert json.loads(host.read(f"{STATE}/owed.json"))["units"] == {}


def test_an_upgrade_of_the_system_stays_on_the_branch(host):
    host.run("apt-get --yes dist-upgrade")
    assert_installed(host, Driver("580.105.08", OPEN))


def test_a_newer_branch_replaces_the_packages_and_the_branch_pin(host, root):
    before = unit_property(host, "nvidia-persistenced", "InvocationID")
    converge(root, Driver("590.44.01", OPEN), branch="590")
    assert [name for name in installed_packages(host) if "pinning" in name] == ["nvidia-driver-pinning-590"]
    assert unit_property(host, "nvidia-persistenced", "InvocationID") != before


def test_an_older_version_of_the_other_flavour_is_installed_and_held(host, root):
    converge(root, Driver("580.95.05", PROPRIETARY), version="580.95.05", open=False)
    assert {"nvidia-driver-cuda", "nvidia-kernel-dkms"} <= held(host)
    host.run("apt-get --yes dist-upgrade")
    assert_installed(host, Driver("580.95.05", PROPRIETARY))


def test_debians_own_packages_are_installed():
    with gpu_container("debian") as host:
        run = Login(host).converge({"nvidia-driver": {"branch": "550", "open": False}})
        assert run.rc == 0, run.messages
        assert run.state == "CONVERGED", run.messages
        assert loaded_driver(host) == DEBIAN_DRIVER
        assert installed_packages(host).keys() >= {"nvidia-smi", "nvidia-kernel-dkms", "libnvidia-ml1"}
