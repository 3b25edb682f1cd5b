# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Updates on a small ext4 file system, with each real package manager."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import DiskFull
from tests.real import install as machine
from tests.real.packages.hosts import DRIVER, GpuHost, converge
from tests.real.packages.managers import Manager, driver_versions, on
from tests.real.packages.repositories import RpmBuilder, write_debs
from tests.real.packages.site_repository import SITE, add_source, install
from tests.real.packages.test_patch_updates import patch, read
from tests.real.packages.tools import Chroot, stable_tools
from tests.unit.fakes import promises
from tests.unit.fakes.driver_archives import Deb

MIB = 2**20


@contextmanager
def small_disk(folder):
    """Mount a new file system of 400 MiB, of which 5% are reserved for root."""
    with tempfile.NamedTemporaryFile() as image:
        image.truncate(400 * MIB)
        machine.run("mkfs.ext4", "-q", "-b", "4096", image.name)
        folder.mkdir()
        machine.run("mount", "-o", "loop", image.name, folder)
    try:
        yield folder
    finally:
        machine.run("umount", "--lazy", folder)


@pytest.fixture
def manager(tmp_path, distribution):
    with small_disk(tmp_path / "disk") as disk:
        yield Manager(disk / "root", distribution)


@pytest.fixture
def host(manager):
    """dnf5's root has neither df nor find, so this machine's programs read the manager's folders."""

    def in_root(_host, argv):
        words = [str(manager.path(word)) if word.startswith("/") else word for word in argv]
        done = subprocess.run(words, capture_output=True, text=True, check=False)
        return Answer(done.returncode, done.stdout.replace(str(manager.root), ""))

    def apt_config(_host, argv):
        return Answer(0, manager.check(*argv))

    host = GpuHost(manager)
    find = host.programs["find"]
    host.programs["find"] = lambda host, argv: in_root(host, argv) if argv[1] == "-H" else find(host, argv)
    host.programs.update({"df": in_root, "apt-config": apt_config})
    return host


def publish(manager, version, folder="/usr/src", **sizes):
    """Publish packages with these sizes in MiB. As in a driver, the paths of libcuda have its version."""
    for name, size in sizes.items():
        path = f"{folder}/{name}/{version if name == 'libcuda' else 'data'}"
        files = {path: "x" * size * MIB}
        if manager.name == "apt":
            write_debs(manager.path(SITE), [Deb(name, version, files=files, fields={"Installed-Size": size * 1024})])
            add_source(manager, f"copy:{SITE}")  # which apt downloads
            continue
        with tempfile.TemporaryDirectory() as scratch:
            builder = Chroot(Path(scratch), stable_tools(), manager.repositories)
            if manager.path(SITE).exists():
                shutil.move(manager.path(SITE), builder.path(SITE))
            RpmBuilder(builder).build("site", version, {name: []}, files)
            builder.check("createrepo_c", SITE)
            shutil.copytree(builder.path(SITE), manager.path(SITE))
        add_source(manager, f"file://{SITE}")


def leave_free(folder, mib):
    """Fill the file system until this much is available to every user."""
    filler = folder / "filler"
    filler.unlink(missing_ok=True)
    os.sync()
    with filler.open("w") as file:
        os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(folder).free - int(mib * MIB))


def refusal(host, **options):
    with pytest.raises(DiskFull) as error:
        read(host, **options)
    return error.value


def missing_mib(error):
    return int(re.match(r"Free at least (\d+) MiB", error.fix)[1])


@on("ubuntu", matrix=["el10", "fedora", "sles"])
def test_an_update_is_refused_until_it_has_just_enough_room(host, manager):
    publish(manager, "570.1-1", libcuda=30)
    install(host, "libcuda")
    publish(manager, "570.2-1", libcuda=30)
    if manager.name == "apt":
        manager.check("apt-get", "clean")
    free = 32 if manager.name == "apt" else 20  # enough for the download, which only for apt is as large as the package
    leave_free(manager.root, free)

    assert "but the packages need about" in refusal(host, is_preview=True).cause
    missing = missing_mib(refusal(host))
    assert ("libcuda", "570.1-1") in manager.installed()
    assert missing < 40

    leave_free(manager.root, free + missing + 1)
    read(host)  # whose download must not count twice
    patch(host)
    assert ("libcuda", "570.2-1") in manager.installed()


@pytest.mark.matrix
@on("ubuntu", "el10", "fedora")
def test_an_update_needs_its_room_where_its_files_are(host, manager):
    with small_disk(manager.path("/opt")) as opt:
        publish(manager, "1-1", folder="/opt", profiler=10)
        install(host, "profiler")
        publish(manager, "2-1", folder="/opt", profiler=40)
        leave_free(opt, 10)
        assert refusal(host).cause.startswith("The file system /opt has")

        leave_free(opt, 45)
        leave_free(manager.root, 50 if manager.name == "apt" else 12)
        patch(host)


@pytest.mark.matrix
@on("el9", "fedora", "sles")
def test_converge_installs_no_driver_on_a_full_disk(host, manager):
    leave_free(manager.root, 6)
    outcome = promises.converge_unit(DRIVER, host, {"branch": "580"})
    assert "but the packages need about" in outcome.failure.message
    assert driver_versions(manager.installed()) == set()

    leave_free(manager.root, 30)
    converge(host, {"branch": "580"})
