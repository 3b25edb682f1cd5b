# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host's patch: download, install the kernel, drain, install the rest, reboot, verify and return."""

from __future__ import annotations

from ....module_utils.system.maintenance.patch_record import AWAITS_REBOOT, REBOOT_BY_HAND, PatchRecord
from ..decide.decision import Decision
from ..decide.situation import Moment
from ..model.blocker import PACKAGES_UNAVAILABLE, UPDATE_FAILED, Blocker, Effect
from ..model.outcome import Operation, Outcome
from ..model.work import WorkKind
from ..remote.stops import Stop
from ..stages.context import Context, raise_blocker
from ..stages.drain import drain_host
from ..stages.early_build import build_for_patch
from ..stages.early_kernel import install_kernel_early, removing_early_kernel
from ..stages.patch import patch_host
from ..stages.pause import await_idle, keep_paused
from ..stages.reboot import prepare_kubelet
from ..stages.updates import check_updates, install_updates
from .reboot import (
    check_repair,
    continues_timers_drain,
    end_before_drain,
    end_drain,
    end_without_work,
    fail_after_change,
    pause_and_record,
    reboot_and_verify,
)


def run_patch(context: Context, decision: Decision, operation: Operation) -> Outcome:
    """Maintain the host. If it is unchanged, a timer waits for a package source that is down."""
    outcome = end_without_work(context, decision, operation) or _patch(context, decision)
    blocker = outcome.blocker
    if blocker is None or blocker.code != PACKAGES_UNAVAILABLE:
        return outcome
    if context.options.pool.unattended and blocker.effect is Effect.FAIL and not blocker.remedy.first_run:
        return outcome._replace(blocker=blocker.with_effect(Effect.WAIT))
    return outcome._replace(blocker=blocker._replace(code=UPDATE_FAILED))


def _patch(context: Context, decision: Decision) -> Outcome:
    try:  # the host is in service
        raise_blocker(decision.blocker)
        check_updates(context, is_drained=False)
        context.require(Moment.DISRUPTION)
        with removing_early_kernel(context):
            install_kernel_early(context)
            build_for_patch(context)
    except Stop as stop:
        return end_before_drain(context, decision, stop.blocker)
    if failure := check_repair(context):
        return failure

    try:  # it is out of service, and unchanged
        with removing_early_kernel(context):
            rejected_pods = drain_host(context)
            check_updates(context, is_drained=True)  # hours may have passed
            record, facts = pause_and_record(context)
    except Stop as stop:
        return _end_unchanged(context, stop)

    if WorkKind.PATCH in context.work.kinds:  # otherwise it only has a unit that waits for a reboot, or a sick GPU
        try:
            record = patch_host(context, facts, install_updates)
            facts = await_idle(context)
            if context.options.is_local:
                prepare_kubelet(context, facts)
                return _leave_reboot_to_operator(context, record)
        except Stop as stop:
            return fail_after_change(context, stop.blocker)
    return reboot_and_verify(context, facts, record, rejected_pods)


def _end_unchanged(context: Context, stop: Stop) -> Outcome:
    """End the drain, unless a timer has kept it and only the updates are missing."""
    if stop.blocker.code in (UPDATE_FAILED, PACKAGES_UNAVAILABLE) and continues_timers_drain(context):
        outcome = end_drain(context, stop.blocker, "its updates")
        return outcome._replace(blocker=stop.blocker) if outcome.keeps_drain else outcome
    return end_drain(context, stop.blocker, stop.jobs)


def _leave_reboot_to_operator(context: Context, record: PatchRecord) -> Outcome:
    context.host.save_patch(record._replace(attempt=record.attempt._replace(is_reboot_manual=True)))
    keep_paused(context)
    return Outcome(Blocker(AWAITS_REBOOT, Effect.WAIT, REBOOT_BY_HAND), is_unavailable=True)
