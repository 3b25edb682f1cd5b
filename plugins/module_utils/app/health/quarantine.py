# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep work off a sick host: cordon its Node and drain its Slurm node, and undo that when it recovers.

Running work is never evicted. The cordon and the drain are marked as the health check's, apart from those of a reboot.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.outcome import Outcome, StepResult
from ...engine.plan import History, Plan, Unit
from ...engine.predicted_host import PredictedHost
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...engine.state_format import QUARANTINE, render
from ...engine.step import remove, write
from ...errors import StepFailed
from ...health.assessment import Health
from ...system.kubernetes import cordon, health_cordon
from ...system.slurm import drain
from ...system.slurm.model import HEALTH
from ...units.fabric_manager.unit import UNIT as FABRIC_MANAGER
from ...units.gpu_sharing.unit import UNIT as GPU_SHARING

MARKER = QUARANTINE  # only its existence counts: without it, a healthy host queries no scheduler


class Quarantine(NamedTuple):
    """The types of the conditions that keep work off the host, and the steps that this took."""

    reasons: tuple[str, ...] = ()
    changed: bool = False
    steps: tuple[StepResult, ...] = ()
    notes: tuple[str, ...] = ()
    error: str = ""


def has_marks(host: Host) -> bool:
    """Return whether an earlier check may have cordoned or drained this host."""
    return host.exists(MARKER) or host.exists(cordon.HEALTH_RECORD)


def update_quarantine(health: Health, host: Host, records: StateFiles) -> Quarantine:
    """Cordon a sick host if the policy says so, and otherwise lift an earlier cordon."""
    reasons: tuple[str, ...] = ()
    if health.policy.cordon:
        services = _service_outcomes(host)
        conditions = (*health.conditions, *(condition for outcome in services for condition in outcome.conditions))
        reasons = tuple(dict.fromkeys(condition.type for condition in conditions))
        unknown = [outcome.unit for outcome in services if not outcome.found]
        if not reasons and (unknown or health.errors) and has_marks(host):
            what = ", ".join(unknown) or "the GPUs"
            return Quarantine(notes=(f"The host stays cordoned until the health of {what} can be read.",))
    if not (reasons or has_marks(host)):
        return Quarantine()
    try:
        return _apply(reasons, host, records)
    except StepFailed as error:
        return Quarantine(reasons, error=error.message)


def _apply(reasons: tuple[str, ...], host: Host, records: StateFiles) -> Quarantine:
    """Act on both schedulers, even if one is unreachable. The marker stays until both have taken the host back."""
    if reasons and not host.exists(MARKER):
        host.apply(write(MARKER, render({}), f"Write {MARKER}", mode=0o600))
    state = drain.DRAINING if reasons else drain.RESUMED
    node = converge(Goal(health_cordon.UNIT, {"sick": bool(reasons)}), host, records)
    slurm = converge(Goal(drain.UNIT, {"state": state, "purpose": HEALTH, "comment": " ".join(reasons)}), host, records)
    errors = [it.message for it in (node.failure, *node.pending, slurm.failure) if it]
    if not (reasons or errors or HEALTH in slurm.found.get("purposes", ())):
        host.apply(remove(MARKER, f"Remove {MARKER}"))
    slurm_notes = (*slurm.notes, *(wait.message for wait in slurm.pending)) if slurm.found.get("node") else ()
    return Quarantine(
        reasons,
        node.changed or slurm.changed,
        (*node.steps, *slurm.steps),
        (*node.notes, *slurm_notes),
        " ".join(errors),
    )


def _service_outcomes(host: Host) -> list[Outcome]:
    """Plan the applied units that report FabricManagerDown and MPSDown. `found` is empty if one cannot be planned."""
    predicted = PredictedHost(host)
    records = StateFiles(predicted)
    applied = records.applied()
    units = [unit for unit in (FABRIC_MANAGER, GPU_SHARING) if unit.name in applied]
    return [converge(Goal(_conditions_only(unit), applied[unit.name]), predicted, records) for unit in units]


def _conditions_only(unit: Unit) -> Unit:
    """Drop the unit's steps, because a prediction would report the conditions after them."""

    def plan(settings: Any, observed: Any, history: History) -> Plan:
        return Plan(conditions=unit.plan(settings, observed, history).conditions, found={"planned": True})

    return unit._replace(plan=plan, recorded=False)
