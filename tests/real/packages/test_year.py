# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A GPU server goes through twelve patch days and a failed branch change, beside a host without bcd."""

from __future__ import annotations

import re
from functools import cache
from pathlib import Path

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.patch_status import read_patch_status
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.packages.state import HELD, HELD_FILE
from tests.real.packages.ageing_host import METAPACKAGES, AgeingHost
from tests.real.packages.moving_archives import BRANCHES, CUDA_PACKAGES, YEAR, driver_of, kernel_of
from tests.real.packages.site_repository import install, lock, offer, publish_phased
from tests.unit.lived_in.administrator import Administrator, printed
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, edit_as_advised
from tests.unit.lived_in.playbooks import Site
from tests.updates import update_driver, update_system

EXAMPLE = Path(__file__).parents[3] / "docs/examples/gpu_server.yml"
MONTHS = range(1, YEAR + 1)
MONTH_SECONDS = 30 * 24 * 3600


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


def keep_some_updates_back(host):
    """Give the host the omissions of an ordinary site, and return the cause of each."""
    offer(host.real, "1-1", database="", plugin="", editor="")
    offer(host.real, "1.32.3-1", kubelet="")
    install(host, "database plugin kubelet editor")
    lock(host, "database kubelet")
    offer(host.real, "2-1", database="", plugin="database >= 2", kubelet="")
    causes = dict.fromkeys(("database", "plugin", "kubelet"), "Site")
    if host.real.folder == "debian":  # as k8s-join records its hold
        host.put(HELD, HELD_FILE.render(("kubelet",)))
        causes["kubelet"] = "UnitLock"
    if host.real.folder == "ubuntu":
        publish_phased(host.real, "editor", "2-1")
        causes["editor"] = "Phasing"
    return causes


def patch_day(site, month, **options):
    site.clock.sleep(MONTH_SECONDS)
    site.host.begin_month(month)
    return site.run("patch", overdue_days=45, **options)


def left_out(host):
    return {name: group["cause"] for group in read_patch_status(host)["left_out"] for name in group["packages"]}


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


@pytest.mark.matrix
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
    kept_back = keep_some_updates_back(host)

    for month in MONTHS:
        assert_done(patch_day(site, month, update_driver=hold))
        assert read_patch_status(host)["patched_at"] >= month * MONTH_SECONDS
        assert left_out(host) == kept_back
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


@pytest.mark.matrix
@pytest.mark.parametrize("name", ["ubuntu", "debian", "rocky"])
def test_a_year_under_patch(make_site, name):
    site = make_site(name, secure_boot=name == "ubuntu")
    host = site.host
    branch = BRANCHES[name][0]
    units = units_for(host, branch, hold=True)
    set_up(site, units, "example")

    for month in MONTHS:
        site.clock.sleep(MONTH_SECONDS)
        host.begin_month(month)
        assert_done(site.run("patch"))
        assert left_out(host) == {}
        assert host.release == kernel_of(name, month)
        assert_healthy(host, driver_of(branch, month))
        assert_has_only(host, host.kernels()[-3:])
    site.clock.sleep(MONTH_SECONDS)
    assert site.run("patch").stats["rebooted"] == []
    assert not converge(site, units)["changed"]


@pytest.mark.matrix
def test_a_kernel_that_is_locked_with_its_prebuilt_module_becomes_overdue(make_site):
    site = make_site("ubuntu", secure_boot=True)
    host = site.host
    host.remove_nvswitches()  # without Fabric Manager, its GPUs would not be verified
    converge(site, {"nvidia-driver": {"branch": "580", "hold": True}})

    for month in (1, 2, 3):
        run = patch_day(site, month, update_driver=False)
        assert "Set bcd_patch_update_driver: true." in run.stats["not_patched"][NAME]
    assert run.has_failed
    assert list(run.stats["overdue"]) == [NAME]
    assert left_out(host)["linux-image-generic"] == "KernelLock"
    assert set(left_out(host).values()) == {"KernelLock", "UnitLock"}
    assert set(left_out(host)) == set(re.findall(r"(?m)^(\S+)/", host.real.check("apt", "list", "--upgradable")))

    assert_done(patch_day(site, 4, update_driver=True))
    assert host.release == kernel_of("ubuntu", 4)
    assert left_out(host) == {}


@pytest.mark.matrix
@pytest.mark.parametrize("name", ["debian", "ubuntu", "rocky"])
def test_the_advice_leads_from_a_bad_driver_to_the_good_one_and_on_to_the_fixed_one(make_site, name):
    site = make_site(name)
    host = site.host
    readme = {"branch": "auto", "hold": True, "repository": host.mirror()}
    units = {"nvidia-driver": readme, "fabric-manager": {}}
    converge(site, units)
    good, bad, fixed = (driver_of(host.machine.loaded.partition(".")[0], month) for month in (0, 1, 4))
    host.machine.cards[0].cuda = f"46@{bad}"

    failure = patch_day(site, 1, bcd_converge_units=units).stats["failed"][NAME]
    units["nvidia-driver"] = edit_as_advised(readme, failure)
    assert not site.run("rollout", section=units).has_failed
    assert site.run("patch", bcd_converge_units=units).stats["proved"] == [NAME]
    assert_healthy(host, good)

    host.begin_month(4)
    preview = site.run("patch", check=True, bcd_converge_units=units).printed
    assert f"Driver {fixed} is kept back" in preview
    units["nvidia-driver"] = edit_as_advised(units["nvidia-driver"], preview)
    assert units["nvidia-driver"] == readme
    converge(site, units)
    assert_done(site.run("patch", bcd_converge_units=units))
    assert_healthy(host, fixed)


@pytest.mark.matrix
def test_a_bad_signed_driver_that_ubuntu_has_no_way_back_from_gives_way_to_the_fixed_one(make_site):
    site = make_site("ubuntu", secure_boot=True)
    host = site.host
    host.remove_nvswitches()
    readme = {"branch": "auto", "hold": True, "repository": host.mirror()}
    converge(site, {"nvidia-driver": readme})
    bad, fixed = (driver_of(host.machine.loaded.partition(".")[0], month) for month in (1, 4))
    host.machine.cards[0].cuda = f"46@{bad}"
    failure = patch_day(site, 1).stats["failed"][NAME]
    settings = edit_as_advised(readme, failure)

    refused = site.run("rollout", section={"nvidia-driver": settings})
    assert "mokutil --import" in refused.summary
    assert "bcd.patch" not in refused.summary

    host.begin_month(4)
    assert "A newer version with a fix works too." in failure
    settings["version"] = fixed
    assert "allowNewKernel" in site.run("rollout", section={"nvidia-driver": settings}).summary
    assert not site.run("rollout", section={"nvidia-driver": {**settings, "allowNewKernel": True}}).has_failed
    assert not site.run("patch").has_failed
    assert_healthy(host, fixed)


@pytest.mark.matrix
@pytest.mark.parametrize("name", ["ubuntu", "debian", "rocky"])
def test_the_checks_predict_the_versions(make_site, name):
    site = make_site(name, secure_boot=name == "ubuntu")
    host = site.host
    branch = BRANCHES[name][0]
    host.remove_nvswitches()
    converge(site, {"nvidia-driver": units_for(host, branch, hold=False)["nvidia-driver"]})
    assert update_driver(host, only_checks=True)["updates"]["changes"] == []

    host.begin_month(1)
    expected = {"kernel": kernel_of(name, 1), "driver": driver_of(branch, 1)}
    assert update_system(host, only_checks=True)["updates"]["versions"] == expected
    of_driver = update_driver(host, only_checks=True)["updates"]["versions"]
    assert of_driver["driver"] == expected["driver"]
    assert update_system(host, only_checks=False)["updates"]["versions"] == expected


@pytest.mark.matrix
def test_the_advice_for_a_superseded_kernel_without_headers(make_site):
    site = make_site("debian")
    host = site.host
    units = units_for(host, "595", hold=True)
    converge(site, units)
    host.begin_month(1)
    host.shell("apt-get update && apt-get -o APT::Get::Upgrade-By-Source-Package=false install linux-image-amd64")
    host.begin_month(2)
    assert "bettercompute.bcd.patch" in printed(site.admin.converge(units))

    assert_done(site.run("patch"))
    converge(site, units)
    assert_healthy(host, driver_of("595", 2))


@pytest.mark.matrix
def test_the_advice_for_a_kernel_whose_module_is_not_published_yet(make_site):
    site = make_site("ubuntu", secure_boot=True)
    host = site.host
    host.remove_nvswitches()  # without Fabric Manager, its GPUs would not be verified
    converge(site, {"nvidia-driver": {"branch": "580", "hold": True, "holdKernel": False}})
    host.begin_month(1)
    host.update_by_hand()
    host.begin_month(0)
    host.shell("rm -r /var/lib/apt/lists")  # apt ignores an index that is older than its own
    run = site.run("patch", request="advice", update_system=False, update_driver=True)
    assert "Run this again once the repositories have that module" in " ".join(run.summary.split())

    host.begin_month(1)
    assert_done(site.run("patch", request="advice", update_system=False, update_driver=True))
    assert_healthy(host, driver_of("580", 1))
