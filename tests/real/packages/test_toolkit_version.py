# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The version of container-toolkit with real package managers. The dependencies are those of NVIDIA's packaging."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.toolkit_version import (
    read_toolkit,
    restore_toolkit,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.rollout_record import Record
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests.gpu.model import Machine
from tests.manual import texts
from tests.real.packages.hosts import administer, attach, converge
from tests.real.packages.managers import on
from tests.real.packages.repositories import RpmBuilder, repositories, write_debs
from tests.real.packages.test_playbook import forwarding
from tests.real.packages.tools import Chroot, stable_tools
from tests.sim.driver_rollout import MACHINE
from tests.sim.few_hosts import build as build_fleet
from tests.unit.fakes.container_host import RUNTIME, STAMP, ContainerHost
from tests.unit.fakes.driver_archives import Deb
from tests.unit.fakes.promises import converge_unit, lines

OLD, NEW, CANDIDATE = VERSIONS = ("1.17.8", "1.18.1", "1.19.0~rc.1")
TOOLKIT, BASE = "nvidia-container-toolkit", "nvidia-container-toolkit-base"
TOOLS, LIBRARY = "libnvidia-container-tools", "libnvidia-container1"
DEPENDS = {TOOLKIT: {BASE: "=", TOOLS: "="}, BASE: {}, TOOLS: {LIBRARY: ">="}, LIBRARY: {}}
EVERYWHERE = on(matrix=["ubuntu", "el9", "fedora", "sles"])


@pytest.fixture(scope="module")
def archive(tmp_path_factory):
    chroot = Chroot(tmp_path_factory.mktemp("toolkit"), stable_tools(), repositories())
    for version in VERSIONS:
        build = f"{version}-1"
        tags = {}
        for name, needs in DEPENDS.items():
            tags[name] = [f"Requires: {other} {relation} {build}" for other, relation in needs.items()]
            depends = ", ".join(f"{other} ({relation} {build})" for other, relation in needs.items())
            write_debs(chroot.path("/out/toolkit"), [Deb(name, build, depends)])
        RpmBuilder(chroot).build("toolkit", build, tags)
    chroot.check("createrepo_c", "/out/toolkit")
    return chroot.path("/out/toolkit")


@pytest.fixture
def host(manager, archive):
    shutil.copytree(archive, manager.path("/toolkit"))
    if manager.name == "apt":
        manager.write("/etc/apt/sources.list", "deb [trusted=yes] file:/toolkit ./\n")
    else:
        folder = "/etc/zypp/repos.d" if manager.name == "zypper" else "/etc/yum.repos.d"
        manager.write(f"{folder}/toolkit.repo", "[toolkit]\nbaseurl=file:///toolkit\ngpgcheck=0\npriority=1\n")
    server = ContainerHost(Machine.from_products(["H100-80GB"]), toolkit=False)

    def follow(installed):
        if build := dict(installed).get(BASE):
            server.machine.toolkit = build.removesuffix("-1").partition("~")[0]
            server.unpack()

    return attach(server, manager, follow)


def assert_at(manager, version, locked=DEPENDS):
    installed = {name: build for name, build in manager.installed() if "nvidia" in name}
    assert installed == dict.fromkeys(DEPENDS, f"{version}-1")
    assert manager.locked() == set(locked)


@on("ubuntu")
def test_the_manuals_override_changes_the_version_through_the_playbook(host, manager, tmp_path):
    converge(host, {}, UNIT)
    assert_at(manager, CANDIDATE, locked=())
    hosts = build_fleet(tmp_path, {"gpu": {"container-toolkit": {}}}, {"gpu": MACHINE})
    [override] = [text for text in texts("gpus", "yaml") if f"version: {NEW}" in text]
    (tmp_path / "override.yml").write_text(override, encoding="utf-8")

    with forwarding(Path(hosts.host("gpu").tree), manager) as simulated:
        played = hosts.play("converge", "-e", "@override.yml")

    assert played.rc == 0, played.out + played.err
    assert_at(manager, NEW)
    assert "nvidia.com/gpu" in simulated.read("/etc/cdi/nvidia.json")


@EVERYWHERE
def test_all_packages_move_together_and_stay_through_a_system_update(host, manager):
    converge(host, {"version": OLD}, UNIT)
    assert_at(manager, OLD)
    config = f"# The site's own.\n{host.text(RUNTIME)}"
    host.put(RUNTIME, config)
    for version in (NEW, OLD):
        stamp = host.text(STAMP)
        planned = converge_unit(UNIT, host, {"version": version}, check=True)
        assert planned.failure is None
        assert f"{TOOLKIT} {version}-1" in " ".join(lines(planned))
        converge(host, {"version": version}, UNIT)
        manager.upgrade_everything()
        assert_at(manager, version)
        assert host.text(STAMP) != stamp
    assert host.text(RUNTIME) == config

    failure = converge_unit(UNIT, host, {"version": "1.19.0"}).failure
    assert f"{NEW}, {OLD}" in failure.message
    assert not failure.retryable
    assert_at(manager, OLD)

    assert "set hold: false" in " ".join(converge(host, {}, UNIT).advice)
    assert_at(manager, OLD)
    converge(host, {"hold": False}, UNIT)
    manager.upgrade_everything()
    assert_at(manager, CANDIDATE, locked=())


@EVERYWHERE
def test_a_rollback_returns_to_unlocked_packages(host, manager):
    converge(host, {}, UNIT)
    record = Record("failed", drained=False, reason="", driver=None, accepted={"units": {}}, toolkit=read_toolkit(host))
    converge(host, {"version": f"{NEW}-1"}, UNIT)
    assert_at(manager, NEW)
    assert restore_toolkit(record, host, StateFiles(host)) == []
    assert_at(manager, CANDIDATE, locked=())


@on("ubuntu")
def test_a_lock_of_the_site_stops_the_change_until_the_printed_command(host, manager):
    converge(host, {}, UNIT)
    administer(host, f"apt-mark hold {LIBRARY}")
    message = converge_unit(UNIT, host, {"version": OLD}).failure.message
    assert_at(manager, CANDIDATE)
    administer(host, message.split("`")[1])
    converge(host, {"version": OLD}, UNIT)
    assert_at(manager, OLD)


@EVERYWHERE
def test_the_removal_prints_a_command_that_lifts_the_locks(host, manager):
    converge(host, {"version": OLD}, UNIT)
    [advice] = [text for text in converge_unit(UNIT, host, None).advice if "run: " in text]
    administer(host, advice.partition("run: ")[2])
    assert_at(manager, OLD, locked=())
