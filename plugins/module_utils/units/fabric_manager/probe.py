# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the NVSwitch board, the Fabric Manager packages and service, and the GPUs' fabric state."""

from __future__ import annotations

from collections.abc import Mapping

from ...engine.host import Host
from ...engine.plan import History
from ...engine.predicted_host import deferred
from ...engine.unit_names import FABRIC_MANAGER, NVIDIA_DRIVER
from ...engine.unit_names import FABRIC_MANAGER as UNIT
from ...nvidia import fabric, gpu_operator
from ...nvidia.driver import library_version, loaded_driver
from ...nvidia.packages.companions import FABRIC
from ...nvidia.packages.repositories import find_driver_source_off
from ...nvidia.pci import has_taken_all, managers
from ...system.distribution import distribution
from ...system.kernel.modules import running_release
from ...system.packages.locks import locks_to_record, packages_with_locks, recorded_names
from ...system.packages.model import Package, dpkg_query, parse_dpkg
from ...system.packages.probe import probe_packages, query_database
from ...system.systemd.model import SYSTEMD_RUN_DIR
from ...system.systemd.probe import probe_service
from ...tenants.account import read_tenants
from ...tenants.table import Action
from .boot_service import RepairService, probe_repair_service
from .kernel import is_overruled, probe_kernel
from .packages import PACKAGES, is_locked, packages_are_converged
from .plan import MODULES_LOAD_FILE, RESTART, SERVICE, State
from .settings import Settings

UBUNTU_DRIVER = "/var/lib/dpkg/info/nvidia-kernel-common-{branch}-server.list"


def probe(host: Host, settings: Settings | None, history: History) -> State:
    """Read the board first. If it has no NVSwitches, read only the GPUs' fabric state."""
    if settings is None:
        return _probe_removal(host, history)
    if host.is_image:
        return _probe_image(host, settings, history)
    if has_taken_all(host):  # Fabric Manager needs the driver, which does not load without a GPU
        return State(has_idle_switches=bool(fabric.switches(host) or managers(host)))
    return _probe_board(host, settings, history)._replace(is_overruled=is_overruled(host, settings, history))


def _probe_board(host: Host, settings: Settings, history: History) -> State:
    board = fabric.read_board(host)
    if not board.is_switched:
        kernel = probe_kernel(host, settings, history, of_ubuntu=False)
        return State(board, fabric=fabric.unregistered_gpus(host), kernel=kernel)

    gpu_operator.refuse_beside(host, gpu_operator.DRIVER, FABRIC_MANAGER)  # its container runs Fabric Manager too
    driver = loaded_driver(host)
    manager = probe_service(host, SERVICE)
    packages = installed_packages(host)
    observed = State(
        board=board,
        driver=driver.version if driver else None,
        library=library_version(host) if driver else None,
        service=manager,
        fabric=deferred(fabric.relevant_fabric_states, host) if manager.runs and driver else (),
        umad=bool(board.managers) and fabric.has_umad(host),
        load_file=host.file(MODULES_LOAD_FILE),
        locks=locks_to_record(host, PACKAGES, FABRIC_MANAGER, FABRIC_MANAGER not in history.applied),
    )
    if driver is None:
        return observed
    of_ubuntu = host.exists(UBUNTU_DRIVER.format(branch=driver.version.partition(".")[0]))
    observed = observed._replace(kernel=probe_kernel(host, settings, history, of_ubuntu))
    observed = observed._replace(repair=_probe_repair(host, packages, history))
    if not packages_are_converged(packages, driver.version, bool(board.managers), history):
        inventory = packages_with_locks(host, PACKAGES, FABRIC_MANAGER)
        turned_off = find_driver_source_off(host, inventory, history)
        observed = observed._replace(packages=inventory, of_ubuntu=of_ubuntu, turned_off=turned_off)
    elif of_ubuntu:
        observed = observed._replace(ubuntu_packages=packages_with_locks(host, PACKAGES, FABRIC_MANAGER))
    if manager.runs and (RESTART in history.follow_ups or not FABRIC.matching(packages, driver.version)):
        return observed._replace(tenants=deferred(read_tenants, host, Action.RESTART_FABRIC_MANAGER))
    return observed


def _probe_removal(host: Host, history: History) -> State:
    """The lock outlasts the unit, and so does its repair."""
    locks = locks_to_record(host, PACKAGES, FABRIC_MANAGER, FABRIC_MANAGER in history.applied)
    repair: RepairService | None
    if locks and is_locked(locks, history):
        repair = _probe_repair(host, locks.installed, history)
    else:
        repair = probe_repair_service(host, is_needed=False)
    return State(locks=locks, kernel=probe_kernel(host, Settings(), history, of_ubuntu=False), repair=repair)


def _probe_repair(host: Host, own: Mapping[str, Package], history: History) -> RepairService | None:
    """The repair is needed if the driver can move alone, or if a new one waits for the boot."""
    library = library_version(host)
    if library is None or not (host.is_image or host.exists(SYSTEMD_RUN_DIR)):
        return None
    if host.exists(UBUNTU_DRIVER.format(branch=library.partition(".")[0])):
        return probe_repair_service(host, is_needed=False)  # that Fabric Manager depends on its driver
    is_behind = bool(FABRIC.installed(own)) and not FABRIC.matching(own, library)
    loaded = loaded_driver(host)
    awaits_boot = is_behind and loaded is not None and loaded.version != library
    return probe_repair_service(host, awaits_boot or not _is_driver_locked(host, own, history), is_behind)


def _is_driver_locked(host: Host, own: Mapping[str, Package], history: History) -> bool:
    """Only bcd's locks count, as a site lifts its own to update the driver."""
    settings = history.applied.get(NVIDIA_DRIVER) or {}
    if settings.get("version") or settings.get("hold"):
        return True
    return any(name.startswith("nvidia-") for name in recorded_names(host) - own.keys())


def _probe_image(host: Host, settings: Settings, history: History) -> State:
    library = library_version(host)
    if library is None or not running_release(host):  # a container's runtime may mount the builder's library
        return State()
    of_ubuntu = host.exists(UBUNTU_DRIVER.format(branch=library.partition(".")[0]))
    packages = packages_with_locks(host, PACKAGES, FABRIC_MANAGER)
    return State(
        library=library,
        packages=packages,
        turned_off=find_driver_source_off(host, packages, history),
        service=probe_service(host, SERVICE),
        kernel=probe_kernel(host, settings, history, of_ubuntu),
        of_ubuntu=of_ubuntu,
        repair=_probe_repair(host, installed_packages(host), history),
    )


def installed_packages(host: Host) -> Mapping[str, Package]:
    """Return the installed packages by name. Raise Refused for a distribution with an unsupported package manager."""
    if distribution(host).family == "debian":
        rows = parse_dpkg(query_database(host, dpkg_query(PACKAGES)))
        by_name = {package.name: package for package in rows}
        if len(by_name) == len(rows):  # otherwise a package is installed for two architectures
            return by_name

    return probe_packages(host, PACKAGES, UNIT).installed
