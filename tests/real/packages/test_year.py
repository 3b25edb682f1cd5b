# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A GPU server goes through twelve patch days and a failed branch change, beside a host without bcd."""

from __future__ import annotations

from functools import cache
from pathlib import Path

import pytest
import yaml

from tests.real.packages.ageing_host import METAPACKAGES, AgeingHost
from tests.real.packages.moving_archives import BRANCHES, CUDA_PACKAGES, YEAR, driver_of, kernel_of
from tests.unit.lived_in.administrator import Administrator, printed
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.playbooks import Site

pytestmark = pytest.mark.matrix
EXAMPLE = Path(__file__).parents[3] / "docs/examples/gpu_server.yml"
MONTHS = range(1, YEAR + 1)


@pytest.fixture(scope="module")
def control(tmp_path_factory):
    """Return a function that gives the kernels of a host without bcd, by month."""

    @cache
    def kernels(name):
        host = AgeingHost(tmp_path_factory.mktemp("control"), name)
        by_month = {}
        for month in MONTHS:
            host.begin_month(month)
            host.update_by_hand()
            host.boot()
            host.autoremove()
            by_month[month] = host.kernels()
        return by_month

    return kernels


@pytest.fixture
def make_site(tmp_path, monkeypatch):
    def make(name, secure_boot=False):
        host = AgeingHost(tmp_path / "manager", name, secure_boot)
        return Site(host, Administrator(host, monkeypatch), tmp_path)

    return make


def units_for(host, branch, hold):
    return {
        "nvidia-driver": {"branch": branch, "hold": hold, "repository": host.mirror()},
        "fabric-manager": {},
        "container-toolkit": {"repository": host.mirror()},
    }


def converge(site, units):
    result = site.admin.converge(units)
    assert result["section"]["state"] == "CONVERGED", printed(result)
    return result


def add_nvidias_repository(host):
    if host.real.name == "apt":
        host.shell("dpkg -i /repositories/nvidia/cuda-keyring_*.deb && apt-get update")
    else:
        host.real.add_rpm_repository("nvidia")


def add_the_examples_pin(host):
    tasks = yaml.safe_load(EXAMPLE.read_text())[0]["tasks"]
    [pin] = [task["ansible.builtin.copy"] for task in tasks if "ansible.builtin.copy" in task]
    host.real.write(pin["dest"], pin["content"])


def set_up(site, units, order):
    """Install the packages as the "example" does, or follow NVIDIA's "guide" after bcd."""
    host = site.host
    host.shell("apt-get install docker.io" if host.real.name == "apt" else "dnf install docker")
    if order == "example":
        if host.real.folder == "ubuntu":
            add_the_examples_pin(host)
        add_nvidias_repository(host)
    converge(site, units)
    if order == "guide":
        add_nvidias_repository(host)
    host.shell(f"{host.real.program} install {' '.join(CUDA_PACKAGES)}")


def assert_healthy(host, driver):
    host.shell('apt-get check; test -z "$(dpkg --audit)"' if host.real.name == "apt" else "dnf check")
    assert host.modules[host.kernels()[-1]][0] == driver
    assert host.machine.loaded == host.machine.library == driver
    assert METAPACKAGES[host.real.folder] in dict(host.packages)


def assert_has_only(host, kernels):
    assert host.kernels() == kernels
    versions = [release.removesuffix("-generic").removesuffix(".x86_64") for release in kernels]
    for package in map(" ".join, host.kernel_packages()):
        assert any(version in package for version in versions), package


@pytest.mark.parametrize(
    ("name", "module", "locks", "order"),
    [
        ("ubuntu", "signed", "held", "example"),
        ("ubuntu", "signed", "unheld", "guide"),
        ("ubuntu", "dkms", "held", "guide"),
        ("ubuntu", "dkms", "unheld", "example"),
        ("debian", "dkms", "held", "example"),
        ("debian", "dkms", "unheld", "guide"),
        ("rocky", "dkms", "held", "example"),
        ("rocky", "dkms", "unheld", "guide"),
    ],
)
def test_a_year(make_site, control, name, module, locks, order):
    site = make_site(name, secure_boot=module == "signed")
    host = site.host
    hold = locks == "held"
    if not hold:
        host.remove_nvswitches()  # Fabric Manager would lock the driver
    branch, next_branch = BRANCHES[name]
    units = units_for(host, branch, hold)
    set_up(site, units, order)
    assert_healthy(host, driver_of(branch, 0))

    for month in MONTHS:
        host.begin_month(month)
        assert_done(site.run("reboot", request=f"month-{month}", update_system=True, update_driver=hold))
        host.autoremove()
        assert host.release == kernel_of(name, month)
        assert_healthy(host, driver_of(branch, month))
        assert_has_only(host, control(name)[month])
    assert len([package for package, _version in host.packages if "firmware" in package]) <= 1
    assert not converge(site, units)["changed"]

    host.begin_month(YEAR + 1)
    host.machine.cards[0].cuda = f"46@{driver_of(next_branch, YEAR + 1)}"
    run = site.run("rollout", section=units_for(host, next_branch, hold), rollback=True)
    assert run.stats["rolled_back"] == [NAME], run.summary
    host.autoremove()
    host.boot()
    offered = YEAR + 1 if name == "ubuntu" else YEAR
    assert_healthy(host, driver_of(branch, offered))
    assert_has_only(host, control(name)[YEAR])
    assert {*CUDA_PACKAGES, "nvidia-container-toolkit"} <= set(dict(host.packages))


def test_the_advice_for_a_superseded_kernel_without_headers(make_site):
    site = make_site("debian")
    host = site.host
    units = units_for(host, "595", hold=True)
    converge(site, units)
    host.begin_month(1)
    host.shell("apt-get update && apt-get install linux-image-amd64")
    host.begin_month(2)
    assert "-e bcd_reboot_update_system=true" in printed(site.admin.converge(units))

    assert_done(site.run("reboot", request="advice", update_system=True))
    converge(site, units)
    assert_healthy(host, driver_of("595", 0))


def test_the_advice_for_a_kernel_whose_module_is_not_published_yet(make_site):
    site = make_site("ubuntu", secure_boot=True)
    host = site.host
    converge(site, {"nvidia-driver": {"branch": "580", "hold": True, "holdKernel": False}})
    host.begin_month(1)
    host.update_by_hand()
    host.begin_month(0)
    host.shell("rm -r /var/lib/apt/lists")  # apt ignores an index that is older than its own
    run = site.run("reboot", request="advice", update_driver=True)
    assert "run this again once the repositories have that module" in " ".join(run.summary.split())

    host.begin_month(1)
    assert_done(site.run("reboot", request="advice", update_driver=True))
    assert_healthy(host, driver_of("580", 1))
