# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A driver change keeps what is installed, with real package managers. `driver_archives` names the debs' sources.

The rpms follow nvidia-driver.spec of NVIDIA/yum-packaging-nvidia-driver, branches 550 and 570, and the spec files
of openSUSE/nvidia-driver-G06. The metapackage's minimum versions are assumed to be like those of the debs.
"""

from __future__ import annotations

import itertools
import re
import shutil
import tempfile
from pathlib import Path

import pytest

from tests.real import install
from tests.real.packages.hosts import DRIVER, GpuHost, administer, attach, converge
from tests.real.packages.managers import Manager, driver_versions, on
from tests.real.packages.repositories import DRIVERS, NEW, OLD, RpmBuilder, red_hat_driver, repositories, write_debs
from tests.real.packages.tools import Chroot, stable_tools
from tests.unit.fakes import driver_archives, promises
from tests.unit.fakes.driver_archives import DGX_OS_7, FABRIC_SETTINGS, PIN_FILE, R595, UBUNTU_FULL
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.packaged_host import PackagedHost
from tests.unit.units.nvidia_driver import test_components as defaults
from tests.unit.units.nvidia_driver import test_successors as cases

R550 = "550.163.01"


def build_red_hat(builder, version):
    same = f"= 3:{version}"
    capture = {"libnvidia-fbc": [f"Obsoletes: nvidia-driver-NvFBCOpenGL < 3:{version}"]}
    if version == OLD:  # the real one had this name up to 555
        capture = {"nvidia-driver-NvFBCOpenGL": []}
    desktop = {
        "nvidia-driver-libs": [f"Requires: libnvidia-ml {same}"],
        "nvidia-driver": [f"Requires: nvidia-driver-libs(x86-64) {same}, nvidia-kmod-common {same}"],
        "xorg-x11-nvidia": [f"Requires: nvidia-driver {same}"],
        "nvidia-open": [f"Requires: nvidia-driver >{same}, kmod-nvidia-open-dkms >{same}"],
    }
    builder.build("desktop", f"3:{version}-1.el9", {**desktop, **capture})
    builder.build("desktop", f"3:{version}-1.el9", {"nvidia-driver-libs": []}, architecture="i686")


def build_suse(builder, version, generation):
    needs = {"video": "gl", "gl": "common"}
    if generation == "G07":  # the usual repository has these for G06
        kmp = "nvidia-open-driver-G07-signed-kmp-default"
        builder.build("desktop", f"{version}_k6.4.0_150600.21-1", {kmp: [f"Conflicts: {kmp.replace('G07', 'G06')}"]})
        needs.update({"compute-utils": "compute", "compute": "common", "common": "common"})
    packages = {
        f"nvidia-{name}-{generation}": [f"Requires: nvidia-{other}-{generation} = {version}"]
        for name, other in needs.items()
    }
    packages[f"nvidia-gl-{generation}-32bit"] = [f"Requires: nvidia-gl-{generation} = {version}"]
    builder.build("desktop", f"{version}-1", packages)


def archives():
    """Return the cached folder with `debs` and the rpms of `desktop` beside the usual repositories."""
    usual = repositories()

    def build(folder):
        with tempfile.TemporaryDirectory() as scratch:
            builder = RpmBuilder(Chroot(Path(scratch), stable_tools(), usual))
            for version in DRIVERS:
                build_red_hat(builder, version)
                build_suse(builder, version, "G06")
            old = {"nvidia-driver": [f"Requires: xorg-x11-server-Xorg(x86-64), nvidia-kmod-common = 3:{R550}"]}
            builder.build("desktop", f"3:{R550}-1.el9", {**red_hat_driver(R550), **old, "nvidia-driver-libs": []})
            builder.build("desktop", "1.20.11-1", {"xorg-x11-server-Xorg": []})
            build_suse(builder, R595, "G07")
            builder.chroot.check("createrepo_c", "/out/desktop")
            for part in (usual, builder.chroot.path("/out")):
                shutil.copytree(part, folder, dirs_exist_ok=True)
        for source in (
            driver_archives.ubuntu_archive,
            driver_archives.nvidia_repository,
            driver_archives.site_packages,
        ):
            write_debs(folder / "debs", source())

    sources = [Path(path).read_text() for path in (__file__, driver_archives.__file__)]
    return install.cached("driver-archives", (usual.name, *sources), build)


@pytest.fixture
def site(tmp_path):
    numbers = itertools.count()

    def make(commands, without="^$"):
        host = PackagedHost()
        host.real = manager = Manager(tmp_path / str(next(numbers)), "ubuntu")
        manager.repositories = archives()
        index = ""
        for stanza in (manager.repositories / "debs/Packages").read_text().split("\n\n"):
            if not re.search(without, "=".join(stanza.split()[1:4:2])):
                index += stanza.replace("Filename: .", "Filename: ../repositories/debs") + "\n\n"
        manager.write("/mirror/Packages", index)
        manager.write("/etc/apt/sources.list", "deb [trusted=yes] file:/mirror ./\n")
        manager.write("/etc/dpkg/dpkg.cfg", "force-unsafe-io\n")
        manager.check("sh", "-c", "dpkg --add-architecture i386 && apt-get update")
        return attach(host, manager, host.show_packages).set_up(commands)

    return make


test_ubuntu = cases.test_ubuntus_full_driver_moves_whole_and_back


@pytest.mark.matrix
class TestVariants:
    test_dgx_os = staticmethod(cases.test_dgx_os_keeps_nvidias_packages_and_moves_its_pin)
    test_exact_version = staticmethod(cases.test_an_exact_version_from_nvidia_includes_its_tools)
    test_series = staticmethod(cases.test_the_series_and_kind_of_module_stay)
    test_same_names = staticmethod(cases.test_nvidias_builds_of_the_same_names_do_not_replace_ubuntus)
    test_split = staticmethod(cases.test_packages_that_nvidia_split_or_merged_are_no_loss)
    test_flavour = staticmethod(cases.test_a_flavour_change_takes_the_other_metapackage)
    test_default = staticmethod(cases.test_the_flavour_stays_until_open_changes_it)
    test_refusal = staticmethod(cases.test_a_component_without_a_successor_is_refused_and_the_advice_works)
    test_pin_waits = staticmethod(cases.test_the_pin_stays_while_the_driver_cannot_change)
    test_pin_returns = staticmethod(cases.test_an_abandoned_change_takes_its_pin_back)
    test_to_ubuntu = staticmethod(cases.test_leaving_nvidias_packages_needs_a_version)
    test_to_nvidia = staticmethod(cases.test_a_driver_that_only_nvidia_has_keeps_the_components)
    test_components = staticmethod(cases.test_components_come_with_a_new_driver_and_are_added_under_a_job)
    test_desktop = staticmethod(defaults.test_a_desktop_gets_the_x_driver)
    test_gpgpu = staticmethod(defaults.test_a_driver_without_nvidia_smi_is_completed_under_a_job)


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("commands", "settings"),
    [
        (UBUNTU_FULL, {"branch": "595"}),
        (UBUNTU_FULL, {"branch": "580", "open": False}),
        (cases.HEADLESS, {"branch": "580", "open": False}),
        (cases.SIGNED, {"branch": "595"}),
        (DGX_OS_7, {"branch": "595"}),
    ],
    ids=["branch", "flavour", "headless", "signed", "dgx"],
)
def test_autoremove_leaves_the_driver_that_replaced_the_sites(site, commands, settings):
    host = site(commands, "^$" if commands is DGX_OS_7 else cases.NVIDIAS)
    converge(host, settings)
    version = host.running.split()[0]
    driver = {package for package in host.real.installed() if version in package[1]}
    administer(host, "apt-get -y autoremove")
    assert driver - set(host.real.installed()) == set()


@pytest.mark.matrix
def test_the_pin_and_the_sites_fabric_settings_outlive_the_renames(site):
    host = site(DGX_OS_7)
    host.real.write(FABRIC_SETTINGS, "FABRIC_MODE=1\n")
    converge(host, {"branch": "570"})
    assert host.real.read(FABRIC_SETTINGS) == "FABRIC_MODE=1\n"
    assert "version 570*" in host.real.read(PIN_FILE)
    before = host.real.installed()
    host.real.upgrade_everything()
    assert host.real.installed() == before


@pytest.mark.matrix
@pytest.mark.parametrize("branch", ["595", "580"])
def test_apt_is_killed_between_two_unpacked_packages(site, branch):
    host = site(UBUNTU_FULL, cases.NVIDIAS)
    apt_get = host.programs["apt-get"]

    def dies(host, argv):
        if "install" not in argv or "-s" in argv:
            return apt_get(host, argv)
        names = host.real.check("dpkg-query", "-W", "-f", "${binary:Package}\n", "*-580", "*-580-open").split()
        old = [name for name in names if "utils" not in name]
        host.real.check("dpkg", "--force-depends", "--remove", *old)
        host.real.check("sh", "-c", "dpkg --unpack /repositories/debs/libnvidia-gl-595_*")
        host.show_packages()
        raise Killed(" ".join(argv))

    host.programs["apt-get"] = dies
    with pytest.raises(Killed):
        promises.converge_unit(DRIVER, host, {"branch": "595"})
    host.programs["apt-get"] = apt_get
    converge(host, {"branch": branch})
    assert host.driver_packages() == site(cases.at_branch(UBUNTU_FULL, branch), cases.NVIDIAS).driver_packages()


@pytest.fixture
def desktop(manager):
    manager.repositories = archives()
    folder = "/etc/zypp/repos.d" if manager.name == "zypper" else "/etc/yum.repos.d"
    manager.write(f"{folder}/desktop.repo", "[desktop]\nname=-\nbaseurl=file:///repositories/desktop\ngpgcheck=0\n")
    return GpuHost(manager)


@on(matrix=["el10", "el9", "fedora"])
def test_dnf_moves_the_desktop_and_its_32_bit_libraries_both_ways(desktop, manager):
    converge(desktop, {"branch": "570", "components": ["video", "display"]})
    build = f"3:{OLD}-1.el9"
    names = f"nvidia-open-{build} nvidia-driver-NvFBCOpenGL-{build} nvidia-driver-libs-{build}.i686"
    administer(desktop, f"dnf -y --setopt=obsoletes=0 install {names}")
    before = [package for package in manager.installed() if "nvidia" in package[0]]
    converge(desktop, {"version": NEW})
    assert driver_versions(manager.installed()) == {NEW}
    names = [name for name, _version in manager.installed()]
    assert {"xorg-x11-nvidia", "nvidia-open", "libnvidia-fbc"} <= set(names)
    assert names.count("nvidia-driver-libs") == 2
    converge(desktop, {"version": OLD})
    assert [package for package in manager.installed() if "nvidia" in package[0]] == before


@on(matrix=["el10"])
def test_dnf_keeps_the_x_driver_when_it_gets_a_package_of_its_own(desktop, manager):
    converge(desktop, {"branch": "550"})
    administer(desktop, f"dnf -y install nvidia-driver-3:{R550}-1.el9")
    converge(desktop, {"branch": "580"})
    assert "xorg-x11-nvidia" in dict(manager.installed())
    converge(desktop, {"version": R550})
    assert driver_versions(manager.installed()) == {R550}


@on(matrix=["sles"])
def test_zypper_moves_the_desktop_to_the_next_generation_and_back(desktop, manager):
    converge(desktop, {"branch": "580", "components": ["video"]})
    administer(desktop, "zypper --non-interactive install nvidia-gl-G06-32bit")
    names = [name for name, _version in manager.installed()]
    assert "nvidia-video-G06" in names
    for version, generation in ((R595, "G07"), (NEW, "G06")):
        converge(desktop, {"version": version})
        assert driver_versions(manager.installed()) == {version}
        expected = {name.replace("G06", generation) for name in names}
        assert set(dict(manager.installed())) == expected
        assert manager.locked() == expected
