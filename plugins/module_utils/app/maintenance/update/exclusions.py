# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Apply bcd_patch_exclude to an update. A kernel or a driver stays back whole, because a part of one does not work."""

from __future__ import annotations

import re
from collections.abc import Sequence
from fnmatch import fnmatchcase

from ....errors import StepFailed
from ....nvidia.kernel_lock import is_prebuilt
from ....nvidia.package_choice import kernel_abi
from ....system.packages.model import Package, Packages, Transaction, is_driver_version
from ....system.packages.overrides import excluding, is_excluded
from ....system.packages.preview import KERNELS
from ....system.packages.upgrade import Upgrade
from ....system.packages.upgrade_resolver import Resolution, Resolver, resolver_for

KERNEL_PARTS = re.compile(r"(?!kernel-headers|.*-(libc|tools|perf))(linux-|kernel|proxmox-|pve-).*")
DRIVER_PARTS = re.compile(r"nv|cuda")


def excluded_names(observed: Packages, update: Transaction, patterns: Sequence[str]) -> set[str]:
    """Return the packages of the update that must stay as they are."""
    incoming = update.incoming
    outgoing = [Package(name, observed.version(name)) for name in update.outgoing]
    names = {package.name for package in (*incoming, *outgoing) if is_excluded(package, patterns)}
    abis = [kernel_abi(it.version) for it in incoming if KERNELS.fullmatch(it.name)]
    kernel = {it.name for it in incoming if KERNEL_PARTS.fullmatch(it.name) and kernel_abi(it.version) in abis}
    driver = {it.name for it in incoming if DRIVER_PARTS.search(it.name) and is_driver_version(it.version)}
    families = [kernel | driver] if is_prebuilt(observed.installed) else [kernel, driver]
    return names.union(*(family for family in families if family & names))


def resolve_without(resolver: Resolver, patterns: Sequence[str], folder: str) -> tuple[Upgrade, Resolution]:
    """Return the update that leaves these packages alone, and its resolution. Raises StepFailed."""
    host = resolver.host
    observed = resolver.observed
    spared = {name for name in observed.installed if any(fnmatchcase(name, pattern) for pattern in patterns)}
    upgrade = excluding(host, observed, resolver.upgrade, patterns, folder)
    upgrade, resolution = resolver_for(host, observed, upgrade).resolve_keeping(spared)
    if lost := sorted(spared.intersection(resolution.transaction.outgoing)):
        raise StepFailed(f"The update would replace {', '.join(lost)}. Add the replacement to bcd_patch_exclude too.")
    return upgrade, resolution
