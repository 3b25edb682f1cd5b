# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the CDI specs that would still name the old driver after a change."""

from __future__ import annotations

from ..engine.host import Host
from ..engine.state_files import StateFiles
from ..engine.unit_names import NVIDIA_DRIVER
from ..errors import BcdError
from ..nvidia.cdi.probe import FOLDER, vendor_specs
from ..system.systemd.boot import starts_at_boot
from ..units.container_toolkit.config import ENVIRONMENT, REFRESH_SERVICE, refresh_output
from ..units.container_toolkit.settings import asks_for_cdi


def static_cdi_specs(host: Host) -> list[str]:
    """Return the paths of NVIDIA's CDI specs, except the one that an enabled nvidia-cdi-refresh writes."""
    try:
        units = (REFRESH_SERVICE, REFRESH_SERVICE.replace(".service", ".path"))
        refreshes = any(starts_at_boot(host, name) for name in units)
        output = refresh_output(host.read(ENVIRONMENT) or "") if refreshes else ""
        return [it.path for it in vendor_specs(host) if it.path.removeprefix("/var") != output.removeprefix("/var")]
    except BcdError:  # the verification still checks them
        return []


def fragile_cdi_specs(host: Host) -> list[str]:
    """Return the static specs that outlast a reboot, unless bcd holds the driver or regenerates them after a patch."""
    applied = StateFiles(host).applied()
    if asks_for_cdi(applied) or applied.get(NVIDIA_DRIVER, {}).get("hold"):
        return []
    return [path for path in static_cdi_specs(host) if path.startswith(FOLDER)]
