# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""On real apt, dnf and zypper, a patch installs the kernel's own packages first, and can remove them again."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.update import early_kernel
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.update import patch as update
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.updates import Scope
from tests.real.packages.ageing_host import AgeingHost
from tests.real.packages.hosts import converge
from tests.real.packages.moving_archives import BRANCHES, kernel_of
from tests.real.packages.repositories import NEW
from tests.real.packages.stock_host import StockHost
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.gres_host import Node
from tests.unit.lived_in.administrator import Administrator, printed
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.playbooks import Site
from tests.unit.maintenance.support import clock

matrix = pytest.mark.matrix
MONTH = 2  # it has a new kernel, and the driver of the month before
CLOSED = "Sun 03:00-03:01 UTC"
INSTALLATION = "--mark-auto|install_weak_deps=False"


def make_site(folder, monkeypatch, name, secure_boot=False):
    host = AgeingHost(folder / "manager", name, secure_boot)
    site = Site(host, Administrator(host, monkeypatch), folder)
    host.remove_nvswitches()
    host.begin_month(MONTH - 1)
    host.update_by_hand()
    host.boot()
    driver = {"branch": BRANCHES[name][0], "hold": True}
    if not secure_boot:
        driver["repository"] = host.mirror()
    result = site.admin.converge({"nvidia-driver": driver})
    assert result["section"]["state"] == "CONVERGED", printed(result)
    host.begin_month(MONTH)
    return site


def patch(site):
    """Return the run, and the packages that were new when the kernel's installation had ended."""
    before = set(site.host.packages)
    early = set()

    def hook(name, perform):
        result = perform()
        if name == "install_kernel":
            early.update(set(site.host.packages) - before)
        return result

    return site.run("patch", hook=hook), {name for name, _version in early}


@pytest.mark.parametrize(
    ("name", "secure_boot", "expected"),
    [
        ("debian", False, "linux-image-{0} linux-headers-{0}"),
        pytest.param(
            "rocky", False, "kernel kernel-core kernel-modules kernel-modules-core kernel-devel", marks=matrix
        ),
        pytest.param(
            "ubuntu",
            True,
            "linux-image-{0} linux-modules-{0} linux-modules-extra-{0} linux-headers-{0} linux-headers-6.8.0-97 "
            "linux-modules-nvidia-580-server-open-{0} linux-objects-nvidia-580-server-open-{0}",
            marks=matrix,
        ),
    ],
    ids=["apt", "dnf", "prebuilt"],
)
def test_a_failed_kernel_is_removed_and_the_next_patch_installs_it_first(
    tmp_path, monkeypatch, name, secure_boot, expected
):
    site = make_site(tmp_path, monkeypatch, name, secure_boot)
    host = site.host
    release = kernel_of(name, MONTH)
    running = host.release
    packages = set(host.packages)
    modinfo = host.programs["modinfo"]

    host.programs["modinfo"] = lambda _host, argv: modinfo(host, (*argv[:-1], "none") if release in argv else argv)
    run, early = patch(site)
    assert early == set(expected.format(release).split())
    assert f"Kernel {release} has no NVIDIA module" in run.summary
    assert "reboot" not in run.by_host["gpu-01"]
    assert set(host.real.installed()) <= packages  # an old kernel has gone first
    assert host.default_kernel() == running

    host.programs["modinfo"] = modinfo
    run, early = patch(site)
    assert_done(run)
    assert early == set(expected.format(release).split())
    assert host.release == release
    assert host.machine.loaded

    host.begin_month(MONTH + 1)  # the metapackages have followed
    assert kernel_of(name, MONTH + 1) in site.run("patch", dry_run=True).printed


def assert_boots_as_before(host, packages):
    assert set(host.real.installed()) <= packages  # an old kernel has gone first
    assert host.default_kernel() == host.release
    assert host.release in host.modules
    host.shell('apt-get check; test -z "$(dpkg --audit)"' if host.real.name == "apt" else "dnf check")


def kill_patch(site, before, half_done=""):
    """Kill a patch before the host's first change that matches a pattern. `half_done` is the part that it gets."""
    host = site.host
    change = host._change

    def die_at_match(call):
        change(call)
        if re.search(before, call):
            host._change = change
            host.shell(half_done or ":")
            raise Killed(call)

    def hook(_name, perform):
        try:
            return perform()
        except Killed:
            raise clock.Killed from None

    host._change = die_at_match
    site.run("patch", hook=hook)
    assert host._change == change, f"No change matches {before}"
    site.clock.sleep(3600)


@matrix
@pytest.mark.parametrize(
    ("name", "unpack", "remove"),
    [
        ("debian", "dpkg --unpack /repositories/os/linux-image-{0}*.deb", "dpkg --purge linux-headers-{0}"),
        ("rocky", "rpm -i --nodeps /repositories/os/x86_64/kernel-core-{0}.rpm", "rpm -e kernel-devel-{0} kernel-{0}"),
    ],
    ids=["apt", "dnf"],
)
def test_a_long_job_and_kills_leave_the_old_boot_until_a_patch_finishes(tmp_path, monkeypatch, name, unpack, remove):
    site = make_site(tmp_path, monkeypatch, name)
    host = site.host
    release = kernel_of(name, MONTH)
    packages = set(host.real.installed())
    node = Node(host, tmp_path / "slurm", gres="gpu:2")

    node.change(jobs={"7007": None})
    run, early = patch(site)
    assert early
    assert "still has jobs" in run.summary
    assert_boots_as_before(host, packages)
    node.change(jobs={})

    kill_patch(site, INSTALLATION, unpack.format(release))
    site.run("patch", window=CLOSED)
    assert_boots_as_before(host, packages)

    kill_patch(site, "scontrol update")
    kill_patch(site, "--purge|rpm -e", remove.format(release))
    kill_patch(site, r"^(?!.*download).* (dist-)?upgrade")
    assert_done(site.run("patch"))
    assert host.release == release
    assert host.machine.loaded


def install_kernel(host):
    """Return the release, after the two requests that come before the drain."""
    records = StateFiles(host)
    updates = update.read_updates(host, records, Scope(), refreshes=True, downloads=True, is_preview=False)
    update.install_kernel(host, records, Scope())
    return updates["early_kernel"]


@matrix
def test_dpkg_works_again_after_a_kill_has_left_the_kernel_unpacked(tmp_path, monkeypatch):
    host = make_site(tmp_path, monkeypatch, "debian").host
    packages = set(host.packages)
    apt_get = host.programs["apt-get"]

    def only_unpack(_host, argv):
        if "--mark-auto" not in argv or "-s" in argv:
            return apt_get(host, argv)
        host.shell(f"dpkg --unpack /repositories/os/linux-*{kernel_of('debian', MONTH)}*.deb")
        raise Killed

    host.programs["apt-get"] = only_unpack
    with pytest.raises(Killed):
        install_kernel(host)
    assert host.real.check("dpkg", "--audit")

    assert early_kernel.undo(host)["changed"]
    assert set(host.real.installed()) <= packages
    host.shell('apt-get check; test -z "$(dpkg --audit)"')


@matrix
@pytest.mark.parametrize("name", ["debian", "rocky"])
def test_a_kernel_stays_whole_once_another_installer_has_moved_its_metapackage(tmp_path, monkeypatch, name):
    host = make_site(tmp_path, monkeypatch, name).host
    install_kernel(host)
    host.update_by_hand()
    packages = host.real.installed()

    assert not early_kernel.undo(host)["changed"]
    assert host.real.installed() == packages


@matrix
def test_zypper_installs_and_removes_a_kernel_that_the_prebuilt_module_fits(tmp_path):
    host = StockHost(tmp_path, "suse")
    host.real.enable("previous")
    converge(host, {"version": NEW, "hold": True})
    packages = set(host.packages)

    release = install_kernel(host)
    assert host.kernels() == [host.release, release]
    assert {name for name, _version in set(host.packages) - packages} == {"kernel-default"}
    assert host.modules[release][0] == NEW

    assert early_kernel.undo(host)["changed"]
    assert set(host.real.installed()) == packages
