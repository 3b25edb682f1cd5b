# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The immediate action that NVIDIA's Xid catalogue (October 2025) gives for each code.

The catalogue ignores, or has no action for, the codes that are not here. Those of NVLink 5, 144 to 150, go by their
line's severity.
"""

from __future__ import annotations

import re

# 48 and 74 have workflows, whose first step is a reset. 159 needs one if UVM is in use, as it is by every CUDA program.
NEED_RESET = (46, 48, 62, 64, 74, 95, 109, 110, 119, 120, 136, 140, 143, 155, 156, 158, 159)
NEED_REBOOT = (79, 151)  # 151 occurs in a confidential virtual machine, which is the host here

RESTART_APPLICATION = (
    8, 11, 13, 25, 31, 32, 39, 40, 41, 60, *range(68, 73), 75, 76, 77, 80, *range(82, 87), 88, 89, 94, *range(96, 106),
    *range(126, 136), 139,
)  # fmt: skip
# Except for 142, current GPUs and drivers do not use these.
CONTACT_SUPPORT = (
    *range(1, 8), 9, 10, 12, *range(15, 25), *range(26, 31), *range(33, 37), 42, 47, *range(49, 54), *range(55, 60), 61,
    65, 73, 81, 87, 90, 91, *range(111, 119), *range(122, 126), 138, 142,
)  # fmt: skip
# The actions that leave the GPU in service, by finding.
OTHER_ACTIONS = {
    **{f"xid-{number}": "Restart the application that it ended." for number in RESTART_APPLICATION},
    **{f"xid-{number}": "Report it to the server's vendor." for number in CONTACT_SUPPORT},
    "fabric-degraded": "Check its NVLinks and Fabric Manager's log.",
    "rdma-flap": "If that recurs, check its cable, transceiver and switch port.",
    "link-width": "If it was wider before, reseat the GPU, and check its riser.",
    "slowdown": "If that lasts, check the cooling and the power supply.",
    "gpu-removed": "If it was not resized, ask its provider.",
    "xid-45": "If no other Xid explains it, restart Fabric Manager.",
    "xid-54": "Check the GPU's power cables.",
    "xid-78": "Update the guest's or the host's vGPU driver so that the two match.",
}

OF_LINKS = (74, *range(144, 151), 155, 156)  # errors of NVLink, which either end or a switch may cause
RECOVERY_CHANGED = "xid-154"
NEW_RECOVERY_ACTION = re.compile(r" to 0x[0-9a-f]+ \(([^()]*)\)\.?$")  # "... to 0x2 (Node Reboot Required)"


def recovery_code(action: str) -> str:
    """Return the finding for the driver's name of a recovery action, or "" if it asks for none."""
    kind = next((word for word in ("reboot", "reset", "drain") if word in action.lower()), "")
    return kind and f"recovery-{'other' if kind == 'drain' else kind}"


def recovery_code_in(message: str) -> str:
    """Like `recovery_code`, for a line of Xid 154."""
    match = NEW_RECOVERY_ACTION.search(message)
    return recovery_code(match[1]) if match else ""
