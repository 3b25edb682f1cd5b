# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep the system's update from changing the driver's branch, as NVIDIA's unpinned packages would.

The driver moves on only if the sources have dropped its branch, and then no further than the host's GPUs allow.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from ....nvidia import pci
from ....nvidia.chips import describe_pci_gpu, generation
from ....nvidia.driver import library_version
from ....system.maintenance.updates import UNIT_LOCK, LeftOut
from ....system.packages.model import Package, Packages, Transaction, is_driver_version, newest, upstream
from ....system.packages.overrides import Major
from ....system.packages.upgrade import Upgrade
from ....system.packages.upgrade_resolver import Resolution, Resolver
from .exclusions import DRIVER_PARTS, resolve_without
from .reading import NVML_PACKAGES


class BranchUpdate(NamedTuple):
    """The system's update without the `barred` versions of the driver's packages."""

    upgrade: Upgrade
    resolution: Resolution
    barred: Sequence[Major] = ()
    left_out: Sequence[LeftOut] = ()


def keep_branch(resolver: Resolver, unrestricted: Resolution, folder: str) -> BranchUpdate:
    """Return as much of the unrestricted update as the driver may follow. Raises StepFailed."""
    observed = resolver.observed
    whole = BranchUpdate(resolver.upgrade, unrestricted)
    branch = _branch(library_version(resolver.host) or "")
    if not branch or not _majors_above(branch, observed, unrestricted.transaction):
        return whole

    last_branches = {gpu: generation(gpu.device).last for gpu in pci.gpus(resolver.host)}
    limits = [(last, gpu) for gpu, last in last_branches.items() if last >= branch]
    update = _resolve_up_to(branch, resolver, whole, folder)
    is_offered = _is_offered(branch, resolver, update.resolution.transaction)
    message = f"The driver stays on branch {branch}. For another, set branch on nvidia-driver, and run rollout."
    if limits:
        last, gpu = min(limits)
        if last == branch or not is_offered:
            message = f"Branch {last} is the last that supports GPU {describe_pci_gpu(gpu)}."
        if not is_offered:
            update = _resolve_up_to(last, resolver, whole, folder)
    elif not is_offered:
        return whole

    omitted = set(unrestricted.transaction.incoming) - set(update.resolution.transaction.incoming)
    names = sorted({package.name for package in omitted if package.name in observed.installed})
    return update._replace(left_out=[LeftOut(cause=UNIT_LOCK, packages=names, message=message)] if omitted else [])


def _branch(version: str) -> int:
    """Return 0 for a version that is not a driver's."""
    return int(upstream(version).partition(".")[0]) if is_driver_version(version) else 0


def _majors_above(limit: int, observed: Packages, transaction: Transaction) -> set[Major]:
    """Return the driver's packages that would pass this branch. cuda-compat is meant to be ahead of the driver."""
    majors = set()
    for package in transaction.incoming:
        name = package.name.partition(":")[0]
        is_of_driver = DRIVER_PARTS.search(name) and not name.startswith("cuda-compat")
        if is_of_driver and _branch(observed.version(name)) <= limit < _branch(package.version):
            majors.add(Major(name, package.version.partition(".")[0]))
    return majors


def _resolve_up_to(limit: int, resolver: Resolver, update: BranchUpdate, folder: str) -> BranchUpdate:
    """Without the newest branch the resolver takes the one before it, so this takes a round for each."""
    while more := _majors_above(limit, resolver.observed, update.resolution.transaction) - set(update.barred):
        barred = sorted({*update.barred, *more})
        upgrade, resolution = resolve_without(resolver, (), folder, barred)
        update = BranchUpdate(upgrade, resolution, barred)
    return update


def _is_offered(branch: int, resolver: Resolver, transaction: Transaction) -> bool:
    """Return whether a source has the build that the host would stay on.

    Any build would not do: Ubuntu keeps the first one of a branch that it has replaced with transitional packages.
    """
    after = {**resolver.observed.installed, **newest(transaction.incoming)}
    driver = {Package(it.name, it.version) for it in after.values() if _branch(it.version) == branch}
    builds = {it for it in driver if NVML_PACKAGES.fullmatch(it.name)} or driver
    return bool(builds) and not builds.isdisjoint(resolver.builds_in_index(sorted(it.name for it in builds)))
