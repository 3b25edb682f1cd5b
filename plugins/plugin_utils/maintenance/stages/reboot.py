# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reboot a host, and check that its units have what they waited for."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from ....module_utils.converge.summary import reboot_reasons
from ....module_utils.engine.results import UnitResult
from ....module_utils.formats.playbook_commands import AGAIN, IF_NEEDED, RETRY
from ....module_utils.system.maintenance import rollout_record as phases
from ....module_utils.system.maintenance.state import REBOOT, ROLLOUT, NextRun
from ..decide.situation import Moment
from ..decide.work.plans import is_disruptive
from ..decide.work.reboot import awaited_units
from ..model.blocker import Blocker, Effect, Remedy
from ..model.facts import Facts
from ..model.pause_plan import all_jobs
from ..model.results import NO_ANSWER, Result, problem_of
from ..remote.stops import Stop, stop_if
from .assess import plan_units
from .context import Context
from .pause import await_idle, note_clients, pause_clients
from .restore import require_restored, restore_units

STILL_DUE = "The host rebooted, but still needs a reboot: "
NOT_VERIFIABLE = "Cannot verify the reboot: "
REBOOT_AGAIN = NextRun(REBOOT, [IF_NEEDED, AGAIN])  # without those, a run only verifies the host


def reboot_host(context: Context, facts: Facts, purpose: str = "") -> None:
    """Reboot a host that is idle by these facts, for a purpose or else for its waiting units. Raises Stop."""
    host = context.host
    context.require(Moment.REBOOT, facts)
    purpose = purpose or ", ".join(facts.boot.reasons or facts.boot.rebooted_for)
    prepare_kubelet(context, facts)
    context.losses.expect(all_jobs(facts))
    host.say(f"Rebooting for {purpose}" if purpose else "Rebooting")
    timeout = context.options.boot.reboot_timeout
    result = host.reboot(f"Rebooted for {purpose or 'maintenance'}", timeout)
    if problem_of(result) and result.get("rebooted"):
        setting = f"{context.options.variable('reboot_timeout')}: {2 * timeout}"
        fix = f"Check its console. If it is only slow, run again once it is up, and set {setting}."
        raise Stop(
            Blocker("RebootFailed", Effect.FAIL, f"It has not come back {timeout} seconds after its reboot.", fix)
        )
    if problem := problem_of(result):
        raise Stop(Blocker("RebootFailed", Effect.FAIL, f"Cannot reboot the host: {problem}", rules_out_kernel=True))

    after = context.probe()
    if not after.is_probed:
        stop_if(after.failure or NO_ANSWER, "RebootFailed", prefix="Cannot probe the host after the reboot: ")
    if after.boot.id in ("", facts.boot.id):
        cause = f"The host did not reboot: its boot ID is still {facts.boot.id}."
        raise Stop(Blocker("RebootFailed", Effect.FAIL, cause, "Check its console.", rules_out_kernel=True))
    if context.pause.is_active:  # the boot may have started a client that was down before
        note_clients(context, after)
        pause_clients(context, context.options.verification.ready_timeout)


def prepare_kubelet(context: Context, facts: Facts) -> None:
    """Delete the file that could keep the kubelet from starting after a reboot. Raises Stop."""
    path = facts.boot.memory_state
    if path and (problem := problem_of(context.host.delete_memory_state())):
        raise Stop(Blocker("RebootFailed", Effect.FAIL, f"Cannot delete {path}: {problem}", rules_out_kernel=True))


class AfterReboot(NamedTuple):
    """The units that were changed by a reboot, and the plan of all units afterwards."""

    units: list[str]
    plan: Result


def apply_awaited_units(context: Context, *, may_reboot: bool) -> AfterReboot:
    """Apply the units that waited for the reboot, and restore the others. Raises Stop unless that has worked."""
    awaited = awaited_units(context.start)
    context.host.say(f"Applying {', '.join(awaited)}, and verifying" if awaited else "Verifying")
    restored = restore_units(context, context.start.stored.applied, awaited)
    later = sorted(reboot_reasons(restored.reapplied))
    remedy = Remedy()
    if later and set(later).isdisjoint(awaited):  # they first needed the new driver, as ECC does
        if may_reboot:
            reboot_host(context, await_idle(context), ", ".join(later))
            restored = restore_units(context, context.start.stored.applied, awaited)
        else:
            remedy = Remedy(first_run=REBOOT_AGAIN)
    require_restored(context, restored)

    plan = plan_units(context.host, awaited, context.start, has_section=context.options.section.is_given)
    if "section" not in plan:
        stop_if(problem_of(plan) or "No plan.", "VerificationFailed", prefix=NOT_VERIFIABLE)
    if reasons := _reboots_still_needed(plan, restored.reapplied, awaited):
        raise Stop(Blocker("RebootIneffective", Effect.FAIL, STILL_DUE + reasons, remedy=remedy))
    stop_if(_plan_errors(plan, awaited), "VerificationFailed", prefix=NOT_VERIFIABLE)
    stop_if(restored.reapply_problem, "RestoreFailed", prefix="Cannot apply the units that waited on the reboot: ")
    changed = [unit["unit"] for unit in restored.reapplied] if awaited else []  # a patch alone intends no loss
    return AfterReboot(changed, plan)


def _reboots_still_needed(plan: Result, reapplied: Sequence[UnitResult], awaited: list[str]) -> str:
    """Return the reasons for a reboot in the plan, and in the pass for the units that the plan lacks, or ""."""
    # The reboot that a plan predicts for a setting which was never applied is not this one.
    doubtful = set(awaited) - {unit["unit"] for unit in reapplied if _needs_no_reboot(unit)}
    planned = [unit for unit in plan["units"] if unit["unit"] in doubtful or not unit["steps"]]
    listed = [unit["unit"] for unit in plan["units"] if not unit.get("absent")]
    unlisted = [unit for unit in reapplied if unit["unit"] not in listed]
    return " ".join((*reboot_reasons(planned).values(), *reboot_reasons(unlisted).values()))


def _needs_no_reboot(unit: Result) -> bool:
    """Return whether a pass has converged the unit, or has only held its newer settings back for a rollout."""
    waits = unit.get("pending") or ()
    return unit.get("state") == "converged" or (bool(waits) and all(wait["reason"] == "HeldBack" for wait in waits))


def _plan_errors(plan: Result, units: list[str]) -> str:
    """Return why the plan does not show whether these units have converged, or ""."""
    errors = [unit["msg"] for unit in plan["units"] if unit["unit"] in units and "reason" in unit]
    if units and not errors and plan["section"]["state"] == "FAILED":
        errors = [plan["section"]["message"]]
    return " ".join(errors)


def run_for_unconverged(context: Context, plan: Any) -> NextRun | None:
    """Return the run that a verified host needs in order to converge, if any."""
    if context.needs_of_other_runs:
        return None
    units = ", ".join(plan["unconverged"])
    if not units:
        return None
    run = NextRun("converge", reason=f"Not converged: {units}.")
    if is_disruptive(plan["units"]) or context.start.stored.is_marked:
        was_rolled_back = context.start.stored.rollout.phase == phases.ROLLED_BACK
        run = NextRun(ROLLOUT, [RETRY] if was_rolled_back else [], run.reason)
    return run
