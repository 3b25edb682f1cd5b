# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep work off a sick host: cordon its Node and drain its Slurm node, and undo that when it recovers.

Running work is never evicted. The cordon and the drain are marked as the health check's, apart from those of a reboot.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

from ...engine.host import Host
from ...engine.outcome import Outcome, StepResult
from ...engine.plan import Hook, Plan
from ...engine.predicted_host import PredictedHost
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...engine.state_format import QUARANTINE
from ...engine.step import remove
from ...errors import StepFailed
from ...health.assessment import Health
from ...health.cap import MARKER_FILE, Marker, read_marker
from ...system.kubernetes import cordon, health_cordon
from ...system.slurm import drain
from ...system.slurm.model import HEALTH
from ...units.fabric_manager.unit import UNIT as FABRIC_MANAGER
from ...units.gpu_sharing.unit import UNIT as GPU_SHARING
from .pools import (
    CLUSTER,
    IN_INVENTORY,
    describe_capped,
    describe_full,
    read_pools,
    read_schedulers,
    resolve_cordon_race,
)

MARKER = QUARANTINE  # without it, a healthy host queries no scheduler
CordonState = Literal["none", "due", "cordoned", "capped"]


class Quarantine(NamedTuple):
    """The types of the conditions that call for a cordon, and the steps that this took.

    `capped` says why the host stays in service all the same.
    """

    reasons: tuple[str, ...] = ()
    changed: bool = False
    steps: tuple[StepResult, ...] = ()
    notes: tuple[str, ...] = ()
    error: str = ""
    state: CordonState = "none"
    capped: str = ""


def has_marks(host: Host) -> bool:
    """Return whether an earlier check may have cordoned or drained this host."""
    return host.exists(MARKER) or host.exists(cordon.HEALTH_RECORD)


def update_quarantine(health: Health, host: Host, records: StateFiles, may_cordon: bool | None = None) -> Quarantine:
    """Cordon a sick host if the policy says so, and otherwise lift an earlier cordon.

    `may_cordon` is the controller's decision for the host's pool, or None to keep its last one.
    """
    reasons: tuple[str, ...] = ()
    if health.policy.cordon:
        services = service_outcomes(host)
        conditions = (*health.conditions, *(condition for outcome in services for condition in outcome.conditions))
        reasons = tuple(dict.fromkeys(condition.type for condition in conditions))
        unknown = [outcome.unit for outcome in services if not outcome.extra_results]
        if not reasons and (unknown or health.errors) and has_marks(host):
            return _keep_until_readable(", ".join(unknown) or "the GPUs", host)
    if not (reasons or has_marks(host)):
        return Quarantine()
    try:
        if reasons:
            return _cordon_within_cap(reasons, health.policy.max_cordons, may_cordon, host, records)
        if read_marker(host).capped:  # the marker stays if a scheduler does not answer
            MARKER_FILE.update(host, Marker())
        return _apply((), host, records)
    except StepFailed as error:
        return Quarantine(reasons, error=error.message)


def _keep_until_readable(subject: str, host: Host) -> Quarantine:
    """Leave the host as it is, because a health that cannot be read is no recovery."""
    if capped := read_marker(host).capped:
        return Quarantine(state="capped", capped=capped)
    note = f"The host stays cordoned until the health of {subject} can be read."
    return Quarantine(notes=(note,), state=_read_cordon_state(host))


def _read_cordon_state(host: Host) -> CordonState:
    return "cordoned" if read_schedulers(host).is_cordoned else "none"


def _cordon_within_cap(
    reasons: tuple[str, ...], max_cordons: str, may_cordon: bool | None, host: Host, records: StateFiles
) -> Quarantine:
    """Cordon the host unless one of its pools has reached the cap. A cordon that exists stays."""
    schedulers = read_schedulers(host)
    is_denied = read_marker(host).by_controller if may_cordon is None else not may_cordon
    if is_denied and not schedulers.is_cordoned:
        marker = Marker(describe_capped(IN_INVENTORY, max_cordons), by_controller=True)
        return _stay_in_service(reasons, marker, host, records)
    is_counted = schedulers.is_cordoned and (schedulers.is_labelled or schedulers.kubernetes is None)
    pools, notes = ([], []) if is_counted else read_pools(host, schedulers)
    if not schedulers.is_cordoned and (full := describe_full(pools, max_cordons)):
        return _stay_in_service(reasons, Marker(full), host, records)
    MARKER_FILE.update(host, Marker())
    done = _apply(reasons, host, records, label=any(pool.name == CLUSTER for pool in pools))
    if schedulers.is_cordoned:
        return done._replace(state="cordoned")
    if not schedulers.is_scheduled:
        return done._replace(state="none")
    done = done._replace(notes=(*done.notes, *notes))
    if host.predicted:
        return done._replace(state="due")
    if pools and (full := resolve_cordon_race(host, schedulers, pools, max_cordons)):
        undone = _stay_in_service(reasons, Marker(full), host, records)
        return undone._replace(changed=True, steps=(*done.steps, *undone.steps))
    return done._replace(state=_read_cordon_state(host))


def _stay_in_service(reasons: tuple[str, ...], marker: Marker, host: Host, records: StateFiles) -> Quarantine:
    MARKER_FILE.update(host, marker)
    undone = _apply((), host, records, keeps_marker=True)
    return undone._replace(reasons=reasons, state="capped", capped=marker.capped)


def _apply(
    reasons: tuple[str, ...], host: Host, records: StateFiles, label: bool = False, keeps_marker: bool = False
) -> Quarantine:
    """Act on both schedulers, even if one is unreachable. The marker stays until both have taken the host back."""
    state = drain.DRAINING if reasons else drain.RESUMED
    node = converge(Goal(health_cordon.UNIT, {"sick": bool(reasons), "label": label}), host, records)
    slurm = converge(Goal(drain.UNIT, {"state": state, "purpose": HEALTH, "comment": " ".join(reasons)}), host, records)
    errors = [problem.message for problem in (node.failure, *node.pending, slurm.failure) if problem]
    if not (reasons or keeps_marker or errors or HEALTH in slurm.extra_results.get("purposes", ())):
        host.apply(remove(MARKER, f"Remove {MARKER}"))
    slurm_notes = (*slurm.notes, *(wait.message for wait in slurm.pending)) if slurm.extra_results.get("node") else ()
    return Quarantine(
        reasons,
        node.changed or slurm.changed,
        (*node.steps, *slurm.steps),
        (*node.notes, *slurm_notes),
        " ".join(errors),
    )


def service_outcomes(host: Host) -> list[Outcome]:
    """Plan the applied units that report FabricManagerDown and MPSDown.

    `extra_results` is empty if one cannot be planned.
    """
    predicted = PredictedHost(host)
    records = StateFiles(predicted)
    applied = records.applied()
    outcomes = []
    for unit in (FABRIC_MANAGER, GPU_SHARING):
        if unit.name in applied:
            reporting = unit._replace(recorded=False).with_hook(_ConditionsOnly())
            outcomes.append(converge(Goal(reporting, applied[unit.name]), predicted, records))
    return outcomes


class _ConditionsOnly(Hook):
    """Drops the unit's steps, because a prediction would report the conditions after them."""

    def revise_plan(self, plan: Plan) -> Plan:
        return Plan(conditions=plan.conditions, extra_results={"planned": True})
