# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Patch day's system update, with each real package manager."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.backends import backend_for
from tests.real.packages.hosts import administer, converge
from tests.real.packages.managers import driver_versions, on
from tests.real.packages.repositories import NEW, NEWER
from tests.real.packages.site_repository import (
    SITE,
    add_source,
    advised,
    install,
    offer,
    publish_debs,
    publish_rpms,
    run_all,
    write_release,
)
from tests.real.packages.test_playbook import forwarding
from tests.sim.few_hosts import BOOT_ID, build
from tests.sim.tree import PROFILES
from tests.unit.fakes.driver_archives import Deb
from tests.updates import update_system

on_each = on(matrix=["ubuntu", "el10", "fedora", "sles"])
SMI_PACKAGES = {"apt": "nvidia-utils-580-server", "zypper": "nvidia-compute-utils-G06"}


def publish(manager, name, version, needs="", displaces="", scriptlet=""):
    """Add a package to the site's repository. `needs` is a name, which it requires at the same version."""
    if manager.name == "apt":
        depends = needs and f"{needs} (= {version})"
        publish_debs(manager, Deb(name, version, depends, fields={"Conflicts": displaces, "Essential": "yes"}))
        return
    tags = [needs and f"Requires: {needs} = {version}", displaces and f"Obsoletes: {displaces}", scriptlet]
    publish_rpms(manager, version, {name: tags})


def drivers(manager):
    return driver_versions(pair for pair in manager.installed() if "-kmp-" not in pair[0])


@on("ubuntu", "el10")
def test_a_patch_leaves_a_held_driver(tmp_path, host, manager):
    publish(manager, "editor", "1-1")
    install(host, "editor")
    publish(manager, "editor", "2-1")
    profile = PROFILES["h100-bare" if manager.name == "apt" else "h100-el9"]
    machine = profile._replace(gpus=("L40S",), kernel=manager.distribution.kernel)
    hosts = build(tmp_path / "fleet", {"gpu": None}, {"gpu": machine})
    units = {"bcd_converge_units": {"nvidia-driver": {"version": NEW, "open": True}}}

    with forwarding(tmp_path / "fleet/trees/gpu-01", manager) as simulated:
        simulated.write(f"/usr/lib/modules/{machine.kernel}/build/Makefile", "")
        converged = hosts.play("converge", "-e", json.dumps(units))
        assert converged.rc == 0, converged.out
        locked = manager.locked()
        first_boot = simulated.read(BOOT_ID)
        patched = hosts.play("patch")

    assert patched.rc == 0, patched.out
    assert "Patched and verified (1)" in patched.out
    assert simulated.read(BOOT_ID) != first_boot
    assert ("editor", "2-1") in manager.installed()
    assert drivers(manager) == {NEW}  # the repository also has NEWER
    assert manager.locked() == locked


@on_each
def test_everything_is_updated_but_a_held_driver(host, manager):
    converge(host, {"version": NEW})
    publish(manager, "editor", "1-1")
    install(host, "editor")
    publish(manager, "spelling", "2-1")
    publish(manager, "editor", "2-1", needs="spelling")
    before = manager.installed()
    locked = manager.locked()

    update_system(host, only_checks=True)
    assert manager.installed() == before

    assert update_system(host, only_checks=False)["changed"]
    assert {("editor", "2-1"), ("spelling", "2-1")} <= set(manager.installed())
    assert drivers(manager) == {NEW}
    assert manager.locked() == locked
    assert not update_system(host, only_checks=False)["changed"]

    administer(host, " ".join(backend_for(manager.name).unhold(tuple(locked))))
    update_system(host, only_checks=False)
    assert drivers(manager) == {NEWER}


@on_each
def test_one_unreachable_repository_fails_the_check(host, manager):
    add_source(manager, "http://127.0.0.1:9/site")  # in the manager's own network namespace
    with pytest.raises(StepFailed, match="Cannot refresh the package index"):
        update_system(host, only_checks=True)


@on_each
def test_an_update_that_removes_the_driver_is_refused_and_the_advice_works(host, manager):
    smi = SMI_PACKAGES.get(manager.name, "nvidia-driver-cuda")
    publish(manager, "editor", "1-1")
    install(host, f"editor {smi}")
    publish(manager, "editor", "2-1", displaces=smi)

    for only_checks in (True, False):
        with pytest.raises(StepFailed, match=f"would remove .*{smi}") as refusal:
            update_system(host, only_checks)

    run_all(host, advised(refusal.value.message)[0])
    update_system(host, only_checks=False)
    assert smi in dict(manager.installed())


@on("ubuntu", "solver3")
def test_another_removal_is_reported(host, manager):
    publish_debs(manager, Deb("editor", "1-1"), Deb("plugin", "1-1"))
    install(host, "editor plugin")
    administer(host, "apt-mark auto plugin")
    publish(manager, "editor", "2-1", displaces="plugin")
    assert update_system(host, only_checks=False)["update"] == "Updated or installed 1 package, and removed plugin"


def publish_library(manager, name, version, architectures):
    if manager.name == "apt":
        fields = [{"Architecture": it, "Multi-Arch": "same"} for it in architectures]
        publish_debs(manager, *(Deb(name, version, fields=it) for it in fields))
        return
    for architecture in architectures:
        publish_rpms(manager, version, {name: []}, architecture=architecture)


@on("ubuntu", matrix=["el10", "fedora"])
def test_a_32_bit_package_is_a_change_of_its_own(host, manager):
    native, other = ("amd64", "i386") if manager.name == "apt" else ("x86_64", "i686")
    separator = ":" if manager.name == "apt" else "."
    if manager.name == "apt":
        manager.check("dpkg", "--add-architecture", other)
    publish_library(manager, "libc", "1-1", [native, other])
    publish_library(manager, "libgame", "1-1", [other])
    install(host, f"libc{separator}{native} libc{separator}{other} libgame{separator}{other}")
    publish_library(manager, "libc", "2-1", [native, other])
    publish_library(manager, "libgame", "3-1", [other])

    for only_checks in (True, False):
        updates = update_system(host, only_checks)["updates"]
        assert updates["changes"] == [
            {"name": "libc", "old": "1-1", "new": "2-1"},
            {"name": f"libc:{other}", "old": "1-1", "new": "2-1"},
            {"name": f"libgame:{other}", "old": "1-1", "new": "3-1"},
        ]
        assert updates["left_out"] == []


def refusal_of(host):
    with pytest.raises(StepFailed) as refusal:
        update_system(host, only_checks=True)
    return refusal.value.message


@on("ubuntu", "solver3")
@pytest.mark.parametrize(("name", "mark"), [("site-agent", "manual"), ("slurmd", "auto")])
def test_a_library_conflict_removes_no_wanted_package(host, manager, name, mark):
    offer(manager, "1", libpmix="", openmpi="libpmix", **{name: "libpmix < 2"})
    install(host, f"openmpi {name}")
    administer(host, f"apt-mark {mark} {name}")
    offer(manager, "2", libpmix="", openmpi="libpmix >= 2")

    message = refusal_of(host)
    assert f"Remv {name}" in manager.check("apt-get", "-s", "--solver=internal", "dist-upgrade")
    assert f"would remove {name}." in message

    run_all(host, advised(message)[0])
    [group] = update_system(host, only_checks=False)["updates"]["left_out"]
    assert group["cause"] == "Site"
    assert group["packages"] == ["libpmix", "openmpi"]
    assert (name, "1") in manager.installed()


@on("ubuntu", "solver3")
def test_a_wanted_package_may_be_replaced(host, manager):
    offer(manager, "1", libssl3="", curl="libssl3")
    install(host, "curl libssl3")
    renamed = Deb("libssl3t64", "2", fields={"Replaces": "libssl1, libssl3", "Breaks": "libssl3 (<< 2)"})
    publish_debs(manager, renamed, Deb("curl", "2", "libssl3t64"))

    update_system(host, only_checks=False)
    assert manager.installed() == [("curl", "2"), ("libssl3t64", "2")]


@on("ubuntu")
def test_the_advice_for_a_pinned_downgrade(host, manager):
    publish_debs(manager, Deb("editor", "1"), Deb("editor", "2"))
    install(host, "editor")
    manager.write("/etc/apt/preferences.d/site", "Package: editor\nPin: version 1\nPin-Priority: 1001\n")

    message = refusal_of(host)
    assert "would downgrade editor" in message
    manager.check("sh", "-c", f"echo y | {advised(message)[0]}")

    update_system(host, only_checks=False)
    assert manager.installed() == [("editor", "1")]


@on("ubuntu")
def test_the_advice_for_a_changed_label(host, manager):
    offer(manager, "1", editor="")
    write_release(manager, SITE, "Label: Old")
    add_source(manager, f"copy:{SITE}")
    install(host, "editor")
    offer(manager, "2", editor="")
    write_release(manager, SITE, "Label: Renamed")
    add_source(manager, f"copy:{SITE}")

    message = refusal_of(host)
    assert SITE in message
    run_all(host, advised(message)[0])

    update_system(host, only_checks=False)
    assert manager.installed() == [("editor", "2")]


@pytest.fixture
def shell_scriptlets(manager):
    """rpm's plugin that isolates them fails in a chroot."""
    manager.write("/etc/rpm/macros", "%__transaction_unshare %{nil}\n")


@on(matrix=["fedora"])
def test_a_scriptlet_that_fails_the_plain_command_fails_one_update(host, manager):
    publish(manager, "zfs-dkms", "1-1")
    install(host, "zfs-dkms")
    publish(manager, "zfs-dkms", "2-1", scriptlet='%post -n zfs-dkms -p <lua>\nerror("Bad return status")')

    with pytest.raises(StepFailed, match="scriptlet: zfs-dkms"):
        update_system(host, only_checks=False)
    assert update_system(host, only_checks=False)["updates"]["left_out"] == []


@on("el10", matrix=["sles"])
@pytest.mark.usefixtures("shell_scriptlets")
@pytest.mark.parametrize("stage", ["post", pytest.param("posttrans", marks=pytest.mark.matrix)])
def test_a_failed_scriptlet_is_a_warning(host, manager, stage):
    publish_rpms(manager, "1-1", {"zfs-dkms": ["Provides: /bin/sh"], "lustre": []})
    install(host, "zfs-dkms lustre")
    scripts = {
        "zfs-dkms": ["Provides: /bin/sh", f'%{stage} -n zfs-dkms -p <lua>\nerror("Bad return status")'],
        "lustre": [f"%{stage} -n lustre\nexit 1"],
    }
    publish_rpms(manager, "2-1", scripts)

    of_shell, of_lua = update_system(host, only_checks=False)["updates"]["warnings"]
    assert "scriptlet of lustre failed" in of_shell
    assert "scriptlet of zfs-dkms failed" in of_lua


@on(matrix=["el10", "fedora"])
@pytest.mark.usefixtures("shell_scriptlets")
def test_the_advice_after_a_killed_dnf(host, manager):
    publish_rpms(manager, "1-1", {"glibc": ["Provides: /bin/sh"], "aaa": [], "zzz": ["Requires: glibc = 1-1"]})
    install(host, "glibc aaa zzz kernel-devel-*.12.1.* kernel-devel-*.17.1.*")
    packages = {
        "glibc": ["Provides: /bin/sh", "%posttrans -n glibc\necho done > /tmp/posttrans"],
        "aaa": ["Requires: glibc >= 2", "%post -n aaa\n[ -e /tmp/killed ] || { : > /tmp/killed; kill -9 $PPID; }"],
        "zzz": ["Requires: glibc = 2-1, aaa >= 2"],
    }
    publish_rpms(manager, "2-1", packages)
    with pytest.raises(StepFailed, match="exited with -9"):
        update_system(host, only_checks=False)
    assert {("glibc", "1-1"), ("glibc", "2-1")} <= set(manager.installed())

    message = refusal_of(host)
    assert "kernel" not in message
    run_all(host, advised(message)[0])

    assert update_system(host, only_checks=False)["updates"]["left_out"] == []
    manager.check("dnf", "check")
    assert manager.read("/tmp/posttrans") == "done\n"


@on(matrix=["el10", "fedora"])
def test_an_update_may_bring_a_new_source(host, manager):
    offer(manager, "1-1", editor="", release="")
    install(host, "editor release")
    publish_rpms(manager, "2-1", {"editor": []}, "/extras")
    manager.write("/tmp/extras.repo", "[extras]\nbaseurl=file:///extras\ngpgcheck=0\nskip_if_unavailable=0\n")
    script = '%post -n release -p <lua>\nos.rename("/tmp/extras.repo", "/etc/yum.repos.d/extras.repo")'
    publish(manager, "release", "2-1", scriptlet=script)

    assert update_system(host, only_checks=False)["updates"]["left_out"] == []
    assert ("editor", "2-1") in manager.installed()


@on(matrix=["sles"])
def test_zypper_runs_again_after_its_own_update_but_not_forever(host, manager):
    """The status is RESTART_NEEDED of zypper(8)."""
    statuses = [103, 103, 103]
    real_zypper = host.programs["zypper"]

    def zypper(_host, argv):
        if statuses and "update" in argv and {"--dry-run", "--download-only"}.isdisjoint(argv):
            return Answer(statuses.pop(0), "")
        return real_zypper(host, argv)

    host.programs["zypper"] = zypper
    publish(manager, "editor", "1-1")
    install(host, "editor")
    publish(manager, "editor", "2-1")
    [group] = update_system(host, only_checks=False)["updates"]["left_out"]
    assert group["cause"] == "Conflict"
    assert group["packages"] == ["editor"]

    update_system(host, only_checks=False)
    assert ("editor", "2-1") in manager.installed()


def configured_editor(version, depends=""):
    files = {"/etc/editor.conf": version, "/DEBIAN/conffiles": "/etc/editor.conf\n"}
    return Deb("editor", version, depends, files=files)


@on("ubuntu")
@pytest.mark.parametrize("is_interrupted", [False, True])
def test_an_edited_configuration_file_stays_also_after_an_interruption(host, manager, is_interrupted):
    publish_debs(manager, configured_editor("1"))
    install(host, "editor")
    manager.write("/etc/editor.conf", "edited")
    publish_debs(manager, configured_editor("2", "spelling"), Deb("spelling", "2"))
    if is_interrupted:
        manager.check("dpkg", "--unpack", f"{SITE}/editor_2_all.deb")
        manager.write("/var/lib/dpkg/updates/0000", "")
        host.put("/var/lib/dpkg/updates/0000", "")
        assert "dpkg was interrupted" in manager.run("apt-get", "-y", "dist-upgrade").stderr

    update_system(host, only_checks=True)
    update_system(host, only_checks=False)

    assert manager.installed() == [("editor", "2"), ("spelling", "2")]
    assert manager.read("/etc/editor.conf") == "edited"
