# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a site has set up: pins, streams, sources that are off, and an LXC guest."""

from __future__ import annotations

import re

import pytest

from tests.real.packages import test_auto_branch
from tests.real.packages.hosts import DRIVER, STAMP, GpuHost, administer, converge
from tests.real.packages.managers import driver_versions, on
from tests.real.packages.mirror import FOLDERS, MANAGED_FILES, StockManager
from tests.real.packages.repositories import LOCK_PLUGIN, NEW, NEWER
from tests.real.packages.site_repository import repo_file
from tests.real.packages.test_auto_branch import EARLIER, LATER, OWN, Site
from tests.real.packages.test_patch_updates import patch
from tests.real.packages.test_sources import from_mirror
from tests.unit.fakes import promises
from tests.unit.fakes.branch_dates import lasting_595  # noqa: F401
from tests.unit.lived_in.administrator import printed
from tests.unit.units.nvidia_driver.test_guests import into_lxc

libraries_follow_updates = test_auto_branch.libraries_follow_updates
AUTO = {"branch": "auto", "hold": True}
PREFERENCES = "/etc/apt/preferences.d/site"


def prefer(version, priority=1001):
    text = f"Package: *nvidia*\nPin: version {version}*\nPin-Priority: {priority}\n"
    return lambda site: site.manager.write(PREFERENCES, text)


def run(command):
    return lambda site: administer(site.host, command)


def refresh(site):
    administer(site.host, "apt-get update" if site.manager.name == "apt" else "dnf makecache")


def lock(specification):
    def add(site):
        administer(site.host, f"dnf -y install {LOCK_PLUGIN}")
        administer(site.host, f"dnf versionlock add {specification}")

    return add


def choice_of(manager):
    if manager.name == "apt":
        return manager.read(PREFERENCES), [name for name, _version in manager.installed() if "pinning" in name]
    return manager.read("/etc/dnf/modules.d/nvidia-driver.module")


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("source", "choose", "driver", "fix"),
    [
        ("nvidia", run("apt-get -y install nvidia-driver-pinning-570"), f"{EARLIER} open", ""),
        ("el9", run("dnf -y module enable nvidia-driver:570-dkms"), f"{EARLIER} proprietary", ""),
        ("nvidia", run(f"apt-get -y install nvidia-driver-pinning-{OWN}"), f"{OWN} open", ""),
        ("ubuntu", prefer("580.95"), f"{OWN} open", "/etc/apt/preferences.d"),
        ("ubuntu", prefer("595", -1), f"{NEWER} open", "negative pin"),
        ("el10", lock(f"nvidia-driver-cuda-3:{OWN}-1.el9"), f"{OWN} open", "versionlock"),
        ("el10", lock("--raw *nvidia*580*"), f"{NEWER} open", "versionlock"),
        ("el9", run("dnf -y module enable nvidia-driver:open-dkms"), f"{NEWER} open", ""),
    ],
)
def test_a_bare_host_gets_the_driver_that_its_site_chose(tmp_path, monkeypatch, source, choose, driver, fix):
    site = Site(tmp_path / "manager", source, monkeypatch)
    site.offer(EARLIER, OWN, NEWER, LATER)
    refresh(site)
    choose(site)
    chosen = choice_of(site.manager)

    if fix:  # a named branch replaces only a pinning package or a stream
        assert fix in promises.converge_unit(DRIVER, site.host, {"branch": "595"}).failure.message
    converge(site.host, AUTO)

    assert site.host.running == driver
    assert choice_of(site.manager) == chosen


def forbid(names):
    return lambda site: site.manager.write(PREFERENCES, f"Package: {names}\nPin: version *\nPin-Priority: -1\n")


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("names", "version"),
    [
        ("nvidia-driver-595* nvidia-dkms-595*", NEWER),
        ("libnvidia-compute-595*", NEWER),
        ("nvidia-driver-* xserver-xorg-video-nvidia-*", LATER),  # which a server does not need
    ],
)
def test_a_negative_pin_on_a_dependency_rules_out_the_driver(tmp_path, monkeypatch, names, version):
    site = Site(tmp_path / "manager", "ubuntu", monkeypatch)
    site.offer(NEWER, LATER)
    forbid(names)(site)
    converge(site.host, AUTO)
    assert site.host.running == f"{version} open"


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("source", "choose", "origin"),
    [
        ("nvidia", run(f"apt-get -y install nvidia-driver-pinning-{OWN}"), f"nvidia-driver-pinning-{OWN}"),
        ("ubuntu", prefer(OWN), "apt's preferences"),
        ("el10", lock(f"nvidia-driver-cuda-3:{OWN}-1.el9"), "versionlock"),
        ("el10", lock("--raw *nvidia*580.95*"), "versionlock"),
        ("nvidia", run("apt-get -y install nvidia-driver-pinning-580"), ""),
        ("ubuntu", prefer("580"), ""),
        ("el10", lock("--raw *nvidia*580*"), ""),
    ],
    ids=["package", "preference", "lock", "glob", "branch-package", "branch-preference", "branch-glob"],
)
def test_a_patch_obeys_the_sites_pin(tmp_path, monkeypatch, source, choose, origin):
    site = Site(tmp_path / "manager", source, monkeypatch)
    site.offer(OWN)
    refresh(site)
    choose(site)
    chosen = choice_of(site.manager)
    converge(site.host, AUTO)
    site.offer(OWN, NEWER)

    updates = patch(site.host)

    site.assert_runs(OWN if origin else NEWER)
    assert choice_of(site.manager) == chosen
    of_site = [group["message"] for group in updates["left_out"] if group["cause"] == "Site"]
    assert not origin or any(origin in message for message in of_site)
    assert {group["cause"] for group in updates["left_out"]} <= {"Site", "UnitLock"}


@pytest.mark.matrix
def test_a_disabled_module_stops_auto_and_a_named_branch_enables_it_with_a_warning(tmp_path, monkeypatch):
    site = Site(tmp_path / "manager", "el9", monkeypatch)
    site.offer(OWN)
    refresh(site)
    administer(site.host, "dnf -y module disable nvidia-driver")
    assert "dnf module reset nvidia-driver" in promises.converge_unit(DRIVER, site.host, AUTO).failure.message
    assert "state=disabled" in choice_of(site.manager)

    assert "module nvidia-driver was disabled" in printed(site.converge({"branch": "580", "hold": True}))

    administer(site.host, "dnf -y module disable nvidia-driver")
    site.offer(OWN, NEWER)
    assert "the disabled dnf module" in str(patch(site.host)["left_out"])
    assert "state=disabled" in choice_of(site.manager)


@pytest.mark.matrix
def test_a_module_stays_disabled_if_dnf_shows_the_driver_all_the_same(tmp_path, monkeypatch):
    site = Site(tmp_path / "manager", "el9", monkeypatch)
    site.offer(OWN)
    for path in site.manager.path("/etc").glob("yum.repos.d/site*.repo"):
        path.write_text(path.read_text() + "module_hotfixes=1\n")
    refresh(site)
    administer(site.host, "dnf -y module disable nvidia-driver")
    converge(site.host, AUTO)
    assert site.host.running == f"{OWN} open"
    assert "state=disabled" in choice_of(site.manager)


def define_source(host, *, is_on):
    manager = host.real
    url = f"file:///repositories/{FOLDERS[manager.name]}"
    if manager.name == "apt":
        path = "/etc/apt/sources.list.d/gpu-vendor.sources"
        text = f"Types: deb\nURIs: {url}\nSuites: /\nTrusted: yes\nEnabled: {'yes' if is_on else 'no'}\n"
    else:
        path = repo_file(manager, "gpu-vendor")
        text = f"[gpu-vendor]\nname=On demand\nbaseurl={url}\ngpgcheck=0\nenabled={int(is_on)}\n"
    write_source(host, path, text)


def write_source(host, path, text):
    host.real.write(path, text)
    host.put(path, text)
    host.files.pop(STAMP, None)


@on("ubuntu", matrix=["el9", "sles"])
def test_a_source_that_is_off_stays_off(tmp_path, distribution):
    manager = StockManager(tmp_path / "manager", distribution)
    host = GpuHost(manager)
    define_source(host, is_on=False)
    [wait] = promises.converge_unit(DRIVER, host, from_mirror(manager, branch="auto")).pending
    assert "Turn it on for this run" in wait.message
    assert not any(map(host.text, MANAGED_FILES))

    define_source(host, is_on=True)
    converge(host, from_mirror(manager, version=NEW))
    define_source(host, is_on=False)
    converge(host, from_mirror(manager, branch="auto", hold=False))

    manager.upgrade_everything()
    assert driver_versions(manager.installed()) == {NEW}
    assert not any(map(host.text, MANAGED_FILES))


@pytest.mark.matrix
@on("ubuntu", "el9", "sles")
def test_the_managed_source_stays_off_and_patch_names_it(tmp_path, distribution):
    manager = StockManager(tmp_path / "manager", distribution)
    host = GpuHost(manager)
    converge(host, from_mirror(manager, version=NEW))
    [path] = [path for path in MANAGED_FILES if host.text(path) and not path.endswith(".asc")]
    enabled = host.text(path)
    disabled = enabled.replace("\ndeb ", "\n# deb ").replace("enabled=1", "enabled=0")

    write_source(host, path, disabled)
    converge(host, from_mirror(manager, branch="580", hold=True))
    assert host.text(path) == disabled
    [left_out] = patch(host)["left_out"]
    assert left_out["cause"] == "Site"
    assert f"turned off in {path}. To update the driver, turn it on" in left_out["message"]
    assert driver_versions(manager.installed()) == {NEW}

    write_source(host, path, enabled)
    assert patch(host)["versions"]["driver"] == NEWER


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("source", "libraries"),
    [
        ("ubuntu", {"libnvidia-compute-580-server", "nvidia-utils-580-server"}),
        ("nvidia", {"libnvidia-compute-580"}),
        ("debian", {"libcuda1", "libnvidia-ml1", "nvidia-smi"}),
        ("el9", {"nvidia-driver-cuda-libs", "libnvidia-ml"}),
        ("el10", {"nvidia-driver-cuda-libs", "libnvidia-ml"}),
    ],
)
def test_an_lxc_guest_gets_and_keeps_the_libraries_of_the_hypervisors_driver(tmp_path, monkeypatch, source, libraries):
    site = Site(tmp_path / "manager", source, monkeypatch)
    host = site.host
    site.offer(OWN, LATER)
    host.module_files[host.release] = f"{OWN} open"
    into_lxc(host.load("nvidia", "nvidia_uvm"))
    settings = {"branch": "auto"}

    converge(host, settings)

    installed = site.manager.installed()
    assert libraries <= {name for name, version in installed if version.startswith(OWN)}
    assert libraries <= site.manager.locked()
    assert not [name for name, _version in installed if re.search("dkms|kmod|kernel-source", name)]

    site.offer(OWN, NEWER, LATER)
    assert "the hypervisor's" in patch(host)["left_out"][-1]["message"]
    assert libraries <= {name for name, version in site.manager.installed() if version.startswith(OWN)}

    host.running = f"{LATER} open"
    host.show()
    converge(host, settings)
    assert driver_versions(host.driver) == {LATER}
    assert not [name for name, _version in site.manager.installed() if re.search("dkms|kmod|kernel-source", name)]
