# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide what an update leaves alone: the packages in bcd_patch_exclude, and the old kernels that the host needs.

A kernel or a driver stays back whole, because a part of one does not work.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from fnmatch import fnmatchcase

from ...engine.host import Host
from ...errors import StepFailed
from ...nvidia.packages.choice import kernel_abi
from ...nvidia.packages.kernel_lock import is_prebuilt
from ...system.boot.next_kernel import next_kernel
from ...system.boot.reboot_causes import newest_of_flavour
from ...system.kernel.modules import running_release
from ...system.maintenance.updates import is_kernel_excluded
from ...system.packages.backends import backend_for
from ...system.packages.kernels import OldKernels, kernel_release, kernel_releases, unused_kernels
from ...system.packages.model import Package, Packages, Transaction, is_driver_version
from ...system.packages.overrides import Major, excluding
from ...system.packages.preview import KERNELS
from ...system.packages.upgrade import Upgrade
from ...system.packages.upgrade_resolver import Resolution, Resolver, resolver_for

KERNEL_PARTS = re.compile(r"(?!kernel-headers|.*-(libc|tools|perf))(linux-|kernel|proxmox-|pve-).*")
DRIVER_PARTS = re.compile(r"nv|cuda")


def is_excluded(package: Package, patterns: Sequence[str]) -> bool:
    """A pattern matches NAME or NAME-VERSION, since all of rpm's kernels have the same name."""
    name = package.name.partition(":")[0]
    build = f"{name}-{package.version.rpartition(':')[2]}"
    return any(fnmatchcase(name, pattern) or fnmatchcase(build, pattern) for pattern in patterns)


def excluded_names(observed: Packages, update: Transaction, patterns: Sequence[str]) -> set[str]:
    """Return the packages of the update that must stay as they are."""
    incoming = update.incoming
    outgoing = [Package(name, observed.version(name)) for name in update.outgoing]
    names = {package.name for package in (*incoming, *outgoing) if is_excluded(package, patterns)}
    kernel = {it.name for it in kernel_packages(incoming)}
    driver = {it.name for it in incoming if DRIVER_PARTS.search(it.name) and is_driver_version(it.version)}
    families = [kernel | driver] if is_prebuilt(observed.installed) else [kernel, driver]
    return names.union(*(family for family in families if family & names))


def kernel_packages(incoming: Sequence[Package]) -> list[Package]:
    """Return the packages that belong to a kernel among them."""
    abis = [kernel_abi(it.version) for it in incoming if KERNELS.fullmatch(it.name)]
    return [it for it in incoming if KERNEL_PARTS.fullmatch(it.name) and kernel_abi(it.version) in abis]


def warn_of_unmatched(resolver: Resolver, update: Transaction, patterns: Sequence[str]) -> list[str]:
    """Return a warning for each pattern that matches nothing. A package in the index may be on another host."""
    known = [*resolver.observed.installed.values(), *update.incoming]
    warnings = []
    for pattern in patterns:
        with suppress(StepFailed):  # a failed search must not stop the update
            if _matches_any(pattern, known) or _matches_any(pattern, resolver.search(pattern)):
                continue
        glob = re.sub(r"(?<!\d)\.[*+]", "*", pattern)
        fix = "Correct or remove it." if glob == pattern else f"It is a shell pattern, so write '{glob}'."
        warnings.append(f"'{pattern}' in bcd_patch_exclude matches no installed or available package. {fix}")
    return warnings


def _matches_any(pattern: str, packages: Sequence[Package]) -> bool:
    return any(is_excluded(package, [pattern]) for package in packages)


def kernel_to_boot(
    host: Host, observed: Packages, newest: str, exclude: Sequence[str], incoming: Sequence[Package] = ()
) -> str:
    """Return the newest kernel. If that is excluded, return the default one, or the one that dnf brings instead."""
    if not is_kernel_excluded(newest, exclude, has_debs=observed.manager == "apt"):
        return newest
    return newest_of_flavour(next_kernel(host) or newest, kernel_releases(observed, incoming))


def resolve_without(
    resolver: Resolver, patterns: Sequence[str], folder: str, majors: Sequence[Major]
) -> tuple[Upgrade, Resolution]:
    """Return the update that leaves these packages alone, and its resolution. Raises StepFailed."""
    host = resolver.host
    observed = resolver.observed
    spared = {name for name in observed.installed if any(fnmatchcase(name, pattern) for pattern in patterns)}
    upgrade = excluding(host, observed, resolver.upgrade, patterns, folder, majors)
    upgrade, resolution = resolver_for(host, observed, upgrade).resolve_keeping(spared)
    if lost := sorted(spared.intersection(resolution.transaction.outgoing)):
        raise StepFailed(f"The update would replace {', '.join(lost)}, which bcd_patch_exclude keeps back.")
    return upgrade, resolution


def find_old_kernels(host: Host, observed: Packages, update: Transaction, exclude: Sequence[str]) -> OldKernels:
    """The running kernel, the default one, and any that is locked or excluded stay. Without an update, all do."""
    if not update.incoming and all(package.whole for package in observed.installed.values()):
        return OldKernels()
    needed = (running_release(host), next_kernel(host))

    def must_stay(package: Package) -> bool:
        if KERNELS.fullmatch(package.name) and kernel_release(package, observed) in needed:
            return True
        return backend_for(observed.manager).locked(observed.locks, package) or is_excluded(package, exclude)

    return unused_kernels(host, observed, update, must_stay)
