# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The disk space that a transaction needs, and the file system that must have it."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import DiskFull, Hung
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.model import (
    Package,
    Transaction,
    combined,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.space import MIB, Need, require_space

DRIVER = "580.95.05-1"


class Machine:
    """All sizes are in MiB. `mounts` has the available space, and each file system has `reserved` more for root."""

    def __init__(self, manager, old, new, mounts, *, version="2-1", archive=0, reserved=0, answers=None):
        self.manager = manager
        self.old = old
        self.new = new
        self.mounts = mounts
        self.version = version
        self.archive = archive * MIB
        self.reserved = reserved
        self.answers = answers or {}

    def ask(self, argv):
        for word, out in self.answers.items():
            if word in argv:
                return Answer(0, out)
        if argv[0] == "df":
            mount = max((it for it in self.mounts if argv[-1].startswith(it)), key=len)
            available = self.mounts[mount] * 1024
            return Answer(0, f"/dev{mount} {1 + available + self.reserved * 1024} 1 {available} 9% {mount}\n")
        rows = {
            "dpkg-query": (f"ii |{name}|amd64|1|{size * 1024}" for name, size in self.old.items()),
            "rpm": (f"{name}|x86_64|0:1|{size * MIB}" for name, size in self.old.items()),
            "dnf": (f"{name}|x86_64|0:{self.version}|{it * MIB}|{self.archive}" for name, it in self.new.items()),
            "apt-cache": (
                f"Package: {name}\nVersion: {self.version}\nArchitecture: amd64\n"
                f"Installed-Size: {size * 1024}\nSize: {self.archive}\n"
                for name, size in self.new.items()
            ),
        }
        return Answer(0, "\n".join(rows.get(argv[0], ())))

    def refusal(self, removed=(), **options):
        transaction = Transaction(
            installed=tuple(Package(name, self.version) for name in self.new if name not in self.old),
            upgraded=tuple(Package(name, self.version) for name in self.new if name in self.old),
            removed=removed,
            order=(*removed, *self.new),
        )
        try:
            require_space(self.ask, self.manager, transaction, **options)
        except DiskFull as error:
            return error.cause
        return ""


@pytest.mark.parametrize(
    ("manager", "old", "new", "version", "needed"),
    [
        ("apt", {"a": 100, "b": 200}, {"a": 100, "b": 200}, DRIVER, 208),
        ("apt", {"a": 900, "b": 10}, {"a": 20, "b": 500}, "2-1", 28),  # the first frees the room for the second
        ("apt", {"a": 900, "b": 10}, {"b": 500, "a": 20}, "2-1", 518),
        ("dnf", {"a": 100, "b": 200}, {"a": 100, "b": 200}, "2-1", 218),
        ("dnf5", {"a": 100, "b": 200}, {"a": 100, "b": 200}, DRIVER, 323),  # whose old files stay until the end
        ("dnf", {"a": 900}, {"a": 20}, "2-1", 29),
    ],
)
def test_the_peak_decides(manager, old, new, version, needed):
    assert f"need about {needed} MiB" in Machine(manager, old, new, {"/": needed - 1}, version=version).refusal()
    assert Machine(manager, old, new, {"/": needed}, version=version).refusal() == ""


def test_packages_that_go_first_make_room():
    machine = Machine("apt", {"old": 400}, {"new": 420}, {"/": 30})
    assert machine.refusal()
    assert machine.refusal(removed=("old",)) == ""
    assert machine.refusal(removed_first=[Package("old", "1")]) == ""


@pytest.mark.parametrize(("manager", "archive", "fits"), [("apt", 0, True), ("apt", 20, False), ("dnf", 0, False)])
def test_only_dpkg_may_use_the_blocks_that_are_reserved_for_root(manager, archive, fits):
    machine = Machine(manager, {}, {"a": 100}, {"/": 10}, archive=archive, reserved=500)
    assert (machine.refusal() == "") is fits


@pytest.mark.parametrize(
    ("mounts", "answers", "refusal"),
    [
        (
            {"/": 120},
            {},
            "/ has 120 MiB free, but the packages need about 148 MiB, including 40 MiB for their download",
        ),
        ({"/": 120}, {"find": "/var/cache/apt/archives/a_2-1_amd64.deb\n"}, ""),
        ({"/": 120}, {"--print-uris": "'file:/mirror/a.deb' a_2-1_amd64.deb 1\n"}, ""),
        ({"/": 120, "/data": 40}, {"apt-config": "cachedir='/data/apt/'\n"}, ""),
        ({"/": 100, "/var": 48}, {}, ""),
        ({"/": 999, "/var": 47}, {}, "/var has 47 MiB free"),
        ({"/": 999, "/usr": 99}, {}, "/usr has 99 MiB free"),
        ({"/": 999, "/opt": 0}, {"-S": "other: /opt\n"}, ""),
        ({"/": 999, "/opt": 99}, {"-S": "other, a:amd64: /opt\n"}, "/opt has 99 MiB free"),
        ({"/": 48, "/opt": 100}, {"-S": "a: /opt\n"}, ""),
    ],
)
def test_each_file_system_needs_only_its_share(mounts, answers, refusal):
    found = Machine("apt", {"a": 100}, {"a": 100}, mounts, archive=40, answers=answers).refusal()
    assert refusal in found
    assert bool(found) is bool(refusal)


def test_an_initramfs_counts_unless_boot_is_separate():
    assert Machine("apt", {}, {"a": 100}, {"/": 120}).refusal(initramfs=70 * MIB)
    assert Machine("apt", {}, {"a": 100}, {"/": 120, "/boot": 99}).refusal(initramfs=70 * MIB) == ""


@pytest.mark.parametrize("program", ["df", "apt-cache"])
def test_an_estimate_that_cannot_be_read_blocks_nothing(program):
    assert Machine("apt", {}, {"a": 100}, {"/": 0}, answers={program: "?"}).refusal() == ""


def test_a_query_that_hangs_blocks_nothing():
    def hang(_argv):
        raise Hung("df timed out.")

    assert require_space(hang, "apt", Transaction(installed=(Package("a", "1"),))) == Need()


def test_zypper_counts_a_driver_once_that_is_also_in_the_system_update():
    driver = Transaction(upgraded=(Package("driver", "2"),), growth=5, download_size=50)
    others = Transaction(upgraded=(Package("editor", "2"),), growth=1, download_size=10)
    whole = combined(driver, others)
    assert whole.growth == 6
    assert whole.download_size == 60
    assert combined(driver, whole).growth == 6
