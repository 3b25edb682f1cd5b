# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lock the kernel with Ubuntu's Fabric Manager, whose lock keeps a prebuilt driver through its dependency.

`holdKernel: true` also locks it beside any other driver.

Where nvidia-driver is applied, that unit decides, reports and unlocks. It runs first, though, so this unit still sets
the first lock, and lifts the one that its own setting no longer asks for.
"""

from __future__ import annotations

from typing import NamedTuple

from ...engine.host import Host
from ...engine.plan import History, PlanBuilder
from ...engine.unit_names import FABRIC_MANAGER, NVIDIA_DRIVER
from ...nvidia.packages.companions import FABRIC
from ...nvidia.packages.kernel_lock import has_kernel_lock, kernel_setting, read_packages, settle_kernel_lock
from ...nvidia.packages.waiting_kernel import LastCheck, probe_last_check, report_kernel_lock
from ...system.packages.locks import record_locks, recorded_names
from ...system.packages.model import Packages
from ...system.packages.probe import probe_packages
from .packages import PACKAGES
from .settings import Settings


class Kernel(NamedTuple):
    """The packages of the kernel and the driver, and the `holdKernel` that counts."""

    packages: Packages
    hold: bool | None
    locks_driver: bool  # bcd has locked Fabric Manager
    last_check: LastCheck


def probe_kernel(host: Host, settings: Settings, history: History, of_ubuntu: bool) -> Kernel | None:
    """Read the packages only if this unit may have to set, lift or report the lock."""
    recorded = recorded_names(host)
    driver = history.applied.get(NVIDIA_DRIVER)
    if driver is None:
        hold = settings.hold_kernel
        is_needed = has_kernel_lock(recorded) or bool(hold) or (of_ubuntu and hold is None)
    else:
        hold = kernel_setting(driver.get("holdKernel"), settings.hold_kernel)
        is_driver_locked = driver.get("hold") or driver.get("version")
        follows_own_lock = of_ubuntu and hold is not False and not is_driver_locked
        is_needed = bool(follows_own_lock or settings.hold_kernel) and not has_kernel_lock(recorded)
        was_asked = history.applied.get(FABRIC_MANAGER, {}).get("holdKernel")
        is_needed = is_needed or bool(was_asked and not settings.hold_kernel)
    if not is_needed:
        return None
    packages = read_packages(host)
    # Check mode predicts Fabric Manager's new lock only for this unit's own query.
    own = FABRIC.installed(probe_packages(host, PACKAGES, FABRIC_MANAGER).installed)
    locks_driver = any(package.held and package.name in recorded for package in own)
    return Kernel(packages, hold, locks_driver, probe_last_check(host, packages, FABRIC_MANAGER))


def plan_kernel(builder: PlanBuilder, kernel: Kernel | None, history: History) -> bool:
    """Return whether the locks or their record change. That ends the plan, as later steps write the same record."""
    if kernel is None:
        return False
    if settle_kernel_lock(builder, kernel.packages, history, hold_kernel=kernel.hold, locks_driver=kernel.locks_driver):
        return True
    if (kernel.packages.lock_record or {}).get(NVIDIA_DRIVER):
        record_locks(builder, kernel.packages, history)
    if builder.plan().steps:
        return True
    report_kernel_lock(builder, kernel.packages, kernel.last_check, history, FABRIC_MANAGER)
    return False


def is_overruled(host: Host, settings: Settings, history: History) -> bool:
    """Return whether the applied nvidia-driver keeps this unit's `holdKernel` from having its effect."""
    driver = history.applied.get(NVIDIA_DRIVER)
    if driver is None or settings.hold_kernel is None:
        return False
    if settings.hold_kernel:
        return driver.get("holdKernel") is False
    return has_kernel_lock(recorded_names(host))
