# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find out whether a host's MIG devices return after a boot. A reload of the driver destroys them too."""

from __future__ import annotations

from ...engine.host import Host
from ...nvidia import gpu_operator
from ...nvidia.clients import MIG_MANAGER_LABEL
from ...nvidia.driver import driver_gpus
from ...nvidia.gpu_users import mig_nodes
from ...system.maintenance.paused import read_pause
from ...system.systemd.probe import is_enabled_by_link
from ...units.mig_layout.boot_service import SERVICE
from ...units.mig_layout.site import read_boot_conflicts


def mig_returns_at_boot(host: Host) -> bool | None:
    """Return whether bcd, the site or the GPU Operator creates the MIG devices, or None if there are none."""
    if not any(mig_nodes(host, gpu.minor) for gpu in driver_gpus(host) if gpu.minor is not None):
        return None
    if is_enabled_by_link(host, SERVICE) or read_boot_conflicts(host, manages_all_gpus=True):
        return True
    is_paused = any(entry.name == MIG_MANAGER_LABEL for entry in read_pause(host).entries)
    return is_paused or gpu_operator.is_active(host, gpu_operator.MIG_MANAGER)
