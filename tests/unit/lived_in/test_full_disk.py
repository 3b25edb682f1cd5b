# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Packages that do not fit on the disk are refused before anything stops."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.sizes import DPKG_SIZES
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.sequences import reboot
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.stages import change, pause
from tests.unit.fakes.driver_archives import Deb
from tests.unit.lived_in.docker_server import DockerServer
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, snapshot
from tests.unit.lived_in.system_update import publish_updates
from tests.unit.lived_in.test_rollback_advice import UNITS, exclusion

NEW_DRIVER = {"nvidia-driver": {"branch": "580"}}


class Disk:
    """One file system with `free` MiB. Each compute library and `editor` take 500 MiB, and other packages nothing."""

    def __init__(self, host, free):
        self.free = free
        self.apt = host.apt
        host.programs.update({"df": self.df, "apt-cache": self.cache, "dpkg-query": self.query})

    def df(self, _host, _argv):
        return Answer(0, f"/dev/sda1 {9000000 + self.free * 1024} 9000000 {self.free * 1024} 99% /\n")

    def size(self, name):
        return 500 * 1024 if name.startswith(("editor", "libnvidia-compute")) else 0

    def cache(self, host, argv):
        def with_sizes(line):
            return f"{line[0]}\nArchitecture: all\nInstalled-Size: {self.size(line[1])}\nSize: 0"

        return Answer(0, re.sub(r"(?m)^Package: (\S+)$", with_sizes, self.apt.cache(host, argv).out))

    def query(self, host, argv):
        if argv != DPKG_SIZES:
            return self.apt.query(host, argv)
        return Answer(
            0, "".join(f"ii |{name}|all|{it}|{self.size(name)}\n" for name, it in self.apt.versions().items())
        )


@pytest.fixture
def host():
    host = DockerServer()
    host.apt.offer([Deb("editor", "1"), Deb("openssl", "1")])
    host.apt.set_up([["editor", "openssl"]])
    host.apt.offer([Deb("editor", "2"), Deb("openssl", "2")])
    host.interrupted.clear()
    return host


def fill_during_the_wait(monkeypatch, disk):
    """Fill the disk once the run has drained the host, and begins to wait for its workloads."""

    def await_idle(*arguments, **options):
        disk.free = 3
        return pause.await_idle(*arguments, **options)

    for module in (reboot, change):
        monkeypatch.setattr(module, "await_idle", await_idle)


@pytest.mark.safeguard
def test_an_update_of_the_same_size_is_refused_until_it_has_the_advised_room(host, site):
    disk = Disk(host, free=100)
    before = snapshot(host)

    failure = site.run("patch").stats["failed"][NAME]

    assert "The file system / has 100 MiB free, but the packages need about 508 MiB." in failure
    assert "Free at least 408 MiB on /." in failure
    assert snapshot(host) == before
    disk.free = 508
    assert_done(site.run("patch"))
    assert host.apt.versions()["editor"] == "2"


@pytest.mark.slow
def test_the_advised_exclusion_lets_the_rest_in(host, site):
    Disk(host, free=100)
    failure = site.run("patch").stats["failed"][NAME]

    assert_done(site.run("patch", **exclusion(failure)))
    assert host.apt.versions()["openssl"] == "2"


def test_check_mode_shows_the_refusal(host, site):
    Disk(host, free=100)
    assert "need about 508 MiB" in site.run("patch", check=True).printed


def test_a_disk_that_fills_during_the_wait_stops_no_server(host, site, monkeypatch):
    fill_during_the_wait(monkeypatch, Disk(host, free=600))

    assert "has 3 MiB free" in site.run("patch").stats["failed"][NAME]
    assert not host.interrupted
    assert host.faults() == []


@pytest.mark.slow
def test_a_rollout_is_refused_until_the_driver_has_the_advised_room(host, site):
    disk = Disk(host, free=2)
    before = snapshot(host)

    run = site.run("rollout", section=NEW_DRIVER)

    assert snapshot(host) == before
    disk.free += int(re.search(r"Free at least (\d+) MiB", run.stats["failed"][NAME])[1])
    assert_done(site.run("rollout", section=NEW_DRIVER))


@pytest.mark.slow
def test_a_disk_that_fills_during_a_rollouts_wait_stops_no_server(host, site, monkeypatch):
    fill_during_the_wait(monkeypatch, Disk(host, free=600))

    assert "has 3 MiB free" in site.run("rollout", section=NEW_DRIVER).stats["failed"][NAME]
    assert not host.interrupted
    assert host.faults() == []


@pytest.mark.safeguard
@pytest.mark.parametrize("check", [False, True])
def test_converge_installs_no_driver_that_does_not_fit(host, admin, check):
    Disk(host, free=2)
    before = host.apt.versions()

    result = admin.converge(NEW_DRIVER, check=check)

    assert "stop the host's workloads and install them with apt yourself." in result["msg"]
    assert host.apt.versions() == before


@pytest.mark.slow
def test_a_rollout_checks_again_before_its_download(host, site):
    disk = Disk(host, free=600)
    checks = []

    def fill_at_the_download(name, perform):
        checks.append(name)
        if checks.count("check_driver") == 2:
            disk.free = 3
        return perform()

    run = site.run("rollout", section=NEW_DRIVER, hook=fill_at_the_download)

    assert run.stats["failed"][NAME].startswith("The file system / has 3 MiB free")
    assert not [call for call in host.calls if "--download-only" in call]


@pytest.mark.slow
def test_a_driver_that_does_not_fit_is_refused_and_not_left_out(host, admin, site):
    admin.converge(UNITS)
    publish_updates(host)
    Disk(host, free=100)

    failure = site.run("patch", bcd_patch_exclude=["editor"]).stats["failed"][NAME]

    assert "To patch without the largest package, add 'libnvidia-compute" in failure
