# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The result key `rollout`, in which the status, a plan and the report show a host's maintenance."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, TypedDict

from . import patch_record
from .rollout_record import APPLYING, DRAINING, FAILED, ROLLED_BACK, ROLLING_BACK

PLANNED = "planned"
PAUSED = "paused"
UNVERIFIED = "unverified"
UNKNOWN = "unknown"
WAITING = "waiting"
PHASES = {
    PLANNED: "A rollout has yet to change this host, and other runs hold that change back",
    DRAINING: "A rollout has begun to drain this host",
    APPLYING: "A rollout has begun to change this host",
    FAILED: "A rollout failed on this host, which stops its pool",
    ROLLING_BACK: "A failed rollout has begun to take this host back",
    ROLLED_BACK: "A rollout failed on this host and was rolled back, which stops its pool",
}


class RolloutStatus(TypedDict):
    """The result key `rollout`, which host_status documents."""

    phase: str
    state: str
    interrupted: bool
    units: list[str]
    reason: str
    message: str


def state_with_rollout(state: str, rollout: Mapping[str, Any] | None) -> str:
    """Return a host's state in lower case, which is no better than that of its rollout."""
    return str(rollout["state"]) if rollout and (state == "converged" or rollout["state"] == "failed") else state


def rollout_label(rollout: Mapping[str, Any]) -> str:
    """Return a few words such as "rollout rolled back"."""
    if rollout["phase"] == WAITING:
        return "drained for a later run"
    if rollout["phase"] == PAUSED:
        return "GPU clients paused"
    if rollout["phase"] == patch_record.PATCHING:
        return "patch unfinished"
    if rollout["phase"] == UNVERIFIED:
        return "maintenance unfinished"
    return f"rollout {'interrupted' if rollout['interrupted'] else rollout['phase'].replace('_', ' ')}"
