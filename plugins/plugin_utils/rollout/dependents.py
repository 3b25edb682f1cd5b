# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Restore the applied units that a rollout leaves out, and whose work its new driver or MIG layout undoes."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from ...module_utils.app.run.summary import message_of, unconverged_reasons
from ...module_utils.engine.results import UnitResult
from ...module_utils.engine.unit_names import undone_by
from ...module_utils.system.rollout_record import MID_CHANGE
from ..sentences import sentences
from .facts import Facts
from .operations import Operations, Result, Stop, problem_of, stop_if

UNRESTORED = "Cannot apply the host's other units again: "


def plan_before_change(ops: Operations, facts: Facts, units: list[str]) -> Sequence[UnitResult]:
    """Return how the units stand before the change. A host that an earlier run has changed no longer shows that."""
    if not units or facts.rollout.phase in MID_CHANGE:
        return []
    return _plan(ops, units)


def require_restorable(before: Sequence[UnitResult], changing: Iterable[str]) -> None:
    """Raise Stop if the change would undo the work of a unit whose settings the host now refuses."""
    refused = {unit["unit"]: unit for unit in before if unit.get("reason") == "Refused"}
    if lost := undone_by(changing, refused):
        problem = message_of(refused[name] for name in lost)
        advice = f"Fix that, or add {', '.join(lost)} to the rollout with settings that fit the host."
        raise Stop(sentences(f"The change would undo settings that cannot be applied again: {problem}", advice))


def require_restored(ops: Operations, units: list[str], result: Result, before: Sequence[UnitResult]) -> None:
    """Raise Stop if the result of host_reapply has a problem that the host did not have before the change."""
    if not result.get("units"):
        stop_if(problem_of(result), prefix=UNRESTORED)
        return
    unconverged = {unit["unit"]: unit for unit in result["units"] if unconverged_reasons(unit)}
    if not unconverged:
        return
    # A result omits the steps behind a failed one, so two plans are compared.
    earlier = {unit["unit"]: _shortfalls(unit) for unit in before}
    present = {unit["unit"]: _shortfalls(unit) for unit in _plan(ops, units)}
    no_worse = {name for name, shortfalls in present.items() if earlier.get(name) and shortfalls <= earlier[name]}
    stop_if(message_of(unit for name, unit in unconverged.items() if name not in no_worse), prefix=UNRESTORED)
    ops.say(f"Not converged, as before the change: {message_of(unconverged.values())}")


def _plan(ops: Operations, units: list[str]) -> Sequence[UnitResult]:
    return ops.module("host_reapply", check=True, rebooted_for=units).get("units") or []


def _shortfalls(planned: UnitResult) -> set[str]:
    """Return the unit's steps, waits and error."""
    shortfalls = {step["action"] for step in planned["steps"]} | {wait["message"] for wait in planned["pending"]}
    if "reason" in planned:
        shortfalls.add(planned["msg"])
    return shortfalls
