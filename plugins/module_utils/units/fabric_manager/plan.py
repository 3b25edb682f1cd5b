# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the Fabric Manager packages and service, and verify that the fabric is up.

A running service is not enough: from Hopper on, each GPU reports whether it has joined the fabric.
"""

from __future__ import annotations

from functools import partial
from typing import Final, NamedTuple

from ...engine.codes import Disruption
from ...engine.file_steps import HEADER, ensure_file, file_matches
from ...engine.observations import File
from ...engine.plan import History, Plan, PlanBuilder, follow_up
from ...engine.predicted_host import is_known
from ...engine.step import Effect, Step, command_line, fail, run
from ...engine.unit_names import FABRIC_MANAGER as UNIT
from ...engine.unit_names import NVIDIA_DRIVER
from ...nvidia.chips import generation_of_product
from ...nvidia.fabric import UMAD, Board, FabricState, describe_unregistered
from ...nvidia.packages.waiting_kernel import report_remaining_lock
from ...nvidia.smi import client as smi
from ...system.packages.locks import record_locks
from ...system.packages.model import Packages
from ...system.systemd.model import VENDOR_UNIT_DIR, Service, active_query, enabled_query
from ...system.systemd.steps import control
from ...tenants.model import Tenant, describe, has_hold
from ...tenants.table import Action, blockers, is_drainable
from .boot_service import RepairService, plan_repair_service
from .kernel import Kernel, plan_kernel
from .packages import Requirement, lock_ubuntus_driver, plan_packages, report_remaining_locks
from .settings import Settings

SERVICE = "nvidia-fabricmanager.service"
MODULES_LOAD_FILE = "/etc/modules-load.d/bcd-fabric-manager.conf"
RESTART = follow_up("restart", "nvidia-fabricmanager")  # pending after the package changed under a running service
DOWN_CONDITION: Final = "FabricManagerDown"
HEALTHY_STATES = (("Completed", "Success"), (None, None))  # joined, or without a fabric state (before Hopper)

SETTLE_SECONDS = 120.0  # how long the GPUs may take to join the fabric


class State(NamedTuple):
    """The observed state of the fabric-manager unit.

    On a board without NVSwitches only `board` and `fabric` are read, and `fabric` has only the unregistered GPUs.
    `driver` and `library` are the versions of the loaded driver and of its library on disk. `packages` is read only
    if they must change, and `tenants` only if the running service may have to restart. `umad` is whether ib_umad is
    loaded. `fabric` and `tenants` may raise when used (see engine.predicted_host).
    """

    board: Board = Board()
    driver: str | None = None
    library: str | None = None
    packages: Packages | None = None
    service: Service = Service()
    fabric: tuple[FabricState, ...] = ()
    tenants: tuple[Tenant, ...] = ()
    umad: bool = False
    load_file: File | None = None
    locks: Packages | None = None  # the packages, if the record of their locks may need an update
    kernel: Kernel | None = None
    is_overruled: bool = False  # nvidia-driver has another `holdKernel`
    of_ubuntu: bool = False  # the driver comes from Ubuntu's archive; read with `packages`
    turned_off: str = ""  # the file that turns off the driver's source; read with `packages`
    repair: RepairService | None = None
    ubuntu_packages: Packages | None = None  # if the driver is Ubuntu's, and Fabric Manager's packages are converged
    has_idle_switches: bool = False  # the board has NVSwitches, but the vfio unit has taken every GPU


def plan(_settings: Settings, observed: State, history: History) -> Plan:
    """Plan Fabric Manager on an NVSwitch board. On any other host, only report GPUs that wait for a fabric."""
    builder = PlanBuilder()
    if observed.is_overruled:
        builder.wait_for_site(f"{UNIT}: holdKernel has no effect beside {NVIDIA_DRIVER}.\nMove it to that unit.")
    if observed.has_idle_switches:
        builder.warn(
            f"{UNIT}: Skipped Fabric Manager, because the vfio unit has taken every GPU. Remove {UNIT} from this host. "
            "For NVLink, give the NVSwitches to the virtual machine too, and run Fabric Manager there."
        )
    if plan_kernel(builder, observed.kernel, history):
        return builder.plan()
    if observed.ubuntu_packages and lock_ubuntus_driver(builder, observed.ubuntu_packages, history):
        return builder.plan()
    if observed.locks:
        record_locks(builder, observed.locks, history)
    racks = observed.board.racks
    if racks:
        builder.note(
            f"Skipped Fabric Manager: the NVLink switches of a {' and '.join(racks)} rack are managed outside the "
            "host. nvidia-imex is left unchanged."
        )
    if not observed.board.is_switched and observed.fabric:
        _report_unregistered(builder, observed)
    plan_repair_service(builder, observed.repair)
    if not observed.board.is_switched or _is_converged(observed, history):
        return builder.plan()

    _plan_switched_board(builder, observed, history)
    return builder.plan()


def plan_image(_settings: Settings, observed: State, history: History) -> Plan:
    """Install and enable Fabric Manager for the image's driver, without knowing the board."""
    builder = PlanBuilder()
    if observed.library is None or observed.packages is None:
        builder.defer("Install Fabric Manager: the image has no NVIDIA driver")
        return builder.plan()
    if plan_kernel(builder, observed.kernel, history):
        return builder.plan()
    requirement = Requirement(
        driver=observed.library,
        library=observed.library,
        nvlink5=False,
        service_running=False,
        restart=RESTART,
        effects=_install_effects(observed.service),
        of_ubuntu=observed.of_ubuntu,
        turned_off=observed.turned_off,
    )
    plan_repair_service(builder, observed.repair)
    work = plan_packages(builder, observed.packages, history, requirement, lambda _change: False)
    if not work.stuck:
        _plan_service(builder, observed, history, work.planned)
    builder.defer("Install nvlsm, if the board has NVLink 5 switches")
    return builder.plan()


def absent(observed: State, history: History) -> Plan:
    """Undo nothing: GPUs that are in use need Fabric Manager."""
    builder = PlanBuilder()
    if observed.locks:
        record_locks(builder, observed.locks, history)
    if observed.kernel:
        report_remaining_lock(builder, observed.kernel.packages, history, UNIT)
    plan_repair_service(builder, observed.repair)
    builder.advise("Fabric Manager keeps running if it is installed, and a lock on its package stays.")
    if observed.locks:
        report_remaining_locks(builder, observed.locks, history)
    return builder.plan()


def _report_unregistered(builder: PlanBuilder, observed: State) -> None:
    """Report the missing hardware. Fabric Manager is not started, because it exits if it finds no switch."""
    if observed.board.racks:
        advice = "Check the NVLink management services on the rack's switch trays."
    elif any(generation_of_product(product) == "blackwell" for product in observed.board.products):
        advice = (
            "No NVLink 5 management device (a ConnectX function with SW_MNG in its VPD) is on the PCI bus. Fabric "
            "Manager needs these devices, the packages nvlsm and infiniband-diags, and the modules mlx5_core and "
            f"{UMAD}. Enable the devices or pass them through, or have the hypervisor activate the fabric partition."
        )
    else:
        advice = (
            "No NVSwitch is on the PCI bus. Pass the NVSwitches through, or have the hypervisor activate the fabric "
            "partition."
        )
    problem = describe_unregistered(observed.fabric)
    builder.condition(DOWN_CONDITION, "NotRunning", f"{problem}.")
    builder.wait("NotReady", f"{UNIT}: {problem}.\n{advice}")


def _is_converged(observed: State, history: History) -> bool:
    """Return whether the packages are right, the service is running and enabled, and the fabric is up."""
    service = observed.service
    if observed.driver is None or observed.packages is not None or RESTART in history.follow_ups:
        return False
    if not service.runs or service.enabled != "enabled":
        return False
    if observed.board.managers and not (observed.umad and file_matches(observed.load_file, _render_modules_load())):
        return False
    return is_known(observed.fabric) and all((gpu.state, gpu.status) in HEALTHY_STATES for gpu in observed.fabric)


def _render_modules_load() -> str:
    """Return the modules-load.d file that loads ib_umad before Fabric Manager starts."""

    return f"{HEADER}{UMAD}\n"


def _plan_switched_board(builder: PlanBuilder, observed: State, history: History) -> None:
    """Plan the packages, then the service and the fabric in their own step group."""
    if not observed.service.runs:
        builder.condition(DOWN_CONDITION, "NotRunning", _down_message(observed))
    if observed.driver is None:
        builder.wait("NotReady", f"{UNIT}: The NVIDIA driver is not loaded yet. The nvidia-driver unit loads it.")
        return
    package_changes = False
    if observed.packages is not None:
        requirement = Requirement(
            observed.driver,
            observed.library,
            bool(observed.board.managers),
            observed.service.runs,
            RESTART,
            _install_effects(observed.service),
            observed.of_ubuntu,
            observed.turned_off,
        )
        work = plan_packages(
            builder, observed.packages, history, requirement, partial(_wait_for_users, builder, observed)
        )
        if work.stuck:
            return
        package_changes = work.planned
    if observed.board.managers:
        _load_umad(builder, observed)
    with builder.group(SERVICE):
        _plan_service(builder, observed, history, package_changes)


def _down_message(observed: State) -> str:
    state = "not installed" if observed.service.load == "not-found" else observed.service.active
    return (
        f"nvidia-fabricmanager is {state}, so NVLink between the GPUs of this NVSwitch host is down and CUDA cannot "
        "start multi-GPU jobs."
    )


def _install_effects(service: Service) -> tuple[Effect, ...]:
    """Predict systemd's answers after the package is installed."""
    if service.load != "not-found":
        return ()
    return (
        Effect("file", f"{VENDOR_UNIT_DIR}/{SERVICE}"),
        Effect("fails", command_line(active_query(SERVICE)), "inactive\n"),
        Effect("fails", command_line(enabled_query(SERVICE)), "disabled\n"),
    )


def _wait_for_users(builder: PlanBuilder, observed: State, change: str) -> bool:
    """Return whether anyone would lose their NVLinks in a restart, and if so wait for them."""
    users = blockers(observed.tenants, Action.RESTART_FABRIC_MANAGER)
    if users:
        message = f"{UNIT}: {change} once the GPUs are free.\nBlocked by: {describe(users)}."
        builder.wait("Busy", message, by_hold=has_hold(users), drainable=is_drainable(users, observed.tenants))
    return bool(users)


def _load_umad(builder: PlanBuilder, observed: State) -> None:
    """Load ib_umad now and at every boot."""
    ensure_file(builder, MODULES_LOAD_FILE, _render_modules_load(), observed.load_file)
    if not observed.umad:
        builder.add(
            run(
                ("modprobe", "--", UMAD),
                f"Load kernel module {UMAD} to manage the NVLink switches",
                effects=(Effect("file", f"/sys/module/{UMAD}/refcnt", "0\n"),),
            )
        )


def _plan_service(builder: PlanBuilder, observed: State, history: History, package_changes: bool) -> None:
    """Enable and start the service, restart it if its package changed, or else check the fabric."""
    service = observed.service
    if service.is_masked:
        message = f"{SERVICE} is masked. To run Fabric Manager, run systemctl unmask {SERVICE}."
        builder.add(fail(f"Start {SERVICE}", f"{UNIT}: {message}"))
        return
    if service.enabled != "enabled":
        builder.add(control("enable", SERVICE))
    if not service.runs:
        builder.add(_service_step("start", "none"))
    elif package_changes or RESTART in history.follow_ups:
        change = "The Fabric Manager package changed while its service was running. The service will be restarted"
        # The package changes only if nobody uses the GPUs.
        if not package_changes and _wait_for_users(builder, observed, change):
            return
        builder.add(_service_step("restart", "gpu"))
    else:
        _check_fabric(builder, observed)


def _service_step(verb: str, disruption: Disruption) -> Step:
    joins = Effect("program", smi.query_line(smi.FABRIC), "Fabric Manager has started")
    return control(
        verb,
        SERVICE,
        disruption=disruption,
        completes=(RESTART,),
        barrier=True,
        settle=SETTLE_SECONDS,
        effects=(joins,),
    )


def _check_fabric(builder: PlanBuilder, observed: State) -> None:
    """Wait for GPUs that have not joined the fabric or report an error. GPUs without a fabric state are ignored."""
    unjoined = [
        f"{uuid} ({state}, {status})"
        for uuid, state, status in observed.fabric
        if (state, status) not in HEALTHY_STATES
    ]
    if not unjoined:
        return
    builder.condition(
        DOWN_CONDITION, "NotRunning", f"Fabric Manager is running, but the fabric is not up: {', '.join(unjoined)}."
    )
    builder.wait(
        "NotReady",
        f"{UNIT}: These GPUs have not joined the NVLink fabric: {', '.join(unjoined)}. If this persists, check "
        f"journalctl -u {SERVICE}.",
    )
