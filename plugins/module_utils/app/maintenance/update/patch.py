# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The update of the playbook patch: old kernels go, the driver follows its branch, and then the system is updated."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import ExitStack
from typing import Any, NamedTuple

from ....engine.host import Host
from ....engine.state_files import StateFiles
from ....system.maintenance.updates import KERNEL_LOCK, SITE, Change, LeftOut, Updates
from ....system.packages.backends import backend_for
from ....system.packages.duplicates import require_finished_dnf
from ....system.packages.model import Package, Packages, Transaction, combined
from ....system.packages.overrides import RefreshedHost, private_folder, private_index
from ....system.packages.probe import query_database
from ....system.packages.upgrade import Upgrade, upgrade_for
from ....system.packages.upgrade_resolver import Resolver, resolver_for
from . import system as system_update
from .driver import DriverUpdate, download_driver, follow_branch, forecast_driver
from .exclusions import excluded_names, is_excluded, resolve_without
from .guards import require_package_manager, require_safe_update
from .old_kernels import OldKernels, find_old_kernels, remove_old_kernels
from .reading import read_updates
from .source_keys import renewed_keys

DRIVER_IS_OFF = "The kernel is locked with the driver's prebuilt module. Set bcd_reboot_update_driver=true."


class Scope(NamedTuple):
    """What a patch may change."""

    exclude: Sequence[str] = ()  # shell patterns of packages
    follows_driver: bool = True


class _Forecast(NamedTuple):
    """The three steps of a patch, and the `updates` of the last two."""

    old_kernels: OldKernels
    driver: DriverUpdate
    upgrade: Upgrade
    updates: Updates


def read_patch(host: Host, records: StateFiles, scope: Scope, *, refreshes: bool, is_preview: bool) -> Updates:
    """Return what `install_patch` would do. Outside a preview, a refresh also downloads that. Raises StepFailed."""
    require_package_manager(host)
    observed = system_update.probe_all(host)
    prepares = refreshes and not is_preview
    with private_folder(host) as folder, ExitStack() as stack:
        problems = stack.enter_context(renewed_keys(host)) if prepares else []
        if refreshes and is_preview:
            host = RefreshedHost(host, *private_index(host, observed.manager, folder))
        if refreshes:
            system_update.refresh_index(host, upgrade_for(observed.manager))
        forecast = _forecast(host, records, scope, folder)
        if prepares and forecast.updates["changes"]:
            download_driver(host, forecast.driver)
            system_update.download_updates(host, observed, forecast.upgrade)
    forecast.updates["warnings"] += problems
    _add_removals(forecast.updates, forecast.old_kernels.packages)
    _add_repairs(forecast.updates, observed)
    return forecast.updates


def install_patch(host: Host, records: StateFiles, scope: Scope) -> dict[str, Any]:
    """Return `changed`, a sentence on the `update`, and the `updates`. Raises StepFailed."""
    require_package_manager(host)
    before = system_update.take_snapshot(host)
    manager = before.packages.manager
    with private_folder(host) as folder:
        forecast = _forecast(host, records, scope, folder)
        old = forecast.old_kernels
        remove_old_kernels(host, manager, old.packages)
        host = RefreshedHost(host, *old.options)
        if forecast.driver.is_possible:  # first, because the old driver may not build for the new kernel
            follow_branch(host, records)
        warnings = system_update.install_updates(host, forecast.upgrade)
        remaining = _forecast(host, records, scope, folder).updates
    updates = system_update.updates_since(host, before, remaining, warnings)

    backend = backend_for(manager)
    builds = backend.parse(query_database(host, backend.question(("*",))))
    _add_removals(updates, [package for package in old.packages if package not in builds])
    _add_repairs(updates, before.packages)
    if stuck := [f"{package.name} {package.version}" for package in old.packages if package in builds]:
        updates["warnings"].append(f"Cannot remove {', '.join(stuck)}. Remove them manually to free /boot.")
    return system_update.result_of(host, before, updates)


def _forecast(host: Host, records: StateFiles, scope: Scope, folder: str) -> _Forecast:
    """Resolve the patch without the exclusions, and then with them. The difference is the site's omission."""
    observed = system_update.probe_all(host)
    require_finished_dnf(host, observed)
    upgrade = upgrade_for(observed.manager)
    resolver = resolver_for(host, observed, upgrade)
    driver = forecast_driver(host, records) if scope.follows_driver else DriverUpdate(kernel_advice=DRIVER_IS_OFF)
    resolution = unrestricted = resolver.resolve()
    offered = combined(driver.transaction, unrestricted.transaction)
    if scope.exclude:
        names = excluded_names(observed, offered, scope.exclude)
        upgrade, resolution = resolve_without(resolver, sorted({*scope.exclude, *names}), folder)
        if names & driver.transaction.names:
            driver = DriverUpdate()
    whole = combined(driver.transaction, resolution.transaction)
    require_safe_update(host, observed, resolution._replace(transaction=whole))

    updates = read_updates(resolver, unrestricted, whole)
    for group in updates["left_out"]:
        if group["cause"] == KERNEL_LOCK:
            group["message"] = driver.kernel_advice
    left_out = _without(updates["left_out"], driver.transaction.names)
    if scope.exclude:
        left_out = _with_exclusions(left_out, resolver, offered, whole, scope.exclude)
    updates["left_out"] = [*left_out, *driver.left_out]
    return _Forecast(find_old_kernels(host, observed, whole, scope.exclude), driver, upgrade, updates)


def _with_exclusions(
    left_out: list[LeftOut], resolver: Resolver, offered: Transaction, actual: Transaction, patterns: Sequence[str]
) -> list[LeftOut]:
    """Add the excluded updates. The site does not want them, so any other obstacle does not matter."""
    names = {package.name for package in offered.incoming} - actual.names
    for group in left_out:
        names.update(name for name in group["packages"] if is_excluded(Package(name, ""), patterns))
        if group["cause"] == KERNEL_LOCK:
            names |= excluded_names(resolver.observed, resolver.without_locks(), patterns) & set(group["packages"])
    if not names:
        return left_out
    excluded = LeftOut(cause=SITE, packages=sorted(names), message="Kept back by bcd_patch_exclude.")
    return [*_without(left_out, names), excluded]


def _without(left_out: list[LeftOut], names: set[str]) -> list[LeftOut]:
    for group in left_out:
        group["packages"] = [name for name in group["packages"] if name not in names]
    return [group for group in left_out if group["packages"]]


def _add_repairs(updates: Updates, before: Packages) -> None:
    """Add the packages that dpkg has only to configure, such as a kernel that met a full /boot."""
    listed = {change["name"] for change in updates["changes"]}
    broken = [it for it in before.installed.values() if not it.whole and it.name not in listed]
    updates["changes"] += [Change(name=it.name, old=it.version, new=it.version) for it in broken]


def _add_removals(updates: Updates, packages: Sequence[Package]) -> None:
    removals = [Change(name=package.name, old=package.version, new="") for package in packages]
    updates["changes"] += [removal for removal in removals if removal not in updates["changes"]]
