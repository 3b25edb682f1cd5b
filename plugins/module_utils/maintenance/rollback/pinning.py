# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Remove the package locks and the pin that a failed rollout or its rollback has added to the driver."""

from __future__ import annotations

from functools import partial
from typing import Any

from ...engine.host import Host
from ...engine.outcome import Outcome
from ...engine.plan import History, Plan, PlanBuilder, Unit
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...engine.unit_names import NVIDIA_DRIVER
from ...nvidia.driver import OPEN, Loaded
from ...nvidia.packages.kernel_lock import read_packages
from ...nvidia.packages.names import PIN, driver_sets
from ...system.distribution import distribution
from ...system.maintenance.rollout_record import Pinning
from ...system.packages.locks import existing_locks, record_locks
from ...system.packages.model import Packages, is_driver_version
from ...units.nvidia_driver.packages import INDEPENDENT
from ...units.nvidia_driver.pinning import is_exact_pin, plan_pin
from ...units.nvidia_driver.plan import plan_kernel_lock
from ...units.nvidia_driver.settings import Settings
from ...units.nvidia_driver.target import branch_of
from ...units.nvidia_driver.unlocking import unlock_driver, unlock_with_fabric


def read_pinning(host: Host, version: str) -> Pinning | None:
    """Return what keeps the driver in place now, or None if bcd cannot manage the host's packages."""
    if not distribution(host).is_known:
        return None
    packages = read_packages(host)
    names = [lock.name for lock in existing_locks(packages)]
    is_locked = any(is_driver_version(packages.version(name)) for name in names if not INDEPENDENT.search(name))
    return Pinning(version, is_locked, _installed_pin(packages), names)


def restore_pinning(
    before: Pinning | None, settings: Settings, driver: Loaded, host: Host, records: StateFiles
) -> Outcome:
    """Keep only what the host had `before`, if that is known, and what the settings ask for."""
    plan = partial(_plan, before, driver)
    unit = Unit(NVIDIA_DRIVER, (), lambda _wire: settings, _probe, plan, lambda *_: Plan(), recorded=False)
    return converge(Goal(unit, {}), host, records.in_memory())


def _probe(host: Host, _settings: Any, _history: History) -> Packages:
    return read_packages(host)


def _installed_pin(packages: Packages) -> str:
    return next((name for name in packages.installed if name.startswith(PIN)), "")


def _plan(before: Pinning | None, driver: Loaded, settings: Settings, packages: Packages, history: History) -> Plan:
    builder = PlanBuilder()
    record_locks(builder, packages, history)
    if plan_pin(builder, packages, history, _wanted_pin(before, driver, packages)).planned:
        return builder.plan()
    if settings.hold is False and unlock_with_fabric(builder, packages, history):
        return builder.plan()
    kept = _kept_locks(before, driver, packages)
    if settings.hold:
        kept = [name for name in packages.installed if not _is_sites_pin(name, before)]
    if not unlock_driver(builder, packages, history, kept):
        plan_kernel_lock(builder, settings, packages, history)
    return builder.plan()


def _is_sites_pin(name: str, before: Pinning | None) -> bool:
    """A rollback reinstalls it with a lock, which would make it bcd's."""
    return before is not None and name == before.package and is_exact_pin(name) and name not in before.locks


def _wanted_pin(before: Pinning | None, driver: Loaded, packages: Packages) -> str:
    pin = _installed_pin(packages)
    if before and before.driver == driver.version:
        is_released = before.package in before.locks and pin == PIN + branch_of(driver.version)  # by the retry
        return pin if is_released else before.package
    if pin and packages.installed[pin].held:  # as a rollback leaves it; any other may be the site's
        return PIN + branch_of(driver.version)
    return pin


def _kept_locks(before: Pinning | None, driver: Loaded, packages: Packages) -> list[str]:
    """Return the earlier locks. Another driver keeps all if the host had any, or needs them to stay on its branch."""
    if before and before.driver == driver.version:
        return before.locks
    sets = driver_sets(packages.distribution, branch_of(driver.version), driver.flavour == OPEN, "", False)
    if (before and before.is_locked) or any(package_set.hold for package_set in sets):
        return list(packages.installed)
    return []
