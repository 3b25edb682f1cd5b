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
from ...nvidia.companions import FABRIC
from ...nvidia.driver import library_version, loaded_driver
from ...nvidia.pci import has_taken_all
from ...system.distribution import distribution
from ...system.kernel.modules import running_release
from ...system.packages.locks import locks_to_record, packages_with_locks, recorded_names
from ...system.packages.model import Package, dpkg_query, parse_dpkg
from ...system.packages.probe import probe_packages, query_database
from ...system.systemd.probe import probe_service
from ...tenants.account import read_tenants
from ...tenants.table import Action
from .kernel import probe_kernel
from .packages import PACKAGES, packages_are_converged
from .plan import MODULES_LOAD_FILE, RESTART, SERVICE, State
from .settings import Settings

UBUNTU_DRIVER = "/var/lib/dpkg/info/nvidia-kernel-common-{branch}-server.list"


def probe(host: Host, settings: Settings | None, history: History) -> State:
    """Read the board first. If it has no NVSwitches, read only the GPUs' fabric state."""
    if settings is None:
        return State(
            locks=locks_to_record(host, PACKAGES, FABRIC_MANAGER, FABRIC_MANAGER in history.applied),
            kernel=probe_kernel(host, Settings(), history, of_ubuntu=False),
        )
    if host.is_image:
        return _probe_image(host, settings, history)
    if has_taken_all(host):  # Fabric Manager needs the driver, which does not load without a GPU
        return State()
    board = fabric.read_board(host)
    if not board.is_switched:
        return State(board, fabric=fabric.unregistered_gpus(host))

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
    if not of_ubuntu:  # that Fabric Manager depends on its driver, so its lock keeps both
        observed = observed._replace(may_fall_behind=_is_driver_unlocked(host, packages, history))
    if not packages_are_converged(packages, driver.version, bool(board.managers), history):
        observed = observed._replace(packages=packages_with_locks(host, PACKAGES, FABRIC_MANAGER), of_ubuntu=of_ubuntu)
    if manager.runs and (RESTART in history.follow_ups or not FABRIC.matching(packages, driver.version)):
        return observed._replace(tenants=deferred(read_tenants, host, Action.RESTART_FABRIC_MANAGER))
    return observed


def _is_driver_unlocked(host: Host, own: Mapping[str, Package], history: History) -> bool:
    """Return whether bcd manages the driver without a lock, and the site has not chosen that."""
    settings = history.applied.get(NVIDIA_DRIVER)
    if settings is None or settings.get("version") or settings.get("hold") is not None:
        return False
    return recorded_names(host) <= own.keys()


def _probe_image(host: Host, settings: Settings, history: History) -> State:
    library = library_version(host)
    if library is None or not running_release(host):  # a container's runtime may mount the builder's library
        return State()
    of_ubuntu = host.exists(UBUNTU_DRIVER.format(branch=library.partition(".")[0]))
    return State(
        library=library,
        packages=packages_with_locks(host, PACKAGES, FABRIC_MANAGER),
        service=probe_service(host, SERVICE),
        kernel=probe_kernel(host, settings, history, of_ubuntu),
        of_ubuntu=of_ubuntu,
    )


def installed_packages(host: Host) -> Mapping[str, Package]:
    """Return the installed packages by name. Raise Refused for a distribution with an unsupported package manager."""
    if distribution(host).family == "debian":
        rows = parse_dpkg(query_database(host, dpkg_query(PACKAGES)))
        by_name = {package.name: package for package in rows}
        if len(by_name) == len(rows):  # otherwise a package is installed for two architectures
            return by_name

    return probe_packages(host, PACKAGES, UNIT).installed
