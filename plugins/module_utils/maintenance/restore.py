# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Restore the applied units that maintenance has made worse, by comparing their plans with those in the baseline."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Any

from ..converge.accepted_input import is_refused
from ..converge.applied import plan_applied, reconcile_applied
from ..converge.node_spec.desired import accepted_config
from ..converge.node_spec.gate import verify_spec
from ..converge.options import Origin
from ..converge.result import render_unit
from ..converge.session import condition_journal, open_host
from ..converge.summary import message_of
from ..engine.cached_host import CachedHost
from ..engine.codes import DISRUPTIONS, Disruption, Limit
from ..engine.host import Host
from ..engine.outcome import Outcome
from ..engine.state_files import StateFiles
from ..engine.unit_names import CONTAINER_TOOLKIT, GPU_UNITS, K8S_JOIN, MIG_LAYOUT, NVIDIA_DRIVER, in_order, restorable
from ..errors import BcdError
from ..nvidia.driver import library_version, loaded_driver
from ..nvidia.smi.client import listed_gpus
from ..operations.passes.features import obeying_rollout, refresh_holds, with_slurm
from ..system.maintenance import patch_record
from ..system.maintenance.abilities import to_abilities
from ..system.maintenance.unverified import UnitBaseline, read_unverified, saved_baseline
from ..units import registry
from .abilities import cuda_devices
from .reapply import reapply_units

UNKNOWN = UnitBaseline(shortfalls=[], waits=True, refusal="")  # as after a mismatch, or an earlier release's run


def read_unit_baselines(units: Collection[str], host: Host) -> dict[str, UnitBaseline]:
    """Return each unit's drift, for the baseline. A mismatch of the driver hides that of the GPU units."""
    if not units:
        return {}
    loaded = loaded_driver(host)
    if loaded and library_version(host) != loaded.version:
        units = set(units).difference(GPU_UNITS)
    return {
        name: UnitBaseline(
            shortfalls=sorted(_drift(planned)),
            waits=bool(planned.pending or planned.failure) or any(it.disruption != "none" for it in planned.steps),
            refusal=_describe([planned]) if is_refused(planned) else "",
        )
        for name, planned in plan_applied(units, CachedHost(host)).items()
    }


def describe_broken(host: Host, units: Collection[str]) -> str:
    """Describe those of the units that the work has broken, and apply nothing. Raises BcdError."""
    return _describe(_find_broken(host, units))


def restore_host(units: Collection[str], rebooted_for: list[str] | None, limit: Limit) -> dict[str, Any]:
    """After a reboot, apply the units that it was for. Once they work, restore those of `units` that got worse."""
    result: dict[str, Any] = {"changed": False, "units": [], "not_ready": []}
    if rebooted_for is not None:
        result = reapply_units(rebooted_for, limit)
    others = set(units).difference(unit["unit"] for unit in result["units"])
    if "msg" in result or result["not_ready"] or not others:
        return result
    try:
        with open_host(check_mode=False, what="restore") as (host, records):
            restored = _restore_units(host, records, others, limit)
    except BcdError as error:
        return {**result, "lost": error.message}
    return {**result, **restored, "changed": result["changed"] or restored["changed"]}


def _restore_units(host: Host, records: StateFiles, units: Collection[str], limit: Disruption) -> dict[str, Any]:
    """Restore those of the units that got worse. Raises BcdError.

    The result has the `restored` units, and describes the units that are `lost`, which fail the host, and the others
    that are `unconverged`. It `is_settling` if a retry may help.
    """
    before = _earlier_unit_baselines(host, units)
    limit = min(limit, records.asked().agent_limit, key=DISRUPTIONS.index)

    applied = []
    lost = []
    unconverged = []
    for name in in_order(records.applied().keys() & before):
        baseline = before[name]
        planned = plan_applied([name], host)[name]  # only now, because restoring one unit may undo the next
        if _is_left_dropped(planned, baseline, records):
            continue
        if not (_needs_restoring(planned, baseline) or _is_half_made(planned, host)):
            if _has_broken(planned, baseline):
                lost.append(planned)
            else:
                unconverged.append(planned)
            continue
        keeps_runtimes = name == CONTAINER_TOOLKIT and baseline["waits"]  # a restart that waited keeps waiting
        outcome = _apply(name, host, records, "none" if keeps_runtimes else limit)
        applied.append(outcome)
        if keeps_runtimes and not (outcome.failure or _waits_for(outcome, "NotReady")):
            unconverged += plan_applied([name], host).values()
        elif _has_broken(outcome, baseline) or _is_lost(outcome, baseline, host):
            lost.append(outcome)
        else:
            unconverged.append(outcome)
    if K8S_JOIN in units:  # which is never applied unasked
        lost += _find_broken(host, [K8S_JOIN])
    return _report(applied, lost, unconverged, host, records)


def _report(
    applied: list[Outcome], lost: list[Outcome], unconverged: list[Outcome], host: Host, records: StateFiles
) -> dict[str, Any]:
    """Bring the holds and the journal up to date with the applied units, and return the restore's result."""
    warnings = refresh_holds(applied, host, records)
    if applied and (journal := condition_journal(host, records)):
        warnings += journal.observe_units(applied, is_whole=False, boot=None)
    return {
        "changed": any(outcome.changed for outcome in applied),
        "restored": [outcome.unit for outcome in applied if outcome.changed and outcome not in lost],
        "lost": _describe(lost),
        "unconverged": _describe(unconverged),
        "is_settling": any(_waits_for(outcome, "NotReady") for outcome in lost),
        "warnings": warnings,
    }


def _find_broken(host: Host, units: Collection[str]) -> list[Outcome]:
    """Return the plans of the units that were converged before the work, and fail now."""
    before = saved_baseline(host).get("units") or {}
    plans = plan_applied(before.keys() & set(units), host)
    return [planned for name, planned in plans.items() if _has_broken(planned, before[name])]


def _has_broken(outcome: Outcome, before: UnitBaseline) -> bool:
    was_converged = not (before["shortfalls"] or before["waits"])
    return was_converged and outcome.failure is not None


def _earlier_unit_baselines(host: Host, units: Collection[str]) -> dict[str, UnitBaseline]:
    """Return the units that may be restored, with their baselines from before the work."""
    record = read_unverified(host)
    before: Mapping[str, UnitBaseline] = {}
    if record and "baseline" in record:
        before = record["baseline"].get("units") or {}
    names = [name for name in restorable(units) if record and (name in before or name in GPU_UNITS)]
    if NVIDIA_DRIVER in units and patch_record.read_record(host).attempt.updates_driver:  # which leaves it follow-ups
        names.append(NVIDIA_DRIVER)
    waiting = StateFiles(host).before_waiting()
    # A converge between a failed run and this one may have brought new settings, which a restore must not begin.
    current = {name: baseline for name, baseline in before.items() if baseline["waits"] or name not in waiting}
    return {name: current.get(name, UNKNOWN) for name in names}


def _is_left_dropped(planned: Outcome, before: UnitBaseline, records: StateFiles) -> bool:
    return not records.asked().is_enforced(planned.unit) and not _has_new_drift(planned, before)


def _has_new_drift(planned: Outcome, before: UnitBaseline) -> bool:
    """Return whether the work has undone a part of a dropped unit. A new driver is the system's update, and stays."""
    return planned.unit != NVIDIA_DRIVER and not _drift(planned).issubset(before["shortfalls"])


def _needs_restoring(planned: Outcome, before: UnitBaseline) -> bool:
    name = planned.unit
    if name == NVIDIA_DRIVER:  # never with another driver than the one that the patch has left
        return not (_waits_for(planned, "Busy") or any(step.disruption == "gpu" for step in planned.steps))
    if planned.state == "converged" or _waits_for(planned, "RebootRequired"):
        return False
    new = _drift(planned).difference(before["shortfalls"])
    if name in GPU_UNITS and not registry.unit(name).takes_gpus:
        return True  # an unchanged plan proves nothing here: a CDI spec that had only drifted may now be unusable
    if name in GPU_UNITS and is_refused(planned) and not before["refusal"]:  # as MPS is once every GPU has MIG
        return True
    if before["waits"]:  # the drain has turned its wait into steps, so only a service that went down shows a loss
        return any(condition.type in new for condition in planned.conditions)
    return bool(new)


def _is_half_made(planned: Outcome, host: Host) -> bool:
    """Return whether a layout has left a GPU with no device, as when a boot applies the mode that a killed pass set."""
    record = read_unverified(host) if planned.unit == MIG_LAYOUT and planned.steps else None
    if not (record and "baseline" in record):
        return False
    empty = {gpu.uuid for gpu in listed_gpus(host)}.difference(cuda_devices(host))  # a GPU that is gone is not empty
    return not empty.isdisjoint(to_abilities(record["baseline"]["abilities"]).offered)


def _apply(name: str, host: Host, records: StateFiles, limit: Disruption) -> Outcome:
    """Converge one applied unit. Raises Refused if the host no longer trusts its last signed spec."""
    accepted = accepted_config(host)
    options = accepted.host or accepted.devices
    verify_spec(host, options.signed_spec if options else None, is_replay=True)
    with obeying_rollout(with_slurm(registry.unit), host, records, Origin.ROLLOUT) as catalog:
        return reconcile_applied(name, host, records, limit, catalog)


def _is_lost(outcome: Outcome, before: UnitBaseline, host: Host) -> bool:
    """Return whether a GPU unit stays worse than before. Its outcome omits the steps behind a failed one."""
    name = outcome.unit
    if outcome.state == "converged" or name not in (NVIDIA_DRIVER, *GPU_UNITS):
        return False
    if not before["shortfalls"]:
        return True
    return not _drift(plan_applied([name], host)[name]).issubset(before["shortfalls"])


def _drift(planned: Outcome) -> set[str]:
    """Return all that keeps a unit from being converged. A wait counts by its reason, since processes come and go."""
    drift = {step.action for step in planned.steps}
    drift.update(wait.reason for wait in planned.pending)
    drift.update(condition.type for condition in planned.conditions)
    if planned.failure:
        drift.add(planned.failure.message)
    return drift


def _waits_for(outcome: Outcome, reason: str) -> bool:
    return any(wait.reason == reason for wait in outcome.pending)


def _describe(outcomes: Iterable[Outcome]) -> str:
    return message_of(map(render_unit, outcomes))
