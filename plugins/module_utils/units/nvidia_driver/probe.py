# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the loaded and installed NVIDIA driver, its users, and its signature."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from ...engine.host import Host
from ...engine.plan import History, follow_ups
from ...engine.predicted_host import PredictedHost, deferred, is_known
from ...engine.unit_names import NVIDIA_DRIVER
from ...errors import NotKnownYet, StepFailed
from ...nvidia import driver, gpu_operator
from ...nvidia.chips import PciGpu
from ...nvidia.console_cards import read_skipped_console
from ...nvidia.device_nodes import UVM_NODES
from ...nvidia.driver import MODULES, OPEN, PROPRIETARY, driver_gpus, library_version, loaded_driver
from ...nvidia.lxc import is_lxc_guest
from ...nvidia.packages.globs import companion_globs, package_globs
from ...nvidia.packages.kernel_lock import has_kernel_lock, is_prebuilt, read_packages, uses_dkms
from ...nvidia.packages.lineage import stem_of
from ...nvidia.packages.names import ALMALINUX, ALMALINUX_MODULE, component_packages, driver_sets, mismatched_packages
from ...nvidia.packages.packagers import present_packager
from ...nvidia.packages.retired_branch import probe_branch
from ...nvidia.packages.waiting_kernel import probe_last_check
from ...nvidia.pci import BUS, gpus, has_taken_all
from ...nvidia.signed_modules import dkms_key_steps, signature_problem
from ...system.distribution import Distribution, distribution
from ...system.kernel.initramfs import probe_initramfs, with_images
from ...system.kernel.modules import NVIDIA_PARAMS, parse_nvidia_params, refcnt, running_release
from ...system.kernel.secure_boot import signature_requirement
from ...system.maintenance.rollout_record import MID_CHANGE, ROLLING_BACK, read_record
from ...system.packages.dnf import VERSIONLOCK_LIST
from ...system.packages.locks import locks_to_record, packages_with_locks, recorded_names
from ...system.packages.model import (
    Package,
    Packages,
    dpkg_query,
    is_driver_version,
    newest,
    parse_dpkg,
    parse_rpm,
    rpm_query,
)
from ...system.packages.probe import probe_packages, query_database
from ...system.packages.sources import Request, probe_source
from ...system.systemd.model import ADMIN_UNIT_DIR
from ...system.systemd.probe import has_unit, is_active, probe_service, probe_systemd
from ...tenants.account import is_in_rollout, read_tenants
from ...tenants.model import Kind
from ...tenants.table import Action, kinds_for
from ...tenants.waivers import read_waivers
from .archive_pin import probe_pin
from .auto import AutoBranch, choose_branch, deciding_gpus, keep_driver
from .choice import Installation
from .companions import has_stray_service, is_unfinished, probe_companions
from .components import missing_components, missing_defaults
from .disabled_modules import describe_disabled
from .foreign import foreign_driver, lacks_known_module
from .headers import FIRST_INSTALL, Kernels, has_module, kernel_globs, probe_kernels
from .lxc_guest import with_guests_source
from .needrestart import probe_needrestart
from .packager import require_packagers, signed_packager_advice
from .packager_pin import probe_packager_pin
from .persistence import probe_persistence
from .plan import has_nothing_to_do, holds_kernel, is_loaded
from .reload import CORE_MODULE, SERVICES, DriverUsage, Module, pending_services
from .settings import AUTO, Settings
from .site_pins import read_change_limits, read_site_choice
from .source import SOURCE, InstalledDriver, is_unread, probe_for_last_resort, source_request
from .state import State, is_installed, is_on_disk, target_of
from .target import (
    INSTALL_FOLLOW_UP,
    MODULE_NAMES,
    UNINSTALLER,
    ModuleFile,
    Target,
    branch_of,
    host_gpus,
    parse_modinfo,
)
from .upkeep import (
    BLACKLIST,
    IN_TREE_DRIVERS,
    PERSISTENCED,
    UVM,
    InTreeDrivers,
    Nodes,
    parse_permissions,
    required_nodes,
)
from .vgpu_guest import refuse_vgpu_guest

MODULE_GLOBS = ("*nvidia*dkms*", "linux-modules-nvidia-*", "kmod-nvidia*")
PACKAGER_GLOBS = ("nvidia-kernel-*", "libnvidia-compute*")  # with those, they show whose the driver is
BMC_VENDORS = ("0x1a03", "0x102b", "0x19e5")  # ASPEED, Matrox and Huawei
FRAMEBUFFER = "/sys/class/graphics/fb0"


def probe(host: Host, settings: Settings | None, history: History) -> State:
    """Read the driver, its package source and the kernels that may boot next."""
    if settings is not None:
        gpu_operator.refuse_beside(host, gpu_operator.DRIVER, NVIDIA_DRIVER)
        if is_lxc_guest(host) and not host.is_image and gpus(host):
            return _probe_guest(host, settings, history)
    observed = _with_packager_pin(host, settings, _probe_driver(host, settings, history))
    if observed.known_after:
        return _with_predicted_kernels(host, settings, observed, history)
    if settings is None or has_nothing_to_do(observed):
        if settings is not None and settings.repository is not None:  # its source stays as it is
            return observed
        return _with_source(host, observed, None, history)
    return _with_source_and_kernels(host, settings, observed, history)


def _with_packager_pin(host: Host, settings: Settings | None, observed: State) -> State:
    """Add the pin of a named packager. It stays as it is until the host has that packager's driver."""
    if settings and settings.packager and not observed.known_after:
        if has_nothing_to_do(observed) or observed.foreign:
            return observed
        target, _notes = target_of(settings, observed)
        if not is_installed(target, observed):
            return observed
    version = None if observed.known_after else observed.library
    return observed._replace(packager_pin=probe_packager_pin(host, observed.packagers, version))


def _probe_guest(host: Host, settings: Settings, history: History) -> State:
    """Read the hypervisor's driver, and an LXC guest's libraries, their packages and their source."""
    loaded = loaded_driver(host)
    observed = State(
        gpus(host),
        loaded,
        read_module_file(host),
        library_version(host),
        _read_in_tree_drivers(host),
        is_lxc_guest=True,
    )
    if settings.branch == AUTO:
        observed = observed._replace(auto=keep_driver(host, loaded, None, None) or AutoBranch(""))
    installation = _read_installation(host, NVIDIA_DRIVER, observed, history)
    return with_guests_source(host, settings, observed._replace(installation=installation), installation, history)


def _with_source_and_kernels(host: Host, settings: Settings, observed: State, history: History) -> State:
    target, _notes = target_of(settings, observed)
    installed = is_installed(target, observed)
    installation = observed.installation
    if observed.foreign and observed.foreign.is_repackaged:  # NVIDIA's repository would compete with its packages
        return observed
    if installation and not (installed or installation.foreign):
        refuse_vgpu_guest(host, host_gpus(observed.gpus))
    request = None
    if settings.repository is not None:
        on_disk = None
        if installed:
            on_disk = InstalledDriver(observed.library or "", observed.packages)
        elif installation and installation.foreign:  # it is refused, so nothing may be written
            return observed
        request = source_request(host, settings.repository, target, on_disk, observed.companions, history)
        distro = distribution(host)
        if installation and _needs_dkms_from_epel(host, distro):
            observed = observed._replace(installation=installation._replace(needs_dkms=True))
    if installed and INSTALL_FOLLOW_UP not in history.follow_ups:
        observed = observed._replace(kernels=probe_kernels(host, settings, observed.packages, history))
    known = installation.packages.installed if installation else observed.packages
    if packages := _probe_kernel_lock(host, settings, known, history, has_driver=observed.library is not None):
        observed = observed._replace(kernel_lock=packages, kernel_check=probe_last_check(host, packages, NVIDIA_DRIVER))
    is_new = settings.packager != history.applied.get(NVIDIA_DRIVER, {}).get("packager", "")
    return _with_source(host, observed, request, history, may_change_packager=is_new)


def _probe_kernel_lock(
    host: Host, settings: Settings, installed: Collection[str], history: History, *, has_driver: bool
) -> Packages | None:
    """A first driver may need a newer kernel, so the lock that `holdKernel` asks for follows it."""
    locked = recorded_names(host)
    may_need_lock = is_prebuilt(installed) and (settings.hold or settings.version or locked)
    is_asked = has_driver and holds_kernel(settings, history) and distribution(host).is_known
    if may_need_lock or is_asked or has_kernel_lock(locked):
        return read_packages(host)
    return None


def _with_predicted_kernels(host: Host, settings: Settings | None, observed: State, history: History) -> State:
    """In check mode, add what the kernels need once the driver is installed."""
    if settings is None or not distribution(host).is_known:
        return observed
    try:
        driver_packages = probe_packages(host, package_globs(host), NVIDIA_DRIVER)
        return observed._replace(
            kernels=probe_kernels_ahead(host, settings, driver_packages, history),
            kernel_lock=_probe_kernel_lock(host, settings, driver_packages.installed, history, has_driver=True),
        )
    except NotKnownYet:
        return observed


def probe_kernels_ahead(host: Host, settings: Settings, packages: Packages, history: History) -> Kernels | None:
    """Read the kernels before the requested driver is on disk. Their modules are not known yet."""
    known = dict(packages.installed)
    if globs := kernel_globs(host):
        known.update(probe_packages(host, globs, NVIDIA_DRIVER).installed)
    kernels = probe_kernels(host, settings, known, history)
    if kernels is None:
        return None
    return kernels._replace(newer=tuple(kernel for kernel in kernels.newer if not kernel.has_headers))


def _needs_dkms_from_epel(host: Host, distro: Distribution) -> bool:
    return distro.family == "rhel" and distro.id != "amzn" and not host.which("dkms")


def _with_source(
    host: Host, observed: State, request: Request | None, history: History, *, may_change_packager: bool = False
) -> State:
    last_resort = observed.auto if observed.auto and observed.auto.is_last_resort else None
    if request and last_resort:
        source = probe_for_last_resort(host, request, history)
    else:
        source = probe_source(host, SOURCE, request, history)
    if last_resort and source.turned_off:
        reason = f"{last_resort.reason} {SOURCE.describe_off(source.turned_off)}."
        observed = observed._replace(auto=last_resort._replace(reason=reason))
    if last_resort and is_unread(source, history):  # the choice waits for that index
        observed = observed._replace(auto=last_resort._replace(branch=""))
    may_differ = may_change_packager or not is_loaded(observed.loaded, observed.on_disk)
    pin = probe_pin(host, source, observed.library, may_differ=may_differ)
    return observed._replace(source=source, pin=pin)


def _probe_driver(host: Host, settings: Settings | None, history: History) -> State:
    """Read the loaded driver and the files on disk. Read packages and users only if they may have to change."""
    observed = State(gpus=gpus(host), loaded=None, on_disk=None, library=None, native=_read_in_tree_drivers(host))
    if host.is_image:
        observed = observed._replace(image_kernel=running_release(host))
    try:
        if settings and not host.is_image:
            named = {"branch": settings.branch, "open": settings.open}
            observed = observed._replace(skipped_console=read_skipped_console(host, named))
        # A driver that has lost its last GPU to the vfio unit could not be loaded again, so it is left alone.
        if not (observed.skipped_console or (settings and has_taken_all(host))):
            observed = observed._replace(loaded=loaded_driver(host))
        if settings and has_nothing_to_do(observed):
            return observed
        if settings and settings.packager:
            observed = observed._replace(packagers=require_packagers(distribution(host), settings.packager))
        observed = observed._replace(library=library_version(host))
        if settings is None:
            observed = observed._replace(
                persistence=probe_persistence(host, removes=True), needrestart=probe_needrestart(host)
            )
            locks = driver_locks(host, NVIDIA_DRIVER in history.applied)
            if locks and has_kernel_lock(recorded_names(host)):
                locks = read_packages(host)
            if history.follow_ups:
                observed = observed._replace(companions=probe_companions(host))
            return observed._replace(
                modules=_loaded_modules(host, history), stale=_existing_uvm_nodes(host), locks=locks
            )
        observed = observed._replace(on_disk=read_module_file(host), modules=_loaded_modules(host, history))
        if settings.components is None:
            is_desktop = _drives_desktop(host, host_gpus(observed.gpus), has_driver=observed.library is not None)
            observed = observed._replace(drives_desktop=is_desktop)
    except NotKnownYet as error:
        observed = _with_site_choice(host, settings, observed, history)
        observed = _with_auto_branch(host, settings, observed, history)
        return _after_predicted_install(host, observed, error.after, history)
    observed = _with_site_choice(host, settings, observed, history)
    observed = _with_auto_branch(host, settings, observed, history)
    observed = _with_packaged_flavour(host, settings, observed)
    observed = _with_package_state(host, settings, observed, history)
    target, _notes = target_of(settings, observed)
    if is_installed(target, observed) and is_loaded(observed.loaded, observed.on_disk):
        return _with_upkeep_state(host, observed, history)
    return _with_reload_state(host, observed, history)


def _with_site_choice(host: Host, settings: Settings | None, observed: State, history: History) -> State:
    """Add the site's limits for a first driver, until that is complete, and for a change of branch or version."""
    if settings is None:
        return observed
    actual = host.without_steps() if isinstance(host, PredictedHost) else host
    has_begun = INSTALL_FOLLOW_UP in history.follow_ups
    loaded = observed.loaded.version if observed.loaded else None
    present = [version for version in (loaded, observed.library or library_version(actual)) if version]
    is_first = not present or (has_begun and FIRST_INSTALL in history.follow_ups)
    is_limited = is_first or _names_another(settings, present)
    if not (is_limited and distribution(actual).is_known) or _is_rollback(actual, settings):
        return observed
    if is_first:
        return observed._replace(site=read_site_choice(actual, settings, history, has_begun=has_begun))
    return observed._replace(site=read_change_limits(actual, settings, history))


def _names_another(settings: Settings, versions: Collection[str]) -> bool:
    """Return whether the settings name a version or a branch that none of these drivers has."""
    if settings.version:
        return settings.version not in versions
    return settings.branch not in (AUTO, *map(branch_of, versions))


def _is_rollback(host: Host, settings: Settings) -> bool:
    """Return whether a rollout is being undone. In a preview, or after a failed attempt, only the version shows it."""
    record = read_record(host)
    if record is None or record.phase not in MID_CHANGE:
        return False
    return record.phase == ROLLING_BACK or settings.version == (record.rollback_driver or {}).get("version")


def _with_auto_branch(host: Host, settings: Settings | None, observed: State, history: History) -> State:
    """Add what `branch: auto` means here. A predicted installation hides the driver, so check mode ignores it."""
    if settings is None or settings.branch != AUTO:
        return observed
    if isinstance(host, PredictedHost):
        host = host.without_steps()
    kept = keep_driver(host, loaded_driver(host), read_module_file(host), library_version(host))
    want_open = observed.site.is_open if settings.open is None else settings.open
    cards = deciding_gpus(want_open, observed.gpus)
    return observed._replace(
        auto=kept or choose_branch(host, want_open, cards, history, observed.packagers, observed.site)
    )


def _with_packaged_flavour(host: Host, settings: Settings, observed: State) -> State:
    """Add the flavour of a driver that has no module for the running kernel, as after a kernel update."""
    is_known_already = settings.open is not None or observed.auto or observed.on_disk or observed.loaded
    if is_known_already or not (observed.library and distribution(host).is_known):
        return observed
    kept = keep_driver(host, None, None, observed.library)
    if kept is None or kept.is_open is None:
        return observed
    return observed._replace(packaged_flavour=OPEN if kept.is_open else PROPRIETARY)


def _with_package_state(host: Host, settings: Settings, observed: State, history: History) -> State:
    """Add the packages, their locks and the companions, each only if it may have to change."""
    target, _notes = target_of(settings, observed)
    if observed.library and is_on_disk(target, observed.on_disk, observed.library):
        observed = _with_packages(host, target, observed, observed.library)
    applied = history.applied.get(NVIDIA_DRIVER)
    is_new = applied is None or (applied.get("version", ""), applied.get("hold")) != (settings.version, settings.hold)
    if settings.hold is False and distribution(host).is_known:  # Fabric Manager's locks and the site's count too
        observed = observed._replace(locks=packages_with_locks(host, package_globs(host), NVIDIA_DRIVER))
    else:
        observed = observed._replace(locks=driver_locks(host, is_new))
    installed = is_installed(target, observed)
    is_settled = installed and is_loaded(observed.loaded, observed.on_disk) and not is_unfinished(history)
    if not is_settled or has_stray_service(observed.packages, observed.library or ""):
        observed = observed._replace(companions=probe_companions(host))
    if not installed or _has_package_work(target, observed, history) or _may_be_foreign(host, settings, observed):
        observed = with_installation(host, observed, installed, history)
    return observed


def _has_package_work(target: Target, observed: State, history: History) -> bool:
    """Return whether an installed driver may still need locks, components or the rest of its transaction."""
    return bool(
        target.hold
        or observed.missing_components
        or INSTALL_FOLLOW_UP in history.follow_ups
        or follow_ups(history.follow_ups, "hold")
    )


def _may_be_foreign(host: Host, settings: Settings, observed: State) -> bool:
    """Return whether the installed driver's origin must be read, to warn of settings or to lift a harmful lock."""
    distro = distribution(host)
    if lacks_known_module(distro, observed.packages):
        return True
    if settings.packager and not any(is_driver_version(package.version) for package in observed.packages.values()):
        return distro.is_known
    return bool(settings.allow_new_kernel or settings.packager) and distro.is_known and host.exists(UNINSTALLER)


def with_installation(host: Host, observed: State, installed: bool, history: History) -> State:
    """Add what a choice of packages needs."""
    installation = _read_installation(host, NVIDIA_DRIVER, observed, history)
    if installation.signed and not installed:
        has_loaded_own = bool(observed.loaded) and uses_dkms(installation.packages.installed)
        key_steps = dkms_key_steps(host, has_loaded_own)
        installation = installation._replace(own_key=not key_steps, key_steps=key_steps)
    if not installed or INSTALL_FOLLOW_UP in history.follow_ups:
        installation = installation._replace(rollback_packager=_rollback_packager(host))
    return observed._replace(installation=installation)


def _rollback_packager(host: Host) -> str:
    record = deferred(read_record, host)
    if is_known(record) and record and record.phase == ROLLING_BACK:
        return record.packager
    return ""


def _with_upkeep_state(host: Host, observed: State, history: History) -> State:
    """With the requested driver loaded, add its device nodes, persistence mode and stopped services."""
    if UVM not in observed.modules:
        observed = observed._replace(
            stale=deferred(_existing_uvm_nodes, host), disabled_modules=describe_disabled(host, (UVM,))
        )
    return observed._replace(
        nodes=deferred(_missing_nodes, host),
        persistence=probe_persistence(host),
        stopped_services=_stopped_services(host, history),
        branch_check=probe_branch(host, observed.packages.values(), observed.library or ""),
    )


def _with_reload_state(host: Host, observed: State, history: History) -> State:
    """Add the obstacles to loading the requested driver: the loaded one's users, signatures and stale nodes."""
    if observed.loaded:
        observed = observed._replace(usage=_read_usage(host, history), needrestart=probe_needrestart(host))
    problem = signature_problem(host, running_release(host))
    if problem and observed.installation is None and distribution(host).is_ubuntu:  # it may offer a signed module
        observed = with_installation(host, observed, installed=True, history=history)
    return observed._replace(
        signature_requirement=signature_requirement(host),
        signature_problem=problem,
        signed_packager_advice=signed_packager_advice(distribution(host), observed.packages),
        disabled_modules="" if host.is_image else describe_disabled(host, (CORE_MODULE, UVM)),
        stale=deferred(_existing_uvm_nodes, host),
    )


def _read_in_tree_drivers(host: Host) -> InTreeDrivers:
    loaded = tuple(name for name in IN_TREE_DRIVERS if host.exists(f"{MODULES}/{name}/refcnt"))
    file = host.file(BLACKLIST)
    initramfs = probe_initramfs(host, BLACKLIST)
    if file is None:
        initramfs = with_images(host, initramfs)
    return InTreeDrivers(file, loaded, initramfs)


def driver_locks(host: Host, new_settings: bool) -> Packages | None:
    """Read the driver's packages if the record of their locks may need an update, or kernel-devel is locked."""
    distro = distribution(host)
    if distro.family in ("rhel", "fedora") and "kernel-devel" in (host.read(VERSIONLOCK_LIST) or ""):
        return packages_with_locks(host, package_globs(host), NVIDIA_DRIVER) if distro.is_known else None
    return locks_to_record(host, package_globs(host), NVIDIA_DRIVER, new_settings)


def _loaded_modules(host: Host, history: History) -> frozenset[str]:
    """Return the loaded modules by NVIDIA's names: the driver's own and those named in the history."""
    from_history = sorted({name.rpartition(" ")[2] for name in (*history.follow_ups, *history.tried)})
    return frozenset(driver.loaded_modules(host, from_history))


def _existing_uvm_nodes(host: Host) -> tuple[str, ...]:
    """Return the unified memory nodes that exist. They are stale if their module is not loaded or will be reloaded."""
    return tuple(path for path, _minor in UVM_NODES if host.exists(path))


def read_module_file(host: Host) -> ModuleFile | None:
    """Return the module file that modprobe would load into the running kernel, or None if there is none.

    In an LXC guest, the loaded module stands for the hypervisor's file. Raise StepFailed if modinfo is not installed.
    """
    if is_lxc_guest(host) and not host.is_image:
        loaded = loaded_driver(host)
        return ModuleFile(*loaded) if loaded else None
    kernel = running_release(host)
    for name in driver.module_file_names(host, MODULE_NAMES):
        answer = host.ask(("modinfo", "-k", kernel, name))
        if answer.rc == 127:
            raise StepFailed("modinfo is not installed. Install the kmod package.")
        module_file = parse_modinfo(answer.out) if answer.rc == 0 else None
        if module_file:
            return module_file
    return None


def _after_predicted_install(host: Host, observed: State, after: str, history: History) -> State:
    """Return the state after an installation in check mode, when the loaded driver still has its users."""
    if observed.loaded is None:
        return observed._replace(known_after=after, signature_requirement=signature_requirement(host))

    return observed._replace(known_after=after, usage=_read_usage(host, history))


def _read_usage(host: Host, history: History) -> DriverUsage:
    """Read the tenants, modules and services that use the loaded driver."""
    running = probe_systemd(host).running
    from ...nvidia.site_commands import find_tuning_files
    from ...tenants.pods import arriving_pods, is_node_cordoned  # like the sources, not for a converged pass

    tenants = read_tenants(host, Action.UNLOAD_DRIVER)
    tenants += read_tenants(host, Action.STOP_FABRIC_MANAGER, set(Kind) - kinds_for(Action.UNLOAD_DRIVER))
    units = {name: f"{name}.service" for name in sorted(SERVICES) if running and has_unit(host, f"{name}.service")}
    replaced = follow_ups(history.follow_ups, "stop")
    services = tuple(name for name, unit in units.items() if name in replaced or is_active(host, unit))
    return DriverUsage(
        stack=_read_module_stack(host),
        tenants=(*tenants, *arriving_pods(tenants, lambda: is_node_cordoned(host))),
        waivers=read_waivers(host),
        services=services,
        masked=tuple(name for name, unit in units.items() if probe_service(host, unit).is_masked),
        is_in_rollout=is_in_rollout(host),
        tuning_files=tuple(find_tuning_files(host)),
    )


def _read_module_stack(host: Host) -> tuple[Module, ...]:
    """Return the driver's module and all that depend on it, following /sys/module/*/holders."""
    if not host.exists(f"{MODULES}/{CORE_MODULE}/refcnt"):
        return ()
    by_name: dict[str, Module] = {}
    queue = [CORE_MODULE]
    while queue:
        name = queue.pop()
        if name in by_name:
            continue
        holders = host.names(f"{MODULES}/{name}/holders")
        by_name[name] = Module(name, refcnt(host, name) or 0, holders)
        queue += holders
    return tuple(by_name[name] for name in sorted(by_name))


def _with_packages(host: Host, target: Target, observed: State, version: str) -> State:
    """Add the driver's main packages and its companions, unless the package manager is unsupported."""
    distro = distribution(host)
    if not distro.is_known:
        return observed
    sets = driver_sets(distro, target.branch, target.flavour == OPEN, running_release(host), signed=False)
    names = tuple(dict.fromkeys(name for package_set in sets for name in package_set.driver))
    query, parse = (dpkg_query, parse_dpkg) if distro.family == "debian" else (rpm_query, parse_rpm)
    components = component_packages(distro, target.components)
    globs = (*companion_globs(host), *(f"{stem_of(name)}*" for name in components))
    if target.packagers:
        globs += PACKAGER_GLOBS
    rows = parse(query_database(host, query((*names, *globs, *MODULE_GLOBS, *kernel_globs(host)))))
    packages = newest(rows)
    has_smi = bool(host.which("nvidia-smi"))
    missing = missing_defaults(distro, packages, version, has_smi=has_smi, drives_desktop=observed.drives_desktop)
    if not observed.drives_desktop:
        missing += missing_components(components, packages, version)
    return observed._replace(
        packages=packages,
        mismatched_packages=mismatched_packages(sets, rows, version),
        missing_components=missing,
        other_packager=_other_packager(distro, target, packages),
    )


def _other_packager(distro: Distribution, target: Target, installed: Mapping[str, Package]) -> str:
    if not target.packagers:
        return ""
    if distro.id == "almalinux" and ALMALINUX_MODULE in installed and ALMALINUX not in target.packagers:
        return ALMALINUX  # also beside NVIDIA's module
    packager = present_packager(distro, {name: package.version for name, package in installed.items()})
    return "" if packager in target.packagers else packager


def _read_installation(host: Host, unit: str, observed: State, history: History) -> Installation:
    """Read the packages and, if the running kernel has no module file, the kernels that have one."""
    running = running_release(host)
    others = () if observed.on_disk else tuple(name for name in host.names("/lib/modules") if name != running)
    packages = packages_with_locks(host, package_globs(host), unit)
    return Installation(
        release=running,
        on_disk=observed.on_disk,
        library=observed.library,
        packages=packages,
        loaded=observed.loaded.version if observed.loaded else "",
        other_kernels=tuple(name for name in others if has_module(host, name)),
        headers=host.exists(f"/lib/modules/{running}/build"),
        signed=bool(signature_requirement(host)),
        dkms=observed.on_disk is None
        and any("dkms" in name for name in packages.installed)
        and bool(host.which("dkms")),
        foreign=foreign_driver(
            host, packages, None if INSTALL_FOLLOW_UP in history.follow_ups else observed.library, observed.on_disk
        ),
    )


def _missing_nodes(host: Host) -> Nodes:
    """Return the device nodes that the loaded driver needs and lacks."""
    wanted = required_nodes(
        driver.majors(host),
        tuple(sorted(gpu.minor for gpu in driver_gpus(host) if gpu.minor is not None)),
        "nvidia_modeset" in driver.loaded_modules(host, []),
    )
    missing = tuple(node for node in wanted if not host.exists(node.path))
    if not missing:
        return Nodes()

    permissions = parse_permissions(parse_nvidia_params(host.read(NVIDIA_PARAMS) or ""))
    return Nodes(missing, host.which("nvidia-modprobe") is not None, permissions)


def _stopped_services(host: Host, history: History) -> tuple[str, ...]:
    """Return the inactive services that a pass stopped, without masked ones. nvidia-persistenced is read separately."""
    if not history.follow_ups:
        return ()

    stopped = {name: probe_service(host, f"{name}.service") for name in pending_services(history)}
    return tuple(
        name for name, service in stopped.items() if name != PERSISTENCED and not (service.runs or service.is_masked)
    )


def _drives_desktop(host: Host, cards: tuple[PciGpu, ...], *, has_driver: bool) -> bool:
    """Return whether the host boots into a graphical login, and one of the GPUs has its monitor."""
    if host.is_image or not _starts_display_manager(host):
        return False
    console = next((address for address in host.names(BUS) if _read_pci(host, f"{address}/boot_vga") == "1"), "")
    if console and _read_pci(host, f"{console}/vendor") in BMC_VENDORS:
        return False
    outputs = [status for gpu in cards for status in _output_statuses(host, gpu)]
    if outputs:
        return "connected" in outputs
    # Without mode setting, the kernel lists no outputs. An installed driver changes only on a sign of a screen.
    is_console = any(gpu.address == console for gpu in cards)
    return is_console and (not has_driver or host.exists(FRAMEBUFFER))


def _starts_display_manager(host: Host) -> bool:
    if host.link(f"{ADMIN_UNIT_DIR}/display-manager.service") in (None, "/dev/null"):
        return False
    target = host.link(f"{ADMIN_UNIT_DIR}/default.target")
    return target is None or target.endswith(("graphical.target", "runlevel5.target"))


def _output_statuses(host: Host, gpu: PciGpu) -> list[str]:
    statuses = []
    for card in host.names(f"{BUS}/{gpu.address}/drm"):
        folder = f"{gpu.address}/drm/{card}"
        outputs = [name for name in host.names(f"{BUS}/{folder}") if name.startswith(f"{card}-")]
        statuses += [_read_pci(host, f"{folder}/{name}/status") for name in outputs]
    return statuses


def _read_pci(host: Host, path: str) -> str:
    return (host.read(f"{BUS}/{path}") or "").strip()
