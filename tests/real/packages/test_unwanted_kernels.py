# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Kernels that a patched host cannot or must not boot: without a module, without room, or by the site's choice."""

from __future__ import annotations

import re
from functools import partial

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.real.packages.ageing_host import AgeingHost
from tests.real.packages.moving_archives import driver_of, kernel_of
from tests.real.packages.test_patch_updates import age
from tests.real.packages.test_year import MONTH_SECONDS, converge
from tests.unit.lived_in.administrator import Administrator
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.playbooks import Site
from tests.unit.lived_in.test_rollback_advice import exclusion
from tests.unit.lived_in.test_update_limits import limit_boot


class ChoosingHost(AgeingHost):
    """Its boot menu passes over the `unchosen` kernels, and DKMS fails for the `unbuildable` one."""

    unbuildable = ""
    unchosen = ()

    def break_builds(self, release):
        """Like DKMS's hook, the script of the deb fails as long as the kernel has a link to its headers."""
        self.unbuildable = release
        for program in {"rm", "dpkg-divert", "update-grub"} if self.real.name == "apt" else {"grubby"}:
            self.programs[program] = partial(self._change_default, self.programs.get(program))
        if self.real.name != "apt":
            return
        self.real.write("/boot/config", "")
        self.real.write(f"/var/modules/{release}/build", "")  # /lib is read-only
        self.real.write("/var/hook", f"#!/bin/sh\n! test -e /var/modules/{release}/build\n")
        info = f"/var/lib/dpkg/info/linux-image-{release}"
        hook = f"post-invoke=test ! -e {info}.list || install /var/hook {info}.postinst\n"
        self.real.write("/etc/dpkg/dpkg.cfg.d/hook", hook)

    def _change_default(self, usual, host, argv):
        command = " ".join(argv)
        if not re.match("rm /lib/modules|dpkg-divert|update-grub|grubby --set-default", command):
            return usual(host, argv) if usual else Answer(0, "")
        if command.startswith(("rm", "dpkg-divert")):
            self.real.check(*command.replace("/lib/modules", "/var/modules").split())
        elif command == "update-grub":
            self.unchosen = [release for release in self.kernels() if not self.exists(f"/boot/vmlinuz-{release}")]
        else:
            assert command == f"grubby --set-default /boot/vmlinuz-{self.release}"
            self.unchosen = (self.unbuildable,)
        self._show_packages(self.real.installed())
        return Answer(0, "")

    def default_kernel(self):
        return [release for release in self.kernels() if release not in self.unchosen][-1]

    def _build(self, release):
        if release != self.unbuildable:
            return super()._build(release)
        folder = f"/var/lib/dkms/nvidia/{self.dkms_driver[0]}"
        self.put(f"{folder}/source", "")
        self.put(f"{folder}/build/make.log", f"DKMS make.log for nvidia for kernel {release} (x86_64)\n")
        return Answer(11, "", f"Error! Bad return status for module build on kernel: {release} (x86_64)\n")

    def _show_packages(self, installed):
        if not (self.unbuildable and self.real.name == "apt"):
            super()._show_packages(installed)
            return
        rows = self.real.check("dpkg-query", "-W", "-f", "${db:Status-Abbrev}${Package} ${Version}\n")
        super()._show_packages(re.findall(r"(?m)^.[iUF] (\S+) (\S+)$", rows))
        if not self.real.path(f"/var/modules/{self.unbuildable}/build").exists():
            self.files.pop(f"/lib/modules/{self.unbuildable}/build/Makefile", None)
        for image, aside in re.findall(r"(/boot/\S+)\n(\S+)", self.real.read("/var/lib/dpkg/diversions") or ""):
            self.files[aside] = self.files.pop(image)


@pytest.fixture
def site(tmp_path, monkeypatch, name):
    host = ChoosingHost(tmp_path / "manager", name)
    host.remove_nvswitches()
    if name == "rocky":
        del host.programs["apt-get"], host.programs["update-grub"]
        host.programs["grubby"] = lambda _host, _argv: Answer(1, "")
    site = Site(host, Administrator(host, monkeypatch), tmp_path)
    converge(site, units(host))
    return site


def units(host):
    return {"nvidia-driver": {"branch": "580", "hold": True, "repository": host.mirror()}}


def patch_in(site, month, **given):
    site.clock.sleep(MONTH_SECONDS)
    site.host.begin_month(month)
    return site.run("patch", **given)


def assert_patched(run):
    assert_done(run)
    assert run.stats["not_patched"] == {}


@pytest.mark.matrix
@pytest.mark.parametrize("name", ["ubuntu", "rocky"])
def test_the_way_on_from_a_kernel_for_which_the_driver_does_not_build(site, name):
    host = site.host
    host.break_builds(kernel_of(name, 12))
    failure = patch_in(site, 12).stats["failed"][NAME]
    assert ("dpkg" in failure.partition("To patch the pool")[0]) == (name == "ubuntu")
    assert host.release == kernel_of(name, 0)
    assert host.machine.loaded == driver_of("580", 12)
    usable = kernel_of(name, 11 if name == "rocky" else 0)  # Rocky still offers the kernels in between

    for month in (12, 13):  # the second has a driver, but no kernel
        run = patch_in(site, month, **exclusion(failure))
        assert not run.has_failed, run.summary
        assert run.stats["not_patched"] == {}
        assert host.release == usable
        assert host.machine.loaded == driver_of("580", month)
        assert not converge(site, units(host))["changed"]


@pytest.mark.matrix
@pytest.mark.parametrize("name", ["ubuntu", "rocky"])
def test_the_kernel_after_an_unbuildable_one_boots(site, name):
    host = site.host
    host.break_builds(kernel_of(name, 1))
    failure = patch_in(site, 1).stats["failed"][NAME]
    assert site.run("patch", **exclusion(failure)).stats["not_patched"] == {}

    assert_patched(patch_in(site, 2, **exclusion(failure)))
    assert host.release == kernel_of(name, 2)
    assert not converge(site, units(host))["changed"]


@pytest.mark.matrix
@pytest.mark.parametrize(("name", "pattern"), [("ubuntu", "linux-*"), ("rocky", "kernel*")])
def test_a_site_that_boots_an_older_kernel_on_purpose(site, name, pattern):
    site.host.unchosen = (kernel_of(name, 1),)
    age(site.host, 1)
    for month in (2, 4):
        run = patch_in(site, month, bcd_patch_exclude=[pattern])
        assert_patched(run)
        assert f"to {kernel_of(name, 1)}" not in run.printed
        assert site.host.release == kernel_of(name, 0)


@pytest.mark.matrix
@pytest.mark.parametrize("name", ["ubuntu", "rocky"])
def test_a_full_boot_stops_a_patch_only_if_no_old_kernel_makes_room(site, name):
    host = site.host
    limit_boot(host, free_mib=2)
    before = host.packages
    assert "/boot has 2 MiB free" in patch_in(site, 1, check=True).printed
    assert "save_unverified" not in site.run("patch").by_host[NAME]
    assert host.packages == before

    age(host, 2)
    host.boot()
    assert_patched(patch_in(site, 3))
    assert host.kernels() == [kernel_of(name, month) for month in (1, 2, 3)]
