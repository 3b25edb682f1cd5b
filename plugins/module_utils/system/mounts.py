# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the file systems that a boot mounts. No mount point is touched, because one whose server is gone would hang."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator

from ..engine.host import Host
from ..formats.text import unescape_octal
from .systemd.model import ADMIN_UNIT_DIR

NOT_AT_BOOT = frozenset(("noauto", "x-systemd.automount", "comment=systemd.automount"))


def read_boot_mounts(host: Host) -> dict[str, bool]:
    """Return whether each mount point of fstab and of the enabled mount units is mounted. Raises StepFailed."""
    table = list(_read_table(host, "/proc/mounts"))
    mounted = {point for point, _kind, _options in table}
    on_demand = {point for point, kind, _options in table if kind == "autofs"}
    in_fstab = {point for point, _kind, options in _read_table(host, "/etc/fstab") if NOT_AT_BOOT.isdisjoint(options)}
    points = in_fstab.union(_points_of_enabled_units(host)) - on_demand - {"/"}
    return {point: point in mounted or _follow_links(host, point, mounted) in mounted for point in sorted(points)}


def _follow_links(host: Host, point: str, mounted: set[str]) -> str:
    """Resolve the links on the root file system, as the kernel's table does. Any other file system may hang."""
    path = "/"
    for name in point.strip("/").split("/"):
        child = posixpath.join(path, name)
        is_on_other_mount = any(f"{child}/".startswith(f"{mount}/") for mount in mounted)
        target = None if is_on_other_mount else host.link(child)
        path = posixpath.normpath(posixpath.join(path, target or name))
    return path


def _read_table(host: Host, path: str) -> Iterator[tuple[str, str, list[str]]]:
    """Yield the mount point, type and options of each file system in a file with the format of fstab(5)."""
    for line in (host.read(path) or "").split("\n"):
        source, point, kind, options, *_rest = *line.split(), "", "", "", ""
        if point.startswith("/") and not source.startswith("#"):
            yield posixpath.normpath(unescape_octal(point)), kind, options.split(",")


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
