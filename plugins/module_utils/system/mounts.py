# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the file systems that a boot mounts. No share is touched, because one whose server is gone would hang."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterable, Iterator
from typing import NamedTuple

from ..engine.host import Host
from ..formats.text import unescape_octal
from .systemd.model import ADMIN_UNIT_DIR

NOT_AT_BOOT = frozenset(("noauto", "x-systemd.automount", "comment=systemd.automount"))
NFS = ("nfs", "nfs4")
# ZFS, GPFS and BeeGFS are missing here, because their own services mount them.
SHARE = re.compile(r"nfs4?|cifs|smb3|ceph|lustre|wekafs|virtiofs|9p|fuse(\.(?!lxcfs).+)?")
OF_SYSTEM = re.compile(r"/(etc|usr|var|sysroot)?|/(run(?!/media)|(var/)?snap|var/lib/(kubelet|containers))(/.*)?")
OF_KUBELET = re.compile(r"/(pods/[^/]+/volume(s|-subpaths)|plugins/kubernetes\.io)/")  # below any --root-dir
MAX_LINKS = 8


class Mount(NamedTuple):
    """A line of fstab or of the kernel's table."""

    point: str
    kind: str
    options: list[str]
    is_disk: bool


def is_within(path: str, folder: str) -> bool:
    """Return whether the path is the folder, or lies below it."""
    return f"{path}/".startswith(f"{folder.rstrip('/')}/")


def read_boot_mounts(host: Host) -> dict[str, bool]:
    """Return whether each mount point of fstab and of the enabled mount units is mounted. Raises StepFailed."""
    table = list(_read_table(host, "/proc/mounts"))
    mounted = {mount.point for mount in table}
    on_demand = {mount.point for mount in table if mount.kind == "autofs"}
    in_fstab = {mount.point for mount in _read_table(host, "/etc/fstab") if NOT_AT_BOOT.isdisjoint(mount.options)}
    points = in_fstab.union(_points_of_enabled_units(host)) - on_demand - {"/"}
    return {point: point in mounted or _follow_links(host, point, mounted) in mounted for point in sorted(points)}


def read_manual_mounts(host: Host) -> set[str]:
    """Return the mount points of the disks and shares that no boot is known to mount. Raises StepFailed."""
    table = list(_read_table(host, "/proc/mounts"))
    at_boot = resolve_links(host, read_boot_mounts(host))
    # An NFS client also mounts the exports below a share on demand.
    on_demand = [it.point for it in table if it.kind == "autofs" or (it.kind in NFS and it.point in at_boot)]
    storage = {it.point for it in table if it.is_disk or SHARE.fullmatch(it.kind)}
    others = (point for point in storage - at_boot if not (OF_SYSTEM.fullmatch(point) or OF_KUBELET.search(point)))
    return {point for point in others if not any(is_within(point, parent) for parent in on_demand)}


def is_mounted(host: Host, point: str) -> bool:
    """Return whether the kernel's table has the mount point."""
    return any(mount.point == point for mount in _read_table(host, "/proc/mounts"))


def resolve_links(host: Host, paths: Iterable[str]) -> set[str]:
    """Return the paths, together with those to which the links on local disks lead."""
    may_hang = {mount.point for mount in _read_table(host, "/proc/mounts") if not mount.is_disk}
    found = set(paths)
    latest = found
    for _link in range(MAX_LINKS):
        latest = {_follow_links(host, path, may_hang) for path in latest} - found
        found |= latest
    return found


def _follow_links(host: Host, point: str, may_hang: set[str]) -> str:
    """Resolve the links as the kernel's table does, but not on these mounts. The root file system is always read."""
    path = "/"
    for name in point.strip("/").split("/"):
        child = posixpath.join(path, name)
        is_on_other_mount = any(f"{child}/".startswith(f"{mount}/") for mount in may_hang)
        target = None if is_on_other_mount else host.link(child)
        path = posixpath.normpath(posixpath.join(path, target or name))
    return path


def _read_table(host: Host, path: str) -> Iterator[Mount]:
    """Yield each file system in a file with the format of fstab(5)."""
    for line in (host.read(path) or "").split("\n"):
        source, point, kind, options, *_rest = *line.split(), "", "", "", ""
        if point.startswith("/") and not source.startswith("#"):
            point = posixpath.normpath(unescape_octal(point))
            yield Mount(point, kind, options.split(","), is_disk=source.startswith("/dev/"))


def _points_of_enabled_units(host: Host) -> Iterator[str]:
    for folder in host.names(ADMIN_UNIT_DIR):
        if not folder.endswith((".target.wants", ".target.requires")):
            continue
        for unit in host.names(f"{ADMIN_UNIT_DIR}/{folder}"):
            if unit.endswith(".mount") and host.exists(f"{ADMIN_UNIT_DIR}/{folder}/{unit}"):
                yield _point_of(unit)


def _point_of(unit: str) -> str:
    """Return the path after which a mount unit must be named. See systemd-escape(1)."""
    escaped = unit.removesuffix(".mount").strip("-").replace("-", "/").encode("utf-8", "surrogateescape")
    path = re.sub(rb"\\x([0-9a-f]{2})", lambda match: bytes([int(match[1], 16)]), escaped)
    return "/" + path.decode("utf-8", "surrogateescape")
