# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide whether a package transaction builds NVIDIA's module, and which downloads an earlier build needs."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from urllib.parse import unquote

from ...engine.host import Host
from ...nvidia.next_boot.builders import dkms_sources
from ...nvidia.packages.kernel_lock import DKMS
from ...system.distribution import distribution
from ...system.maintenance.updates import BuildOrder
from ...system.packages import apt, sizes
from ...system.packages.model import Package, Transaction, Wanted, is_driver_version

HEADERS = re.compile(r"linux-headers-\d+\.\d+\.\d+.*")  # of one kernel, unlike a metapackage
UNNEEDED = ("linux-image-", "linux-modules-", "firmware-", "nvidia-firmware-")  # large, and read by no build


def is_driver_module(module: str) -> bool:
    """Return whether DKMS's "NAME/VERSION" is the driver, unlike nvidia-fs."""
    return module.startswith("nvidia") and is_driver_version(module.rpartition("/")[2])


def can_build_early(host: Host) -> bool:
    """Return whether the host has a tested layout: apt, a merged /usr, and a driver that DKMS builds already."""
    has_merged_usr = (host.link("/lib") or "").lstrip("/") == "usr/lib"
    if distribution(host).family != "debian" or not has_merged_usr:
        return False
    return any(map(is_driver_module, dkms_sources(host))) and not host.exists("/etc/dkms/no-autoinstall")


def causes_of_build(host: Host, transaction: Transaction) -> list[str]:
    """Return the incoming drivers and headers for which DKMS builds the module, or none for an untested layout."""
    drivers = [package.name for package in transaction.incoming if DKMS.fullmatch(package.name)]
    headers = [package.name for package in transaction.installed if HEADERS.fullmatch(package.name)]
    leaves_dkms = not drivers and any(map(DKMS.fullmatch, transaction.outgoing))
    if not (drivers or headers) or leaves_dkms or not can_build_early(host):
        return []
    return sorted({*drivers, *headers})


def find_order(
    host: Host, transaction: Transaction, *, archives: tuple[str, ...] = (), removed_first: Iterable[Package] = ()
) -> BuildOrder | None:
    """Return None if nothing can be built early. `archives` are apt's options for another folder of downloads."""
    causes = causes_of_build(host, transaction)
    if not causes:
        return None
    needed = _with_dependencies(host, causes, {want.name: want for want in transaction.incoming_builds})
    builds = sizes.incoming_builds(host.ask, "apt", Transaction(tuple(Package(*want) for want in needed)))
    return BuildOrder(
        archives=_find_archives(host, needed, archives),
        size=sum(build.size for build in builds),
        has_driver=any(map(DKMS.fullmatch, causes)),
        leaving=[it.name.removeprefix("linux-headers-") for it in removed_first if HEADERS.fullmatch(it.name)],
    )


def _with_dependencies(host: Host, names: list[str], incoming: Mapping[str, Wanted]) -> list[Wanted]:
    """Add the incoming packages that these need, such as the sources, a newer DKMS or the new kernel's compiler."""
    found: list[str] = []
    while names:
        found += names
        shown = host.ask(apt.depends_query(tuple(incoming[name] for name in names))).out
        depends = set(re.findall(r"(?:^|[,|] *)([^\s,|:]+)", ", ".join(apt.parse_depends(shown).values())))
        new = depends.intersection(incoming).difference(found)
        names = sorted(name for name in new if not name.startswith(UNNEEDED))
    return [incoming[name] for name in sorted(found)]


def _find_archives(host: Host, wanted: list[Wanted], options: tuple[str, ...]) -> list[str]:
    """apt makes no copy of a file in a local repository."""
    cache = sizes.cache_folder(host.ask, "apt", options).rstrip("/")
    listed = host.ask(("apt-get", "--print-uris", "download", *apt.specs(tuple(wanted), ()))).out
    rows = re.findall(r"(?m)^'(?:file:(\S+)|\S+)' (\S+)", listed)
    return [unquote(local) or f"{cache}/{name}" for local, name in rows]
