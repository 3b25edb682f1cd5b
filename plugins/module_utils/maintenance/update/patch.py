# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read and install an update: old kernels go, the driver follows its settings, and then the system is updated."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.state_files import StateFiles
from ...engine.unit_names import NVIDIA_DRIVER
from ...engine.writer_kinds import SPEC, TASKS
from ...errors import StepFailed
from ...nvidia.packages.kernel_lock import is_prebuilt
from ...system.maintenance.early_kernel import FILE as EARLY_KERNEL
from ...system.maintenance.updates import KERNEL_LOCK, SITE, Change, LeftOut, Scope, Updates
from ...system.packages.backends import backend_for
from ...system.packages.inventory import installed_by_architecture
from ...system.packages.kernels import OldKernels, keep_all_kernels, remove_old_kernels
from ...system.packages.model import Package, Packages, Transaction, combined
from ...system.packages.overrides import RefreshedHost, private_folder, private_index
from ...system.packages.probe import query_database
from ...system.packages.space import Need, require_space, require_space_again
from ...system.packages.upgrade import Upgrade, require_finished_dnf, upgrade_for
from ...system.packages.upgrade_resolver import Resolver, resolver_for
from ...units.nvidia_driver.settings import AUTO
from ..early_build.order import causes_of_build, find_order
from . import early_kernel, reading, system
from .boot_space import initramfs_size, require_boot_space
from .branch import explain_driver, keep_branch
from .driver import DriverUpdate, download_driver, follow_branch, forecast_driver
from .exclusions import (
    excluded_names,
    find_old_kernels,
    is_excluded,
    kernel_to_boot,
    resolve_without,
    warn_of_unmatched,
)
from .guards import require_package_manager, require_safe_update
from .rollback_advice import advise_after_failed_build, kernels_set_aside
from .source_keys import renewed_keys


class _Forecast(NamedTuple):
    """The three steps of an update, and the `transaction` and `updates` of the last two."""

    old_kernels: OldKernels
    driver: DriverUpdate
    upgrade: Upgrade
    transaction: Transaction
    updates: Updates


def read_updates(
    host: Host, records: StateFiles, scope: Scope, *, refreshes: bool, downloads: bool, is_preview: bool
) -> Updates:
    """Return what `install_updates` would do. A preview refreshes a private index. Raises StepFailed."""
    if scope.updates_system:
        require_package_manager(host)
    observed = system.probe_all(host)
    with private_folder(host) as folder, ExitStack() as stack:
        problems = stack.enter_context(renewed_keys(host)) if refreshes and not is_preview else []
        if refreshes and is_preview:
            host = RefreshedHost(host, *private_index(host, observed.manager, folder))
        if refreshes and scope.updates_system:  # which needs every source, whereas the driver needs only its own
            system.refresh_index(host, upgrade_for(observed.manager))
        forecast = _forecast(host, records, scope, folder, refreshes_driver=refreshes and not scope.updates_system)
        transaction = forecast.transaction
        if refreshes:
            outgoing = forecast.old_kernels.packages if scope.updates_system else transaction.removed_builds
            require_boot_space(host, observed, transaction.installed, outgoing)
        if early := _early_installation(host, observed, scope, forecast):
            forecast.updates["early_kernel"] = early.release
        if order := find_order(host, transaction, removed_first=forecast.old_kernels.packages):
            forecast.updates["early_build"] = order
        need = _require_space(host, observed, forecast) if refreshes or downloads else Need()
        if downloads and forecast.updates["changes"]:
            download_driver(host, forecast.driver)
            if scope.updates_system:
                system.download_updates(host, observed, forecast.upgrade)
            if need.folders:
                require_space_again(host.ask, need)
                forecast.updates["space"] = need._asdict()
    forecast.updates["warnings"] += problems
    if forecast.driver.pinned and records.asked().writer_of(NVIDIA_DRIVER, "version") not in (SPEC, *TASKS):
        forecast.updates["inventory_version"] = forecast.driver.pinned
    versions = forecast.updates["versions"]
    versions["kernel"] = kernel_to_boot(host, observed, versions["kernel"], scope.exclude, transaction.incoming)
    _add_removals(forecast.updates, forecast.old_kernels.packages)
    _add_repairs(forecast.updates, installed_by_architecture(host, observed))
    return forecast.updates


def _require_space(host: Host, observed: Packages, forecast: _Forecast, *, is_downloaded: bool = False) -> Need:
    return require_space(
        host.ask,
        observed.manager,
        forecast.transaction,
        removed_first=forecast.old_kernels.packages,
        initramfs=initramfs_size(host, observed, forecast.transaction.incoming),
        builds_driver=bool(causes_of_build(host, forecast.transaction)),
        is_downloaded=is_downloaded,
        may_exclude=True,
    )


def _early_installation(
    host: Host, observed: Packages, scope: Scope, forecast: _Forecast
) -> early_kernel.Installation | None:
    if not scope.updates_system:
        return None
    return early_kernel.find_installation(host, observed, forecast.transaction, forecast.updates["versions"])


def install_kernel(host: Host, records: StateFiles, scope: Scope) -> None:
    """Do the part of `install_updates` that disturbs nothing: remove the old kernels, and install the new one.

    Raises StepFailed.
    """
    observed = system.probe_all(host)
    with private_folder(host) as folder:
        forecast = _forecast(host, records, scope, folder)
    if installation := _early_installation(host, observed, scope, forecast):
        _require_space(host, observed, forecast, is_downloaded=True)
        old = forecast.old_kernels.packages
        remove_old_kernels(host, observed.manager, old)
        left = _installed_builds(host, observed.manager)
        early_kernel.install(host, installation, _removals([package for package in old if package not in left]))


def install_updates(host: Host, records: StateFiles, scope: Scope, begun: Sequence[Change] = ()) -> dict[str, Any]:
    """Return `changed`, a sentence on the `update`, and the `updates`. Raises StepFailed.

    They include the early kernel, and those of the `begun` changes that a failed try has made.
    """
    if scope.updates_system:
        require_package_manager(host)
    before = system.take_snapshot(host)
    manager = before.packages.manager
    with private_folder(host) as folder:
        forecast = _forecast(host, records, scope, folder)
        _require_space(host, before.packages, forecast, is_downloaded=True)
        old = forecast.old_kernels
        if early := EARLY_KERNEL.read(host):  # from here on, that kernel is part of the update
            records.remove(EARLY_KERNEL)
        remove_old_kernels(host, manager, old.packages)
        host = RefreshedHost(host, *old.options)
        warnings = _install(host, records, scope, forecast)
        remaining = _forecast(host, records, scope._replace(requires_driver=False), folder).updates
    updates = system.updates_since(host, before, remaining, warnings)
    updates["versions"]["kernel"] = kernel_to_boot(host, before.packages, updates["versions"]["kernel"], scope.exclude)

    builds = _installed_builds(host, manager)
    _add_removals(updates, [package for package in old.packages if package not in builds])
    _add_repairs(updates, before.by_architecture)
    if stuck := [f"{package.name} {package.version}" for package in old.packages if package in builds]:
        updates["warnings"].append(f"Cannot remove {', '.join(stuck)}. Remove them manually to free /boot.")
    earlier = early.changes if early else _made_before(begun, before.by_architecture, updates["changes"])
    if not earlier:
        return system.result_of(host, before, updates)
    updates["changes"] = sorted([*earlier, *updates["changes"]], key=lambda it: (not it["new"], it["name"]))
    return {**system.result_of(host, before, updates), "changed": True}


def _made_before(begun: Sequence[Change], installed: Mapping[str, Package], later: Sequence[Change]) -> list[Change]:
    versions = {name: package.version for name, package in installed.items()}
    listed = {change["name"] for change in later}
    return [it for it in begun if it["name"] not in listed and versions.get(it["name"], "") == it["new"]]


def _installed_builds(host: Host, manager: str) -> list[Package]:
    backend = backend_for(manager)
    return backend.parse(query_database(host, backend.question(("*",))))


def _install(host: Host, records: StateFiles, scope: Scope, forecast: _Forecast) -> list[str]:
    """Return the warnings of the packages' scripts."""
    try:
        if forecast.driver.is_possible:  # first, because the old driver may not build for the new kernel
            follow_branch(host, records, scope)
        return system.upgrade_system(host, forecast.upgrade) if scope.updates_system else []
    except StepFailed as error:
        if advice := advise_after_failed_build(host):
            raise StepFailed(error.cause, fix=advice) from None
        raise


def _forecast(host: Host, records: StateFiles, scope: Scope, folder: str, refreshes_driver: bool = False) -> _Forecast:
    """Resolve the update without the exclusions, and then with them. The difference is the site's omission."""
    observed = system.probe_all(host)
    upgrade = upgrade_for(observed.manager)
    resolver = resolver_for(host, observed, upgrade)
    if scope.updates_system:
        require_finished_dnf(host, observed)
    offered_driver = forecast_driver(host, records, scope, refreshes=refreshes_driver)
    if not scope.updates_system:
        names = excluded_names(observed, offered_driver.transaction, scope.exclude)
        driver = _unless_excluded(offered_driver, names)
        updates = reading.predict_updates(host, observed, driver.transaction)
        updates["left_out"] = [_excluded(names)] if names else [it for it in driver.left_out if it["cause"] == SITE]
        updates["warnings"] += warn_of_unmatched(resolver, offered_driver.transaction, scope.exclude)
        return _Forecast(OldKernels(), driver, upgrade, driver.transaction, updates)

    unrestricted = resolver.resolve()
    on_branch = keep_branch(resolver, unrestricted, folder, is_declared=_names_branch(records))
    upgrade = on_branch.upgrade
    resolution = on_branch.resolution
    offered = combined(offered_driver.transaction, resolution.transaction)
    names = excluded_names(observed, offered, scope.exclude)
    if scope.exclude:
        upgrade, resolution = resolve_without(resolver, sorted({*scope.exclude, *names}), folder, on_branch.barred)
    driver = _unless_excluded(offered_driver, names)
    whole = combined(driver.transaction, resolution.transaction)
    require_safe_update(host, observed, resolution._replace(transaction=whole))

    updates = reading.read_updates(resolver, unrestricted, whole)
    for group in updates["left_out"]:
        if group["cause"] == KERNEL_LOCK and is_prebuilt(observed.installed):  # else the site asked for the lock
            group["message"] = driver.kernel_advice
    left_out = [*_without(updates["left_out"], driver.transaction.names), *on_branch.left_out]
    if scope.exclude:
        left_out = _with_exclusions(left_out, resolver, offered, whole, scope.exclude)
    of_driver = explain_driver(resolver, updates["versions"]["driver"], driver.left_out, omits=bool(left_out))
    updates["left_out"] = [*left_out, *of_driver, *kernels_set_aside(host, updates["versions"]["kernel"])]
    updates["warnings"] += warn_of_unmatched(resolver, offered, scope.exclude)
    if host.exists(EARLY_KERNEL.path):  # beside that kernel, one more would count as old than the preview has named
        old_kernels = keep_all_kernels(observed.manager)
    else:
        old_kernels = find_old_kernels(host, observed, whole, scope.exclude)
    return _Forecast(old_kernels, driver, upgrade, whole, updates)


def _names_branch(records: StateFiles) -> bool:
    settings = records.applied().get(NVIDIA_DRIVER)
    if settings is None or not records.asked().is_enforced(NVIDIA_DRIVER):
        return False
    return bool(settings.get("branch") != AUTO)


def _unless_excluded(driver: DriverUpdate, excluded: set[str]) -> DriverUpdate:
    """The driver's transaction obeys no exclusion, so it stays back whole if one of its packages has to."""
    return DriverUpdate() if excluded & driver.transaction.names else driver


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
    return [*_without(left_out, names), _excluded(names)]


def _excluded(names: set[str]) -> LeftOut:
    return LeftOut(cause=SITE, packages=sorted(names), message="Kept back by bcd_patch_exclude.")


def _without(left_out: list[LeftOut], names: set[str]) -> list[LeftOut]:
    for group in left_out:
        group["packages"] = [name for name in group["packages"] if name not in names]
    return [group for group in left_out if group["packages"]]


def _add_repairs(updates: Updates, before: Mapping[str, Package]) -> None:
    """Add the packages that dpkg has only to configure, such as a kernel that met a full /boot."""
    listed = {change["name"] for change in updates["changes"]}
    broken = [it for it in before.values() if not it.whole and it.name not in listed]
    updates["changes"] += [Change(name=it.name, old=it.version, new=it.version) for it in broken]


def _add_removals(updates: Updates, packages: Sequence[Package]) -> None:
    updates["changes"] += [removal for removal in _removals(packages) if removal not in updates["changes"]]


def _removals(packages: Sequence[Package]) -> list[Change]:
    return [Change(name=package.name, old=package.version, new="") for package in packages]
