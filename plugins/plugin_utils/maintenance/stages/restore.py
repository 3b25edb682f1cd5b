# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Have a host apply its own units again after its work. The host decides which of them need that."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from ....module_utils.engine.removals import removal_word
from ....module_utils.engine.results import UnitResult
from ....module_utils.engine.unit_names import GPU_UNITS, MIG_LAYOUT
from ....module_utils.formats.text import join_words
from ....module_utils.system.maintenance.abilities import UNITS
from ....module_utils.system.maintenance.unverified import Baseline
from ...sentences import sentences
from ..decide.regressions import advise_accepting
from ..model.blocker import Blocker, Effect
from ..model.results import Result, problem_of
from ..model.work import WorkKind
from ..remote.stops import Stop
from .context import Context


class Restored(NamedTuple):
    """The result of a restore."""

    reapplied: Sequence[UnitResult] = ()  # the units that waited for the reboot, and their dependents
    reapply_problem: str = ""
    lost: str = ""  # describes the other units that the work has broken
    unconverged: str = ""  # the same for those that do not fail the host


def restore_units(context: Context, units: Sequence[str], rebooted_for: Sequence[str] | None = None) -> Restored:
    """After a reboot, apply the units that it was for. Then restore those of `units` that got worse."""
    if not units and rebooted_for is None:
        return Restored()
    host = context.host

    def attempt() -> Result:
        result = host.restore(units, rebooted_for, context.options.max_disruption)
        if result.get("restored"):
            host.say(f"Applied {', '.join(result['restored'])} again, with the host's own settings")
        return result

    result = host.poll(attempt, _awaited, context.options.verification.ready_timeout, pause=10)
    reapplied = result.get("units") or ()
    problem = problem_of(result) or sentences(*result["not_ready"])
    if problem and rebooted_for is not None:
        return Restored(reapplied, reapply_problem=problem)
    return Restored(reapplied, lost=problem or result.get("lost", ""), unconverged=result.get("unconverged", ""))


def check_units(context: Context, units: Sequence[str]) -> Restored:
    """Find those of `units` that a change in service has broken. Such a change restores nothing."""
    if not units:
        return Restored()
    result = context.host.check_units(units)
    return Restored(lost=problem_of(result) or result["lost"])


def _awaited(result: Result) -> str:
    return str(result["lost"]) if result.get("is_settling") else sentences(*result.get("not_ready", ()))


def require_restored(context: Context, restored: Restored) -> None:
    """Raise Stop if a unit is lost, unless the site accepts that."""
    options = context.options
    if restored.lost and UNITS not in options.verification.ignore_lost:
        fix = f"To go on without that, {advise_accepting(options, [UNITS])}."
        if context.work.kinds & (WorkKind.CHANGE | WorkKind.ROLLBACK) and not options.change.remove_units:
            fix += " If the host no longer needs them, name them as absent or unmanaged, and run converge."
        cause = f"Cannot apply the host's other units again: {restored.lost}"
        raise Stop(Blocker("RestoreFailed", Effect.FAIL, cause, fix))
    if unconverged := sentences(restored.lost, restored.unconverged):
        context.host.say(f"Not converged: {unconverged}")


def require_restorable(baseline: Baseline, undone: Iterable[str]) -> None:
    """Raise Stop if the change would undo a unit whose settings the host now refuses. A boot restores the layout."""
    before = baseline.get("units") or {}
    at_risk = [unit for unit in undone if unit in GPU_UNITS and unit != MIG_LAYOUT]
    if lost := [unit for unit in at_risk if unit in before and before[unit]["refusal"]]:
        problem = sentences(*(before[unit]["refusal"] for unit in lost))
        removals = join_words([f"{unit}: {removal_word(unit)}" for unit in lost])
        fix = f"The host still has those settings. In the inventory files, give it others that fit, or set {removals}."
        cause = f"The change would undo settings that cannot be applied again: {problem}"
        raise Stop(Blocker("RestoreFailed", Effect.SKIP, cause, fix))
