# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather whether the host runs Fabric Manager."""

from __future__ import annotations

from ...engine.findings import Applied, Findings
from ...engine.host import Host
from ...installation import FABRIC_REPAIR_SERVICE
from ...nvidia.waiting_kernel import CHECKED
from ...system.packages import zypper
from ...system.systemd.probe import probe_service
from .plan import MODULES_LOAD_FILE, SERVICE

HOLD_COMMANDS = ("apt-mark hold", "dnf -y versionlock add", " ".join(zypper.hold(())))


def gather(host: Host, _applied: Applied) -> Findings:
    """Propose the unit if the service runs. Holding its installed package changes no live value."""
    return Findings(
        harmless=(MODULES_LOAD_FILE, CHECKED, FABRIC_REPAIR_SERVICE, *HOLD_COMMANDS),
        base={} if probe_service(host, SERVICE).runs else None,
    )
