# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The verdict table: the action that each kind of finding calls for. docs/reference/health.md lists it."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Literal, get_args

from .xids import NEED_REBOOT, NEED_RESET, RECOVERY_CHANGED, recovery_code_in

Verdict = Literal["ignore", "reset", "reboot", "replace"]  # the mildest first
VERDICTS: tuple[Verdict, ...] = get_args(Verdict)
IGNORE, RESET, REBOOT, REPLACE = VERDICTS

NUMBERED = re.compile(r"(s?xid)-(?:0|[1-9][0-9]{0,8})")
LOST = "gpu-lost"
OFF_BUS = "off-bus"
ECC_ERRORS = "ecc-uncorrectable"
RECOVERY_RESET = "recovery-reset"
TOO_FEW = "gpu-count"
FLAP = "rdma-flap"
RESIZED = "gpu-removed"
WORN = "repeated-fault"
TEST_FAILED = "test-failed"
TEST_HUNG = "test-hung"
WRONG_RESULTS = "wrong-results"
LINKS_DOWN = "nvlink-down"
DCGM_FAILED = "dcgm-failed"
CANNOT_COMPUTE = "cannot-compute"  # has no row, because no repair of the GPU cures it

FABRIC_UNHEALTHY = "fabric-unhealthy"
FABRIC_DEGRADED = "fabric-degraded"
DEFAULTS: dict[str, Verdict] = {
    **{f"xid-{number}": RESET for number in NEED_RESET},
    **{f"xid-{number}": REBOOT for number in NEED_REBOOT},
    "xid-fatal": RESET,
    "xid-other": IGNORE,
    "sxid-fatal": REBOOT,  # only all GPUs and switches of a board can be reset together
    "sxid-other": IGNORE,
    OFF_BUS: REBOOT,
    LOST: REBOOT,
    TOO_FEW: REBOOT,
    ECC_ERRORS: RESET,
    "ecc-lifetime": IGNORE,
    "ecc-sram-threshold": REPLACE,
    "page-retirement-pending": RESET,
    "row-remap-pending": RESET,
    "row-remap-failed": REPLACE,
    "repair-pending": RESET,
    "memory-unrepairable": REPLACE,
    RECOVERY_RESET: RESET,
    "recovery-reboot": REBOOT,
    "recovery-other": IGNORE,
    FABRIC_UNHEALTHY: RESET,
    FABRIC_DEGRADED: IGNORE,
    TEST_FAILED: RESET,
    TEST_HUNG: REBOOT,
    WRONG_RESULTS: RESET,
    LINKS_DOWN: RESET,
    DCGM_FAILED: RESET,
    WORN: REPLACE,
    RESIZED: IGNORE,
    "slowdown": IGNORE,
    "link-width": IGNORE,
    FLAP: IGNORE,  # a switch that restarts hits every host at once
}


def is_code(text: str) -> bool:
    """Return whether the table can have a row of this name."""
    return text in DEFAULTS or NUMBERED.fullmatch(text) is not None


def verdict_of(code: str, logged_as_fatal: bool, overrides: Mapping[str, Verdict], message: str = "") -> Verdict:
    """Return a finding's verdict. An Xid or SXid without a row of its own takes the row of its severity.

    Xid 154 takes that of the recovery action in its message.
    """
    table = {**DEFAULTS, **overrides}
    if code == RECOVERY_CHANGED and code not in table:
        code = recovery_code_in(message) or code
    numbered = NUMBERED.fullmatch(code)
    if numbered and code not in table:
        code = f"{numbered[1]}-{'fatal' if logged_as_fatal else 'other'}"
    return table.get(code, IGNORE)
