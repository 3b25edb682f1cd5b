# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Report a Fabric Manager that cannot start with the installed driver, also where the unit is not applied.

These warnings stop no reboot. What a pass cannot repair is a problem of the next boot (nvidia/next_boot/fabric.py).
"""

from __future__ import annotations

from ...engine.host import Host
from ...installation import FABRIC_REPAIR_SERVICE
from ...nvidia.boot_service import WANTED_BY
from ...nvidia.driver import library_version, loaded_driver
from ...nvidia.fabric import read_board
from ...nvidia.next_boot.fabric import check_fabric_manager
from ...nvidia.packages.companions import FABRIC
from ...system.distribution import distribution
from ...system.packages.locks import FABRIC_MANAGER_SERVICE
from ...system.systemd.probe import has_unit, probe_unit_file
from .packages import REPAIR_PROGRAM
from .probe import installed_packages


def mismatch_warnings(host: Host) -> tuple[str, ...]:
    """Return a warning if the versions differ, unless Fabric Manager works now and the next boot will update it."""
    if not (has_unit(host, FABRIC_MANAGER_SERVICE) and distribution(host).is_known and read_board(host).is_switched):
        return ()
    library = library_version(host)
    packages = installed_packages(host)
    installed = FABRIC.versioned(packages)
    if library is None or not installed or FABRIC.matching(packages, library):
        return ()
    problem = f"Fabric Manager {installed[0].version} does not match the installed driver {library}"
    has_repair = probe_unit_file(host, FABRIC_REPAIR_SERVICE, WANTED_BY).enabled and host.exists(REPAIR_PROGRAM)
    loaded = loaded_driver(host)
    if loaded is None or loaded.version == library:
        log = f" The boot did not repair that: see journalctl -b -u {FABRIC_REPAIR_SERVICE}." if has_repair else ""
        return (f"{problem}, so it cannot start and CUDA fails.{log} Converge fabric-manager.",)
    if (has_repair and any(package.held for package in installed)) or check_fabric_manager(host, library):
        return ()
    return (f"{problem}, so it will not start at the next boot. Converge fabric-manager before you reboot.",)
