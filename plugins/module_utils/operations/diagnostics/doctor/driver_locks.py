# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the locks of the driver that do not fit its settings."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ....engine.host import Host
from ....engine.plan import History
from ....engine.state_files import StateFiles
from ....engine.unit_names import FABRIC_MANAGER, NVIDIA_DRIVER
from ....nvidia.driver import library_version
from ....nvidia.packages.kernel_lock import lacks_kernel_lock, read_packages
from ....nvidia.packages.names import driver_sets
from ....nvidia.packages.ubuntu_fabric import locked_with_fabric
from ....system.distribution import distribution
from ....system.packages.locks import locks_of, recorded_names
from ....system.packages.model import Packages, is_driver_version
from ....units.nvidia_driver.packages import INDEPENDENT
from ....units.nvidia_driver.target import branch_of

KERNEL_MOVES = (
    "The driver is locked and its module is prebuilt, but the kernel is not locked. After a system update, the host "
    "would boot without a driver. Run converge, which locks the kernel too."
)
UNASKED = (
    "The driver is locked although its settings do not say so, and gets no updates. "
    f"Converge {NVIDIA_DRIVER} with hold: false, or with hold: true to keep the locks."
)


def probe_driver_locks(host: Host) -> tuple[str, ...]:
    """Return a warning for each problem."""
    version = library_version(host)
    if not (version and distribution(host).is_known and recorded_names(host)):
        return ()
    applied = StateFiles(host).applied()
    packages = read_packages(host)
    history = History(applied=applied)
    warnings = []
    if _holds_kernel(applied) and lacks_kernel_lock(packages, history):
        warnings.append(KERNEL_MOVES)
    if NVIDIA_DRIVER in applied and _has_unasked_locks(packages, history, branch_of(version)):
        warnings.append(UNASKED)
    return tuple(warnings)


def _holds_kernel(applied: Mapping[str, Any]) -> bool:
    units = [applied[unit] for unit in (NVIDIA_DRIVER, FABRIC_MANAGER) if unit in applied]
    return bool(units) and all(settings.get("holdKernel") is not False for settings in units)


def _has_unasked_locks(packages: Packages, history: History, branch: str) -> bool:
    settings = history.applied[NVIDIA_DRIVER]
    if "hold" in settings or "version" in settings:
        return False
    if any(package_set.hold for package_set in driver_sets(packages.distribution, branch, True, "", False)):
        return False  # nothing else keeps the branch
    names = {lock.name for lock in locks_of(NVIDIA_DRIVER, packages, history) if not INDEPENDENT.search(lock.name)}
    names.difference_update(locked_with_fabric(packages.installed))
    return any(is_driver_version(packages.version(name)) for name in names)
