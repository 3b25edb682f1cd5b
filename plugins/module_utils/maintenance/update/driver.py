# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The driver's step of an update: install the newest that its settings allow, with the kernel of a prebuilt module.

This is the nvidia-driver unit's own transaction, so the companions move too, and a lifted lock is a follow-up that
outlasts a failure or a kill. The reboot loads the driver.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial, reduce
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.plan import History, Plan, PlanBuilder
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...engine.unit_names import FABRIC_MANAGER, NVIDIA_DRIVER
from ...errors import StepFailed, join_texts
from ...formats.command_output import on_one_line
from ...nvidia.driver import library_version
from ...nvidia.next_boot.check import check_next_boot
from ...nvidia.packages.kernel_lock import PRECOMPILED, is_prebuilt
from ...nvidia.packages.lineage import installed_packager
from ...nvidia.packages.names import NVIDIA
from ...nvidia.packages.repositories import DRIVER_SOURCE, find_driver_source_off
from ...nvidia.packages.waiting_kernel import UPDATE_PRECOMPILED, describe_adding_driver, describe_lagging_kmod
from ...system.maintenance.updates import CONFLICT, NO_MODULE_YET, SITE, UNIT_LOCK, LeftOut, Scope, is_kernel_excluded
from ...system.packages.index import refresh
from ...system.packages.locks import foreign_locks, managed_locks, unlock_command
from ...system.packages.mirror import download_packages, fetch_error
from ...system.packages.model import Packages, Transaction, combined, is_driver_version, version_key
from ...system.packages.overrides import RefreshedHost
from ...system.packages.sources import advise_turning_on
from ...system.packages.upgrade import upgrade_for
from ...units.nvidia_driver.choice import Installation, newest_choice
from ...units.nvidia_driver.companions import probe_companions
from ...units.nvidia_driver.foreign import Foreign
from ...units.nvidia_driver.headers import Kernels, boots_another, plan_headers
from ...units.nvidia_driver.packager import describe_packagers
from ...units.nvidia_driver.packages import InstallImpact, plan_install
from ...units.nvidia_driver.plan import has_nothing_to_do, plan_kernel_lock
from ...units.nvidia_driver.probe import with_installation
from ...units.nvidia_driver.settings import Settings
from ...units.nvidia_driver.site_choice import SiteChoice
from ...units.nvidia_driver.site_pins import read_update_limits
from ...units.nvidia_driver.state import State, target_of
from ...units.nvidia_driver.switch import plan_companions
from ...units.nvidia_driver.target import Target
from ...units.nvidia_driver.unit import UNIT as DRIVER
from .system import probe_all

Planner = Callable[[Settings, State, History], Plan]

KERNEL_IS_LOCKED = "The kernel is locked with the driver's prebuilt module."


class DriverUpdate(NamedTuple):
    """What the driver's step would do. `kernel_advice` is for a kernel that stays locked all the same."""

    is_possible: bool = False
    transaction: Transaction = Transaction()
    downloads: Sequence[tuple[str, ...]] = ()
    left_out: Sequence[LeftOut] = ()
    kernel_advice: str = NO_MODULE_YET
    obstacle: StepFailed | None = None  # why the driver cannot follow, for a scope that requires it
    prebuilt_for: str = ""  # the kernel of the prebuilt module
    pinned: str = ""  # the setting `version`, if it keeps a newer driver back


class NotUpdatable(StepFailed):
    """The driver cannot follow its settings. `omission` is the cause under which it is left out."""

    def __init__(self, omission: str, cause: str, *, fix: str = "") -> None:
        super().__init__(cause, fix=fix)
        self.omission = omission


def _precompiled(packages: Packages, history: History) -> NotUpdatable:
    fix = describe_lagging_kmod(packages, history.ask) or f"To update it, {UPDATE_PRECOMPILED}."
    return NotUpdatable(UNIT_LOCK, "bcd installs no precompiled kmod.", fix=fix)


def _foreign(driver: Foreign) -> NotUpdatable:
    return NotUpdatable(SITE, driver.origin, fix=driver.replacing)


def _not_offered(settings: Settings, target: Target, packages: Packages, turned_off: str) -> NotUpdatable:
    """NVIDIA's repository never has the distribution's builds, but a site's mirror may."""
    versions = {name: package.version for name, package in packages.installed.items()}
    may_be_nvidias = installed_packager(packages.distribution, versions) in ("", NVIDIA)
    is_mirror = settings.repository is not None and settings.repository.url
    if turned_off and (may_be_nvidias or is_mirror):
        return NotUpdatable(
            SITE,
            f"{DRIVER_SOURCE.describe_off(turned_off)}.",
            fix="To update the driver, turn it on for one run. A patch then takes its other updates too.",
        )
    return NotUpdatable(
        UNIT_LOCK,
        f"The repositories no longer offer the host's driver of branch {target.branch} with a module or the "
        "headers for its kernel.",
        fix="To move on, set branch to another number, with allowNewKernel: true, and roll out the change.",
    )


def _omitted(omission: str, obstacle: StepFailed) -> DriverUpdate:
    message = f"The driver is not updated. {on_one_line(obstacle.message)}"
    return DriverUpdate(
        left_out=[LeftOut(cause=omission, packages=[], message=message)],
        kernel_advice=KERNEL_IS_LOCKED,
        obstacle=obstacle,
    )


def forecast_driver(host: Host, records: StateFiles, scope: Scope, *, refreshes: bool = False) -> DriverUpdate:
    """Return what `follow_branch` would do. Raises StepFailed if the scope requires a driver that cannot follow."""
    if NVIDIA_DRIVER not in records.applied():
        return _forecast_unmanaged(host, scope)
    if not records.asked().is_enforced(NVIDIA_DRIVER):
        return _forecast_unmanaged(host, scope)._replace(left_out=_kept_by_dropped_unit(host, records))
    if not scope.follows_driver:
        return DriverUpdate(kernel_advice=f"{KERNEL_IS_LOCKED} Set bcd_patch_update_driver: true.")
    try:
        results = _converge(host if refreshes else RefreshedHost(host), records.in_memory(), scope, _plan_forecast)
    except StepFailed as error:
        if scope.requires_driver:
            raise
        return _omitted(CONFLICT, error)
    update: DriverUpdate = results["forecast"]
    if scope.requires_driver:
        _require_driver(host, update, is_pinned=bool(records.applied()[NVIDIA_DRIVER].get("version")))
    return update


def _forecast_unmanaged(host: Host, scope: Scope) -> DriverUpdate:
    """Only the system's update moves a driver whose unit no input lists."""
    version = library_version(host) or ""
    adding = describe_adding_driver(version)
    if scope.requires_driver and version:
        raise StepFailed(f"bcd does not manage driver {version}.", fix=f"To update it, first {adding}.")
    return DriverUpdate(kernel_advice=f"The kernel is locked with the driver. To update both, {adding}.")


def _kept_by_dropped_unit(host: Host, records: StateFiles) -> list[LeftOut]:
    """Return the package locks that outlast the driver's unit, with the ways to get updates again."""
    packages = probe_all(host)
    locks = managed_locks(packages, History(applied=records.applied()))
    names = tuple(sorted({lock.name for lock in locks}))
    if not any(is_driver_version(packages.version(name)) for name in names):
        return []
    message = (
        f"No input lists {NVIDIA_DRIVER} any more, but bcd's locks on the driver's packages remain. To update the "
        f"driver with patch, {describe_adding_driver(library_version(host) or '')}."
    )
    would_lock_again = FABRIC_MANAGER in records.applied() and records.asked().is_enforced(FABRIC_MANAGER)
    if not would_lock_again:
        message += f" To let system updates move it, run `{unlock_command(packages, names)}`."
    return [LeftOut(cause=UNIT_LOCK, packages=[], message=message)]


def _require_driver(host: Host, update: DriverUpdate, *, is_pinned: bool) -> None:
    """Also refuse a prebuilt module if a newer kernel would still boot next without one."""
    if update.obstacle:
        raise update.obstacle
    if not update.prebuilt_for:
        return
    boot = check_next_boot(host)
    if "ModuleMissing" in boot.problems and version_key(boot.release or "") > version_key(update.prebuilt_for):
        wait = "Run this again once the repositories have that module. If the branch has ended, roll out a newer one."
        raise StepFailed(
            f"No driver that the settings allow has a prebuilt module for kernel {boot.release}, which boots next.",
            fix="Roll out a newer version or branch." if is_pinned else wait,
        )


def download_driver(host: Host, update: DriverUpdate) -> None:
    if not probe_all(host).journal:  # apt does nothing until dpkg has been repaired
        for command in update.downloads:
            download_packages(host, command, "the driver")


def follow_branch(host: Host, records: StateFiles, scope: Scope) -> None:
    """Update the driver from the index as it is. Raises StepFailed."""
    _converge(_with_downloads(host), records, scope, _plan)


def _with_downloads(host: Host) -> Host:
    """Return the host on which a transaction neither refreshes the index nor deletes the system's downloads."""
    return RefreshedHost(host, *upgrade_for(probe_all(host).manager).keep_cache)


def _converge(host: Host, records: StateFiles, scope: Scope, plan: Planner) -> Mapping[str, Any]:
    """Run the applied unit with another planner, and return its results. Raises StepFailed."""
    unit = DRIVER._replace(guard=None, recorded=False, probe=partial(_probe, scope), plan=plan)
    outcome = converge(Goal(unit, records.applied()[NVIDIA_DRIVER]), host, records)
    if outcome.failure:
        raise fetch_error(outcome.failure.message)
    if not outcome.extra_results:  # the probe waits
        raise StepFailed(join_texts(*(wait.message for wait in outcome.pending)))
    return outcome.extra_results


def _probe(scope: Scope, host: Host, settings: Settings, history: History) -> State:
    observed: State = DRIVER.probe(host, settings, history)
    if has_nothing_to_do(observed):
        return observed
    observed = observed._replace(companions=probe_companions(host), usage=None)
    observed = with_installation(host, observed, installed=False, history=history)
    if observed.installation:  # the unit reads this only if `repository` is set
        turned_off = find_driver_source_off(host, observed.installation.packages, history)
        observed = observed._replace(source=observed.source._replace(turned_off=turned_off))
    if observed.installation and not settings.version:
        observed = observed._replace(site=read_update_limits(host, observed.installation.packages, history))
    if observed.kernels is None:
        return observed
    return observed._replace(kernels=_kernels_in_scope(host, observed.kernels, scope))


def _kernels_in_scope(host: Host, kernels: Kernels, scope: Scope) -> Kernels:
    """An excluded kernel needs the driver only if it boots all the same."""
    has_debs = kernels.packages.manager == "apt"
    excluded = [it.release for it in kernels.newer if is_kernel_excluded(it.release, scope.exclude, has_debs=has_debs)]
    unused = [release for release in excluded if boots_another(host, release)]
    kernels = kernels._replace(newer=tuple(kernel for kernel in kernels.newer if kernel.release not in unused))
    if not scope.updates_system:
        return kernels
    # The system's update brings the next kernel, which may supersede one whose headers are no longer offered.
    is_required = kernels.is_required and all(kernel.has_headers for kernel in kernels.newer)
    return kernels._replace(is_required=is_required, may_add_kernel=False)


def _plan_forecast(settings: Settings, observed: State, history: History) -> Plan:
    """Plan only the refresh of an outdated index."""
    builder = PlanBuilder()
    if not (observed.installation and refresh(builder, observed.installation.packages, history)):
        builder.add_result("forecast", _forecast(settings, observed, history))
    return builder.plan()


def _forecast(settings: Settings, observed: State, history: History) -> DriverUpdate:
    if observed.installation is None:
        return DriverUpdate()
    if observed.foreign and observed.foreign.is_repackaged:
        return DriverUpdate(obstacle=_foreign(observed.foreign))  # the system's update moves it
    packages = observed.installation.packages
    driver = [name for name in packages.installed if is_driver_version(packages.version(name))]
    if any(map(PRECOMPILED.fullmatch, driver)) and not any(packages.installed[name].held for name in driver):
        return DriverUpdate(obstacle=_precompiled(packages, history))  # the system's update moves it
    try:
        plan = _plan(settings, observed._replace(kernel_lock=None), history)
    except NotUpdatable as error:
        return _omitted(error.omission, error)
    if failures := [step.text for step in plan.steps if step.kind == "fail"]:
        is_locked = foreign_locks(packages, history, dict.fromkeys(driver, ""))
        return _omitted(SITE if is_locked else CONFLICT, StepFailed(failures[0]))
    return _possible_update(plan, settings, observed, history)


def _possible_update(plan: Plan, settings: Settings, observed: State, history: History) -> DriverUpdate:
    """Return the update that the plan makes, with a newer driver that the settings or the site keep back."""
    newer = _newer_than_allowed(settings, observed, history)
    kept = _kept_by_version(settings.version, newer) if settings.version else _kept_by_site(observed.site, newer)
    return DriverUpdate(
        is_possible=True,
        transaction=reduce(combined, (step.transaction for step in plan.steps if step.transaction), Transaction()),
        downloads=[step.download for step in plan.steps if step.download],
        prebuilt_for=plan.extra_results["prebuilt_for"],
        left_out=[kept] if newer else (),
        pinned=settings.version if newer else "",
    )


def _newer_than_allowed(settings: Settings, observed: State, history: History) -> str:
    """Return the driver that an update would install without `version` and the site's limits, or "" for the same."""
    if not ((settings.version or observed.site.origins) and observed.installation):
        return ""
    target, _notes = target_of(settings, observed)
    target = target._replace(is_update=True, allow_new_kernel=True)
    allowed = settings.version
    if not allowed:
        limited = newest_choice(target, observed.installation, history)
        allowed = limited.version if limited else observed.library or "0"
    choice = newest_choice(target._replace(version="", site=SiteChoice()), observed.installation, history)
    return choice.version if choice and version_key(choice.version) > version_key(allowed) else ""


def _kept_by_site(site: SiteChoice, newer: str) -> LeftOut:
    return LeftOut(cause=SITE, packages=[], message=f"Driver {newer} is kept back. {site.describe_obstacle()}")


def _kept_by_version(version: str, newer: str) -> LeftOut:
    message = (
        f"Driver {newer} is kept back by version: {version}. To get it, set branch: auto instead of version on "
        f"{NVIDIA_DRIVER}, and run converge and patch."
    )
    return LeftOut(cause=UNIT_LOCK, packages=[], message=message)


def _plan(settings: Settings, observed: State, history: History) -> Plan:
    history = history._replace(checks_space=False)  # the whole update is checked
    builder = PlanBuilder()
    builder.wait("RebootRequired", "The reboot loads the driver.")  # which keeps the unit's follow-ups until then
    builder.add_result("prebuilt_for", "")
    advise_turning_on(builder, DRIVER_SOURCE, observed.source.turned_off)
    if observed.installation is None:
        return builder.plan()
    locks_kernel = observed.kernel_lock and plan_kernel_lock(builder, settings, observed.kernel_lock, history)
    must_restore_locks = builder.has_failed(history)
    if not must_restore_locks and (locks_kernel or refresh(builder, observed.installation.packages, history)):
        return builder.plan()

    target, _notes = target_of(settings, observed)
    if observed.auto and not target.branch:
        raise NotUpdatable(UNIT_LOCK, observed.auto.reason)
    target = target._replace(is_update=True, allow_new_kernel=True)
    installation = observed.installation._replace(companions=observed.companions)
    _require_updatable(target, installation, observed.other_packager, history)
    choice = newest_choice(target, installation, history)
    if is_prebuilt(installation.packages.installed):
        builder.add_result("prebuilt_for", (choice and choice.new_kernel) or installation.release)
    if choice:
        plan_companions(builder, target, observed, history)
        plan_install(builder, target, installation, history, lambda _version, _is_new_kernel: InstallImpact(()))
    elif not (settings.version or must_restore_locks or _is_ruled_out_by_site(target, installation, history)):
        raise _not_offered(settings, target, installation.packages, observed.source.turned_off)
    if observed.kernels and not builder.plan().steps:
        plan_headers(builder, observed.kernels, history)
    return builder.plan()


def _is_ruled_out_by_site(target: Target, installation: Installation, history: History) -> bool:
    return bool(target.site.origins and newest_choice(target._replace(site=SiteChoice()), installation, history))


def _require_updatable(target: Target, installation: Installation, other_packager: str, history: History) -> None:
    if installation.foreign:
        raise _foreign(installation.foreign)
    if any(map(PRECOMPILED.fullmatch, installation.packages.installed)):
        raise _precompiled(installation.packages, history)
    flavour = installation.on_disk.flavour if installation.on_disk else target.flavour
    if other_packager or (installation.library and not target.accepts(installation.library, flavour)):
        driver = f"{target.description}{describe_packagers(target.packagers)}"
        raise NotUpdatable(UNIT_LOCK, f"The change to driver {driver} still waits.", fix="Roll it out first.")
