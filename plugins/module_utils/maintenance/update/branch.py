# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep the system's update from changing the driver's branch, as NVIDIA's unpinned packages would.

The driver moves on only if no setting names its branch and the sources have dropped that, and then no further than the
host's GPUs allow.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from ...nvidia.chips import describe_pci_gpu, generation
from ...nvidia.console_cards import read_compute_gpus
from ...nvidia.driver import library_version
from ...nvidia.packages.lineage import SIGNED_MODULES
from ...nvidia.packages.retired_branch import retirement_advice, ubuntus_packages
from ...system.maintenance.updates import KERNEL_LOCK, UNIT_LOCK, LeftOut
from ...system.packages.model import Package, Packages, Transaction, is_driver_version, newest, upstream
from ...system.packages.overrides import Major
from ...system.packages.upgrade import Upgrade
from ...system.packages.upgrade_resolver import Resolution, Resolver
from .exclusions import DRIVER_PARTS, kernel_packages, resolve_without
from .reading import NVML_PACKAGES

NO_MODULE = "The driver's branch has no prebuilt module for the new kernel. Roll out another branch."


class BranchUpdate(NamedTuple):
    """The system's update without the `barred` versions of the driver's packages."""

    upgrade: Upgrade
    resolution: Resolution
    barred: Sequence[Major] = ()
    left_out: Sequence[LeftOut] = ()


def keep_branch(resolver: Resolver, unrestricted: Resolution, folder: str, *, is_declared: bool) -> BranchUpdate:
    """Return as much of the unrestricted update as the driver may follow. Raises StepFailed.

    `is_declared` means that the driver's settings name a branch or a version.
    """
    observed = resolver.observed
    whole = BranchUpdate(resolver.upgrade, unrestricted)
    branch = _branch(library_version(resolver.host) or "")
    if not branch or not _majors_above(branch, observed, unrestricted.transaction):
        return whole

    last_branches = {gpu: generation(gpu.device).last for gpu in read_compute_gpus(resolver.host)}
    limits = [(last, gpu) for gpu, last in last_branches.items() if last >= branch]
    update = _resolve_up_to(branch, resolver, whole, folder)
    stays = is_declared or _is_offered(branch, resolver, update.resolution.transaction)
    message = f"The driver stays on branch {branch}. For another, set branch on nvidia-driver, and run rollout."
    if limits:
        last, gpu = min(limits)
        if last == branch or not stays:
            message = f"Branch {last} is the last that supports GPU {describe_pci_gpu(gpu)}."
        if not stays:
            update = _resolve_up_to(last, resolver, whole, folder)
    elif not stays:
        return whole

    omitted = set(unrestricted.transaction.incoming) - set(update.resolution.transaction.incoming)
    if not omitted:
        return update
    names = sorted({package.name for package in omitted if package.name in observed.installed})
    if any(name.startswith(SIGNED_MODULES) for name in names):
        update = _without_new_kernel(resolver, update, folder)
    return update._replace(left_out=[LeftOut(cause=UNIT_LOCK, packages=names, message=message), *update.left_out])


def _without_new_kernel(resolver: Resolver, update: BranchUpdate, folder: str) -> BranchUpdate:
    """The metapackage of the prebuilt module leads to another branch, so a new kernel would have no driver."""
    kernel = kernel_packages(update.resolution.transaction.incoming)
    if not kernel:
        return update
    barred = sorted({*update.barred, *(Major(it.name, it.version.partition(".")[0]) for it in kernel)})
    names = sorted(it.name for it in kernel if it.name in resolver.observed.installed)
    left_out = LeftOut(cause=KERNEL_LOCK, packages=names, message=NO_MODULE)
    return BranchUpdate(*resolve_without(resolver, (), folder, barred), barred, [left_out])


def explain_driver(resolver: Resolver, version: str, of_driver: Sequence[LeftOut], *, omits: bool) -> Sequence[LeftOut]:
    """Return what the driver's own step leaves out, unless the end of its branch is the better explanation.

    `version` is the driver after the update. `omits` means that the system's update leaves something out, as it does
    with the transitional packages of a retired branch.
    """
    host = resolver.host
    observed = resolver.observed
    others = [group for group in of_driver if group["cause"] != UNIT_LOCK]
    if _branch(version) != _branch(library_version(host) or ""):  # the system's update moves it
        return others
    if not (omits and observed.distribution.is_ubuntu):
        return of_driver
    names = ubuntus_packages(observed.installed.values(), version)
    if advice := retirement_advice(host.ask, names, version, read_compute_gpus(host)):
        return [*others, LeftOut(cause=UNIT_LOCK, packages=[], message=advice)]
    return of_driver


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
