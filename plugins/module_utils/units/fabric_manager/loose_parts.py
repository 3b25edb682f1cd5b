# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Lock the parts of Ubuntu's driver that an update could move past Fabric Manager's lock.

That lock keeps nvidia-kernel-common. In builds from before late 2025 the libraries do not depend on that package, so
apt would update them alone.
"""

from __future__ import annotations

from fnmatch import fnmatchcase

from ...engine.plan import History, PlanBuilder
from ...nvidia.companions import FABRIC
from ...system.packages.install import settle_holds
from ...system.packages.inventory import read_inventory
from ...system.packages.model import Packages, upstream

LIBRARY = "libnvidia-compute-*-server"
PARTS = (LIBRARY, "nvidia-compute-utils-*-server", "nvidia-kernel-source-*-server*")


def lock_loose_parts(builder: PlanBuilder, packages: Packages, history: History, driver: str) -> bool:
    """Lock the parts, unless a dependency keeps the library. Return whether that is planned."""
    if not FABRIC.matching(packages.installed, driver):
        return False
    unlocked = tuple(
        package.name
        for package in packages.installed.values()
        if not package.held and upstream(package.version) == driver and _is_part(package.name)
    )
    if not unlocked or _is_library_tied(packages, history):
        return False
    settle_holds(builder, packages, history, unlocked, hold=True)
    return True


def _is_part(name: str) -> bool:
    return any(fnmatchcase(name, glob) for glob in PARTS)


def _is_library_tied(packages: Packages, history: History) -> bool:
    depends = read_inventory(packages, history, (LIBRARY,)).depends
    return all(any(name.startswith("nvidia-kernel-common-") for name in names) for names in depends.values())
