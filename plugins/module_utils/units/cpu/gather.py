# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather the CPU frequency governor and the isolated CPUs."""

from __future__ import annotations

from ...engine.findings import Applied, Findings, Part, left_out
from ...engine.host import Host
from ...engine.unit_names import CPU
from ...formats.cmdline import same_name_arguments
from ...system.boot.arguments import STEP_GROUP
from ...system.boot.next_boot import NOT_IN_BOOT_LOADER, next_boot_lacks
from ...system.boot.probe import running_cmdline
from .plan import TMPFILES_CONFIG
from .probe import active_governor_services, read_attribute, read_policies

# The governors that kernels start with. powersave is that of intel_pstate and amd-pstate in their active mode.
DEFAULT_GOVERNORS = frozenset(("ondemand", "powersave", "schedutil"))


def gather(host: Host, _applied: Applied) -> Findings:
    """Propose a governor that all CPUs have and that is not a default, and the CPUs that the kernel isolates."""
    parts = []
    notes = []
    governors = sorted({policy.governor for policy in read_policies(host, "")})
    if len(governors) > 1:
        notes.append(left_out("governor", f"The CPUs have different ones: {', '.join(governors)}."))
    elif governors and governors[0] not in DEFAULT_GOVERNORS:
        services = active_governor_services(host)
        if services:
            notes.append(left_out("governor", f"{services[0]} is active and sets it."))
        else:
            parts.append(Part("governor", {"governor": governors[0]}))
    isolated = read_attribute(host, "isolated")
    if isolated and next_boot_lacks(host, CPU, same_name_arguments(running_cmdline(host), ("isolcpus",))):
        notes.append(left_out("isolate", NOT_IN_BOOT_LOADER))
    elif isolated:
        parts.append(Part("isolate", {"isolate": isolated}))
    return Findings(tuple(parts), tuple(notes), (TMPFILES_CONFIG, STEP_GROUP), extends_applied=True)
