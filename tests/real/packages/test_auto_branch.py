# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host with `branch: auto` stays on its branch while its source gains a newer one, and then ends the host's."""

from __future__ import annotations

import re
import shutil
import tempfile
from pathlib import Path

import pytest

from tests.real.packages import hosts
from tests.real.packages.hosts import STAMP, GpuHost
from tests.real.packages.managers import Manager, driver_versions
from tests.real.packages.repositories import RpmBuilder, red_hat_driver
from tests.real.packages.site_repository import SITE, add_source, publish_debs
from tests.real.packages.test_patch_updates import patch
from tests.real.packages.tools import Chroot, stable_tools
from tests.unit.fakes.driver_archives import Deb, canonical_driver, nvidia_driver, pinning, retired
from tests.unit.lived_in.administrator import Administrator, printed
from tests.unit.lived_in.test_waiting_changes import run_agent

EARLIER, OWN, LATER = "570.172.08", "580.95.05", "595.71.05"
OTHERS = (Deb("dkms", "3.2.2-1"), Deb("xserver-xorg-core", "21.1.12-1"))


@pytest.fixture(autouse=True)
def libraries_follow_updates(monkeypatch):
    monkeypatch.setattr(hosts, "CHANGES_PACKAGES", {*hosts.CHANGES_PACKAGES, "dist-upgrade", "upgrade"})


def publish(manager, packages):
    publish_debs(manager, *OTHERS, *(it for it in packages if it.fields.get("Architecture") != "i386"))


def ubuntus(manager, versions, ended):
    packages = [package for version in versions for package in canonical_driver(version, server=True)]
    if ended:
        packages += retired(canonical_driver(ended, server=True), LATER[:3])
    publish(manager, packages)


def debians(manager, versions, _ended):
    """Debian has the same names in every branch, and offers a second one through its backports."""
    packages = []
    for version in versions:
        build = f"{version}-1"
        library = f"libnvidia-ml1 (= {build})"
        needs = {
            "nvidia-open-kernel-dkms": f"dkms, firmware-nvidia-gsp (= {build})",
            "firmware-nvidia-gsp": "",
            "libnvidia-ml1": "",
            "nvidia-persistenced": "",
            "nvidia-smi": library,
            "libcuda1": library,
            "nvidia-cuda-mps": f"libcuda1 (= {build})",
        }
        packages += [Deb(name, build, depends) for name, depends in needs.items()]
    publish(manager, packages)


def nvidias_debs(manager, versions, _ended):
    publish(manager, [package for it in versions for package in (*nvidia_driver(it), pinning(it[:3]))])


def nvidias_rpms(manager, versions, _ended):
    chroot = Chroot(Path(tempfile.mkdtemp(dir=manager.root.parent)), stable_tools(), manager.repositories)
    builder = RpmBuilder(chroot)
    for version in versions:
        builder.build("site", f"3:{version}-1.el9", red_hat_driver(version))
    chroot.check("createrepo_c", SITE)
    if "VERSION_ID=9" in manager.distribution.os_release:
        builder.add_streams("site", (OWN, *versions))  # the default stream is that of 580
    shutil.copytree(chroot.path(SITE), manager.path(SITE))
    add_source(manager, f"file://{SITE}")
    manager.check("dnf", "clean", "expire-cache")


SOURCES = {
    "ubuntu": ("ubuntu", ubuntus),
    "debian": ("ubuntu", debians),
    "nvidia": ("ubuntu", nvidias_debs),
    "el9": ("el9", nvidias_rpms),
    "el10": ("el10", nvidias_rpms),
    "fedora": ("fedora", nvidias_rpms),
}


class Host(GpuHost):
    """Transitional packages, the firmware, NVIDIA's pin and its tools have a driver's version, but not its files."""

    def _show_packages(self, installed):
        others = "firmware|pin|modprobe|persistenced"
        self.driver = [it for it in installed if "-0ubuntu1.24" not in it[1] and not re.search(others, it[0])]
        super()._show_packages(self.driver)


class Site:
    """A bare H100 host whose only source of drivers is `source`."""

    def __init__(self, root, source, monkeypatch):
        distribution, self.publish = SOURCES[source]
        self.manager = Manager(root, distribution)
        if source == "debian":
            self.manager.distribution = self.manager.distribution._replace(os_release="ID=debian\nVERSION_ID=13\n")
        self.manager.write("/etc/apt/sources.list", "")
        for path in self.manager.path("/etc").glob("yum.repos.d/cuda*.repo"):
            path.unlink()
        self.host = Host(self.manager)
        self.admin = Administrator(self.host, monkeypatch)

    def offer(self, *versions, ended=""):
        shutil.rmtree(self.manager.path(SITE), ignore_errors=True)
        self.publish(self.manager, versions, ended)
        self.host.files.pop(STAMP, None)

    def converge(self, settings):
        result = self.admin.converge({"nvidia-driver": settings})
        assert result["section"]["state"] == "CONVERGED", printed(result)
        return result

    def assert_runs(self, version):
        self.host.boot()
        assert self.host.running == f"{version} open"
        assert driver_versions(self.host.driver) == {version}


def variants(*sources, hold, follows=False):
    return [pytest.param(source, hold, follows, marks=pytest.mark.matrix) for source in sources]


@pytest.mark.parametrize(
    ("source", "hold", "follows"),
    [
        ("ubuntu", None, True),
        *variants("ubuntu", "debian", "nvidia", "el9", "el10", "fedora", hold=True),
        *variants("debian", hold=None, follows=True),
        *variants("nvidia", "el9", hold=None),  # the pin and the module stream keep the branch
    ],
)
def test_a_branch_is_chosen_once(tmp_path, monkeypatch, source, hold, follows):
    site = Site(tmp_path / "manager", source, monkeypatch)
    settings = {"branch": "auto", "hold": hold}
    site.offer(EARLIER, OWN)
    assert site.converge(settings)["units"][0]["branch"] == "580"
    site.assert_runs(OWN)

    site.offer(OWN, LATER)
    patch(site.host)
    assert not site.converge(settings)["changed"]
    assert "CONVERGED" in run_agent()
    site.assert_runs(OWN)

    site.offer(LATER, ended=OWN)
    updates = patch(site.host)
    if follows:
        assert updates["left_out"] == []
    else:
        assert "To move on, set branch" in updates["left_out"][-1]["message"]
        site.assert_runs(OWN)
        assert not site.converge(settings)["changed"]
        site.converge({**settings, "branch": "595"})
    site.assert_runs(LATER)
    assert not site.converge(settings)["changed"]
    assert patch(site.host)["changes"] == []
