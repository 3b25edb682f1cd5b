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

from ...engine.codes import Disruption
from ...engine.host import Host
from ...engine.outcome import Outcome
from ...engine.plan import History, Plan, PlanBuilder, Unit
from ...engine.predicted_host import deferred
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...engine.step import remove, run
from ...engine.unit_names import CONTAINER_TOOLKIT, GPU_SETTINGS, GPU_SHARING, MIG_LAYOUT
from ...errors import BcdError, StepFailed
from ...nvidia import persistence
from ...nvidia.gpu import NOT_SUPPORTED, Gpu
from ...nvidia.mig.layout_syntax import MIG_OFF
from ...nvidia.mig.model import format_layout
from ...nvidia.smi.client import SMI, TIMEOUT
from ...nvidia.smi.per_gpu import Row, Rows
from ...nvidia.vfio import remaining_gpus
from ...tenants.table import Action, without_waived
from ...tenants.waivers import Waivers
from ...units.container_toolkit.unit import UNIT as TOOLKIT_UNIT
from ...units.gpu_settings.unit import UNIT as SETTINGS_UNIT
from ...units.mig_layout.site import Site
from ...units.mig_layout.unit import UNIT as LAYOUT_UNIT
from ..run.options import Origin
from ..run.result import failed_outcome
from ..run.root_lists import bound_to_source
from . import plan as reset
from .probe import COMPUTE_MODES, FIELDS
from .record import NOT_RESET, RECORD, Record, Saved, read_record


def finish_reset(
    host: Host, records: StateFiles, max_disruption: Disruption, waivers: Waivers = Waivers.NONE
) -> list[Outcome]:
    """Restart the stopped services and restore the settings of any unfinished reset, then remove its state file."""
    if not host.exists(RECORD):
        return []
    outcomes = [converge(Goal(reset.UNIT, {"gpus": ()}), host, records, max_disruption)]
    try:
        for goal, limit in _goals(host, read_record(host), records, waivers):
            outcomes.append(converge(goal, host, records, limit or max_disruption))
        if all(outcome.state == "converged" for outcome in outcomes):
            host.apply(remove(RECORD, f"Remove {RECORD}"))
    except BcdError as error:
        outcomes.append(failed_outcome(reset.NAME, error))
    return outcomes


def _goals(host: Host, record: Record, records: StateFiles, waivers: Waivers) -> list[tuple[Goal, Disruption | None]]:
    """Return the goals in order, each with its own disruption limit if it has one."""
    if not record.gpus:
        return []
    applied = records.applied()
    rows = [(gpu, row) for gpu, row in remaining_gpus(host, FIELDS) if gpu.uuid in record.gpus]
    expected = {uuid for uuid, saved in record.gpus.items() if uuid.startswith("GPU-") and saved.layout != NOT_RESET}
    if missing := sorted(expected - {gpu.uuid for gpu, _row in rows}):
        raise StepFailed(f"nvidia-smi does not list {', '.join(missing)} after the reset. To recover, reboot the node.")
    wanted = {gpu.uuid: _wanted(gpu, row, record, applied) for gpu, row in rows}
    layouts = [{"select": {"uuid": uuid}, "layout": it.layout} for uuid, it in wanted.items() if it.layout]
    limits = [{"select": {"uuid": uuid}, "powerLimitWatts": it.watts} for uuid, it in wanted.items() if it.watts]
    modes = {uuid: it.compute_mode for uuid, it in wanted.items() if it.compute_mode}
    before = {uuid: saved.instances for uuid, saved in record.gpus.items() if saved.instances}

    # The GPUs only get back what they had, so the site's own services are no obstacle.
    def probe_layout(*given: Any) -> Any:
        observed = LAYOUT_UNIT.probe(*given)
        tenants = deferred(without_waived, observed.tenants, Action.RESTORE_LAYOUT, waivers)
        return observed._replace(before_reset=before, tenants=tenants, site=Site())

    def probe_limits(*given: Any) -> Any:
        return SETTINGS_UNIT.probe(*given)._replace(site_commands=())

    layout_unit = LAYOUT_UNIT._replace(probe=probe_layout)
    goals: list[tuple[Goal, Disruption | None]] = [
        (Goal(_borrowed(unit), {"gpus": entries}), None)
        for unit, entries in ((layout_unit, layouts), (SETTINGS_UNIT._replace(probe=probe_limits), limits))
        if entries
    ]
    goals.append((Goal(COMPUTE_MODE_UNIT, modes), None))
    if CONTAINER_TOOLKIT in applied and any(entry["layout"] != MIG_OFF for entry in layouts):
        toolkit = bound_to_source(TOOLKIT_UNIT, host, records, Origin.ROLLOUT, fails=False)
        # A reset must not wait for the containers that keep CDI from becoming the only way.
        toolkit = toolkit._replace(check=lambda given: TOOLKIT_UNIT.check(given)._replace(cdi_only=None))
        goals.append((Goal(toolkit, applied[CONTAINER_TOOLKIT]), "none"))  # the CDI spec names the MIG devices
    return goals


def _wanted(gpu: Gpu, row: Row, record: Record, applied: Mapping[str, Any]) -> Saved:
    layout, watts, mode, _instances = record.gpus[gpu.uuid]
    changed = {unit for unit, settings in record.applied.items() if applied.get(unit, {}) != settings}
    if layout != NOT_RESET and (layout is None or MIG_LAYOUT in changed) and MIG_LAYOUT in applied:
        managed = LAYOUT_UNIT.check(applied[MIG_LAYOUT]).of(gpu)
        layout = format_layout(managed) if managed and row["mig.mode.current"] not in NOT_SUPPORTED else layout
    if (watts is None or GPU_SETTINGS in changed) and GPU_SETTINGS in applied:
        managed = SETTINGS_UNIT.check(applied[GPU_SETTINGS]).of(gpu).watts
        watts = managed if managed and row["power.limit"] not in NOT_SUPPORTED else watts
    if mode is None or changed & {GPU_SHARING, MIG_LAYOUT}:
        is_shared = applied.get(GPU_SHARING, {}).get("mode") == "mps" and layout in (None, MIG_OFF)
        mode = "EXCLUSIVE_PROCESS" if is_shared else None
    return Saved(layout, watts, mode)


def _borrowed(unit: Unit) -> Unit:
    """Return the unit for a few GPUs only. It leaves alone the applied settings, the boot service, whose steps are
    the ones without a group, and persistence mode, which the reset has restored.
    """

    def plan(settings: Any, observed: Any, history: History) -> Plan:
        planned = unit.plan(settings, observed, history)
        steps = (step for step in planned.steps if step.group and not step.group.startswith(persistence.GROUP))
        return Plan(tuple(steps), planned.pending)

    return unit._replace(name=f"{reset.NAME}-{unit.name}", plan=plan, recorded=False)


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
