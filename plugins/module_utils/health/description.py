# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Describe a finding. The controller does that too, so this imports none of the probes."""

from __future__ import annotations

from .record import Finding
from .verdicts import CANNOT_COMPUTE, FLAP, IGNORE, REBOOT, REPLACE, RESET
from .xids import OTHER_ACTIONS

ADVICE = {
    IGNORE: "No action is needed.",
    RESET: "Reset it with gpu_reset.",
    REBOOT: "To recover it, reboot the node.",
    REPLACE: "Replace it.",
}


def describe(finding: Finding) -> str:
    """Return the device, the problem and the action to take, in whole sentences."""
    if finding.code == CANNOT_COMPUTE:  # which has its own advice
        return finding.message
    times = f", {finding.count} times" if finding.count > 1 else ""
    action = REBOOT if finding.is_of_switch and finding.verdict == RESET else finding.verdict
    advice = OTHER_ACTIONS.get(finding.code, ADVICE[IGNORE]) if action == IGNORE else ADVICE[action]
    if finding.awaits_test and action != IGNORE:
        level = f" with dcgm_level {finding.level}" if finding.level else ""
        advice = f"It has not passed that test since its repair. Run verify{level} while it is free."
    return f"{_name_device(finding)} ({finding.code}{times}): {finding.message} {advice}"


def _name_device(finding: Finding) -> str:
    if not finding.pci:
        return "This host"
    if finding.uuid:
        return finding.uuid
    if finding.is_of_switch:
        return f"NVSwitch {finding.pci}"
    if finding.code == FLAP:
        return f"RDMA device {finding.pci}"
    return f"GPU {finding.pci}"
