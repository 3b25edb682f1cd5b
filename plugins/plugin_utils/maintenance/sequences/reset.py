# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host's GPU reset: drain it, reset, verify and return it. A GPU that stays unhealthy does not stop the pool."""

from __future__ import annotations

from ....module_utils.system.maintenance.state import RESET, NextRun
from ..decide.decision import Decision
from ..decide.situation import Moment
from ..decide.work.reset import may_reboot_for_reset
from ..model.blocker import Blocker, Effect, Reason, Remedy
from ..model.facts import Facts
from ..model.outcome import UNCORDON, Operation, Outcome
from ..model.results import Result
from ..model.work import WorkKind
from ..remote.stops import Stop
from ..stages.baseline import record_baseline, record_start
from ..stages.context import Context, raise_blocker
from ..stages.drain import drain_host, keep_out
from ..stages.pause import await_idle, pause_idle_host
from ..stages.reboot import REBOOT_AGAIN
from ..stages.release import hand_over, release_unchanged, return_to_service
from ..stages.reset import give_up_gpu, is_gpu_failure, reset_and_verify


def run_reset(context: Context, decision: Decision, operation: Operation) -> Outcome:
    """Maintain the host."""
    if operation == UNCORDON and context.work.unfinished_work.needs_release:
        return release_unchanged(context, None)
    try:
        raise_blocker(decision.blocker)
        context.require(Moment.DISRUPTION)
    except Stop as stop:
        effect = Effect.FAIL if stop.blocker.effect.is_failure else Effect.SKIP
        return Outcome(stop.blocker.with_effect(effect), is_unavailable=bool(decision.unavailable))

    try:
        record_start(context, context.work.reset.gpus)
        drain_host(context)
        record_baseline(context, context.start.stored.applied)
        facts = pause_idle_host(context, await_idle(context))
        condition = _recover(context, facts)
    except Stop as stop:
        if stop.is_changed:
            return _keep_unverified(context, stop.blocker.with_effect(Effect.FAIL))
        if context.start.maintenance.begun_by:
            return _keep_unverified(context, stop.blocker)
        return release_unchanged(context, stop.blocker, stop.jobs)

    if condition is None:
        return hand_over(context, "Its GPUs were reset.")
    returned = return_to_service(context, condition)
    if returned.failure:
        return _keep_unverified(context, returned.failure.with_effect(Effect.FAIL))
    return Outcome(is_unavailable=returned.stays_out)


def _recover(context: Context, facts: Facts) -> Result | None:
    """Reset and verify. With allow_reboot, a GPU that stays unhealthy gets one reboot, and is then given up."""
    try:
        return reset_and_verify(context, facts)
    except Stop as stop:
        if not is_gpu_failure(context, stop):
            raise
        if not may_reboot_for_reset(context.options):
            raise Stop(_after_useless_reset(context, stop.blocker), is_changed=stop.is_changed) from None
        if _has_had_reboot(context):
            raise Stop(stop.blocker.with_fix(give_up_gpu(context)), is_changed=stop.is_changed) from None
        context = context.with_work(context.work.with_reboot())
        return _recover(context, _free_all_gpus(context, stop))


def _after_useless_reset(context: Context, failure: Blocker) -> Blocker:
    """Return the failure with the step that follows a reset: a reboot or, if the GPU has had one, a repair."""
    state = context.probe(health=True).maintenance
    if state.has_rebooted and not state.is_worse:
        return failure.after_run(NextRun(RESET, needs_repair=True))
    if state.recovery_action:
        return failure.after_run(REBOOT_AGAIN)
    if context.options.is_local:
        return failure.with_fix("If another reset does not help, reboot the host yourself.")
    return failure.with_fix(Reason(remedy=Remedy(alternatives=["allow_reboot"])))  # reboot would find nothing to do


def _has_had_reboot(context: Context) -> bool:
    earlier = context.start.maintenance
    in_earlier_run = earlier.begun_by == RESET and earlier.has_rebooted and not context.options.boot.again
    return in_earlier_run or WorkKind.RESET_BY_REBOOT in context.work.kinds


def _free_all_gpus(context: Context, failure: Stop) -> Facts:
    """Return facts by which the host may reboot after its failed reset. Raises Stop."""
    context.host.say(f"The reset did not help: {failure.blocker.headline}")
    try:
        context.require(Moment.ESCALATION)
        facts = pause_idle_host(context, await_idle(context))
        context.require(Moment.REBOOT, facts)
    except Stop as stop:
        blocker = failure.blocker.with_second_cause(stop.blocker, "The host cannot be rebooted: ")
        raise Stop(blocker.with_effect(Effect.FAIL), is_changed=failure.is_changed) from None
    return facts


def _keep_unverified(context: Context, blocker: Blocker) -> Outcome:
    keep_out(context)
    return Outcome(blocker, is_unavailable=True, remains="It stays out of service until a run verifies it.")
