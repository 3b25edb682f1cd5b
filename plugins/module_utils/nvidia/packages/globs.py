# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The globs with which a host's driver packages are queried."""

from __future__ import annotations

from ...engine.host import Host
from ...system.distribution import distribution
from ...system.systemd.probe import has_unit
from .companions import FABRIC_MANAGER, GLOBS, IMEX
from .names import driver_globs


def companion_globs(host: Host) -> tuple[str, ...]:
    """Return what a query for the driver's packages must add to cover the companions: nothing on a host without any."""
    return GLOBS if any(has_unit(host, f"{name}.service") for name in (FABRIC_MANAGER, IMEX)) else ()


def package_globs(host: Host) -> tuple[str, ...]:
    """Return the globs of the driver's packages and its companions'."""
    return (*driver_globs(distribution(host)), *companion_globs(host))
