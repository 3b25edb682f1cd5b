# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read this host's state of maintenance, for the status, a plan, the doctor and the metrics."""

from __future__ import annotations

from contextlib import suppress

from ..engine.host import Host
from ..engine.lease import Lease, read_lease
from ..engine.predicted_host import PredictedHost
from ..errors import BcdError, NotKnownYet, StepFailed
from ..formats.playbook_commands import RETRY, ROLL_BACK, host_command, own_settings
from ..nvidia.driver import has_mismatch
from ..system.maintenance import kept_drain, patch_record
from ..system.maintenance.paused import read_pause
from ..system.maintenance.rollout_plan import mark_facts, read_mark
from ..system.maintenance.rollout_record import APPLYING, FAILED, ROLLED_BACK, ROLLING_BACK, read_record
from ..system.maintenance.rollout_status import PAUSED, PHASES, PLANNED, UNKNOWN, UNVERIFIED, WAITING, RolloutStatus
from ..system.maintenance.state import ROLLOUT, Maintenance, Need, NextRun, Phase, Records, Symptom
from ..system.maintenance.unverified import read_unverified

AT_REST = (PLANNED, WAITING, FAILED, ROLLED_BACK)  # the phases in which no run has to be working on the host


def read_maintenance(host: Host) -> Maintenance:
    """Return the host's state. Its GPUs are checked only if it has unverified work. Raises StepFailed."""
    record = read_record(host)
    records = Records(
        phase=record.phase if record else "",
        is_marked=read_mark(host) is not None,
        patch=patch_record.read_record(host),
        unverified=read_unverified(host),
        kept_drain=kept_drain.FILE.read(host),
    )
    if records.unverified:
        records = records._replace(boot_id=host.boot_id())
        with suppress(BcdError):  # the health check reports these errors
            records = _with_gpus(records, host)
    return Maintenance(records)


def _with_gpus(records: Records, host: Host) -> Records:
    from ..health.assessment import assess
    from ..health.record import TEST
    from . import reset_record

    if read_lease(host):  # the run may be resetting them
        return records
    findings = assess(PredictedHost(host)).to_repair
    return records._replace(
        has_open_reset=bool(reset_record.read_record(host).gpus),
        symptoms=[Symptom(found.pci, found.code, found.verdict, found.source == TEST) for found in findings],
        has_mismatch=has_mismatch(host),
    )


def read_rollout(host: Host) -> RolloutStatus | None:
    """Return the status of unfinished or failed maintenance, or of a leftover pause. Raises StepFailed."""
    state = read_maintenance(host)
    status = _status(state, host)
    if status and state.records.patch.attempt.awaits_manual_reboot(state.records.boot_id):
        return {**status, "state": "progressing", "interrupted": False, "message": patch_record.REBOOT_BY_HAND}
    pause = read_pause(host)
    if not pause.entries or read_lease(host):
        return status
    message = f"A {pause.playbook} has not restored these GPU clients: {', '.join(pause.names())}."
    if status and status["phase"] not in (PLANNED, WAITING):
        phase = PAUSED if status["phase"] == UNVERIFIED else status["phase"]
        return {**status, "phase": phase, "message": f"{message} {status['message']}"}
    message += f" Run {host_command(pause.playbook)} again."
    return {"phase": PAUSED, "state": "failed", "interrupted": True, "units": [], "reason": "", "message": message}


def rollout_status(host: Host) -> RolloutStatus | None:
    """Like `read_rollout`, but a damaged file is a failed rollout. None also if this account may not read them."""
    try:
        return read_rollout(host)
    except NotKnownYet:
        return None
    except StepFailed as error:
        return {
            "phase": UNKNOWN,
            "state": "failed",
            "interrupted": False,
            "units": [],
            "reason": "",
            "message": f"The state of a rollout cannot be read. {error.message}",
        }


def _status(state: Maintenance, host: Host) -> RolloutStatus | None:
    run = state.next_run()
    if run is None:
        return None
    mark = read_mark(host)
    if mark and run.playbook == ROLLOUT:
        run = run._replace(settings=list(dict.fromkeys((*mark.variables, *run.settings))))
    phase = _phase(state)
    units = []
    reason = ""
    if phase in (*PHASES, WAITING):
        record = read_record(host)
        planned = mark_facts(mark)
        units = planned.get("units", [])
        reason = (record.reason if record else "") or planned.get("reason", "")
    lease = None if phase in AT_REST else read_lease(host)
    is_interrupted = phase not in AT_REST and lease is None
    return {
        "phase": phase,
        "state": "failed" if is_interrupted or phase in (FAILED, ROLLING_BACK, ROLLED_BACK) else "progressing",
        "interrupted": is_interrupted,
        "units": units,
        "reason": reason,
        "message": f"{_meaning(state, phase, reason)} {_advice(run, phase, lease)}",
    }


def _phase(state: Maintenance) -> str:
    if state.waiting or (state.records.kept_drain and state.records.phase == APPLYING):
        return WAITING
    if Need.CHANGE in state.needs:
        return state.records.phase
    if Need.PATCH in state.needs:
        return patch_record.PATCHING
    if state.needs:
        return UNVERIFIED
    return PLANNED if state.phase is Phase.PLANNED else ROLLED_BACK


def _meaning(state: Maintenance, phase: str, reason: str) -> str:
    if phase == WAITING and state.records.kept_drain:
        return state.records.kept_drain.describe()
    if phase == PLANNED:  # the description of the change may be a unit's whole wait
        reason = reason.partition(". ")[0]
    if phase in PHASES:
        text = f"{PHASES[phase]}: {reason.rstrip('.')}." if reason else f"{PHASES[phase]}."
    else:
        work = "patch" if phase == patch_record.PATCHING else state.begun_by
        text = f"A {work} has begun on this host, and has not been verified."
    if state.is_given_up:
        return f"{text} {state.describe()}"
    return f"{text} It needs {state.recovery_action.value}." if state.recovery_action else text


def _advice(run: NextRun, phase: str, lease: Lease | None) -> str:
    if lease:
        return f"Wait for that run ({lease.holder})."
    command = host_command(run.playbook, *own_settings(run.playbook, run.settings))
    if phase == WAITING:
        return f"After that, run {command}."
    if phase == PLANNED:
        return f"Unless it is still running, run {command}. To cancel the change, revert it in the section first."
    if run.can_roll_back and RETRY in run.settings:
        return f"Fix the cause and run {command}, or roll back with {command.replace(RETRY, ROLL_BACK)}."
    if phase == ROLLED_BACK:
        return f"Fix or revert the section and run {command}."
    if phase in PHASES and phase != FAILED:
        return f"The run was interrupted. Resume it with {command}."
    return f"Run {command}."
