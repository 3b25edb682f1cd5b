# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check that Fabric Manager will fit a driver that is installed and not yet loaded."""

from __future__ import annotations

from ...engine.codes import BootProblem
from ...engine.host import Host
from ...engine.state_files import StateFiles
from ...engine.unit_names import FABRIC_MANAGER
from ...installation import FABRIC_REPAIR_SERVICE
from ...system.distribution import distribution
from ...system.packages.backends import backend_for
from ...system.packages.index import offers_query
from ...system.packages.locks import FABRIC_MANAGER_SERVICE, managed_locks, packages_with_locks, unlock_command
from ...system.packages.model import Packages
from ...system.packages.transitional import without_transitional
from ...system.systemd.boot import starts_at_boot
from ...system.systemd.probe import has_unit
from ..boot_problems import Problem, problem
from ..fabric import read_board
from ..packages.companion_builds import is_offered
from ..packages.companions import FABRIC, GLOBS


def check_fabric_manager(host: Host, library: str) -> dict[BootProblem, Problem]:
    """Return a problem if the versions differ, and neither the boot nor the pass after it can change that."""
    if not (has_unit(host, FABRIC_MANAGER_SERVICE) and distribution(host).is_known and read_board(host).is_switched):
        return {}
    packages = packages_with_locks(host, GLOBS, FABRIC_MANAGER)
    installed = FABRIC.versioned(packages.installed)
    if (
        not installed
        or FABRIC.matching(packages.installed, library)
        or not starts_at_boot(host, FABRIC_MANAGER_SERVICE)
    ):
        return {}
    obstacle = _missing_build(host, packages, library) or _left_to_site(host, packages, library)
    if not obstacle:
        return {}
    cause = f"Fabric Manager {installed[0].version} cannot start with the installed driver {library}"
    return {"FabricManagerMismatch": problem(f"{cause}, so CUDA would fail.", obstacle)}


def _missing_build(host: Host, packages: Packages, library: str) -> str:
    """An index that cannot be read, or that was emptied and so has no version at all, is not known to lack it."""
    backend = backend_for(packages.manager)
    names = {*FABRIC.names(library), *packages.installed}
    answer = host.ask(offers_query(packages.manager, tuple(sorted(names))))
    if answer.rc not in backend.nothing:
        return ""
    listed = backend.read_offers(answer.out)
    offered = tuple(without_transitional(host.ask, packages.manager, listed))
    if not listed or is_offered(FABRIC, offered, library):
        return ""
    return (
        f"The package index has no Fabric Manager {library}. Roll out a driver that has one, with version instead of "
        f"branch, or add it to your mirror and run: {' '.join(backend.refresh)}"
    )


def _left_to_site(host: Host, packages: Packages, library: str) -> str:
    history = StateFiles(host).history(FABRIC_MANAGER)
    held = {package.name for package in FABRIC.installed(packages.installed) if package.held}
    foreign = tuple(sorted(held.difference(lock.name for lock in managed_locks(packages, history))))
    if foreign:
        return f"Install Fabric Manager {library}, after you have lifted your lock: {unlock_command(packages, foreign)}"
    if FABRIC_MANAGER in history.applied or (held and has_unit(host, FABRIC_REPAIR_SERVICE)):
        return ""
    return f"Install Fabric Manager {library}."
