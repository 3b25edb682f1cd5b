# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Have a host restore the applied units that its maintenance has undone. The host decides which those are."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from ...module_utils.engine.unit_names import GPU_UNITS, MIG_LAYOUT, dependents_of, in_order, restorable
from ...module_utils.system.abilities import UNITS
from ...module_utils.system.maintenance_state import ROLLOUT
from ...module_utils.system.unverified import Baseline
from ..sentences import sentences
from .facts import Facts
from .operations import Link, Operations, Result, Stop, problem_of
from .options import Options
from .probes import require_lease


def restore_lines(units: Iterable[str], advice: str = "") -> tuple[tuple[str, str], ...]:
    """Return the line of the plan that names the applied units which the run may restore, if there are any."""
    names = ", ".join(restorable(units))
    if not names:
        return ()
    return (("Restore if undone", sentences(f"{names}, with the host's own settings.", advice)),)


def pending_lines(facts: Facts, named: Collection[str] = ()) -> tuple[tuple[str, str], ...]:
    """Return the line of the plan for the units that wait for a reboot, unless they are `named` already."""
    names = ", ".join(unit for unit in facts.reboot_reasons if unit not in named)
    if not names:
        return ()
    return (("May also take effect", f"The pending change of {names}."),)


def awaited_units(facts: Facts) -> list[str]:
    """Return the units for which the host needs a reboot, or has had one that is not yet verified."""
    earlier = facts.maintenance
    begun_for = earlier.units if earlier.begun_by != ROLLOUT else []
    return sorted({*facts.reboot_reasons, *facts.rebooted_for, *begun_for})


def following_units(facts: Facts) -> list[str]:
    """Return the accepted units that are applied after a reboot, beside those that it is for."""
    awaited = awaited_units(facts)
    following = {*awaited, *dependents_of(awaited, facts.accepted)}
    return in_order(following.difference(facts.reboot_reasons, facts.rebooted_for))


def following_lines(facts: Facts) -> tuple[tuple[str, str], ...]:
    """Return the line of the plan that names the `following_units`, if there are any."""
    names = ", ".join(following_units(facts))
    return (("Apply after the reboot", f"{names}."),) if names else ()


def require_restorable(baseline: Baseline, undone: Iterable[str]) -> None:
    """Raise Stop if the change would undo a unit whose settings the host now refuses. A boot restores the layout."""
    before = baseline.get("units") or {}
    at_risk = [unit for unit in undone if unit in GPU_UNITS and unit != MIG_LAYOUT]
    if lost := [unit for unit in at_risk if unit in before and before[unit]["refusal"]]:
        problem = sentences(*(before[unit]["refusal"] for unit in lost))
        advice = f"Fix that, or add {', '.join(lost)} to the rollout with settings that fit the host."
        raise Stop(sentences(f"The change would undo settings that cannot be applied again: {problem}", advice))


def restore_units(ops: Operations, options: Options, units: Collection[str]) -> None:
    """Restore those of the applied units that got worse. Raises Stop if a GPU unit stays so."""
    if not units:
        return
    given = {"lease": "hold", "restore": {"units": list(units), "limit": options.max_disruption}}

    def attempt(link: Link) -> tuple[Result, str]:
        result = require_lease(link.module("_maintenance", given))
        if result.get("restored"):
            link.say(f"Applied {', '.join(result['restored'])} again, with the host's own settings")
        return result, result["lost"] if result.get("is_settling") else ""

    result = ops.until(attempt, options.ready_timeout, pause=10)
    lost = problem_of(result) or result["lost"]
    if lost and UNITS not in options.ignore_lost:
        accepted = ",".join((*options.ignore_lost, UNITS))
        advice = f"To accept that, set {options.variable('ignore_lost')}={accepted}."
        if options.playbook == "rollout" and not options.remove_units:
            advice += (
                " If the section omits them on purpose, run converge or set bcd_rollout_remove_units=true, which"
                " removes every unit that the section lacks."
            )
        raise Stop(sentences(f"Cannot apply the host's other units again: {lost}", advice))
    if unconverged := sentences(lost, result.get("unconverged", "")):
        ops.say(f"Not converged: {unconverged}")
