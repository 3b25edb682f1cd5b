# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the NVIDIA driver's packages, its kernel modules and its device nodes.

The full version counts, not only the branch: the loaded module, its file for the running kernel, the library and the
packages must all have the same one.
"""

from __future__ import annotations

from ...engine.plan import History, Plan, PlanBuilder
from ...engine.step import Step
from ...engine.unit_names import FABRIC_MANAGER, NVIDIA_DRIVER
from ...nvidia.console_cards import compute_gpus, describe_skipped_console
from ...nvidia.driver import Loaded
from ...nvidia.packages.kernel_lock import is_prebuilt, kernel_setting, settle_kernel_lock, unlocked_selectors
from ...nvidia.packages.retired_branch import report_retirement
from ...nvidia.packages.waiting_kernel import report_kernel_lock, report_missing_metapackage, report_remaining_lock
from ...system.kernel import initramfs
from ...system.packages.index import STAMP
from ...system.packages.locks import record_locks
from ...system.packages.model import Packages
from .archive_pin import plan_pinned_source
from .auto import plan_no_branch, with_branch
from .companions import restore_enablement
from .components import plan_components
from .foreign import describe_ignored, unmet_settings
from .headers import FIRST_INSTALL, plan_headers
from .lxc_guest import plan_guest
from .needrestart import plan_needrestart, plan_needrestart_removal
from .packager_pin import plan_packager_pin
from .packages import unlock_headers
from .persistence import plan_persistence, plan_persistence_removal
from .pinning import release_pin
from .reload import finish_interrupted_reload
from .settings import Settings
from .site_choice import SiteChoice
from .state import State, is_installed, target_of
from .switch import (
    plan_after_predicted_install,
    plan_companions,
    plan_driver,
    restore_modules_and_services,
    unable_to_start,
    wait_if_blocked,
    with_way_back,
)
from .target import INSTALL_FOLLOW_UP, ModuleFile, Target, host_gpus
from .unlocking import release_holds, release_stale_locks, report_earlier_locks, report_remaining_locks, unlock_driver
from .upkeep import (
    BLACKLIST,
    DRIVER_GROUP,
    NODES_GROUP,
    UVM,
    plan_blacklist,
    plan_device_nodes,
    plan_initramfs_rebuild,
)


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Plan the packages, then the loaded driver, then its device nodes and services."""
    if observed.is_lxc_guest and observed.installation:
        planned = plan_guest(settings, observed, observed.installation, history)
        return with_branch(planned, observed.auto, None, history) if observed.auto else planned
    planned = _plan(settings, observed, history)
    planned = planned._replace(pending=tuple(with_way_back(wait, settings, observed) for wait in planned.pending))
    if observed.foreign:
        planned = planned._replace(
            warnings=(*describe_ignored(observed.foreign, settings), *planned.warnings),
            pending=(*planned.pending, *unmet_settings(observed.foreign, settings)),
        )
    if observed.auto:
        packages = observed.installation.packages if observed.installation else None
        planned = with_branch(planned, observed.auto, packages, history)
    if observed.site.replaced:
        planned = _with_replacement_warning(planned, SiteChoice(observed.site.replaced))
    if observed.library is None and observed.loaded is None:
        planned = planned._replace(steps=_with_late_blacklist(tuple(map(_as_first_install, planned.steps))))
    if observed.usage is None:  # it is read only if the loaded driver has to go
        return planned
    return planned._replace(steps=tuple(step._replace(changes_driver=True) for step in planned.steps))


def _with_replacement_warning(planned: Plan, replaced: SiteChoice) -> Plan:
    """Put the warning on the step that moves the pin or the stream, which the next probe no longer finds."""
    warning = f"{NVIDIA_DRIVER}: The driver that the settings name replaces {replaced.origins}. branch: auto keeps it."
    first = next((step for step in planned.steps if INSTALL_FOLLOW_UP in step.schedules), None)
    steps = (
        step._replace(warning=f"{warning} {step.warning}".strip()) if step is first else step for step in planned.steps
    )
    return planned._replace(steps=tuple(steps))


def _as_first_install(step: Step) -> Step:
    if INSTALL_FOLLOW_UP in step.schedules:
        return step._replace(schedules=(*step.schedules, FIRST_INSTALL))
    return step


def _with_late_blacklist(steps: tuple[Step, ...]) -> tuple[Step, ...]:
    """Blacklist nouveau only once a fresh index offers a first driver. Otherwise the host would have neither."""
    blacklist = [step for step in steps if step.path == BLACKLIST]
    others = [step for step in steps if step.path != BLACKLIST]
    if any(step.kind == "fail" and not step.group for step in others):
        return tuple(others)
    for number, step in enumerate(others, 1):
        if step.path == STAMP:  # the barrier that ends a refresh
            return (*others[:number], *blacklist, *others[number:])
    return steps


def _plan_after_predicted_install(settings: Settings, observed: State, history: History) -> Plan:
    builder = PlanBuilder()
    plan_packager_pin(builder, observed.packager_pin)
    if observed.kernel_lock:
        plan_kernel_lock(builder, settings, observed.kernel_lock, history)
        _report_unlocked_kernel(builder, settings, observed.kernel_lock, history)
    if observed.kernels:
        plan_headers(builder, observed.kernels, history)
    rest = plan_after_predicted_install(settings, observed, history)
    return rest._replace(steps=(*builder.plan().steps, *rest.steps))


def _plan(settings: Settings, observed: State, history: History) -> Plan:
    builder = PlanBuilder()
    if observed.known_after:
        return _plan_after_predicted_install(settings, observed, history)
    plan_lock_upkeep(builder, observed, history)
    plan_packager_pin(builder, observed.packager_pin)
    source = plan_pinned_source(builder, observed.source, observed.pin, history)
    if history.is_image and not observed.image_kernel:
        builder.defer("Install the driver")
        builder.warn("Skipped the driver: the image has no kernel. Install the kernel's package first.")
        return builder.plan()
    if has_nothing_to_do(observed):
        builder.advise(_no_gpu_note(observed))
        return builder.plan()
    target, notes = target_of(settings, observed)
    builder.advise(*notes)
    if source.planned or (source.stuck and not is_installed(target, observed)):
        return builder.plan()
    if _plan_unlocking(builder, settings, target, observed, history):
        return builder.plan()
    if _plan_kernel(builder, settings, observed, history):
        return builder.plan()
    is_current = (
        observed.installation is None
        and is_installed(target, observed)
        and is_loaded(observed.loaded, observed.on_disk)
    )
    if not is_current and wait_if_blocked(builder, target, observed, history):
        return builder.plan()
    plan_needrestart(builder, observed.needrestart)
    needs_rebuild = plan_blacklist(builder, observed.native, history)
    must_reload_later = plan_companions(builder, target, observed, history)
    if observed.auto and observed.installation and not target.branch:
        plan_no_branch(builder, observed.auto, observed.installation.packages, history)
    elif not is_current:
        is_current = plan_driver(builder, target, observed, history, must_reload_later)
    if is_current:
        _plan_upkeep(builder, settings, observed, history)
    if needs_rebuild:
        with builder.group(initramfs.FOLLOW_UP):
            plan_initramfs_rebuild(builder, observed.native, history)
    _plan_additions(builder, target, observed, history)
    return builder.plan()


def _plan_unlocking(
    builder: PlanBuilder, settings: Settings, target: Target, observed: State, history: History
) -> bool:
    """Once the driver is installed, lift the locks that are no longer wanted. Return whether that is planned."""
    if observed.installation and observed.foreign and observed.foreign.is_repackaged:
        return unlock_driver(builder, observed.installation.packages, history)  # its record may list half of it
    if not (observed.locks and is_installed(target, observed)):
        return False
    version = observed.library or ""
    if settings.hold is False and release_holds(builder, target, observed.locks, history, version):
        return True
    if settings.hold is None and not settings.version:
        report_earlier_locks(builder, target, observed.locks, history)
    drops_version = history.applied.get(NVIDIA_DRIVER, {}).get("version") and not settings.version
    if settings.hold and drops_version and release_pin(builder, target.branch, observed.locks, history):
        return True
    return release_stale_locks(builder, observed.locks, history, version)


def holds_kernel(settings: Settings, history: History) -> bool | None:
    """Return the host's `holdKernel`, which Fabric Manager's unit may have set."""
    return kernel_setting(settings.hold_kernel, history.applied.get(FABRIC_MANAGER, {}).get("holdKernel"))


def plan_kernel_lock(builder: PlanBuilder, settings: Settings, packages: Packages, history: History) -> bool:
    """Set or lift the kernel's locks as the settings require, and return whether that is planned."""
    return settle_kernel_lock(
        builder,
        packages,
        history,
        hold_kernel=holds_kernel(settings, history),
        locks_driver=bool(settings.hold or settings.version),
        frees_driver=settings.hold is False,
        may_unlock=INSTALL_FOLLOW_UP not in history.follow_ups,  # the module may be missing only until that is finished
    )


def _plan_kernel(builder: PlanBuilder, settings: Settings, observed: State, history: History) -> bool:
    """Keep a kernel from coming without its prebuilt module. Return whether a lock changes."""
    packages = observed.kernel_lock
    if packages is None:
        if settings.hold_kernel is not False:
            report_missing_metapackage(builder, observed.packages)
        return False
    if plan_kernel_lock(builder, settings, packages, history):
        return True
    report_kernel_lock(builder, packages, observed.kernel_check, history, NVIDIA_DRIVER)
    _report_unlocked_kernel(builder, settings, packages, history)
    return False


def _report_unlocked_kernel(builder: PlanBuilder, settings: Settings, packages: Packages, history: History) -> None:
    """Wait if `holdKernel` is true beside a prebuilt driver without a lock. Fabric Manager's first pass may set one."""
    awaits_fabric = FABRIC_MANAGER in history.given.units and FABRIC_MANAGER not in history.applied
    if not settings.hold_kernel or settings.hold or settings.version or awaits_fabric:
        return
    if is_prebuilt(packages.installed) and unlocked_selectors(packages):
        builder.wait_for_site(
            f"{NVIDIA_DRIVER}: holdKernel cannot lock the kernel alone, because the driver's module is prebuilt for "
            "it.\nSet hold: true, or remove holdKernel."
        )


def _plan_additions(builder: PlanBuilder, target: Target, observed: State, history: History) -> None:
    """Plan what the installed driver lacks: requested components, and modules for the next kernels."""
    is_complete = is_installed(target, observed) and INSTALL_FOLLOW_UP not in history.follow_ups
    if is_complete and observed.missing_components and observed.installation:
        plan_components(
            builder, observed.missing_components, observed.installation, history, is_default=observed.drives_desktop
        )
    if observed.kernels:
        plan_headers(builder, observed.kernels, history)


def absent(observed: State, history: History) -> Plan:
    """Remove the package source and bcd's unit files; workloads need the driver. Finish an interrupted pass."""
    builder = PlanBuilder()
    plan_pinned_source(builder, observed.source, observed.pin, history)
    plan_packager_pin(builder, observed.packager_pin)
    plan_lock_upkeep(builder, observed, history)
    if observed.locks:
        report_remaining_lock(builder, observed.locks, history, NVIDIA_DRIVER)
    plan_needrestart_removal(builder, observed.needrestart)
    if observed.persistence:
        plan_persistence_removal(builder, observed.persistence, history)
    if observed.loaded or observed.library:
        builder.advise("The NVIDIA driver stays installed and loaded, and its package locks stay in place.")
    if observed.locks:
        report_remaining_locks(builder, observed.locks, history)
    if observed.native.file is not None:
        builder.advise(
            f"{BLACKLIST} still blacklists nouveau. To use nouveau again, remove the file and rebuild the initramfs."
        )
    if initramfs.FOLLOW_UP in history.follow_ups:
        with builder.group(initramfs.FOLLOW_UP):
            plan_initramfs_rebuild(builder, observed.native, history)
    if history.follow_ups:
        restore_enablement(builder, observed.companions, history)
        gpus = observed.gpus if observed.loaded is None else ()
        skipped = unable_to_start(observed)
        with builder.group(DRIVER_GROUP):
            finish_interrupted_reload(builder, gpus, observed.modules, observed.stale, history, skipped)
    return builder.plan()


def plan_lock_upkeep(builder: PlanBuilder, observed: State, history: History) -> None:
    """Keep the record of bcd's locks current, and the kernel headers unlocked."""
    if observed.locks:
        record_locks(builder, observed.locks, history)
        unlock_headers(builder, observed.locks, history)


def has_nothing_to_do(observed: State) -> bool:
    """Return whether the host has no GPU for the driver, as in a mixed pool. An image needs only a kernel."""
    has_gpu = bool(host_gpus(observed.gpus)) and not observed.skipped_console
    return observed.loaded is None and not has_gpu and not observed.image_kernel


def _no_gpu_note(observed: State) -> str:
    if observed.skipped_console:
        return describe_skipped_console(observed.skipped_console)
    if observed.gpus:
        return "Skipped the driver: every NVIDIA GPU on this host is bound to vfio-pci for virtual machines."
    return "Skipped the driver: this host has no NVIDIA GPU on its PCI bus. For an image, set target: image."


def is_loaded(loaded: Loaded | None, on_disk: ModuleFile | None) -> bool:
    """Return whether the loaded driver is the one on disk."""
    return loaded is not None and on_disk is not None and loaded == Loaded(on_disk.version, on_disk.flavour)


def _plan_upkeep(builder: PlanBuilder, settings: Settings, observed: State, history: History) -> None:
    """With the requested driver loaded, plan nvidia_uvm, pending follow-ups, device nodes and persistence mode."""
    if UVM not in observed.modules or observed.stopped_services or history.follow_ups or history.tried:
        restore_modules_and_services(builder, observed, history)
    with builder.group(NODES_GROUP):
        if observed.nodes.missing:
            plan_device_nodes(builder, observed.nodes)
    if observed.persistence:
        plan_persistence(builder, settings.persistence_mode, observed.persistence, history)
    if observed.branch_check:
        report_retirement(builder, observed.branch_check, compute_gpus(observed.gpus, observed.loaded), history)
