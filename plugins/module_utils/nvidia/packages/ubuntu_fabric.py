# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The packages of Ubuntu's driver that are locked together with its Fabric Manager.

Fabric Manager depends only on nvidia-kernel-common. With that lock alone, apt would update the module's source and the
programs, and in older builds the libraries too.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from fnmatch import fnmatchcase

from ...system.packages.model import Package, upstream
from .companions import FABRIC, FABRIC_MANAGER

# Without the firmware, whose name has the version.
DRIVER_GLOBS = ("libnvidia-*-server", "nvidia-*-server", "nvidia-*-server-open")


def locked_with_fabric(installed: Mapping[str, Package]) -> tuple[str, ...]:
    """Return the packages of Ubuntu's driver that have the version of a locked Fabric Manager."""
    versions = {upstream(package.version) for package in FABRIC.versioned(installed) if package.held}
    return tuple(
        name
        for name, package in installed.items()
        if upstream(package.version) in versions and any(fnmatchcase(name, glob) for glob in DRIVER_GLOBS)
    )


def fabric_follows_driver(names: Collection[str]) -> bool:
    """Return whether these packages have Ubuntu's Fabric Manager and driver, which apt updates together."""
    branches = (name.rpartition("-")[2] for name in names if name.startswith(f"{FABRIC_MANAGER}-"))
    return any(fnmatchcase(name, f"nvidia-*-{branch}-server") for branch in branches for name in names)
