# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lift the driver's package locks, and report those that stay."""

from __future__ import annotations

from collections.abc import Iterable

from ...engine.plan import History, PlanBuilder
from ...engine.unit_names import FABRIC_MANAGER
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...nvidia.driver import OPEN
from ...nvidia.packages.companions import FABRIC, driver_names
from ...nvidia.packages.kernel_lock import kernel_locks, selects_kernel
from ...nvidia.packages.names import driver_sets
from ...nvidia.packages.ubuntu_fabric import fabric_follows_driver, locked_with_fabric
from ...system.packages.install import unlock
from ...system.packages.locks import (
    FABRIC_MANAGER_PACKAGES,
    foreign_locks,
    locks_of,
    managed_locks,
    report_site_locks,
    take_over_locks,
    unlock_command,
)
from ...system.packages.model import Packages, is_driver_version, upstream
from .packages import INDEPENDENT
from .pinning import release_pin
from .target import Target


def release_holds(builder: PlanBuilder, target: Target, packages: Packages, history: History, version: str) -> bool:
    """Lift the locks for `hold: false`, and return whether that is planned. Then report those that stay."""
    if _only_locks_keep_branch(target, packages):
        if _has_own_locks(packages, history):
            builder.advise(
                f"The driver's packages stay locked: nothing else keeps {packages.distribution.words} on a branch. To "
                "update them, run the playbook bettercompute.bcd.patch."
            )
    elif (
        release_pin(builder, target.branch, packages, history)
        or unlock_with_fabric(builder, packages, history)
        or unlock_driver(builder, packages, history)
    ):
        return True
    else:
        _report_fabric_lock(builder, packages, history)
    report_site_locks(builder, packages, history, driver_names(packages.installed, version))
    return False


def unlock_with_fabric(builder: PlanBuilder, packages: Packages, history: History) -> bool:
    """Lift both units' locks on Ubuntu's driver and its Fabric Manager. Return whether that is planned.

    They go in one step, and not while the site locks Fabric Manager: an update would split a partly locked driver.
    """
    if not fabric_follows_driver(packages.installed):
        return False
    if foreign_locks(packages, history, dict.fromkeys(_fabric_names(packages), "")):
        return False
    locks = tuple(lock for lock in managed_locks(packages, history) if not selects_kernel(lock.name, packages))
    if locks:
        # That unit may be gone, and its outdated record would claim the site's next lock.
        packages = take_over_locks(builder, packages, history, FABRIC_MANAGER)
        unlock(builder, packages, history, locks)
    return bool(locks)


def unlock_driver(builder: PlanBuilder, packages: Packages, history: History, names: Iterable[str] = ()) -> bool:
    """Lift the unit's own locks, except the kernel's and those on `names`. Return whether that is planned."""
    # An exact version also locks Fabric Manager, whose own unit would lock it again.
    kept = list(names)
    if FABRIC_MANAGER in history.applied:
        kept += _fabric_names(packages)
    own = locks_of(UNIT, packages, history)
    lifts_fabric_lock = any(lock.name not in kept and FABRIC_MANAGER_PACKAGES.fullmatch(lock.name) for lock in own)
    if not lifts_fabric_lock:
        kept += locked_with_fabric(packages.installed)
    locks = tuple(lock for lock in own if lock.name not in kept)
    locks = tuple(lock for lock in locks if not selects_kernel(lock.name, packages))  # those go after all others
    unlock(builder, packages, history, locks)
    return bool(locks)


def release_stale_locks(builder: PlanBuilder, packages: Packages, history: History, version: str) -> bool:
    """Lift the unit's locks on what an earlier driver left, such as its firmware. Return whether that is planned."""
    stale = []
    for lock in locks_of(UNIT, packages, history):
        locked = packages.version(lock.name)
        if is_driver_version(locked) and upstream(locked) != version and not INDEPENDENT.search(lock.name):
            stale.append(lock)
    unlock(builder, packages, history, tuple(stale))
    return bool(stale)


def report_earlier_locks(builder: PlanBuilder, target: Target, packages: Packages, history: History) -> None:
    """Say how to lift the locks that outlast `version` or `hold`."""
    if _has_own_locks(packages, history) and not _only_locks_keep_branch(target, packages):
        builder.advise(
            "The driver's packages stay locked, so system updates skip them. To lift the locks, set hold: false."
        )


def report_remaining_locks(builder: PlanBuilder, packages: Packages, history: History) -> None:
    """Say how to lift the locks that outlast the unit, unless they go with the kernel's or with Fabric Manager's."""
    has_fabric_unit = FABRIC_MANAGER in history.applied
    if kernel_locks(packages, history) or (has_fabric_unit and locked_with_fabric(packages.installed)):
        return
    kept = _fabric_names(packages) if has_fabric_unit else ()
    if names := tuple(lock.name for lock in managed_locks(packages, history) if lock.name not in kept):
        builder.advise(f"To let system updates change the driver, run: {unlock_command(packages, names)}")


def _report_fabric_lock(builder: PlanBuilder, packages: Packages, history: History) -> None:
    if locked_with_fabric(packages.installed):
        builder.advise("The lock on Fabric Manager also keeps Ubuntu's driver, even with hold: false.")
    elif any(lock.name in _fabric_names(packages) for lock in managed_locks(packages, history)):
        builder.advise(
            "Fabric Manager stays locked, because a system update could give it another version than the driver. "
            "After an update of the driver, it follows at the next boot."
        )


def _only_locks_keep_branch(target: Target, packages: Packages) -> bool:
    sets = driver_sets(packages.distribution, target.branch, target.flavour == OPEN, kernel="", signed=False)
    return any(package_set.hold for package_set in sets)


def _has_own_locks(packages: Packages, history: History) -> bool:
    names = (lock.name for lock in locks_of(UNIT, packages, history) if not selects_kernel(lock.name, packages))
    return any(is_driver_version(packages.version(name)) for name in names if not INDEPENDENT.search(name))


def _fabric_names(packages: Packages) -> tuple[str, ...]:
    return tuple(package.name for package in FABRIC.installed(packages.installed))
