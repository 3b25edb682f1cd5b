# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Move a host through the phases of a rollout, and back to its earlier configuration."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from ..converge.node_spec.gate import verify_spec
from ..converge.options import Origin
from ..converge.result import error_result, with_warnings
from ..converge.root_lists import source_refusal
from ..converge.session import open_host
from ..engine import host as machine
from ..engine.asked import encode_section
from ..engine.host import Host
from ..engine.predicted_host import PredictedHost
from ..engine.reconcile import Goal, converge
from ..engine.state_files import StateFiles
from ..engine.unit_names import NVIDIA_DRIVER, ORDER
from ..errors import BcdError, Refused, StepFailed
from ..limits import check_limits
from ..nvidia.driver import loaded_driver
from ..operations.passes.features import export_if_configured
from ..system.maintenance.rollout_plan import Change, Mark, read_mark, save_mark
from ..system.maintenance.rollout_record import (
    APPLYING,
    DONE,
    DRAINING,
    MID_CHANGE,
    ROLLED_BACK,
    ROLLING_BACK,
    Record,
    read_record,
    record_facts,
    save_record,
)
from ..system.packages.repository import check_repository
from ..tenants.processes import idle_clients
from ..units import registry
from .downloads import discard_unless_mid_change, follow_phase
from .driver_source import require_source
from .merged_settings import merged_settings
from .rollback.driver import choose_driver, describe_choice, read_packager
from .rollback.pinning import read_pinning
from .rollback.section import names_packager, roll_back, unpin
from .toolkit_version import read_toolkit, restore_toolkit

POSTPONED = "postponed"
ABSENT = "absent"
PLANNED = "planned"
UNPLANNED = "unplanned"
MAX_REASON = 2000  # characters
NEEDS_ROOT = "Only root can record a rollout. Set become: true for this task."
# The options beside `state`. The module rollout_state has only the states absent and unplanned, and sets none of them.
DEFAULTS: dict[str, Any] = {
    "units": None,  # planned: the target of each unit, or None for a removal. unplanned: the units that stay marked
    "source": None,  # planned: the options that say who writes the section
    "run": None,  # planned: the ID of the run
    "variables": None,  # planned: each NAME=VALUE that the host's status adds to the command of the rollout
    "reason": None,  # why the rollout failed, or a description of the planned change
    "condition": None,  # done: a run that resumes the rollout checks that the host is no worse
    "drained": False,  # applying: the host is out of service
    "ignore_processes": False,  # while a drained host changes, its driver may be replaced under pods and processes
    "ignore_slurm": False,  # in that time, units disregard the jobs of a Slurm node that slurm_gres does not manage
    "check_source": False,  # fail unless a source offers the driver of a rollback
    "new_driver": None,  # the rollout's driver, or "". If set, another of the earlier branch will do for a rollback
    "remove_units": False,  # rolling_back: remove the units that the rollout added
    "max_disruption": "gpu",  # of rolling_back
    "signed_spec": None,  # rolling_back applies it in place of the saved section; draining and applying verify it
}


def state_result(params: Mapping[str, Any], check_mode: bool) -> dict[str, Any]:
    """Return the result of `set_state`, or of its error."""
    try:
        if machine.open_machine().uid() != 0:
            raise StepFailed(NEEDS_ROOT, retryable=False)
        with open_host(check_mode, "rollout_state") as (host, records):
            return set_state(params, host, records)
    except BcdError as error:
        return error_result(error)


def set_state(options: Mapping[str, Any], host: Host, records: StateFiles) -> dict[str, Any]:
    """Save the next record and, for rolling_back, apply the earlier configuration. Raises BcdError."""
    params = {**DEFAULTS, **options}
    before = read_record(host)
    if params["state"] == UNPLANNED:  # a run may have ended between its download and its record
        discard_unless_mid_change(host)
    if params["state"] in (PLANNED, UNPLANNED):
        return _publish(before, _update_mark(params, host, records), host)
    warnings = []
    if before and before.phase == ROLLED_BACK and params["state"] in (DRAINING, APPLYING, ABSENT):
        warnings = unpin(before, host, records)  # a record of up to 1.2.0 may have that undone
    after = _next_record(before, params, host, records)
    if after:
        after = _with_run_options(after, params, host)
    _verify_signed_spec(params, host)
    after, note = _prepare_rollback(after, params, host, records)
    if after and (params["state"] == ROLLED_BACK or (params["state"] == DONE and after.is_retry)):
        warnings = unpin(after, host, records)
    if after != before and not host.predicted:
        save_record(host, after)
    follow_phase(host, after)
    is_unmarked = params["state"] in (DONE, ABSENT) and _update_mark(params, host, records)
    result = _publish(after, after != before or is_unmarked, host, warnings)
    if note:
        result["rollback_note"] = note
    if after is None or params["state"] != ROLLING_BACK:
        return result
    of_toolkit = restore_toolkit(after, host, records)
    units, of_pass = roll_back(after, params, host, records)
    result = with_warnings(result, [*result.get("warnings", ()), *of_toolkit, *of_pass])
    return {**result, "changed": after != before or any(unit["changed"] for unit in units), "units": units}


def _with_run_options(record: Record, params: Mapping[str, Any], host: Host) -> Record:
    """Set the waivers, which hold only while a drained host changes, and the condition of a finished host."""
    is_changing = record.drained and params["state"] in (APPLYING, ROLLING_BACK)
    returned = None
    if record.phase == DONE:
        returned = _returned(params, host) or record.returned
    return record._replace(
        ignore_processes=is_changing and params["ignore_processes"],
        ignore_slurm=is_changing and params["ignore_slurm"],
        returned=returned,
    )


def _verify_signed_spec(params: Mapping[str, Any], host: Host) -> None:
    """Verify on a predicted host, because the real one would accept the spec and let the agent apply it."""
    if params["state"] == ROLLING_BACK or (params["signed_spec"] and params["state"] in (DRAINING, APPLYING)):
        verify_spec(PredictedHost(host), params["signed_spec"])


def _prepare_rollback(
    record: Record | None, params: Mapping[str, Any], host: Host, records: StateFiles
) -> tuple[Record | None, str]:
    """Check or choose the driver of a rollback. Return the record, and how that driver differs from the earlier one."""
    if record is None:
        return None, ""
    note = _require_rollback_source(record, params, host, records) if params["check_source"] else ""
    is_preview = host.predicted and record.phase in MID_CHANGE
    if params["state"] == ROLLING_BACK or is_preview:
        follow_phase(host, record)  # with its downloads, the host needs no mirror
        return choose_driver(record, host, records, is_signed=bool(params["signed_spec"]))
    return record, note


def _require_rollback_source(record: Record, params: Mapping[str, Any], host: Host, records: StateFiles) -> str:
    """Raise unless the earlier driver's source is still allowed and offers a driver. Return `describe_choice` of it."""
    if not record.driver:
        return ""
    repository = check_repository(NVIDIA_DRIVER, record.accepted["units"].get(NVIDIA_DRIVER, {}))
    if refusal := source_refusal(NVIDIA_DRIVER, repository, host, records, Origin.ROLLOUT):
        raise Refused(f"The host could not roll back to its driver. {refusal}")
    request: dict[str, Any] = {**record.driver, "packager": record.packager, "keeps_packager": names_packager(record)}
    if params["new_driver"] is not None:
        request.update(may_substitute=True, new_driver=params["new_driver"])
    return describe_choice(record, require_source(request, host, records))


def _returned(params: Mapping[str, Any], host: Host) -> dict[str, Any] | None:
    """Return what a run that resumes this host's rollout compares the host with."""
    mark = read_mark(host) if params["condition"] else None
    return {**params["condition"], "run": mark.run} if mark else None


def _publish(record: Record | None, changed: bool, host: Host, warnings: Sequence[str] = ()) -> dict[str, Any]:
    """Return the result, after updating the metrics: no pass may follow a failure."""
    exported = export_if_configured(None, host) if changed and not host.predicted else []
    return with_warnings({"changed": changed, "rollout": record_facts(record)}, [*warnings, *exported])


def _update_mark(params: Mapping[str, Any], host: Host, records: StateFiles) -> bool:
    """Mark the host for the state planned, and otherwise unmark it. Return whether that is a change."""
    before = read_mark(host)
    after = None
    if params["state"] == PLANNED:
        after = _planned_mark(before or Mark({}, "", ""), params, host, records)
    elif before and params["state"] == UNPLANNED and params["units"] is not None:  # the run has skipped the host
        staying = {*params["units"], *_given_up(before, records)}
        skipped = {unit: change for unit, change in before.units.items() if unit in staying}
        after = before._replace(units=skipped, run="")
    if after and not after.units:
        after = None
    if after != before and not host.predicted:
        save_mark(host, after)
    return after != before


def _given_up(mark: Mark, records: StateFiles) -> list[str]:
    """Return the units whose accepted settings wait although the rollout has others. Only the mark stops the agent."""
    accepted = records.accepted_units()
    return [
        unit
        for unit, change in mark.units.items()
        if change.was_accepted and change.before == accepted.get(unit) and change.before != change.target
    ]


def _planned_mark(earlier: Mark, params: Mapping[str, Any], host: Host, records: StateFiles) -> Mark:
    """Return the mark for new targets. It keeps an earlier mark's run, and the settings from before that one."""
    units = {}
    for unit, target in _targets(params["units"], params["source"], host, records).items():
        first = earlier.units.get(unit) or Change(target, records.accepted_units().get(unit), False)
        is_unreached = first.was_accepted or target == first.before or _is_waiting(unit, host, records)
        units[unit] = Change(target, first.before, is_unreached)
    reason = (params["reason"] or "")[:MAX_REASON]
    return Mark(units, reason, earlier.run or params["run"] or "", tuple(params["variables"] or ()))


def _targets(
    units: Mapping[str, Any] | None, source: Mapping[str, Any] | None, host: Host, records: StateFiles
) -> dict[str, Any]:
    """Return the settings as a pass would accept them, which is with those of the other writers."""
    if units is None:
        raise Refused("The state planned needs units. Set it to the settings of each unit that is to change.")
    check_limits("units", units)
    for unit, settings in units.items():
        if unit not in ORDER or not (settings is None or isinstance(settings, Mapping)):
            raise Refused(f"Invalid units entry {unit!r}: use a unit's name with its settings, or null to remove it.")
    return merged_settings(units, source, host, records)


def _next_record(record: Record | None, params: Mapping[str, Any], host: Host, records: StateFiles) -> Record | None:
    state = params["state"]
    if state in (DRAINING, APPLYING):
        drained = state == DRAINING or params["drained"]
        if record and record.phase in MID_CHANGE:  # the host no longer shows what to roll back to
            is_retry = record.is_retry or record.phase != APPLYING
            return record._replace(phase=APPLYING, drained=drained, reason="", is_retry=is_retry)
        return _first_record(state, drained, record, host, records)
    if state == ABSENT or (state == POSTPONED and (record is None or record.phase == DRAINING)):
        return None
    if record is None:
        raise Refused(f"Cannot set the state {state}, because no rollout has begun on this host.")
    if state == POSTPONED:
        return record._replace(drained=False) if record.phase == APPLYING else record
    reason = "" if state == DONE else (params["reason"] or record.reason)[:MAX_REASON]
    return record._replace(phase=state, drained=state in MID_CHANGE, reason=reason)


def _first_record(phase: str, drained: bool, last: Record | None, host: Host, records: StateFiles) -> Record:
    """Return the record of a host that has no part of a change."""
    loaded = loaded_driver(host)
    driver = {"version": loaded.version, "flavour": loaded.flavour} if loaded else None
    record = Record(phase, drained, "", driver, _accepted_section(host, records), clients=tuple(idle_clients(host)))
    if phase == APPLYING:
        record = record._replace(toolkit=read_toolkit(host))
    if loaded:
        record = record._replace(packager=read_packager(host, loaded.version))
    if last and (last.phase == ROLLED_BACK or (last.phase == DRAINING and last.is_retry)):
        return record._replace(pinning=last.pinning, is_retry=True)  # a signed rollback's pin is still in place
    if loaded and phase == APPLYING:
        return record._replace(pinning=read_pinning(host, loaded.version))
    return record


def _accepted_section(host: Host, records: StateFiles) -> dict[str, Any]:
    return encode_section(records.asked()._replace(units=_reached_units(host, records)))


def _is_waiting(unit: str, host: Host, records: StateFiles) -> bool:
    """Return whether the unit's accepted settings, or its accepted removal, still need a disruptive step."""
    settings = records.accepted_units().get(unit)
    if settings is None and unit not in records.applied():
        return False
    predicted = PredictedHost(host)
    outcome = converge(Goal(registry.unit(unit), settings), predicted, StateFiles(predicted), "none")
    is_held = any(wait.reason in ("Busy", "HeldBack") for wait in outcome.pending)
    return is_held or outcome.failure is not None or any(step.later for step in outcome.steps)


def _reached_units(host: Host, records: StateFiles) -> dict[str, Any]:
    """Return the accepted settings, with the earlier ones in place of those that wait."""
    units = records.accepted_units()
    for unit, earlier in records.before_waiting().items():
        if earlier is not None and _is_waiting(unit, host, records):
            units[unit] = earlier
    return units
