# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Restore the applied units that a rollout leaves out, and whose work its new driver or MIG layout undoes."""

from __future__ import annotations

from collections.abc import Sequence

from ...module_utils.app.run.summary import message_of
from ...module_utils.engine.results import UnitResult
from ...module_utils.system.rollout_record import MID_CHANGE
from .facts import Facts
from .operations import Operations, Result, problem_of, stop_if

UNRESTORED = "Cannot apply the host's other units again: "


def plan_before_change(ops: Operations, facts: Facts, units: list[str]) -> Sequence[UnitResult]:
    """Return how the units stand before the change. A host that an earlier run has changed no longer shows that."""
    if not units or facts.rollout.phase in MID_CHANGE:
        return []
    return ops.module("host_reapply", check=True, rebooted_for=units).get("units") or []


def require_restored(ops: Operations, result: Result, before: Sequence[UnitResult]) -> None:
    """Raise Stop if the result of host_reapply has a problem that the host did not have before the change."""
    units = result.get("units") or []
    if not units:
        stop_if(problem_of(result), prefix=UNRESTORED)
    earlier = {unit["unit"]: unit for unit in before}
    stop_if(message_of(unit for unit in units if _is_worse(unit, earlier.get(unit["unit"]))), prefix=UNRESTORED)
    if problem := message_of(units):
        ops.say(f"Not converged, as before the change: {problem}")


def _is_worse(unit: UnitResult, before: UnitResult | None) -> bool:
    if before is None:
        return True
    if "reason" in before or before["changed"]:  # a plan cannot tell whether its steps would have worked
        return False
    return "reason" in unit or not before["pending"]
