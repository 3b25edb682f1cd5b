# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Unload the driver's kernel modules, leaf first, and load them again.

Each unloaded module and stopped service is journaled as a follow-up. An exit status does not complete it: it stays
pending until the host shows the module loaded or the service active.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import NamedTuple

from ...engine.codes import Disruption
from ...engine.plan import History, PlanBuilder, follow_up, follow_ups
from ...engine.step import Effect, Step, remove, run
from ...errors import KEY_REJECTED
from ...nvidia.chips import PciGpu
from ...nvidia.clients import Role, services_of
from ...nvidia.device_nodes import UVM_NODES
from ...nvidia.driver import LIBRARY_FOLDERS, SONAME, VERSION_FILE, Loaded
from ...system.systemd import steps as systemd
from ...tenants.model import Tenant, describe
from ...tenants.table import Action, blockers
from ...tenants.waivers import Waivers
from .upkeep import UVM

RELOAD_ATTEMPT = "load again"  # names the attempt to reload a module that depended on the old driver
CORE_MODULE = "nvidia"
# The unload order where dependencies do not decide. Unlisted modules go first.
LEAF_FIRST = ("nvidia_peermem", "nv_peer_mem", "gdrdrv", "nvidia_fs", UVM, "nvidia_drm", "nvidia_modeset", "nvidia")
BUNDLED_MODULES = ("nvidia_peermem", "nvidia_drm", "nvidia_modeset")  # shipped with every driver
SERVICES = services_of(Role.MPS, Role.FABRIC, Role.DAEMON, Role.MONITOR)  # these are stopped for a reload
FABRIC_SERVICES = frozenset(services_of(Role.FABRIC))
PROGRAMS = ("nvidia-smi", "nvidia-modprobe", "nvidia-cuda-mps-control", "nvidia-persistenced", "nvidia-ctk cdi")


class Module(NamedTuple):
    """A loaded module: its name in the kernel, its reference count, and the modules that depend on it."""

    name: str
    refcnt: int
    holders: tuple[str, ...] = ()

    @property
    def external_references(self) -> int:
        """The references that are not from modules, such as open device nodes or a console."""
        return self.refcnt - len(self.holders)


class DriverUsage(NamedTuple):
    """The users of the loaded driver.

    `stack` has its modules, `services` the active ones of SERVICES, and `masked` those that must not be started.
    """

    stack: tuple[Module, ...] = ()
    tenants: tuple[Tenant, ...] = ()
    services: tuple[str, ...] = ()
    waivers: Waivers = Waivers.NONE
    masked: tuple[str, ...] = ()
    is_in_rollout: bool = False
    tuning_files: tuple[str, ...] = ()  # the site's boot scripts, whose settings a reload loses


def leaf_first(stack: tuple[Module, ...]) -> tuple[Module, ...]:
    """Return the modules in an order in which each one has no remaining dependents."""
    remaining = {module.name: module for module in stack}
    order = []
    while remaining:
        free = [module for module in remaining.values() if not set(module.holders) & remaining.keys()] or list(
            remaining.values()
        )
        first = min(free, key=lambda module: (_rank(module), module.name))
        order.append(remaining.pop(first.name))
    return tuple(order)


def _rank(module: Module) -> int:
    return LEAF_FIRST.index(module.name) if module.name in LEAF_FIRST else -1


def blocking_tenants(usage: DriverUsage) -> list[Tenant]:
    """Return the tenants that are not stopped for a reload."""
    stopped_programs = {program for service in usage.services for program in SERVICES[service].programs}
    users = blockers(usage.tenants, Action.UNLOAD_DRIVER)
    if FABRIC_SERVICES.intersection(usage.services):
        users += blockers(usage.tenants, Action.STOP_FABRIC_MANAGER)
    return [user for user in users if user.program not in stopped_programs]


def blocking_users(usage: DriverUsage) -> tuple[str, ...]:
    """Describe the tenants and modules that are not stopped for a reload, and the settings that it would lose."""
    others = blocking_tenants(usage)
    other_processes = any(user.pid for user in others)
    clauses = [describe(others)] if others else []
    for module in leaf_first(usage.stack):
        # The count includes the references of services that will be stopped, so only rmmod can tell.
        by_service = bool(usage.services) and module.name in ("nvidia", UVM, "nvidia_modeset")
        if (
            module.external_references > 0
            and not by_service
            and not (other_processes and module.name in ("nvidia", UVM))
        ):
            clauses.append(f"kernel module {module.name} (refcnt {module.refcnt})")
    if usage.is_in_rollout:  # which reboots instead; any other run would leave the host without a working driver
        clauses += [f"{path} tunes the GPUs only at boot" for path in usage.tuning_files]
    return tuple(clauses)


def unload_attempt(loaded: Loaded) -> str:
    """Return the name under which this boot's attempt to unload the driver is recorded."""
    return f"unload {loaded.version} {loaded.flavour}"


def plan_unload(builder: PlanBuilder, usage: DriverUsage, loaded: Loaded, history: History) -> None:
    """Stop the GPU services, then unload the modules leaf first. Schedule follow-ups to restore them."""
    for service in usage.services:
        stays_off = SERVICES[service].unit in history.applied or service in usage.masked
        builder.add(
            systemd.control(
                "stop",
                f"{service}.service",
                f"Stop {service} to unload driver {loaded.version}",
                disruption="gpu",
                schedules=() if stays_off else (follow_up("start", service),),
            )
        )
    for module in leaf_first(usage.stack):
        step = run(
            ("rmmod", module.name),
            f"Unload kernel module {module.name}",
            disruption="gpu",
            tries=unload_attempt(loaded),
            schedules=() if module.name in (CORE_MODULE, UVM) else (follow_up("load", module.name),),
            effects=(Effect("gone", f"/sys/module/{module.name}"),),
        )
        if module.name == CORE_MODULE and usage.tuning_files:
            files = ", ".join(usage.tuning_files)
            step = step._replace(warning=f"The reload loses the GPU settings from {files}. Set them again, or reboot.")
        builder.add(step)


def remove_uvm_nodes(builder: PlanBuilder, stale: tuple[str, ...], disruption: Disruption = "none") -> None:
    """Remove the unified memory nodes. The module gets a new major number when it loads; an old node keeps the old
    one.
    """
    for path in stale:
        builder.add(remove(path, f"Remove {path} (its device number may change)", disruption=disruption))


def plan_load(
    builder: PlanBuilder,
    gpus: tuple[PciGpu, ...],
    after: str,
    history: History,
    others: tuple[str, ...],
    disruption: Disruption,
    key_advice: str = "",
) -> None:
    """Load nvidia and nvidia_uvm, then `others`, the modules that depended on the previous driver.

    `key_advice` is added to the error if the kernel rejects the module's key.
    """
    builder.add(
        run(
            ("modprobe", "nvidia"),
            "Load kernel module nvidia",
            disruption=disruption,
            effects=(*driver_effects(gpus, after), *(Effect("unknown", path, after) for path, _minor in UVM_NODES)),
        )._replace(causes=((KEY_REJECTED, key_advice),) if key_advice else ()),
        load_uvm(disruption),
    )
    for name in others:
        reload_dependent(builder, name, history, disruption)


def load_uvm(disruption: Disruption = "none") -> Step:
    """Return the step that loads nvidia_uvm."""
    return run(("modprobe", UVM), f"Load kernel module {UVM}", disruption=disruption)


def reload_dependent(builder: PlanBuilder, name: str, history: History, disruption: Disruption = "none") -> None:
    """Load a module that depended on the previous driver.

    A third-party module may not fit the new driver. That is reported in a note and does not fail the unit.
    """
    tries = "" if name in BUNDLED_MODULES else follow_up(RELOAD_ATTEMPT, name)
    error = history.tried.get(tries)
    if error:
        builder.advise(
            f"Kernel module {name} was loaded with the previous driver but fails to load with this one: {error}"
        )
    elif error is None:
        builder.add(run(("modprobe", name), f"Reload kernel module {name}", disruption=disruption, tries=tries))


def pending_modules(history: History) -> tuple[str, ...]:
    """Return, in load order, the modules that a pass unloaded and has not reloaded, or failed to in this boot."""
    names = {*follow_ups(history.follow_ups, "load"), *follow_ups(history.tried, RELOAD_ATTEMPT)}
    return tuple(sorted(names, key=lambda name: (-_rank(Module(name, 0)), name)))


def dependent_modules(usage: DriverUsage) -> tuple[str, ...]:
    """Return, in load order, the dependent modules to load again after a reload."""
    return tuple(module.name for module in reversed(leaf_first(usage.stack)) if module.name not in (CORE_MODULE, UVM))


def services_to_restart(usage: DriverUsage, history: History) -> tuple[str, ...]:
    """Return the services to start after a reload, except masked ones and those that another unit starts."""
    stopped = [name for name in usage.services if SERVICES[name].unit not in history.applied]
    return _in_start_order({*stopped, *pending_services(history)} - {*usage.masked})


def pending_services(history: History) -> tuple[str, ...]:
    """Return the services that a pass stopped and has not started again."""
    return _in_start_order(set(follow_ups(history.follow_ups, "start")))


def _in_start_order(names: set[str]) -> tuple[str, ...]:
    return (*(name for name in SERVICES if name in names), *sorted(names - SERVICES.keys()))


def finish_interrupted_reload(
    builder: PlanBuilder,
    gpus: tuple[PciGpu, ...],
    modules: frozenset[str],
    stale: tuple[str, ...],
    history: History,
    skipped: Collection[str],
) -> None:
    """Restore the modules and services that an interrupted pass stopped, when the unit is being removed.

    The installed driver is loaded for `gpus`, which have none now. `modules` are already loaded, and the `skipped`
    services are not started.
    """
    unloaded = pending_modules(history)
    services = pending_services(history)
    if UVM not in modules and (unloaded or services):
        remove_uvm_nodes(builder, stale)
        if gpus:
            plan_load(builder, gpus, "the driver is loaded", history, (), "none")
        else:
            builder.add(load_uvm())
    for name in unloaded:
        if name not in modules:
            reload_dependent(builder, name, history)
    for name in (name for name in services if name not in skipped):
        with builder.group(name):
            builder.add(start_service(name, completes=(follow_up("start", name),)))


def restart_on_old_driver(builder: PlanBuilder, history: History, skipped: Collection[str]) -> None:
    """Start the stopped services while the old driver stays loaded. Try once a boot: they may no longer match it."""
    for name in pending_services(history):
        tried = f"start {name} on the former driver"
        if tried not in history.tried and name not in skipped:
            with builder.group(name):
                builder.add(start_service(name, tries=tried))


def start_service(name: str, *, completes: tuple[str, ...] = (), tries: str = "") -> Step:
    """Return the step that starts one service."""
    return systemd.control("start", f"{name}.service", f"Start {name}", completes=completes, tries=tries)


def driver_effects(gpus: tuple[PciGpu, ...], after: str, loads: bool = True) -> tuple[Effect, ...]:
    """Return the effects of installing the driver and, with `loads`, loading it. `after` names that event."""
    disk = (
        *(Effect("unknown", f"{folder}/{SONAME}", after) for folder in LIBRARY_FOLDERS),
        *(Effect("program", program, after) for program in (*PROGRAMS, "modinfo")),
    )
    if not loads:
        return disk
    nodes = ("nvidiactl", "nvidia-modeset", "nvidia-caps", "nvidia-nvswitchctl")
    places = (
        "/proc/driver/nvidia",
        "/proc/driver/nvidia-nvswitch",
        *(f"/sys/module/{name}" for name in (CORE_MODULE, UVM, "nvidia_modeset", "nvidia_drm")),
        *(f"/dev/{name}" for name in nodes),
        *(path for path, _minor in UVM_NODES),
        *(f"/dev/nvidia{number}" for number in range(len(gpus))),
    )
    return (Effect("unknown", VERSION_FILE, after), *(Effect("appears", place, after) for place in places), *disk)
