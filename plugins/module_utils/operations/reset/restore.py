# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Give GPUs back the MIG layout, power limit and compute mode that their reset took.

A GPU gets the settings that were saved before the reset. It gets the applied units' instead if it could not report
its own, or if those units have changed since an interrupted reset.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...converge.applied import reconcile_applied
from ...converge.reset_record import NOT_RESET, RECORD, Record, Saved, read_record
from ...converge.result import failed_outcome
from ...engine.codes import Disruption
from ...engine.host import Host
from ...engine.outcome import Outcome
from ...engine.plan import History, Hook, Plan, PlanBuilder, Unit
from ...engine.predicted_host import deferred
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...engine.step import remove, run
from ...engine.unit_names import CONTAINER_TOOLKIT, GPU_SETTINGS, GPU_SHARING, MIG_LAYOUT
from ...errors import BcdError, StepFailed
from ...nvidia import persistence
from ...nvidia.gpu import NOT_SUPPORTED, Gpu
from ...nvidia.gpu_index import remaining_gpus
from ...nvidia.mig.layout_syntax import MIG_OFF
from ...nvidia.mig.model import format_layout
from ...nvidia.smi.client import SMI, TIMEOUT
from ...nvidia.smi.per_gpu import Row, Rows
from ...tenants.table import Action, without_waived
from ...tenants.waivers import Waivers
from ...units.gpu_settings.unit import UNIT as SETTINGS_UNIT
from ...units.mig_layout.site import Site
from ...units.mig_layout.unit import UNIT as LAYOUT_UNIT
from . import plan as reset
from .probe import COMPUTE_MODES, FIELDS


def finish_reset(
    host: Host, records: StateFiles, max_disruption: Disruption, waivers: Waivers = Waivers.NONE
) -> list[Outcome]:
    """Restart the stopped services and restore the settings of any unfinished reset, then remove its state file."""
    if not host.exists(RECORD):
        return []
    outcomes = [converge(Goal(reset.UNIT, {"gpus": ()}), host, records, max_disruption)]
    try:
        record = read_record(host)
        goals, has_mig = _goals(host, record, records, waivers)
        outcomes += [converge(goal, host, records, max_disruption) for goal in goals]
        if has_mig and CONTAINER_TOOLKIT in records.applied():  # the CDI spec names the MIG devices
            outcomes.append(reconcile_applied(CONTAINER_TOOLKIT, host, records, "none"))
        if all(outcome.state == "converged" for outcome in outcomes):
            host.apply(remove(RECORD, f"Remove {RECORD}"))
    except BcdError as error:
        outcomes.append(failed_outcome(reset.NAME, error))
    return outcomes


def _goals(host: Host, record: Record, records: StateFiles, waivers: Waivers) -> tuple[list[Goal], bool]:
    """Return the goals in order, and whether they put a GPU into MIG mode."""
    if not record.gpus:
        return [], False
    applied = records.applied()
    layouts: list[dict[str, Any]] = []
    limits: list[dict[str, Any]] = []
    modes: dict[str, str] = {}
    for gpu, row in _read_saved_gpus(host, record):
        wanted = _wanted(gpu, row, record, applied)
        if wanted.layout:
            layouts.append({"select": {"uuid": gpu.uuid}, "layout": wanted.layout})
        if wanted.watts:
            limits.append({"select": {"uuid": gpu.uuid}, "powerLimitWatts": wanted.watts})
        if wanted.compute_mode:
            modes[gpu.uuid] = wanted.compute_mode

    goals = []
    if layouts:
        goals.append(_partial_goal(LAYOUT_UNIT, _RestoreLayouts(record, waivers), layouts))
    if limits:
        goals.append(_partial_goal(SETTINGS_UNIT, _RestoreLimits(), limits))
    goals.append(Goal(COMPUTE_MODE_UNIT, modes))
    return goals, any(entry["layout"] != MIG_OFF for entry in layouts)


def _read_saved_gpus(host: Host, record: Record) -> Rows:
    """Return the GPUs that have saved settings. Raises StepFailed if one has not returned from its reset."""
    rows = tuple((gpu, row) for gpu, row in remaining_gpus(host, FIELDS) if gpu.uuid in record.gpus)
    expected = {uuid for uuid, saved in record.gpus.items() if uuid.startswith("GPU-") and saved.layout != NOT_RESET}
    if missing := sorted(expected - {gpu.uuid for gpu, _row in rows}):
        raise StepFailed(f"nvidia-smi does not list {', '.join(missing)} after the reset. To recover, reboot the node.")
    return rows


def _wanted(gpu: Gpu, row: Row, record: Record, applied: Mapping[str, Any]) -> Saved:
    layout, watts, mode, _instances = record.gpus[gpu.uuid]
    changed = {unit for unit, settings in record.applied.items() if applied.get(unit, {}) != settings}
    if layout != NOT_RESET and (layout is None or MIG_LAYOUT in changed) and MIG_LAYOUT in applied:
        managed = LAYOUT_UNIT.check(applied[MIG_LAYOUT]).of(gpu)
        if managed and row["mig.mode.current"] not in NOT_SUPPORTED:
            layout = format_layout(managed)
    if (watts is None or GPU_SETTINGS in changed) and GPU_SETTINGS in applied:
        managed = SETTINGS_UNIT.check(applied[GPU_SETTINGS]).of(gpu).watts
        if managed and row["power.limit"] not in NOT_SUPPORTED:
            watts = managed
    if mode is None or changed & {GPU_SHARING, MIG_LAYOUT}:
        mode = _managed_compute_mode(layout, applied)
    return Saved(layout, watts, mode)


def _managed_compute_mode(layout: str | None, applied: Mapping[str, Any]) -> str | None:
    if applied.get(GPU_SHARING, {}).get("mode") == "mps" and layout in (None, MIG_OFF):
        return "EXCLUSIVE_PROCESS"
    return None


def _partial_goal(unit: Unit, hook: _Restore, gpus: list[dict[str, Any]]) -> Goal:
    """Return the unit's goal for these GPUs only. The applied settings stay as they are."""
    unit = unit._replace(name=f"{reset.NAME}-{unit.name}", recorded=False)
    return Goal(unit.with_hook(hook), {"gpus": gpus})


class _Restore(Hook):
    """Drops the steps of the boot service, which have no group, and of persistence mode, which the reset has restored.

    The GPUs only get back what they had, so the subclasses also hide the site's own services from the planner.
    """

    def revise_plan(self, plan: Plan) -> Plan:
        steps = (step for step in plan.steps if step.group and not step.group.startswith(persistence.GROUP))
        return Plan(tuple(steps), plan.pending)


class _RestoreLayouts(_Restore):
    def __init__(self, record: Record, waivers: Waivers) -> None:
        self._instances = {uuid: saved.instances for uuid, saved in record.gpus.items() if saved.instances}
        self._waivers = waivers

    def after_probe(self, settings: Any, observed: Any) -> Any:
        tenants = deferred(without_waived, observed.tenants, Action.RESTORE_LAYOUT, self._waivers)
        return observed._replace(before_reset=self._instances, tenants=tenants, site=Site())


class _RestoreLimits(_Restore):
    def after_probe(self, settings: Any, observed: Any) -> Any:
        return observed._replace(site_commands=())


def _plan_compute_modes(modes: Mapping[str, str], rows: Rows, _history: History) -> Plan:
    builder = PlanBuilder()
    for gpu, row in rows:
        mode = modes.get(gpu.uuid)
        with builder.group(gpu.uuid):
            if mode and COMPUTE_MODES.get(row["compute_mode"]) != mode:
                action = f"Set the compute mode of GPU {gpu.index} to {mode}"
                builder.add(run((SMI, "-i", gpu.selector, "-c", mode), action, timeout=TIMEOUT, disruption="gpu"))
    return builder.plan()


COMPUTE_MODE_UNIT = Unit(
    "gpu-reset-compute-mode",
    (),
    dict,
    lambda host, _modes, _history: remaining_gpus(host, FIELDS),
    _plan_compute_modes,
    lambda _rows, _history: Plan(),
    recorded=False,
)
