# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Estimate the disk space that a package transaction needs at its peak, and refuse one that does not fit.

A package's new files are written before its old ones go, so the peak is above the growth that the manager prints. What
the packages' scripts generate is in no index. Whatever cannot be read counts as nothing, and so blocks nothing.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import NamedTuple

from ...errors import DiskFull, NotKnownYet, StepFailed
from . import sizes
from .model import Package, Transaction, is_driver_version
from .sizes import KIB, Build, Query

MIB = 1024 * KIB
USR = "/usr"
VENDOR_FOLDERS = ("/opt", "/usr/local")  # a package with files in one of them has little elsewhere
DATABASE = "/var/lib"
DATABASE_BYTES = 8 * MIB  # for the package database, the logs and bcd's state files
DRIVER_BUILD_BYTES = 300 * MIB  # a little less than DKMS takes for NVIDIA's 550, so that no host is refused in vain
RPM_MARGIN = 1.05  # rpm refuses a transaction unless 5% more is available
EXT4_OWN_RESERVE = 16 * MIB  # denied even to root, but at most 2% of the file system


class FileSystem(NamedTuple):
    """The bytes that are `available` to every user, and those `for_root`, with its reserved blocks."""

    device: str
    mount: str
    available: int
    for_root: int


class Need(NamedTuple):
    """The bytes that a transaction takes in each of the `folders` once it is downloaded, and its `largest` package.

    The default is that of a transaction about which nothing is known.
    """

    manager: str = ""
    folders: Mapping[str, int] = {}
    largest: str = ""


class Download(NamedTuple):
    folder: str = ""
    size: int = 0


class Shortage(NamedTuple):
    """A file system that is too full. `needed` includes `download`, and `free` the `reserved` blocks."""

    mount: str
    free: int
    needed: int
    download: int = 0
    reserved: int = 0


def require_space(
    ask: Query,
    manager: str,
    transaction: Transaction,
    *,
    removed_first: Collection[Package] = (),
    initramfs: int = 0,
    builds_driver: bool = False,
    is_downloaded: bool = False,
    may_exclude: bool = False,
) -> Need:
    """Raise DiskFull if the transaction and its download are known not to fit. Return the need without the download.

    `initramfs` is the size of those that the transaction generates. `may_exclude` is whether bcd_patch_exclude applies.
    """
    if not transaction.incoming:
        return Need()
    try:
        usr = _file_system(ask, USR)
        if usr is None:
            return Need()
        incoming = [] if manager == "zypper" else sizes.incoming_builds(ask, manager, transaction)
        if not incoming and transaction.growth is None:
            return Need()
        folders = _estimate(ask, manager, transaction, incoming, removed_first)
        if initramfs and _device(ask, "/boot") == usr.device:  # a separate /boot has its own guard
            folders[USR] += initramfs
        if builds_driver:
            folders[DATABASE] += DRIVER_BUILD_BYTES
        need = Need(manager, folders, _largest(incoming) if may_exclude else "")
        if is_downloaded:
            shortage = _find_shortage(ask, need, Download())
        else:
            shortage = _shortage_with_download(ask, need, transaction, incoming)
    except (NotKnownYet, StepFailed):
        return Need()
    if shortage:
        raise _refusal(shortage, need)
    return need


def require_space_again(ask: Query, need: Need) -> None:
    """Raise DiskFull if a transaction that has been downloaded no longer fits."""
    try:
        shortage = _find_shortage(ask, need, Download())
    except StepFailed:
        return
    if shortage:
        raise _refusal(shortage, need)


def _refusal(shortage: Shortage, need: Need) -> DiskFull:
    free = shortage.free // MIB
    needed = -(-shortage.needed // MIB)
    for_root = " with root's reserve" if shortage.reserved >= MIB else ""
    cause = f"The file system {shortage.mount} has {free} MiB free{for_root}, but the packages need about {needed} MiB"
    if shortage.download >= MIB:
        cause += f", including {shortage.download // MIB} MiB for their download"
    program = need.manager.removesuffix("5")
    override = f"Only if you know that they fit, stop the host's workloads and install them with {program} yourself."
    if need.largest:
        override = (
            f"To patch without the largest package, add '{need.largest}' to bcd_patch_exclude in the inventory files."
        )
    return DiskFull(f"{cause}.", fix=f"Free at least {needed - free} MiB on {shortage.mount}. {override}")


def _largest(incoming: Sequence[Build]) -> str:
    if not incoming:
        return ""
    return max(incoming, key=lambda build: build.size).name.partition(":")[0]


# -- the need


def _estimate(
    ask: Query, manager: str, transaction: Transaction, incoming: Sequence[Build], removed_first: Collection[Package]
) -> dict[str, int]:
    installed = sizes.installed_builds(ask, manager)
    gone = {(package.name, package.version) for package in removed_first}
    staying = [build for build in installed if (build.name, build.version) not in gone]
    folders = {DATABASE: DATABASE_BYTES}
    if transaction.growth is not None:
        folders[USR] = _zypper_peak(transaction, staying)
    else:
        old = {build.name: build.size for build in staying}
        peak = _dpkg_peak if manager == "apt" else _rpm_peak
        for folder, builds in _by_folder(ask, manager, incoming).items():
            folders[folder] = peak(transaction, builds, old)
    folders[USR] -= sum(build.size for build in installed if (build.name, build.version) in gone)
    return folders


def _by_folder(ask: Query, manager: str, incoming: Sequence[Build]) -> dict[str, list[Build]]:
    """No index says where a package's files go. An update goes where the installed version is, and the rest to /usr."""
    folders = {USR: list(incoming)}
    for folder in VENDOR_FOLDERS:
        if _device(ask, folder) not in ("", _device(ask, USR)):
            names = sizes.packages_in(ask, manager, folder)
            folders[folder] = [build for build in folders[USR] if build.name in names]
            folders[USR] = [build for build in folders[USR] if build.name not in names]
    return folders


def _dpkg_peak(transaction: Transaction, incoming: Iterable[Build], old: Mapping[str, int]) -> int:
    """dpkg works in apt's order, and deletes a package's old files as soon as it has unpacked the new ones."""
    new = {build.name: build.size for build in incoming}
    used = 0
    peak = 0
    for name in dict.fromkeys(transaction.order):
        if name in new or name in transaction.removed:
            used += new.get(name, 0)
            peak = max(peak, used)
            used -= old.get(name, 0)
    return peak


def _rpm_peak(transaction: Transaction, incoming: Iterable[Build], old: Mapping[str, int]) -> int:
    """dnf does not print its order, so this assumes the worst.

    rpm overwrites files package by package, but removes other old files only at the end. Those are all of a driver's,
    whose paths have its version.
    """
    replaced = {package.name for package in (*transaction.upgraded, *transaction.downgraded)}
    growth = 0
    overlap = 0
    for build in incoming:
        is_overwritten = build.name.partition(":")[0] in replaced and not is_driver_version(build.version)
        freed = min(build.size, old.get(build.name, 0)) if is_overwritten else 0
        growth += build.size - freed
        overlap = max(overlap, freed)
    return int((growth + overlap) * RPM_MARGIN)


def _zypper_peak(transaction: Transaction, installed: Iterable[Build]) -> int:
    """zypper runs rpm for each package, and prints only the total growth."""
    replaced = {package.name for package in (*transaction.upgraded, *transaction.downgraded)}
    overlap = max((build.size for build in installed if build.name in replaced), default=0)
    return int(max((transaction.growth or 0) + overlap, 0) * RPM_MARGIN)


# -- the free space


def _shortage_with_download(
    ask: Query, need: Need, transaction: Transaction, incoming: Sequence[Build]
) -> Shortage | None:
    """Only a host without room for the whole download is asked which archives it already has."""
    cache = sizes.cache_folder(ask, need.manager)
    size = transaction.download_size + sum(build.archive_size for build in incoming)
    shortage = _find_shortage(ask, need, Download(cache, size))
    if shortage is None or not any(build.archive_size for build in incoming):
        return shortage
    at_hand = sizes.archives_at_hand(ask, need.manager, cache, transaction)
    size = sum(build.archive_size for build in incoming if build.archive not in at_hand)
    return _find_shortage(ask, need, Download(cache, size))


def _find_shortage(ask: Query, need: Need, download: Download) -> Shortage | None:
    """dpkg may use root's reserved blocks. rpm refuses to, and apt downloads as another user."""
    needed: Counter[str] = Counter()
    file_systems: dict[str, FileSystem] = {}
    for folder, size in need.folders.items():
        if file_system := _file_system(ask, folder):
            needed[file_system.device] += size
            file_systems[file_system.device] = file_system
    cache = _file_system(ask, download.folder) if download.size else None
    if cache:
        file_systems.setdefault(cache.device, cache)

    shortages = []
    for device, file_system in file_systems.items():
        downloaded = download.size if cache and cache.device == device else 0
        free = file_system.for_root if need.manager == "apt" else file_system.available
        reserved = free - file_system.available
        shortages.append(Shortage(file_system.mount, free, needed[device] + downloaded, downloaded, reserved))
        shortages.append(Shortage(file_system.mount, file_system.available, downloaded, downloaded))
    return max((it for it in shortages if it.needed > it.free), key=lambda it: it.needed - it.free, default=None)


def available_bytes(ask: Query, folder: str) -> int | None:
    """Return the space that every user can still fill there, or None if that is unknown."""
    file_system = _file_system(ask, folder)
    return file_system.available if file_system else None


def _device(ask: Query, folder: str) -> str:
    file_system = _file_system(ask, folder)
    return file_system.device if file_system else ""


def _file_system(ask: Query, folder: str) -> FileSystem | None:
    """Bind mounts and btrfs subvolumes share their source, whereas each tmpfs has only its mount point."""
    row = re.search(r"^(\S+) +(\d+) +(\d+) +(\d+) +\d+% +(/.*)$", ask(("df", "-Pk", folder)).out, re.MULTILINE)
    if row is None:
        return None
    source = row[1]
    size, used, available = (int(blocks) * KIB for blocks in row.group(2, 3, 4))
    mount = row[5]
    device = source if source.startswith("/") else mount
    unused = size - used - min(EXT4_OWN_RESERVE, size // 50)
    return FileSystem(device, mount, available, max(available, unused))
