# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lock the kernel for as long as bcd locks a driver whose module is prebuilt, or `holdKernel` is true.

A new kernel's module is built only for the newest driver. A system update would keep that module back, and still make
the kernel the default. SUSE needs no lock, because its modules fit every later kernel of a service pack.

The locks are recorded as nvidia-driver's even if fabric-manager sets them, so either unit can take over from the other.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable

from ...engine.host import Host
from ...engine.plan import History, PlanBuilder, follow_ups
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...system.distribution import distribution
from ...system.packages.install import settle_holds, unlock
from ...system.packages.locks import existing_locks, lock_of, managed_locks, packages_with_locks
from ...system.packages.model import Lock, Packages, is_driver_version
from .companions import FABRIC
from .globs import package_globs
from .lineage import SIGNED_MODULES

DKMS = re.compile(r"nvidia-dkms.*|nvidia-.*kernel.*-dkms|kmod-nvidia-.*dkms")  # not nvidia-fs-dkms
PRECOMPILED = re.compile(r"kmod-nvidia(-open)?-\d{3}\.\d.*")  # an rpm for one driver and one kernel
PREBUILT = re.compile(rf"{SIGNED_MODULES}\d.*|kmod-nvidia-open|{PRECOMPILED.pattern}")
# The packages whose update brings another kernel, or its module. A deb with a release in its name does not.
SELECTORS = re.compile(
    r"linux-(image|modules)(?!.*-\d+\.\d+\.\d+)-.+|kernel(-64k|-rt)?(-core|-modules.*|-devel-matched|-uki-.+)?"
    r"|kmod-nvidia-open|nvidia-open-kmod"
    r"|proxmox-(default-kernel|kernel-\d+\.\d+)|kernel-(default|azure|64kb)(-base|-extra)?"
)
IMAGES = ("linux-image-", "kernel", "proxmox-")  # how those of the kernel itself begin


def uses_dkms(installed: Iterable[str]) -> bool:
    """Return whether DKMS builds the driver among these packages."""
    return any(map(DKMS.fullmatch, installed))


def is_prebuilt(installed: Collection[str]) -> bool:
    """Return whether a new kernel needs a new package to have the driver among these packages."""
    return any(map(PREBUILT.fullmatch, installed)) and not uses_dkms(installed)


def read_packages(host: Host) -> Packages:
    """Read the packages of the driver and the kernel. On Ubuntu, the driver's own query has both."""
    globs = package_globs(host)
    distro = distribution(host)
    if distro.family != "debian":
        globs += ("kernel*",)
    elif not distro.is_ubuntu:
        globs += ("linux-*", "proxmox-*kernel*")
    return packages_with_locks(host, globs, UNIT)


def selects_kernel(name: str, packages: Packages) -> bool:
    """Return whether a package is locked with the kernel. apt would remove linux-generic to update its headers."""
    if not packages.distribution.is_ubuntu:  # Debian's headers depend on their kernel, so they bring one too
        name = name.replace("linux-headers-", "linux-image-")
    image = name.replace("linux-", "linux-image-", 1)
    return bool(SELECTORS.fullmatch(image if image in packages.installed else name))


def is_locked_by_site(packages: Packages, history: History) -> bool:
    """Return whether the kernel has a lock that bcd did not set."""
    foreign = set(existing_locks(packages)) - set(managed_locks(packages, history))
    return any(selects_kernel(lock.name, packages) for lock in foreign)


def has_kernel_lock(recorded: Iterable[str]) -> bool:
    """Return whether any of the names in the record of bcd's locks belongs to the kernel."""
    return any(name.startswith("linux-") or SELECTORS.fullmatch(name) for name in recorded)


def kernel_locks(packages: Packages, history: History) -> tuple[Lock, ...]:
    """Return bcd's own locks on the kernel."""
    return tuple(lock for lock in managed_locks(packages, history) if selects_kernel(lock.name, packages))


def kernel_setting(driver: bool | None, fabric: bool | None) -> bool | None:
    """Return the `holdKernel` that counts on a host with both units. Fabric Manager's can only ask for a lock."""
    if driver is None and fabric:
        return True
    return driver


def unlocked_selectors(packages: Packages) -> list[str]:
    """Return the unlocked packages whose update brings another kernel. A host that boots an image has none."""
    if packages.distribution.image:
        return []
    return [name for name, package in packages.installed.items() if not package.held and selects_kernel(name, packages)]


def settle_kernel_lock(
    builder: PlanBuilder,
    packages: Packages,
    history: History,
    *,
    hold_kernel: bool | None,
    locks_driver: bool = False,
    frees_driver: bool = False,
    may_unlock: bool = True,
) -> bool:
    """Set or lift the kernel's locks, and return whether that is planned.

    `hold_kernel` is the setting. `locks_driver` counts a lock yet to come. `frees_driver` means that the driver has
    `hold: false`.
    """
    wanted = []
    is_needed = hold_kernel is not False and _needs_lock(packages, history, locks_driver, frees_driver)
    if is_needed or (hold_kernel and _can_lock_alone(packages)):
        wanted = [package for package in packages.installed.values() if selects_kernel(package.name, packages)]
    lifted = follow_ups(history.follow_ups, "hold")  # the driver's transaction sets these again
    if due := tuple(package.name for package in wanted if not (package.held or package.name in lifted)):
        locking = PlanBuilder()
        settle_holds(locking, packages, history._replace(follow_ups=frozenset()), due, hold=True)
        builder.add(*(step._replace(after_failure=builder.has_failed(history)) for step in locking.plan().steps))
        return True
    if not may_unlock:
        return False
    current = [lock_of(packages.manager, package) for package in wanted]
    stale = tuple(lock for lock in kernel_locks(packages, history) if lock not in current)
    unlock(builder, packages, history, stale)
    return bool(stale)


def lacks_kernel_lock(packages: Packages, history: History) -> bool:
    """Return whether an update could bring a kernel while bcd's lock keeps its prebuilt module back."""
    images = [package for package in packages.installed.values() if selects_kernel(package.name, packages)]
    is_needed = _needs_lock(packages, history, locks_driver=False, frees_driver=is_hold_off(history))
    return is_needed and not all(package.held for package in images)


def is_hold_off(history: History) -> bool:
    """Return whether nvidia-driver is applied with `hold: false`."""
    return history.applied.get(UNIT, {}).get("hold") is False


def _can_lock_alone(packages: Packages) -> bool:
    """A prebuilt module is locked with its kernel, and an update would then split a driver that has no lock."""
    return not (packages.distribution.image or is_prebuilt(packages.installed))


def _needs_lock(packages: Packages, history: History, locks_driver: bool, frees_driver: bool) -> bool:
    """Locks outlast the setting that asked for them. Fabric Manager's counts too, since it may depend on the driver."""
    if packages.distribution.image or not is_prebuilt(packages.installed):
        return False
    if not any(name.startswith(IMAGES) and SELECTORS.fullmatch(name) for name in packages.installed):
        return False
    if locks_driver:
        return True
    locked = {*dict(managed_locks(packages, history)), *follow_ups(history.follow_ups, "hold")}
    if frees_driver:  # a Fabric Manager that depends on the driver is unlocked with it
        locked -= {package.name for package in FABRIC.installed(packages.installed)}
    return any(is_driver_version(packages.version(name)) for name in locked if not SELECTORS.fullmatch(name))
