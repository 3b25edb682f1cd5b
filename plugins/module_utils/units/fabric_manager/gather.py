# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather whether the host runs Fabric Manager."""

from __future__ import annotations

from ...engine.findings import Applied, Findings, left_out
from ...engine.host import Host
from ...installation import FABRIC_REPAIR_SERVICE
from ...nvidia.packages.waiting_kernel import CHECKED
from ...system.packages import zypper
from ...system.systemd.probe import probe_service
from .plan import MODULES_LOAD_FILE, SERVICE

HOLD_COMMANDS = ("apt-mark hold", "dnf -y versionlock add", " ".join(zypper.hold(())))


def gather(host: Host, applied: Applied) -> Findings:
    """Propose the unit if the service runs. Holding its installed package changes no live value."""
    findings = Findings(harmless=(MODULES_LOAD_FILE, CHECKED, FABRIC_REPAIR_SERVICE, *HOLD_COMMANDS))
    service = probe_service(host, SERVICE)
    if service.runs:
        return findings._replace(base={})
    if service.enabled == "enabled" and applied is None:
        return findings._replace(notes=(left_out("the unit", f"{SERVICE} is enabled, but does not run."),))
    return findings
