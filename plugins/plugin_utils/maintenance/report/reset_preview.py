# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The preview of one host's GPU reset."""

from __future__ import annotations

from ....module_utils.tenants.model import describe
from ...sentences import sentences
from ..decide.occupancy import Occupancy
from ..decide.work.pause import plan_pause
from ..decide.work.reset import findings_for_reboot, idle_clients, may_reboot_for_reset, reset_users
from ..model.work import Work, WorkKind
from .lines import HostPreview
from .units import MAY_REBOOT, following_line, pending_line, restore_line
from .workloads import label_warning, workload_lines


def preview_reset(occupancy: Occupancy, work: Work) -> HostPreview:
    """Return the preview."""
    facts = occupancy.facts
    gpus = work.reset.gpus
    subject = f"GPU {', '.join(gpus)}" if gpus else "Finish a reset."
    may_reboot = may_reboot_for_reset(occupancy.options)
    if findings := findings_for_reboot(facts, occupancy.options):
        lines = [("Drain and reboot", sentences(*(finding.message for finding in findings)))]
    elif WorkKind.RESET_BY_REBOOT in work.kinds:
        clients = idle_clients(reset_users(occupancy, occupancy.remaining, gpus))
        lines = [("Drain and reboot", f"{subject}, because {describe(clients)}.")]
    else:
        lines = [
            ("Drain and reset", subject),
            (MAY_REBOOT, "If the reset does not cure the GPU." if may_reboot else ""),
        ]
    if may_reboot:  # for which no workload is spared
        occupancy = Occupancy(facts, occupancy.options, plan_pause(facts, occupancy.options))
    lines += workload_lines(occupancy, reboots=may_reboot)
    if may_reboot or facts.maintenance.has_rebooted:
        lines.append(following_line(facts))
    lines += [pending_line(facts.boot), restore_line(facts.stored.applied)]
    return HostPreview(lines, label_warning(facts))
