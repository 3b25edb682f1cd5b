# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the change to the requested driver: install its packages, then reload it unless something prevents that."""

from __future__ import annotations

from functools import partial

from ...engine.codes import Disruption, WaitReason
from ...engine.host import Host
from ...engine.outcome import Pending
from ...engine.plan import History, Plan, PlanBuilder
from ...engine.step import Step, run, unknown_step
from ...engine.unit_names import FABRIC_MANAGER
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...errors import KEY_REJECTED, Refused, StepFailed
from ...nvidia.driver import OPEN, Loaded
from ...nvidia.packages.companions import COMPANIONS, FABRIC, NVLINK5, left_behind
from ...nvidia.signed_modules import signature_attempt
from ...system.packages.model import upstream
from ...tenants.model import describe, has_hold
from ...tenants.table import Action, blockers, is_drainable
from .companions import GROUP as COMPANIONS_GROUP
from .companions import SERVICES as COMPANION_SERVICES
from .companions import Companions, catch_up, restore_enablement
from .foreign import describe_refusal
from .packager import describe_packagers
from .packages import InstallImpact, build_module, plan_holds, plan_install, report_mismatch
from .reload import (
    DriverUsage,
    blocking_users,
    dependent_modules,
    driver_effects,
    load_uvm,
    pending_modules,
    plan_load,
    plan_unload,
    reload_dependent,
    remove_uvm_nodes,
    restart_on_old_driver,
    services_to_restart,
    start_service,
    unload_attempt,
)
from .settings import Settings
from .signed_alternative import describe_signed_alternative
from .state import State, is_installed, target_of
from .target import FAILS_UNTIL_REBOOT, INSTALL_FOLLOW_UP, ModuleFile, Target, branch_of
from .upkeep import DRIVER_GROUP, NODES_GROUP, PERSISTENCED, UVM

SIGNATURE = "signature"  # the target of the step that checks it, once a pass
# The events that complete "known after ..." in check mode.
INSTALLED = "the driver is installed"
LOADED = f"{INSTALLED} and loaded"
REBOOTED = f"{INSTALLED} and the node is rebooted"
NEW_KERNEL = f"{INSTALLED} and the node has booted a newer kernel"


def plan_after_predicted_install(settings: Settings, observed: State, history: History) -> Plan:
    """In check mode, after a predicted installation: report a needed reboot, or that the rest is not known yet."""
    builder = PlanBuilder()
    target, notes = target_of(settings, observed)
    builder.advise(*notes)
    if observed.signature_requirement:
        builder.advise(
            f"{observed.signature_requirement}. Unless the kernel trusts the new module's key, the run stops before "
            "loading it, and prints the steps to enroll that key."
        )
    blocker = _load_blocker(target, observed, history, installs=True) if observed.known_after == REBOOTED else None
    if observed.known_after == NEW_KERNEL:
        blocker = "RebootRequired", f"{UNIT}: Only a newer kernel can have {target.request}; reboot the node into it."
    if blocker:
        builder.wait(*blocker)
    else:
        builder.add(unknown_step(f"{NODES_GROUP} and {PERSISTENCED}", observed.known_after))
    return builder.plan()


def with_way_back(wait: Pending, settings: Settings, observed: State) -> Pending:
    """Add the loaded driver's settings to a wait for a reboot, if the site has asked for another driver."""
    loaded = observed.loaded
    if wait.reason != "RebootRequired" or loaded is None:
        return wait
    target, _notes = target_of(settings, observed)
    changes = []
    if target.branch != branch_of(loaded.version):
        changes.append(f'branch: "{branch_of(loaded.version)}"')  # which prefers the loaded version
    if target.version not in ("", loaded.version):
        changes.append(f'version: "{loaded.version}"')
    if target.flavour != loaded.flavour:
        changes.append(f"open: {str(loaded.flavour == OPEN).lower()}")
    return wait._replace(way_back=", ".join(changes))


def wait_if_blocked(builder: PlanBuilder, target: Target, observed: State, history: History) -> bool:
    """Return whether the driver must stay as it is, and if so wait. New packages would break a loaded driver."""
    is_running = observed.loaded is not None and observed.usage is None  # it is the requested one
    if observed.disabled_modules and not is_running:
        builder.wait_for_site(observed.disabled_modules)
        return True
    return _wait_if_held(builder, target, observed, history)


def _wait_if_held(builder: PlanBuilder, target: Target, observed: State, history: History) -> bool:
    """Return whether tenants block a package change, and if so wait for them."""
    if observed.loaded is None or observed.usage is None or is_installed(target, observed):
        return False
    usage = observed.usage
    action = Action.ROLL_OUT_DRIVER if usage.is_in_rollout else Action.INSTALL_DRIVER
    tenants = blockers(usage.tenants, action, waivers=usage.waivers)
    if _replaces_running_companion(target, observed, history):  # also in a transaction of its own
        tenants += blockers(usage.tenants, Action.STOP_FABRIC_MANAGER, waivers=usage.waivers)
    users = describe(tenants)
    if not users:
        return False
    change = f"Driver {target.description}{describe_packagers(target.packagers)} will be installed"
    if observed.library and observed.library != observed.loaded.version:
        change = f"The libraries are {observed.library} already. Driver {target.description} will be completed"
    message = f"{UNIT}: {change} once the GPUs are free.\nBlocked by: {users}."
    drainable = is_drainable(tenants, usage.tenants, keeps_holds=True)
    builder.wait("Busy", message, by_hold=has_hold(tenants), drainable=drainable)
    return True


def _companions(observed: State, history: History) -> Companions:
    """Return the companions. Under a job, a managed Fabric Manager stays, so that the driver need not wait."""
    usage = observed.usage or DriverUsage()
    is_managed = FABRIC_MANAGER in history.applied and FABRIC.service in usage.services
    is_used = bool(blockers(usage.tenants, Action.STOP_FABRIC_MANAGER, waivers=usage.waivers))
    packages = observed.companions.packages
    is_tied = packages is not None and bool(NVLINK5.installed(packages.installed))  # it depends on both
    return observed.companions._replace(leaves_fabric=is_managed and is_used and not is_tied)


def _replaces_running_companion(target: Target, observed: State, history: History) -> bool:
    companions = _companions(observed, history)
    packages = companions.packages
    services = companions.services
    for companion in COMPANIONS:
        if companion is FABRIC and companions.leaves_fabric:
            continue
        if packages and companion.service in services and services[companion.service].runs:
            versions = [upstream(package.version) for package in companion.versioned(packages.installed)]
            if observed.other_packager or not all(target.accepts(version, target.flavour) for version in versions):
                return True
    return False


def plan_companions(builder: PlanBuilder, target: Target, observed: State, history: History) -> bool:
    """Once the requested driver is on disk, bring its companions in line. Return whether their packages change."""
    if not (observed.library and target.accepts(observed.library, target.flavour)):
        return False
    is_loaded = observed.loaded is not None and observed.loaded.version == observed.library
    with_driver = INSTALL_FOLLOW_UP in history.follow_ups or not is_installed(target, observed)
    changes = catch_up(builder, _companions(observed, history), history, observed.library, is_loaded, with_driver)
    restore_enablement(builder, observed.companions, history)
    return changes


def unable_to_start(observed: State) -> set[str]:
    """Return the services that are masked, or whose package no longer matches the loaded driver."""
    packages = observed.companions.packages
    services = observed.companions.services
    behind = left_behind(packages.installed, observed.loaded.version) if packages and observed.loaded else ()
    masked = (
        *(name for name, service in services.items() if service.is_masked),
        *(observed.usage or DriverUsage()).masked,
    )
    return {*masked, *(companion.service for companion in behind)}


def plan_driver(builder: PlanBuilder, target: Target, observed: State, history: History, reloads_later: bool) -> bool:
    """Plan the packages, then the reload. Return whether the requested driver is already installed and loaded.

    `reloads_later` leaves the reload to the next round, which reads the GPUs' users again.
    """
    driver = _plan_packages(builder, target, observed, history)
    if driver is None:
        return False
    if observed.loaded == driver:
        return is_installed(target, observed)
    if not reloads_later or _load_blocker(target, observed, history, installs=False):
        _plan_reload(builder, target, observed, history)
    return False


def _plan_packages(builder: PlanBuilder, target: Target, observed: State, history: History) -> Loaded | None:
    """Plan the packages. Return the driver that is then on disk, or None if there will be none to load."""
    installed = is_installed(target, observed)
    current = Loaded(observed.on_disk.version, observed.on_disk.flavour) if observed.on_disk else None
    if observed.installation is None:
        return current
    if installed and (INSTALL_FOLLOW_UP not in history.follow_ups or observed.installation.foreign):
        plan_holds(builder, target, observed.installation, history)
        return current
    if observed.installation.foreign:
        raise Refused(describe_refusal(observed.installation.foreign, target, observed.library, observed.on_disk))

    impact_of = partial(_predict_impact, target, observed, history)
    installation = observed.installation._replace(companions=_companions(observed, history))
    driver = plan_install(builder, target, installation, history, impact_of)
    if driver is not None and driver.planned:
        return Loaded(driver.version, target.flavour)
    if installed:
        return current
    if driver is None:
        return None
    if build_module(builder, observed.installation, impact_of(driver.version)):
        return Loaded(driver.version, target.flavour)
    report_mismatch(builder, target, driver.version, observed.installation, observed.mismatched_packages)
    return None


def _predict_impact(
    target: Target, observed: State, history: History, version: str, new_kernel: bool = False
) -> InstallImpact:
    """Predict an installation. It does not affect the kernel if that version is loaded or a reboot is needed."""
    disruption: Disruption = "gpu" if observed.loaded else "none"
    if new_kernel:
        return InstallImpact(driver_effects(observed.gpus, NEW_KERNEL, loads=False), disruption)
    if observed.loaded == Loaded(version, target.flavour):
        return InstallImpact(
            driver_effects(observed.gpus, INSTALLED, loads=False), "gpu" if observed.other_packager else "none"
        )
    if _load_blocker(target, observed, history, installs=True):
        return InstallImpact(driver_effects(observed.gpus, REBOOTED, loads=False), disruption)
    return InstallImpact(driver_effects(observed.gpus, LOADED, loads=True), disruption)


def _plan_reload(builder: PlanBuilder, target: Target, observed: State, history: History) -> None:
    """Load the driver that is on disk, in place of the loaded one."""
    installs = not is_installed(target, observed)
    blocker = _load_blocker(target, observed, history, installs)
    if observed.loaded and observed.signature_requirement and SIGNATURE not in history.targets:
        builder.add(_test_signature(observed.on_disk or ModuleFile("", "")))  # also before asking for a reboot
    if blocker:
        if observed.signature_problem and not installs:
            alternative = describe_signed_alternative(target, observed.installation, history)
            builder.wait_for_site(f"{blocker[1]}\n{alternative or observed.signed_packager_advice}".rstrip())
        elif not installs:  # an installation is followed by a probe, so a failed one asks for no reboot
            builder.wait(*blocker)
        if observed.loaded:
            restart_on_old_driver(builder, history, unable_to_start(observed))
        return
    usage = observed.usage or DriverUsage()
    others = tuple(dict.fromkeys((*dependent_modules(usage), *pending_modules(history))))
    after = LOADED if installs else "the driver is loaded"
    disruption: Disruption = "gpu" if observed.loaded else "none"
    with builder.group(DRIVER_GROUP):
        if observed.loaded:
            plan_unload(builder, usage, observed.loaded, history)
        remove_uvm_nodes(builder, observed.stale, disruption)
        plan_load(builder, observed.gpus, after, history, others, disruption, observed.signed_packager_advice)
    _start_services(builder, services_to_restart(usage, history), observed)


def _start_services(builder: PlanBuilder, services: tuple[str, ...], observed: State) -> None:
    known = observed.companions.services
    for service in services:
        if not (service in known and known[service].is_masked):
            with builder.group(COMPANIONS_GROUP if service in COMPANION_SERVICES else service):
                builder.add(start_service(service))


def _load_blocker(target: Target, observed: State, history: History, installs: bool) -> tuple[WaitReason, str] | None:
    """Return the reason and message of a wait if the driver on disk cannot be loaded now."""
    if observed.signature_problem and not installs:  # first, since an unattended reboot would not help
        message = f"{UNIT}: {observed.signature_problem}"
        if observed.loaded and observed.library != observed.loaded.version:
            message += " Until then, nvidia-smi and new GPU programs fail."
        return "NotReady", message
    if observed.loaded is None and observed.native.loaded:
        owner = " and ".join(observed.native.loaded)
        return "RebootRequired", f"{UNIT}: The GPUs are bound to {owner}; reboot the node to load {target.request}."
    return _unload_blocker(target, observed, history)


def _test_signature(module: ModuleFile) -> Step:
    """Return the step that offers the new module to the kernel while the old one is loaded.

    That loads nothing: the kernel checks the signature, and then finds the name taken. A rejection is saved for
    this boot, and `signature_problem` reports it from then on.
    """
    argv = ("insmod", module.path)

    def offer(host: Host) -> None:
        if KEY_REJECTED in host.ask(argv).err:
            raise StepFailed(KEY_REJECTED)

    attempt = signature_attempt(module.signer, module.version)
    step = run(argv, "Check the new module's signature", group=DRIVER_GROUP, tries=attempt)
    return step._replace(call=offer, retry=True, targets=(SIGNATURE,))


def _unload_blocker(target: Target, observed: State, history: History) -> tuple[WaitReason, str] | None:
    """Return a wait if the loaded driver is in use, or if unloading it already failed in this boot."""
    if observed.loaded is None:
        return None
    reasons = list(blocking_users(observed.usage)) if observed.usage else []
    loaded = f"{observed.loaded.version} ({observed.loaded.flavour})"
    error = history.tried.get(unload_attempt(observed.loaded))
    if error is not None:
        reasons.append(error.removesuffix(".") or f"driver {loaded} was loaded again after it was unloaded")
    summary = "; ".join(clause for clause in reasons if clause)
    if not summary:
        return None
    disk = f"{observed.on_disk.version} ({observed.on_disk.flavour})" if observed.on_disk else target.description
    message = (
        f"{UNIT}: driver {observed.loaded.version} is in use; reboot the node to load {target.request}. Loaded: "
        f"{loaded}. Installed: {disk}.\nBlocked by: {summary}."
    )
    keeps_version = observed.known_after and target.accepts(observed.loaded.version, target.flavour)  # in check mode
    if observed.library != observed.loaded.version and not keeps_version:
        message += f"\n{FAILS_UNTIL_REBOOT}"
    return "RebootRequired", message


def restore_modules_and_services(builder: PlanBuilder, observed: State, history: History) -> None:
    """Load the modules and start the services that are missing while the requested driver is loaded."""
    with builder.group(DRIVER_GROUP):
        if observed.disabled_modules:
            builder.wait_for_site(observed.disabled_modules)
        elif UVM not in observed.modules:
            remove_uvm_nodes(builder, observed.stale)
            builder.add(load_uvm())
        for name in pending_modules(history):
            if name not in observed.modules:
                reload_dependent(builder, name, history)
    _start_services(builder, observed.stopped_services, observed)
