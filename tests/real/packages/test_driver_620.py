# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Driver 620 with its Fabric Manager and IMEX, a newer dkms and CUDA's metapackages, with real apt and dnf."""

from __future__ import annotations

import itertools
import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver import archive_pin
from tests.real.packages import test_downloads, upstream_archives
from tests.real.packages.hosts import DRIVER, GpuHost, administer, attach, converge
from tests.real.packages.managers import Manager, on
from tests.real.packages.test_downloads import change_and_roll_back
from tests.unit.fakes import promises
from tests.unit.fakes.driver_620 import FABRIC, IMEX, NEW_DKMS, R620, R620_UPDATE, VARIANTS, Switched, SwitchedHost
from tests.unit.fakes.driver_archives import R580
from tests.unit.units.nvidia_driver import test_driver_620 as cases
from tests.unit.units.nvidia_driver.test_driver_620 import assert_serves, companions, converge_fabric

serve = test_downloads.serve
RPM_VARIANTS = [("fedora", "minimum"), ("el10", "exact"), ("el9", "loose")]


class RememberingManager(Manager):
    """To save time, it answers a repeated query from memory until a file is changed or another command runs."""

    def __init__(self, root, distribution, repositories):
        self.answers = {}
        super().__init__(root, distribution)
        self.repositories = repositories
        self.write("/etc/dpkg/dpkg.cfg", "force-unsafe-io\n")

    def write(self, inside, text):
        if text != self.read(inside):
            self.answers.clear()
            super().write(inside, text)

    def run(self, *argv):
        if {"dpkg-query", "apt-cache", "-qa", "-C", "-s"}.isdisjoint(argv):
            self.answers.clear()
            return super().run(*argv)
        if argv not in self.answers:
            self.answers[argv] = super().run(*argv)
        return self.answers[argv]


def use_sources(manager, *names):
    manager.write("/etc/apt/sources.list", "".join(f"deb [trusted=yes] file:/repositories/{it} ./\n" for it in names))
    manager.check("apt-get", "update")


@pytest.fixture(params=VARIANTS)
def variant(request):
    return request.param


@pytest.fixture
def site(tmp_path):
    numbers = itertools.count()

    def make(commands, variant="minimum", sources=("ubuntu", "nvidia")):
        host = SwitchedHost().add_switches()
        host.real = RememberingManager(tmp_path / str(next(numbers)), "ubuntu", upstream_archives.debs(variant))
        if "nvidia" in sources:  # Ubuntu has builds of the same names
            pin = "Package: *nvidia*\nPin: version *24.04.1\nPin-Priority: -1\n"
            host.real.write("/etc/apt/preferences.d/a-site", pin)
        use_sources(host.real, *sources)
        return attach(host, host.real, host.show_packages).set_up(commands)

    return make


@pytest.mark.matrix
class TestApt:
    test_new_host = staticmethod(cases.test_a_new_host_gets_the_daemon_that_fits_its_driver)
    test_from_580_and_back = staticmethod(cases.test_the_services_move_from_580_and_back)
    test_after_reboot = staticmethod(cases.test_under_a_job_fabric_manager_follows_after_the_reboot)
    test_dgx_os = staticmethod(cases.test_dgx_os_keeps_its_metapackage)
    test_sites_daemons = staticmethod(cases.test_a_sites_daemons_are_held_and_stay_within_the_branch)
    test_proprietary = staticmethod(cases.test_the_proprietary_module_is_refused_before_any_change)
    test_cuda = staticmethod(cases.test_a_cuda_metapackage_gets_two_ways_that_keep_cuda)


def assert_update_changes_nothing(host):
    before = host.real.installed()
    host.real.upgrade_everything()
    assert [it for it in host.real.installed() if "nvidia" in it[0]] == [it for it in before if "nvidia" in it[0]]


def pin_like_an_earlier_release(host, server):
    """Add NVIDIA's repository, with the pin that keeps it from replacing the installed packages."""
    names = " ".join(name for name, _version in host.real.installed())
    host.real.write(archive_pin.PATH, f'Package: {names}\nPin: origin "localhost"\nPin-Priority: 99\n')
    host.real.write("/etc/hosts", "127.0.0.1 localhost\n")
    url = server.url.replace("127.0.0.1", "localhost")
    host.real.write("/etc/apt/sources.list.d/nvidia.list", f"deb [trusted=yes] {url}/nvidia ./\n")


@pytest.mark.matrix
@pytest.mark.parametrize("keeps_source", [False, True])
def test_apt_takes_ubuntus_driver_to_620_past_the_pin_on_dkms_and_back(site, serve, keeps_source):
    commands = [["nvidia-headless-580-server-open", "nvidia-utils-580-server", f"{FABRIC}-580"]]
    host = site(commands, sources=["ubuntu"])
    pin_like_an_earlier_release(host, serve(host.real))
    converge(host, {"branch": "620", "hold": True})
    assert_serves(host, R620_UPDATE, [FABRIC])
    assert host.packages["dkms"] == NEW_DKMS

    if not keeps_source:
        host.real.write("/etc/apt/sources.list.d/nvidia.list", "")
    converge(host, {"version": R580})
    assert_serves(host, R580, [FABRIC])
    assert list(companions(host)) == [FABRIC if keeps_source else f"{FABRIC}-580"]


@pytest.mark.matrix
def test_apt_takes_debian_12_past_the_pin_on_dkms(tmp_path, serve):
    manager = RememberingManager(tmp_path / "manager", "ubuntu", upstream_archives.debian_12())
    manager.distribution = manager.distribution._replace(os_release="ID=debian\nVERSION_ID=12\n")
    use_sources(manager, "debian")
    host = GpuHost(manager)
    administer(host, "apt-get -y install nvidia-open-kernel-dkms nvidia-smi libcuda1 nvidia-cuda-mps")
    pin_like_an_earlier_release(host, serve(manager))
    converge(host, {"branch": "620"})
    assert ("dkms", NEW_DKMS) in manager.installed()


@pytest.mark.matrix
def test_apt_holds_the_daemons_through_an_update(site, variant):
    host = site((*cases.AT_620, ["nvidia-driver-pinning-620"]), variant)
    converge(host, {"branch": "620", "hold": True})
    assert_update_changes_nothing(host)


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("variant", "old", "new"),
    [
        ("loose", R580, R620),
        ("minimum", R580, R620),
        ("minimum", R620, R580),
        ("loose", R620, R580),
        ("exact", R620, R620_UPDATE),
    ],
)
def test_apt_rolls_out_and_back_without_the_mirror(site, serve, variant, old, new):
    host = site(cases.AT_580 if old == R580 else cases.AT_620, variant)
    mirror = serve(host.real)
    converge(host, {"branch": old[:3], "hold": True})
    change_and_roll_back(host, mirror, {"version": new}, new)
    assert_serves(host, old)


class RpmHost(Switched, GpuHost):
    def _show_packages(self, installed):
        super()._show_packages([it for it in installed if not re.search("imex|fmdrv", it[0])])
        self.packages = dict(installed)
        self.show_services()


def rpm_host(root, distribution, variant):
    return RpmHost(RememberingManager(root / "manager", distribution, upstream_archives.rpms(variant))).add_switches()


@pytest.mark.matrix
@pytest.mark.parametrize(("distribution", "variant"), RPM_VARIANTS)
def test_dnf_installs_620_holds_it_and_rolls_out_580_and_back(tmp_path, serve, distribution, variant):
    host = rpm_host(tmp_path, distribution, variant)
    mirror = serve(host.real)
    converge(host, {"version": R620})
    converge_fabric(host)
    assert_update_changes_nothing(host)
    change_and_roll_back(host, mirror, {"version": R580}, R580)
    converge_fabric(host)
    assert_serves(host, R620, [FABRIC])


@pytest.mark.matrix
@pytest.mark.parametrize(("distribution", "variant"), RPM_VARIANTS)
def test_dnf_rolls_out_620_and_back(tmp_path, serve, distribution, variant):
    host = rpm_host(tmp_path, distribution, variant)
    mirror = serve(host.real)
    converge(host, {"branch": "580"})
    administer(host, f"dnf -y install {FABRIC}-{R580} {IMEX}-{R580}")
    host.boot()
    converge(host, {"branch": "580", "hold": True})
    assert_update_changes_nothing(host)
    change_and_roll_back(host, mirror, {"version": R620}, R620)
    assert_serves(host, R580)
    assert not [name for name in host.packages if re.search("direct|driver-common", name)]


@on(matrix=["el9"])
def test_dnf_swaps_fabric_manager_after_the_reboot(tmp_path, distribution):
    host = rpm_host(tmp_path, distribution, "loose")
    converge(host, {"branch": "580"})
    converge_fabric(host)
    for version in (R620, R580):
        host.start_job()
        assert [wait.reason for wait in promises.converge_unit(DRIVER, host, {"version": version}).pending] == [
            "RebootRequired"
        ]
        host.boot(version)
        converge(host, {"version": version})
        converge_fabric(host)


@on(matrix=["el10", "fedora"])
def test_dnf_keeps_the_toolkit_and_the_driver_with_the_advice_on_cuda(tmp_path, distribution):
    host = rpm_host(tmp_path, distribution, "minimum")
    administer(host, "dnf -y install cuda")
    before = set(host.packages)
    message = promises.converge_unit(DRIVER, host, {"branch": "580", "open": True}).failure.message
    assert "set open: false" in message
    for command in message.rpartition("run: ")[2].split(" && "):
        administer(host, f"{command} -y")
    assert set(host.packages) == before - {"cuda"}
    converge(host, {"branch": "580", "open": True})


@pytest.mark.matrix
def test_apt_updates_the_driver_after_hold_false_has_replaced_the_exact_pin(site):
    host = site(cases.AT_580)
    converge(host, {"version": R620})
    converge(host, {"branch": "620", "hold": False})
    assert [name for name, _version in host.real.installed() if "pinning" in name] == ["nvidia-driver-pinning-620"]
    administer(host, "apt-get -y dist-upgrade")
    assert any(R620_UPDATE in version for _name, version in host.real.installed())
