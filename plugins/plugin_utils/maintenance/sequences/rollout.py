# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host's rollout: drain it if the change needs that, converge, verify and return it."""

from __future__ import annotations

from ....module_utils.system.maintenance import rollout_record as phases
from ..decide.decision import Decision
from ..decide.situation import Moment
from ..model.blocker import Blocker, Effect
from ..model.outcome import ROLL_BACK, UNCORDON, Operation, Outcome
from ..remote.stops import Stop, changing
from ..stages.baseline import record_start
from ..stages.change import (
    change_drained_host,
    change_in_service,
    empty_for_change,
    finish_change,
    prepare_change,
    record_phase,
)
from ..stages.context import Context, raise_blocker
from ..stages.drain import keep_out
from ..stages.gpu_test import run_gpu_test
from ..stages.release import keep_draining, release_unchanged
from .rollback import fail_change, roll_back_earlier_failure

POSTPONED = "postponed"  # a state of record_rollout that is no phase
TOO_EARLY = "Edit a node's Gres only when a run asks for it: before that, slurmctld would end its GPU jobs."


def run_rollout(context: Context, decision: Decision, operation: Operation) -> Outcome:
    """Maintain the host."""
    if not context.start.is_probed:
        return Outcome(decision.blocker, is_unavailable=True)
    if operation == ROLL_BACK:
        return roll_back_earlier_failure(context)
    if operation == UNCORDON:
        return _leave_untouched(context, decision, None)
    try:
        raise_blocker(decision.blocker)
        prepare_change(context)
    except Stop as stop:
        return _leave_untouched(context, decision, stop.blocker)
    return _change(context)


def _change(context: Context) -> Outcome:
    """Change the host, in service as far as that goes, and return its outcome."""
    remains = ""
    try:
        record_start(context, context.work.change.changing)
        if not context.work.needs_drain:
            if change_in_service(context):
                return finish_change(context, phases.DONE)
            remains = "It has the part of the change that needs no drain."
            context = context.with_work(context.work.with_drain())
            _begin_late_drain(context)
        empty_for_change(context)
        record_phase(context, phases.APPLYING, drained=True)
        with changing():
            verdict = change_drained_host(context).verdict
            if verdict.awaits_gres:
                return _leave_for_edit(context, verdict.problem)
            return finish_change(context, phases.DONE)
    except Stop as stop:
        if stop.is_changed:
            return fail_change(context, stop.blocker)
        return _end_drain(context, stop)._replace(remains=remains)


def _begin_late_drain(context: Context) -> None:
    """Record that the rest of the change needs a drain. Raises Stop outside the window."""
    record_phase(context, phases.DRAINING)
    if closed := context.blocker_at(Moment.DISRUPTION):
        raise Stop(closed)


def _leave_for_edit(context: Context, advice: str) -> Outcome:
    """End the maintenance of a changed node that needs another Gres in slurm.conf, which only the site can edit.

    slurmctld ends the GPU jobs of a node whose Gres loses their type, and drains a node that registers with other GPUs
    than it expects. So the edit must come while the node is drained, and after its change.
    """
    run_gpu_test(context)  # so that a bad change still stops at the canary
    keep_draining(context, "its new Gres in slurm.conf", is_unchanged=False)
    blocker = Blocker("AwaitsSlurmConf", Effect.SKIP, advice, TOO_EARLY)
    return Outcome(blocker, is_unavailable=True, is_partial=True)


def _leave_untouched(context: Context, decision: Decision, blocker: Blocker | None) -> Outcome:
    """End the maintenance before the drain. An earlier run's drain ends too, unless the host has an error."""
    outcome = Outcome(blocker, is_unavailable=bool(decision.unavailable))
    if context.work.unfinished_work.needs_release and outcome.effect is not Effect.STOP_POOL:
        return _postpone(context, blocker)
    return outcome


def _end_drain(context: Context, stop: Stop) -> Outcome:
    """End the maintenance between the drain and the change."""
    if context.work.change.may_release:
        return _postpone(context, stop.blocker, stop.jobs)
    keep_out(context)  # someone may have returned it to service
    return Outcome(stop.blocker, is_unavailable=True)


def _postpone(context: Context, blocker: Blocker | None, jobs: str = "") -> Outcome:
    outcome = release_unchanged(context, blocker, jobs)
    is_still_draining = outcome.keeps_drain or (outcome.has_failed and outcome.is_unavailable)
    if not is_still_draining:
        context.host.record_rollout(POSTPONED)
    return outcome
