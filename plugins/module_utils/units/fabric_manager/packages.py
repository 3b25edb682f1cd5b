# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Install and hold the Fabric Manager packages that match the loaded driver."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from typing import NamedTuple

from ...engine.codes import Disruption
from ...engine.plan import History, PlanBuilder, follow_up
from ...engine.state_format import STATE
from ...engine.step import Effect
from ...engine.unit_names import FABRIC_MANAGER as UNIT
from ...nvidia.packages.choice import fabric_manager_names
from ...nvidia.packages.companion_builds import Moves, describe_offers, moves_to, newest_build, nvlsm_upgrade
from ...nvidia.packages.companions import FABRIC, NVLSM
from ...nvidia.packages.kernel_lock import has_kernel_lock, is_hold_off
from ...nvidia.packages.names import archive_advice
from ...nvidia.packages.repositories import DRIVER_SOURCE
from ...nvidia.packages.ubuntu_fabric import DRIVER_GLOBS, fabric_follows_driver, locked_with_fabric
from ...system.packages.backends import backend_for, is_installed
from ...system.packages.index import not_offered, offers, refresh
from ...system.packages.install import InstallRequest, install_packages, settle_holds
from ...system.packages.locks import unlock_command
from ...system.packages.model import InstallOutcome, Offer, Package, Packages, Wanted

REMOVABLE = ("nvidia-fabricmanager*", "nvidia-fabric-manager*")  # apt may change or remove these

# Every name that the package has had, the additional packages for NVLink 5, and all else that the unit may lock.
PACKAGES = (*REMOVABLE, *FABRIC.libraries, "nvlsm", "infiniband-diags", *DRIVER_GLOBS)
REPAIR_PROGRAM = f"{STATE}/match-fabric-manager.py"  # see boot_service.py
NVLINK5_PACKAGES = (NVLSM, "infiniband-diags")


class Requirement(NamedTuple):
    """The Fabric Manager packages that a host needs."""

    driver: str  # the loaded driver's version
    library: str | None  # the driver's version on disk, if known
    nvlink5: bool
    service_running: bool
    restart: str  # the follow-up to schedule if the package changes under the running service
    effects: tuple[Effect, ...] = ()  # of the installation
    of_ubuntu: bool = False  # the driver comes from Ubuntu's archive
    turned_off: str = ""  # the file that turns off the driver's source


def plan_packages(
    builder: PlanBuilder,
    observed: Packages,
    history: History,
    requirement: Requirement,
    wait_for_users: Callable[[str], bool],
) -> InstallOutcome:
    """Plan the packages. The result is `planned` if Fabric Manager changes, and `stuck` if it has to wait.

    `wait_for_users` gets the description of a change to a running Fabric Manager, and returns whether it must wait.
    """
    matching = FABRIC.matching(observed.installed, requirement.driver)
    lacking = _missing_nvlink5_packages(observed.installed, requirement.nvlink5)
    if matching and not lacking:
        settle_holds(builder, observed, history, matching, hold=_needs_lock(observed.installed, history))
        return InstallOutcome()
    if not matching and requirement.library not in (None, requirement.driver):
        builder.wait(
            "NotReady",
            f"{UNIT}: Driver {requirement.driver} is loaded, but {requirement.library} is installed (see "
            f"nvidia-driver). Fabric Manager ({_installed_versions(observed)}) will follow once the installed driver "
            "is loaded.",
        )
        return InstallOutcome(stuck=True)
    if not matching and requirement.service_running:
        change = (
            f"Fabric Manager ({_installed_versions(observed)}) does not match the loaded driver {requirement.driver}. "
            "It will be updated and restarted"
        )
        if wait_for_users(change):
            return InstallOutcome(stuck=True)

    return _install_exact(builder, observed, history, requirement, matching, lacking)


def _needs_lock(names: Collection[str], history: History) -> bool:
    """A lock on Ubuntu's Fabric Manager would keep a driver that has `hold: false`. That unit lifts an earlier one."""
    return not (is_hold_off(history) and fabric_follows_driver(names))


def _missing_nvlink5_packages(packages: Mapping[str, Package], nvlink5: bool) -> tuple[str, ...]:
    """Return the packages that an NVLink 5 board needs and that are not fully installed."""
    return tuple(name for name in NVLINK5_PACKAGES if nvlink5 and not (name in packages and packages[name].whole))


def _installed_versions(observed: Packages) -> str:
    """Return the installed versions of Fabric Manager, for a message."""
    versions = [package.version for package in FABRIC.versioned(observed.installed)]
    return ", ".join(versions) or "not installed"


def _install_exact(
    builder: PlanBuilder,
    observed: Packages,
    history: History,
    requirement: Requirement,
    matching: tuple[str, ...],
    missing: tuple[str, ...],
) -> InstallOutcome:
    """Install Fabric Manager at the driver's exact version, and any missing NVLink 5 packages."""
    names: tuple[str, ...] = ()
    if not matching:
        names = _candidate_names(observed, requirement)
    queried = names
    if requirement.nvlink5:
        queried += NVLINK5_PACKAGES
    refreshed = refresh(builder, observed, history)
    offered = offers(observed, history, queried, every=False)  # the driver's stream is enabled already
    unavailable = [name for name in missing if name not in {offer.name for offer in offered}]
    if unavailable:
        message = _nvlink5_not_offered(observed, unavailable, requirement)
        not_offered(builder, f"Install {' and '.join(unavailable)}", message, refreshed)
        return InstallOutcome(stuck=True)
    build = newest_build(names, offered, requirement.driver, requirement.of_ubuntu)
    moves = moves_to(FABRIC, build, observed, history, offered)
    first = tuple(map(Wanted, missing))
    if moves:
        first += nvlsm_upgrade(observed, history, offered)
        return _install_manager(builder, observed, history, requirement, first, moves)
    if names:
        action = f"Install Fabric Manager {requirement.driver}"
        not_offered(builder, action, _manager_not_offered(observed, names, offered, requirement), refreshed)
        return InstallOutcome(stuck=True)
    if first and install_packages(builder, observed, history, InstallRequest(first)).stuck:
        return InstallOutcome(stuck=True)
    settle_holds(builder, observed, history, matching, hold=_needs_lock(observed.installed, history))
    return InstallOutcome()


def _candidate_names(observed: Packages, requirement: Requirement) -> tuple[str, ...]:
    """Return the names that Fabric Manager's package may have on this distribution, the preferred one first."""
    if FABRIC.is_split(requirement.driver):
        return FABRIC.names(requirement.driver, requirement.of_ubuntu)
    names = fabric_manager_names(observed.distribution, requirement.driver.split(".")[0])
    if requirement.of_ubuntu:
        return tuple(name for name in FABRIC.names(requirement.driver, of_ubuntu=True) if name in names)
    return names


def _install_manager(
    builder: PlanBuilder,
    observed: Packages,
    history: History,
    requirement: Requirement,
    first: tuple[Wanted, ...],
    moves: Moves,
) -> InstallOutcome:
    """Install the NVLink 5 packages in `first`, then the wanted Fabric Manager in place of any other."""
    disruption: Disruption = "none"
    schedules: tuple[str, ...] = ()
    if requirement.service_running:
        disruption = "gpu"
        schedules = (requirement.restart,)
    if first and install_packages(builder, observed, history, InstallRequest(first, disruption=disruption)).stuck:
        return InstallOutcome(stuck=True)
    *parts, program = moves
    is_swap = bool(moves[program]) and backend_for(observed.manager).swaps_renames
    if is_swap and not all(is_installed(observed, part) for part in parts):  # a swap installs only one package
        request = InstallRequest(tuple(parts), disruption=disruption, schedules=schedules, barrier=True)
        return install_packages(builder, observed, history, request)
    request = InstallRequest(
        tuple(moves),
        hold=_needs_lock((*observed.installed, program.name), history),
        may_go=REMOVABLE,
        removal_advice=_advise_on_removal,
        instead_of=moves[program],
        renamed=True,
        effects=requirement.effects,
        disruption=disruption,
        schedules=schedules,
    )
    return install_packages(builder, observed, history, request)


def _advise_on_removal(removed: list[str]) -> str:
    if not any(name.startswith("nvidia-kernel-common") for name in removed):
        return ""
    return (
        "Ubuntu's Fabric Manager fits only its server driver. Set repository in nvidia-driver, in a section with both "
        "units, to get NVIDIA's. If NVIDIA lacks this version, set version to one that it has, instead of branch."
    )


def _advise_source(requirement: Requirement, usual_fix: str) -> str:
    if requirement.turned_off:
        return f"{DRIVER_SOURCE.describe_off(requirement.turned_off)}. Turn it on for one run."
    return usual_fix


def _nvlink5_not_offered(observed: Packages, unavailable: list[str], requirement: Requirement) -> str:
    fix = "Run nvidia-driver with repository set, which adds the source for it, or add a source to the host."
    return (
        f"{UNIT}: No repository on this host ({observed.distribution.words}) provides {' or '.join(unavailable)}, "
        f"which this board's NVLink switches need. {_advise_source(requirement, fix)}"
    )


def _manager_not_offered(
    observed: Packages, names: tuple[str, ...], offered: tuple[Offer, ...], requirement: Requirement
) -> str:
    driver = requirement.driver
    fix = "Set repository in nvidia-driver, or load a driver whose Fabric Manager is available."
    if not requirement.of_ubuntu:  # Ubuntu's driver takes Ubuntu's Fabric Manager
        fix = _advise_source(requirement, fix)
    package = "" if FABRIC.is_split(driver) else f" as {' or '.join(names)},"
    return (
        f"{UNIT}: No repository on this host ({observed.distribution.words}) provides Fabric Manager {driver}{package} "
        f"to match the loaded driver. {describe_offers(FABRIC, offered, driver, observed.manager)} Current version: "
        f"{_installed_versions(observed)}. {fix} {archive_advice(observed.distribution)}"
    ).strip()


def lock_ubuntus_driver(builder: PlanBuilder, observed: Packages, history: History) -> bool:
    """Lock the driver that Fabric Manager's lock keeps only in part. Return whether that is planned."""
    unlocked = tuple(name for name in locked_with_fabric(observed.installed) if not observed.installed[name].held)
    if unlocked:
        settle_holds(builder, observed, history, unlocked, hold=True)
    return bool(unlocked)


def report_remaining_locks(builder: PlanBuilder, observed: Packages, history: History) -> None:
    """Say how to lift the locks that outlast the unit. If the kernel is locked too, its warning says that for all."""
    recorded = (lock.name for locks in (observed.lock_record or {}).values() for lock in locks)
    if has_kernel_lock(recorded):
        return
    driver = locked_with_fabric(observed.installed)
    command = unlock_command(observed, (*(package.name for package in FABRIC.installed(observed.installed)), *driver))
    if driver:
        builder.advise(f"The driver stays locked with Fabric Manager. To let system updates move both, run: {command}")
    elif is_locked(observed, history):
        builder.advise(f"To keep Fabric Manager at the driver's version yourself, run: {command}")


def is_locked(observed: Packages, history: History) -> bool:
    """Return whether bcd has locked Fabric Manager, or was interrupted after it had lifted that lock."""
    names = {lock.name for locks in (observed.lock_record or {}).values() for lock in locks}
    return any(
        (package.held and package.name in names) or follow_up("hold", package.name) in history.follow_ups
        for package in FABRIC.installed(observed.installed)
    )


def packages_are_converged(packages: Mapping[str, Package], driver: str, nvlink5: bool, history: History) -> bool:
    """Return whether the packages are installed at the driver's version and held if needed, with no hold pending."""
    matching = FABRIC.matching(packages, driver)
    if not matching or _missing_nvlink5_packages(packages, nvlink5):
        return False
    to_lock = matching if _needs_lock(packages, history) else ()
    return not any(
        not package.held and (name in to_lock or follow_up("hold", name) in history.follow_ups)
        for name, package in packages.items()
    )
