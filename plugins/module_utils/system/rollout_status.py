# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state of a rollout on this host, as the status, a plan, the doctor, the report and the metrics show it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, TypedDict

from ..engine.host import Host
from ..engine.lease import read_lease
from ..errors import NotKnownYet, StepFailed
from . import patch_record
from .paused import read_pause
from .rollout_plan import mark_facts, read_mark
from .rollout_record import APPLYING, DONE, DRAINING, FAILED, ROLLED_BACK, ROLLING_BACK, read_record

PLANNED, PAUSED, UNKNOWN = "planned", "paused", "unknown"
COMMAND = "ansible-playbook bettercompute.bcd.rollout"
RETRY = f"{COMMAND} -e bcd_rollout_retry=true"
# For each phase: what it means for the host, and what to do unless a run is working on it.
PHASES = {
    PLANNED: (
        "A rollout has yet to change this host, and other runs hold that change back",
        f"Unless it is still running, finish it with {COMMAND}, or drop it with rollout_state and state: unplanned.",
    ),
    DRAINING: ("A rollout has begun to drain this host", f"Resume it with {COMMAND}."),
    APPLYING: ("A rollout has begun to change this host", f"Resume it with {COMMAND}."),
    FAILED: (
        "A rollout failed on this host, which stops its pool",
        f"Fix the cause and run {RETRY}, or roll back with -e bcd_rollout_rollback=true.",
    ),
    ROLLING_BACK: ("A failed rollout has begun to take this host back", f"Resume it with {COMMAND}."),
    ROLLED_BACK: (
        "A rollout failed on this host and was rolled back, which stops its pool",
        f"Fix or revert the section and run {RETRY}.",
    ),
}
IN_PROGRESS = (DRAINING, APPLYING, ROLLING_BACK)


class RolloutStatus(TypedDict):
    """The result key `rollout`, which host_status documents."""

    phase: str
    state: str
    interrupted: bool
    units: list[str]
    reason: str
    message: str


def read_rollout(host: Host) -> RolloutStatus | None:
    """Return the state of an unfinished or failed rollout or patch, or of a leftover pause. Raises StepFailed."""
    status, pause = _read_patch(host) or _read_phase(host), read_pause(host)
    if not pause.entries or read_lease(host):
        return status
    message = f"A {pause.playbook} has not restored these GPU clients: {', '.join(pause.names())}."
    if status and status["phase"] != PLANNED:
        return {**status, "message": f"{message} {status['message']}"}
    message += f" Run ansible-playbook bettercompute.bcd.{pause.playbook} again."
    return {"phase": PAUSED, "state": "failed", "interrupted": True, "units": [], "reason": "", "message": message}


def _read_patch(host: Host) -> RolloutStatus | None:
    if patch_record.read_record(host).phase not in (patch_record.PATCHING, patch_record.PATCHED):
        return None
    lease = read_lease(host)
    advice = "Run ansible-playbook bettercompute.bcd.reboot again with the same variables."
    if lease:
        advice = f"Wait for that run ({lease.holder})."
    return {
        "phase": patch_record.PATCHING,
        "state": "progressing" if lease else "failed",
        "interrupted": lease is None,
        "units": [],
        "reason": "",
        "message": f"A patch has begun on this host, and has not been verified. {advice}",
    }


def _read_phase(host: Host) -> RolloutStatus | None:
    record, planned = read_record(host), mark_facts(read_mark(host))
    if record and record.phase == DONE:
        record = None
    if not (record or planned):
        return None
    phase = record.phase if record else PLANNED
    reason = (record.reason if record else "") or planned.get("reason", "")
    meaning, advice = PHASES[phase]
    lease = read_lease(host) if phase in IN_PROGRESS else None
    is_interrupted = phase in IN_PROGRESS and lease is None
    if lease:
        advice = f"Wait for that run ({lease.holder})."
    elif is_interrupted:
        advice = f"The run was interrupted. {advice}"
    detail = f": {reason.rstrip('.')}" if reason else ""
    return {
        "phase": phase,
        "state": "failed" if is_interrupted or phase in (FAILED, ROLLING_BACK, ROLLED_BACK) else "progressing",
        "interrupted": is_interrupted,
        "units": planned.get("units", []),
        "reason": reason,
        "message": f"{meaning}{detail}. {advice}",
    }


def rollout_status(host: Host) -> RolloutStatus | None:
    """Like `read_rollout`, but a damaged file is a failed rollout. None also if this account may not read them."""
    try:
        return read_rollout(host)
    except NotKnownYet:
        return None
    except StepFailed as error:
        message = f"The state of a rollout cannot be read. {error.message}"
        return {
            "phase": UNKNOWN,
            "state": "failed",
            "interrupted": False,
            "units": [],
            "reason": "",
            "message": message,
        }


def state_with_rollout(state: str, rollout: Mapping[str, Any] | None) -> str:
    """Return a host's state in lower case, which is no better than that of its rollout."""
    return str(rollout["state"]) if rollout and (state == "converged" or rollout["state"] == "failed") else state


def rollout_label(rollout: Mapping[str, Any]) -> str:
    """Return a few words such as "rollout rolled back"."""
    if rollout["phase"] == PAUSED:
        return "GPU clients paused"
    if rollout["phase"] == patch_record.PATCHING:
        return "patch unfinished"
    return f"rollout {'interrupted' if rollout['interrupted'] else rollout['phase'].replace('_', ' ')}"
