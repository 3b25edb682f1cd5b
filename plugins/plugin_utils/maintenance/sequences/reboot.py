# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host's reboot, and the parts of it that a patch shares."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from ....module_utils.system.maintenance.patch_record import PATCHED, PatchRecord
from ....module_utils.system.maintenance.patch_watch import DAY
from ....module_utils.system.maintenance.state import PATCH, REBOOTING, RESET, Need, NextRun
from ....module_utils.system.maintenance.updates import missing
from ..decide.availability import borrowed_drain
from ..decide.canary_state import has_failed_patch, needs_recovery_reboot
from ..decide.decision import Decision, decide, unfinished_patch
from ..decide.regressions import read_condition
from ..decide.rollback_advice import with_rollback_advice
from ..decide.situation import Moment
from ..decide.work.reboot import awaited_units, find_reboot
from ..model.blocker import (
    CANARY_FAILED,
    GPU_STILL_UNHEALTHY,
    NEEDS_OTHER_RUN,
    UNREACHABLE,
    Blocker,
    Effect,
)
from ..model.facts import Facts, Node
from ..model.options import Options
from ..model.outcome import UNCORDON, WORK, Operation, Outcome
from ..model.schedule import ALWAYS
from ..model.work import WorkKind
from ..remote.stops import OutsideWindow, Stop
from ..stages.baseline import record_baseline, record_start
from ..stages.broken_kernel import describe_failure
from ..stages.canary import require_canary
from ..stages.context import Context, raise_blocker
from ..stages.drain import abort_if_pool_stopped, drain_host, keep_out
from ..stages.patch import (
    finish_request,
    has_no_working_gpu,
    patch_host,
    record_request,
    require_causes_gone,
    run_patch_tasks,
)
from ..stages.pause import await_idle, pause_clients
from ..stages.reboot import REBOOT_AGAIN, apply_awaited_units, reboot_host, run_for_unconverged
from ..stages.release import Returned, hand_over, release_unchanged, return_to_service
from ..stages.retest import postpone_retest, recent_failure
from ..stages.verify import require_recovery, verify_host

WITHOUT_PATCH = {"request": "", "patch_tasks": ""}


def run_reboot(context: Context, decision: Decision, operation: Operation) -> Outcome:
    """Drain the host, run the site's patch tasks on request, reboot it, and verify it."""
    if outcome := end_without_work(context, decision, operation):
        return outcome
    try:
        raise_blocker(decision.blocker)
        _check_tasks(context, is_drained=False)
        context.require(Moment.DISRUPTION)
    except Stop as stop:
        return end_before_drain(context, decision, stop.blocker)
    if failure := check_repair(context):
        return failure

    try:
        rejected_pods = drain_host(context)
        _check_tasks(context, is_drained=True)
        record, facts = pause_and_record(context)
    except Stop as stop:
        return end_drain(context, stop.blocker, stop.jobs)

    if WorkKind.PATCH in context.work.kinds:
        try:
            record = patch_host(context, facts, run_patch_tasks)
            facts = await_idle(context)
        except Stop as stop:
            return fail_after_change(context, stop.blocker)
    return reboot_and_verify(context, facts, record, rejected_pods)


def _check_tasks(context: Context, *, is_drained: bool) -> None:
    """Raise Stop if the site's patch tasks have failed on the host's canary."""
    if WorkKind.PATCH in context.work.kinds:
        require_canary(context, None, waits=is_drained)


def end_without_work(context: Context, decision: Decision, operation: Operation) -> Outcome | None:
    """Return the outcome of a host that does not answer, or that only has an earlier run to finish."""
    if error := context.start.probe_error:
        effect = Effect.SKIP if operation == WORK else Effect.STOP_POOL
        return Outcome(Blocker(UNREACHABLE, effect, error), is_unavailable=True)
    if recorded := recent_failure(context):
        return _still_unverified(context, recorded)
    return None if operation == WORK else _finish_earlier_run(context, decision, operation)


def pause_and_record(context: Context) -> tuple[PatchRecord | None, Facts]:
    """Pause the clients of a drained host, and record its work. Return a request's record, and fresh facts."""
    record_start(context, context.work.reboot.units)
    record_baseline(context, context.start.stored.applied)
    facts = _await_go_ahead(context)
    pause_clients(context)
    record = record_request(context)
    if context.pause.must_restore or record != context.work.reboot.open_record:
        facts = _await_go_ahead(context)
    return record, facts


def reboot_and_verify(
    context: Context, facts: Facts, record: PatchRecord | None, rejected_before: Sequence[str]
) -> Outcome:
    """Reboot a host that is idle by these facts, and return it to service if it passes its verification."""
    try:
        reboot_host(context, facts, _purpose(record, facts))
        return _verify_and_return(context, WORK, record, rejected_before)
    except Stop as stop:
        return fail_after_change(context, stop.blocker, facts if record and record.attempt.has_installed else None)


def fail_after_change(context: Context, blocker: Blocker, patched: Facts | None = None) -> Outcome:
    """Keep a host that this run has changed out of service. `patched` are its facts if it has had a patch."""
    keep_out(context)  # someone may have returned it to service meanwhile
    return _failed(context, blocker, patched, is_cordoned=context.cordons, is_drained=context.drains_slurm)


def end_before_drain(context: Context, decision: Decision, blocker: Blocker) -> Outcome:
    """Return the outcome of a host that is refused before this run has drained it."""
    if blocker.code == CANARY_FAILED:
        return _refuse_patch(context, decision, blocker)
    if decision.is_ready and continues_timers_drain(context):  # a mirror's bad hour must not undo days of it
        return Outcome(blocker, is_unavailable=True, keeps_drain=True)
    return _leave_untouched(context, decision, blocker)


def _refuse_patch(context: Context, decision: Decision, refusal: Blocker) -> Outcome:
    """End the maintenance of a host whose canary has failed. One with a sick GPU still gets its reboot."""
    if not needs_recovery_reboot(context.start, context.work):
        return _leave_untouched(context, decision, refusal)
    context.host.say(f"Rebooting for its GPUs, without the patch. {refusal.headline}")
    options = replace(context.options, given={**context.options.given, **WITHOUT_PATCH})
    work = find_reboot(context.start, options)
    decision = decide(context.start, options, work, Moment.START, context.host.clock())
    outcome = run_reboot(replace(context, options=options, work=work), decision, WORK)
    if outcome.blocker is None and context.options.patch.request:
        outcome = outcome._replace(blocker=refusal, is_verified=True)
    return outcome._replace(is_patched=False)


def continues_timers_drain(context: Context) -> bool:
    """Return whether an earlier run has kept the host drained, and a later one will follow by itself."""
    options = context.options
    return bool(context.start.maintenance.waiting) and options.pool.unattended and options.drain.keep_draining


def _await_go_ahead(context: Context) -> Facts:
    """Return fresh facts of the drained host, or raise Stop unless its reboot is still due and may begin."""
    facts = await_idle(context)
    context.require(Moment.RECHECK, facts)
    abort_if_pool_stopped(context)
    if WorkKind.PATCH in context.work.kinds:
        context.host.require_space()
    return facts


def _purpose(record: PatchRecord | None, facts: Facts) -> str:
    """Return the name of the request that a reboot is for, or "" if it is for the host's units."""
    if record is None or facts.boot.reasons:
        return ""
    return record.attempt.request


def _finish_earlier_run(context: Context, decision: Decision, operation: Operation) -> Outcome:
    """Verify and return a host that an earlier run has left out of service, without a reboot."""
    start = context.start
    needs_verification = context.work.unfinished_work.needs_verification
    is_blocked = decision.is_due or (decision.stays_unavailable and not needs_verification)
    was_only_drained = not needs_verification and (start.maintenance.waiting or not decision.unavailable)
    if operation == UNCORDON and (is_blocked or was_only_drained):
        return _leave_untouched(context, decision, None)
    if is_blocked:
        blocker = Blocker(NEEDS_OTHER_RUN, Effect.SKIP, "The host needs another reboot.", "Run the playbook again.")
        if decision.blocker and not decision.is_ready:
            blocker = decision.blocker.with_effect(Effect.SKIP)
        return _leave_untouched(context, decision, blocker)
    try:
        return _verify_and_return(context, operation, context.work.reboot.open_record, rejected_before=())
    except OutsideWindow as closed:
        if context.options.pool.unattended and has_failed_patch(start) and start.stored.has_failed_test:
            return Outcome(unfinished_patch(closed.blocker), is_unavailable=True)  # a wait would hide the stopped pool
        raise
    except Stop as stop:
        return _still_unverified(context, stop.blocker)


def check_repair(context: Context) -> Outcome | None:
    """Return the failure of a patched host that is still broken, and that a timer would otherwise reboot hourly."""
    if not context.work.reboot.repeats_patch:
        return None
    try:
        pause_clients(context)
        verify_host(context, units=apply_awaited_units(context, may_reboot=False).units)
        require_causes_gone(context, context.start.stored.patch)
    except Stop as stop:
        return _still_unverified(context, stop.blocker)
    return None


def _still_unverified(context: Context, blocker: Blocker) -> Outcome:
    start = context.start
    if start.nvidia.driver.has_mismatch:  # an update has come since the boot that was to be verified
        blocker = blocker.after_run(REBOOT_AGAIN)
    patched = start if has_failed_patch(start) else None
    return _failed(context, blocker, patched, is_cordoned=(start.node or Node()).cordoned_by == "us", is_drained=False)


def _verify_and_return(
    context: Context, operation: Operation, record: PatchRecord | None, rejected_before: Sequence[str]
) -> Outcome:
    """Return the outcome of a host that has rebooted. Raises Stop unless it passes its verification."""
    start = context.start
    earlier = start.maintenance
    if earlier.needs_recovery and earlier.begun_by not in REBOOTING:
        require_recovery(context, "reboot")
    if earlier.has_partial_change:
        return _hand_over_to_rollout(context, record)
    if operation != WORK and start.has_unverified_boot:
        context.require(Moment.DISRUPTION)
        pause_clients(context)  # a busy GPU would not be tested

    after = apply_awaited_units(context, may_reboot=operation == WORK)
    verified = verify_host(context, units=after.units)
    next_run = run_for_unconverged(context, after.plan)
    finished = None
    versions = ""
    if record:
        require_causes_gone(context, record)
        finished, versions = finish_request(context, record, verified)
    returned = return_to_service(context, read_condition(verified), has_verified_reboot=bool(awaited_units(start)))

    outcome = _outcome_of_return(context, returned, record, next_run)
    if record and finished and returned.failure is None:
        outcome = _with_patch_result(context, outcome, record, finished)
        outcome = outcome._replace(verified_versions=versions, lacks_gpu=has_no_working_gpu(context, verified))
    has_rebooted = operation == WORK or start.boot.rebooted_for or start.has_unverified_boot
    lost_pods = [pod for pod in returned.rejected_pods if pod not in rejected_before]
    return _with_lost_pods(outcome, lost_pods, context.options) if has_rebooted and lost_pods else outcome


def _outcome_of_return(
    context: Context, returned: Returned, record: PatchRecord | None, next_run: NextRun | None
) -> Outcome:
    if returned.failure is None:
        return Outcome(
            is_unavailable=returned.stays_out,
            foreign_drain=borrowed_drain(context.start, context.options.drain),
            next_run=next_run,
            condition=returned.condition,
        )
    failure = returned.failure.after_run(next_run)
    if record and record.attempt.has_installed:
        failure = with_rollback_advice(failure, context.probe())
    return Outcome(failure.with_effect(Effect.STOP_POOL), is_unavailable=True)  # the next kubelet would break too


def _with_patch_result(context: Context, outcome: Outcome, begun: PatchRecord, finished: PatchRecord) -> Outcome:
    cutoff = context.options.cutoff
    if cutoff == ALWAYS:
        cutoff = finished.last.verified_at - DAY
    if begun.attempt.has_installed and begun.last.installed_at < cutoff and not outcome.next_run:
        outcome = outcome._replace(
            next_run=NextRun(PATCH, reason="Its patch is an earlier one, so it may lack updates.")
        )
    if begun.attempt.has_installed and (broken := begun.canary.uninstallable_kernel):
        return outcome._replace(blocker=describe_failure(context, broken), is_verified=True)
    if begun.attempt.has_installed:
        return outcome._replace(is_patched=not missing(finished.last.left_out), left_out=finished.last.left_out)
    site_updates_itself = not context.work.reboot.request.has_patch
    return outcome._replace(is_patched=site_updates_itself, waiting_kernel=context.start.boot.waiting_kernel)


def _with_lost_pods(outcome: Outcome, pods: list[str], options: Options) -> Outcome:
    cause = (
        f"The host rebooted, but its kubelet failed {', '.join(pods)} with UnexpectedAdmissionError, because a "
        "device plugin was not ready."
    )
    evict = "" if options.drain.evicts else f", and set {options.variable('drain')}=true"
    fix = f"Delete or recreate those pods{evict}."
    blocker = Blocker("PodsRejected", Effect.STOP_POOL, cause, fix).with_second_cause(outcome.blocker)
    return outcome._replace(blocker=blocker, is_verified=False)


def _hand_over_to_rollout(context: Context, record: PatchRecord | None) -> Outcome:
    if record and record.attempt.phase == PATCHED:  # unverified, so the next host must not become a second canary
        return hand_over(context, "It was rebooted.", Effect.STOP_POOL)
    if record:
        finish_request(context, record, context.start)
    return hand_over(context, "It was rebooted.")


def _leave_untouched(context: Context, decision: Decision, blocker: Blocker | None) -> Outcome:
    """End the maintenance before the drain. An earlier run's drain ends too, if it may."""
    may_release = context.work.unfinished_work.needs_release and not decision.stays_unavailable
    if may_release or Need.PATCH in context.start.maintenance.needs:
        return end_drain(context, blocker)
    return Outcome(blocker, is_unavailable=bool(decision.unavailable))


def end_drain(context: Context, blocker: Blocker | None, jobs: str = "") -> Outcome:
    """Return a host that this run has not rebooted to service, unless an earlier run has left it unverified."""
    earlier = context.start.maintenance
    if Need.PATCH in earlier.needs:
        keep_out(context)
        return Outcome(unfinished_patch(blocker), is_unavailable=True)
    if context.start.has_unverified_boot or earlier.begun_by == RESET:
        keep_out(context)
        return Outcome(blocker, is_unavailable=True)
    return release_unchanged(context, blocker, jobs)


def _failed(context: Context, cause: Blocker, patched: Facts | None, *, is_cordoned: bool, is_drained: bool) -> Outcome:
    """Return the outcome of a changed host. `patched` are its facts if it has had a patch.

    A GPU that has kept its old fault says nothing about the pool.
    """
    failure = cause.with_effect(Effect.FAIL if cause.code == GPU_STILL_UNHEALTHY else Effect.STOP_POOL)
    if patched:
        failure = with_rollback_advice(failure, patched)
    failure = postpone_retest(context, failure)
    if is_cordoned and context.start.node and not context.borrows_cordon:
        failure = failure.with_outage("Its Node stays cordoned until a run verifies the host.")
    if is_drained:
        failure = failure.with_outage("Its Slurm node stays drained until a run verifies the host.")
    return Outcome(failure, is_unavailable=True)
