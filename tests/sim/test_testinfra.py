# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""testinfra's usual checks, through the example role's backend, on the profiles of docs/testing-roles.md."""

from __future__ import annotations

import runpy

import pytest

from tests.sim import fleet, packages
from tests.sim.host import SimulatedHost
from tests.sim.mode import refusal
from tests.tools.paths import TOP

pytestmark = [pytest.mark.matrix, pytest.mark.newest_core]
CONFTEST = TOP / "docs/examples/gpu_node/molecule/simulated/tests/conftest.py"
PACKAGE = "nvidia-container-toolkit"
UNIT = "[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n"


@pytest.fixture(params=["h100-bare", "h100-el9"])
def machine(request, tmp_path):
    fleet.make(str(tmp_path / "fleet"), [fleet.parse(f"gpu={request.param}")])
    return SimulatedHost(str(tmp_path / "fleet/trees/gpu-01"))


@pytest.fixture
def host(machine, tmp_path, monkeypatch):
    monkeypatch.setenv("BCD_CLONE", str(TOP))
    monkeypatch.setenv("MOLECULE_EPHEMERAL_DIRECTORY", str(tmp_path))
    example = runpy.run_path(str(CONFTEST))
    return example["Host"](example["SimulatorBackend"]("gpu-01"))


def test_package(host, machine):
    package = host.package(PACKAGE)
    assert not package.is_installed
    with pytest.raises(AssertionError):
        _ = package.version
    packages.provide(machine.tree, [PACKAGE])
    version = packages.installed(machine.tree)[PACKAGE]["version"]
    assert package.is_installed
    if host.system_info.distribution == "rocky":
        assert f"{package.version}-{package.release}" == version
        assert host.check_output("rpm -q %s", PACKAGE) == f"{PACKAGE}-{version}.x86_64"
        assert not host.package("nvidia-container").is_installed
    else:
        host.check_output("apt-mark hold %s", PACKAGE)
        assert package.is_installed
        assert package.version == version


def test_service(host, machine):
    service = host.service("site")
    assert service.exists is False
    assert service.is_running is False
    assert service.is_masked is False
    machine.write("/etc/systemd/system/site.service", UNIT)
    host.check_output("systemctl daemon-reload")
    assert service.exists is True
    assert service.is_running is False
    assert service.is_enabled is False
    host.check_output("systemctl enable --now site")
    assert service.is_running is True
    assert service.is_enabled is True
    assert service.systemd_properties["ActiveState"] == "active"
    # testinfra then searches /etc/rc?.d, which the Rocky profile lacks, and a glob needs a namespace.
    if host.system_info.distribution == "ubuntu" and not refusal():
        assert not host.service("absent").is_enabled


def test_file(host, machine):
    file = host.file("/etc/site.conf")
    assert not file.exists
    machine.write("/etc/site.conf", "a=1\n", 0o640)
    assert file.is_file is True
    assert file.is_directory is False
    assert file.is_symlink is False
    assert file.user == "root"
    assert file.group == "root"
    assert file.mode == 0o640
    assert file.size == 4
    assert file.content_string == "a=1\n"
    assert file.contains("^a=")
    assert "site.conf" in host.file("/etc").listdir()


def test_sysctl(host):
    host.check_output("sysctl -w vm.swappiness=7")
    assert host.sysctl("vm.swappiness") == 7
    assert host.sysctl("kernel.osrelease") == host.check_output("uname -r")
