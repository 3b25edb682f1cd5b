# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The reading and the update of the playbook patch, with each real package manager."""

from __future__ import annotations

import re
import shutil

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import MirrorOutage, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.update.patch import (
    install_updates,
    read_updates,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.updates import Scope
from tests.real.packages.ageing_host import AgeingHost
from tests.real.packages.hosts import ZYPP_CONF, converge
from tests.real.packages.managers import on
from tests.real.packages.moving_archives import driver_of, kernel_of
from tests.real.packages.repositories import NEW, NEWER
from tests.real.packages.site_repository import SITE, add_source, install, lock, offer, publish_debs, publish_rpms
from tests.real.packages.test_system_update import configured_editor, drivers

matrix = pytest.mark.matrix
on_each = on("ubuntu", matrix=["el10", "fedora", "sles"])
HELD = {"branch": "580", "hold": True}


def read(host, *exclude, is_preview=False):
    return read_updates(
        host, StateFiles(host), Scope(exclude=exclude), refreshes=True, downloads=not is_preview, is_preview=is_preview
    )


def patch(host, *exclude):
    """Patch the host, check that the reading has predicted the result, and return that."""
    expected = read(host, *exclude)
    host.calls.clear()
    updates = install_updates(host, StateFiles(host), Scope(exclude=exclude))["updates"]
    assert [call for call in host.calls if call.endswith((" update", "refresh"))] == []
    assert sorted(updates["changes"], key=str) == sorted(expected["changes"], key=str)
    assert updates["left_out"] == expected["left_out"]
    assert updates["versions"] == expected["versions"]
    return updates


def causes(updates):
    return {group["cause"] for group in updates["left_out"]}


def files(manager):
    """Any query may write a log, the shared memory of rpm's database, or zypper's missing AutoInstalled."""
    paths = [path for folder in ("etc", "var/lib", "var/cache") for path in manager.path(folder).rglob("*")]
    return {path: path.read_bytes() for path in paths if path.is_file() and not re.search("sqlite|AutoInst", path.name)}


@pytest.fixture
def ubuntu(tmp_path):
    return AgeingHost(tmp_path, "ubuntu", secure_boot=True)


@on_each
def test_a_preview_and_a_patch_with_an_exclusion(host, manager):
    offer(manager, "1-1", editor="", database="", plugin="")
    install(host, "editor database plugin")
    offer(manager, "2-1", editor="", database="", plugin="database >= 2")
    before = files(manager)

    preview = read(host, "data*", is_preview=True)
    assert files(manager) == before
    assert preview["changes"] == [{"name": "editor", "old": "1-1", "new": "2-1"}]
    assert [group["packages"] for group in preview["left_out"]] == [["database", "plugin"]]
    assert causes(preview) == {"Site"}

    assert patch(host, "data*") == preview
    assert manager.locked() == set()


@on_each
def test_the_driver_follows_its_branch_and_is_locked_again(host, manager):
    converge(host, {"version": NEW})
    converge(host, HELD)
    locked = manager.locked()
    assert read(host, is_preview=True)["versions"]["driver"] == NEWER
    assert patch(host)["left_out"] == []
    assert drivers(manager) == {NEWER}
    assert manager.locked() == locked


@on("ubuntu", matrix=["el10"])
def test_a_version_stays(host, manager):
    converge(host, {"version": NEW})
    assert causes(patch(host)) == {"UnitLock"}
    assert drivers(manager) == {NEW}


@on_each
def test_an_unreachable_mirror_is_an_outage(host, manager):
    add_source(manager, "http://127.0.0.1:9/site")  # in the manager's own network namespace
    with pytest.raises(MirrorOutage):
        read(host)


@on_each
def test_a_missing_package_fails_the_reading(host, manager):
    offer(manager, "1-1", editor="")
    install(host, "editor")
    offer(manager, "2-1", editor="")
    for path in manager.path(SITE).rglob("editor*"):
        path.unlink()
    with pytest.raises(StepFailed, match="Cannot download the updates"):
        read(host)


@on("ubuntu", matrix=["solver3"])
def test_an_excluded_package_is_not_removed_for_an_update(host, manager):
    offer(
        manager, "1-1", library="", database="library < 2", editor="library", viewer="library", app="database", tool=""
    )
    install(host, "app editor viewer tool")
    manager.check("apt-get", "-y", "remove", "app")
    offer(manager, "2-1", library="", editor="library >= 2", viewer="library >= 2", tool="new", new="")
    assert {"name": "database", "old": "1-1", "new": ""} in read(host)["changes"]

    assert [change["name"] for change in patch(host, "database")["changes"]] == ["new", "tool"]
    assert "database" in manager.check("apt-mark", "showauto")


@on("ubuntu")
def test_a_new_copy_of_a_configuration_file_is_named(host, manager):
    publish_debs(manager, configured_editor("1"))
    install(host, "editor")
    manager.write("/etc/editor.conf", "edited")
    manager.write("/etc/earlier.dpkg-dist", "")
    publish_debs(manager, configured_editor("2"))
    [warning] = patch(host)["warnings"]
    assert "left /etc/editor.conf.dpkg-dist." in warning


@matrix
@pytest.mark.parametrize("hold", [True, False])
def test_an_excluded_kernel_stays_back_with_its_module_until_the_next(ubuntu, hold):
    converge(ubuntu, {"branch": "580", "hold": hold})
    before = ubuntu.packages
    ubuntu.begin_month(1)
    assert causes(patch(ubuntu, "linux-image-6.8.0-96*")) == {"Site"}
    assert ubuntu.packages == before

    ubuntu.begin_month(2)
    updates = patch(ubuntu, "linux-image-6.8.0-96*")
    assert updates["versions"] == {"kernel": kernel_of("ubuntu", 2), "driver": driver_of("580", 2)}
    assert updates["left_out"] == []


@matrix
def test_a_kernel_that_waits_for_a_version_is_an_omission_unless_it_is_excluded(ubuntu):
    converge(ubuntu, {"version": driver_of("580", 0)})
    ubuntu.begin_month(1)
    assert causes(read(ubuntu)) == {"KernelLock", "UnitLock"}
    assert causes(read(ubuntu, "linux-image-6.8.0-96*")) == {"Site", "UnitLock"}


@matrix
def test_an_excluded_rpm_keeps_its_whole_kernel_back(tmp_path):
    host = AgeingHost(tmp_path, "rocky")
    host.begin_month(1)
    updates = patch(host, "kernel-5.14.0-570.96.*")
    assert updates["changes"] == []
    assert causes(updates) == {"Site"}


@matrix
@pytest.mark.parametrize(("obstacle", "cause"), [("lock", "Site"), ("branch", "UnitLock"), ("runfile", "Site")])
def test_the_rest_is_patched_if_the_driver_cannot_be(tmp_path, obstacle, cause):
    host = AgeingHost(tmp_path, "debian")
    converge(host, {"branch": "595", "hold": obstacle != "lock", "repository": host.mirror()})
    host.begin_month(1)
    if obstacle == "lock":
        lock(host, "nvidia-kernel-open-dkms libnvidia-ml1 nvidia-driver-cuda")
    elif obstacle == "runfile":
        host.programs["nvidia-uninstall"] = None
        host.put("/usr/bin/nvidia-uninstall", "")
    else:
        host.files = {path: file for path, file in host.files.items() if "sources.list.d" not in path}
        shutil.rmtree(host.real.path("/etc/apt/sources.list.d"))
    updates = patch(host)
    assert updates["versions"] == {"kernel": kernel_of("debian", 1), "driver": driver_of("595", 0)}
    assert updates["left_out"][-1]["cause"] == cause
    assert "The driver is not updated" in updates["left_out"][-1]["message"]


def age(host, months):
    for month in range(1, months + 1):
        host.begin_month(month)
        host.update_by_hand()
    host.begin_month(months + 1)


def make_default(host, release):
    host.put("/boot/grub/grub.cfg", f"menuentry 'Linux' {{\n\tlinux\t/boot/vmlinuz-{release} ro\n}}\n")


def test_only_unneeded_kernels_go(ubuntu):
    ubuntu.shell("apt-get install dkms && apt-mark auto dkms")
    age(ubuntu, 4)
    running, held, default, _old, newest = ubuntu.kernels()
    lock(ubuntu, f"linux-image-{held}")
    make_default(ubuntu, default)
    before = ubuntu.kernel_packages()

    patch(ubuntu)
    assert ubuntu.kernels() == [running, held, default, newest, kernel_of("ubuntu", 5)]
    assert before - ubuntu.kernel_packages() == {it for it in before if "6.8.0-98" in it[0]}
    assert "dkms" in dict(ubuntu.packages)


@matrix
def test_old_kernels_go_after_a_full_boot_has_broken_an_update(tmp_path):
    host = AgeingHost(tmp_path, "debian")
    age(host, 3)
    host.boot()
    host.shell("apt-get update; dpkg --unpack /repositories/os/linux-image-*.deb")
    script = f"/var/lib/dpkg/info/linux-image-{kernel_of('debian', 4)}.postinst"
    host.real.write(script, "#!/bin/sh\nset -- /var/lib/dpkg/info/linux-image-6*.list\n[ $# -le 3 ]\n")  # three fit
    host.real.path(script).chmod(0o755)
    assert host.real.run("dpkg", "--configure", "-a").returncode == 1
    for path in ("/boot/vmlinuz-{}", "/lib/modules/{}/modules.order"):
        host.put(path.format(kernel_of("debian", 4)), "unpacked")

    assert any(change["new"] for change in patch(host)["changes"])
    assert host.kernels() == [kernel_of("debian", 3), kernel_of("debian", 4)]


@matrix
@pytest.mark.parametrize("is_default", [False, True])
def test_dnfs_oldest_kernel_goes_first_unless_it_is_the_default(tmp_path, is_default):
    host = AgeingHost(tmp_path, "rocky")
    age(host, 2)
    host.boot()
    oldest = kernel_of("rocky", 0)
    if is_default:
        make_default(host, oldest)
    removal = {"name": "kernel-core", "old": oldest.removesuffix(".x86_64"), "new": ""}
    assert (removal in patch(host)["changes"]) != is_default
    assert (oldest in host.kernels()) == is_default
    assert host.calls[0].startswith("rpm -e") != is_default


@on(matrix=["sles"])
def test_zyppers_rule_chooses_its_old_kernels(host, manager):
    manager.write(ZYPP_CONF, manager.read(ZYPP_CONF) + "multiversion.kernels = latest\n")
    for version in ("7.0.1-1", "7.0.2-1", "7.0.3-1", "7.0.4-1"):
        tags = [f"Provides: multiversion(kernel), kernel-uname-r = {version}"]
        publish_rpms(manager, f"{version}.1", {"kernel-default": tags})
        if version != "7.0.4-1":
            install(host, f"kernel-default={version}.1")
    host.boot_kernel("7.0.1-1-default")
    read(host)
    result = install_updates(host, StateFiles(host), Scope())
    removals = [change["old"] for change in result["updates"]["changes"] if not change["new"]]
    assert removals == ["7.0.2-1.1"]
