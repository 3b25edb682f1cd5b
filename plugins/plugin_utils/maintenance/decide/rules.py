# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The one table of what keeps a host from its work. The first rule that applies gives the host its blocker.

A check returns its message if the rule applies, or a `Reason` if there is a remedy too. Otherwise it returns "".

The preview applies each effect as it stands. During a turn, the host's sequence has the last word: any blocker fails a
host that is already changed, a reset stops no pool, and a reboot only skips a host that it cannot reach.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from ..model.blocker import Effect, Reason
from ..model.work import Work, WorkKind
from .checks import boot, change, history, reboot, reset, schedulers, section
from .situation import Moment, Situation


class Rule(NamedTuple):
    """A row of the table."""

    code: str
    effect: Effect
    check: Callable[[Situation], str | Reason]
    kinds: WorkKind  # it applies to work of any of these
    moments: Moment = Moment.BEFORE_DRAIN
    always: bool = False  # it also applies to a host whose work is not due

    def applies(self, work: Work, moment: Moment) -> bool:
        """Return whether the rule is to be checked. After the drain, all work counts as due."""
        is_due = work.is_due or moment not in Moment.BEFORE_DRAIN
        return bool(self.kinds & work.kinds) and moment in self.moments and (is_due or self.always)


WAIT = Effect.WAIT
SKIP = Effect.SKIP
FAIL = Effect.FAIL
STOP_POOL = Effect.STOP_POOL
ABORT = Effect.ABORT

NEW_WORK = WorkKind.CHANGE | WorkKind.REBOOT | WorkKind.RESET
ANY_WORK = NEW_WORK | WorkKind.ROLLBACK
DISRUPTION = WorkKind.DRAINED_CHANGE | WorkKind.REBOOT | WorkKind.RESET
CHANGE_OR_ROLLBACK = WorkKind.DRAINED_CHANGE | WorkKind.ROLLBACK
CHANGE_OR_REBOOT = WorkKind.CHANGE | WorkKind.REBOOT

RULES = (
    # Does the host answer, and is it still drained?
    Rule("Unreachable", SKIP, history.tolerated_outage, NEW_WORK, always=True),
    Rule("Unreachable", STOP_POOL, history.lost_to_earlier_run, CHANGE_OR_REBOOT, always=True),
    Rule("Unreachable", FAIL, history.unreachable, NEW_WORK, always=True),
    Rule("Unreachable", SKIP, history.unreachable, ANY_WORK, Moment.CORDONED | Moment.PATCHED),
    Rule("SchedulerUnreachable", SKIP, schedulers.lost_node, ANY_WORK, Moment.CORDONED),
    Rule("ReturnedToService", SKIP, schedulers.back_in_service, ANY_WORK, Moment.CORDONED),
    # Has an earlier run failed here?
    Rule("RollbackSpecMissing", ABORT, section.unsigned_rollback, WorkKind.CHANGE, always=True),
    Rule("EarlierRolloutFailed", STOP_POOL, history.failed_rollout, WorkKind.CHANGE, always=True),
    Rule("OtherPatchUnfinished", STOP_POOL, history.other_patch, WorkKind.REQUESTED_REBOOT),
    Rule("PatchUnfinished", STOP_POOL, history.missing_patch, WorkKind.REQUESTED_REBOOT),
    Rule("StateUnreadable", STOP_POOL, history.unreadable_state, NEW_WORK, always=True),
    Rule("RebootIneffective", STOP_POOL, history.ineffective_reboot, CHANGE_OR_REBOOT, always=True),
    Rule("GpuStillUnhealthy", FAIL, history.given_up, WorkKind.RESET),
    Rule("NeedsOtherRun", FAIL, history.stuck_reset, WorkKind.RESET),
    # May this run take the host?
    Rule("SchedulerUnreachable", SKIP, schedulers.tolerated_outage, NEW_WORK, always=True),
    Rule("HostBroken", FAIL, schedulers.cannot_drain, WorkKind.CHANGE, always=True),
    Rule("WorkUnknown", FAIL, history.unknown_work, WorkKind.REBOOT),
    Rule("SchedulerUnreachable", FAIL, schedulers.unknown_node, NEW_WORK, always=True),
    Rule("NeedsOtherRun", SKIP, history.needs_other_run, NEW_WORK, always=True),
    Rule("NeedsOtherRun", SKIP, history.unhealthy_while_draining, WorkKind.CHANGE, always=True),
    Rule("WorkUnknown", FAIL, history.unknown_work, WorkKind.RESET),
    Rule("DriverMismatch", FAIL, reset.mismatch, WorkKind.RESET),
    Rule("ShuttingDown", SKIP, schedulers.shutting_down, NEW_WORK, always=True),
    Rule("SchedulerUnreachable", SKIP, schedulers.unknown_slurm_node, NEW_WORK, always=True),
    Rule("TakenOutByOthers", SKIP, schedulers.foreign_drain, NEW_WORK, always=True),
    Rule("TakenOutByOthers", SKIP, schedulers.foreign_cordon, NEW_WORK, always=True),
    Rule("OutOfService", SKIP, schedulers.out_of_service, WorkKind.CHANGE, always=True),
    # A change: can its section be applied?
    Rule("HostBroken", FAIL, section.broken_host, WorkKind.PLANNED_CHANGE, always=True),
    Rule("InvalidInput", ABORT, section.refused, WorkKind.PLANNED_CHANGE, always=True),
    Rule("InvalidInput", ABORT, section.out_of_scope, WorkKind.PLANNED_CHANGE, always=True),
    Rule("RollbackSpecMissing", ABORT, section.unsigned_way_back, WorkKind.PLANNED_CHANGE),
    Rule("HeldBack", SKIP, section.held_back, WorkKind.PLANNED_CHANGE),
    Rule("NoLongerDue", SKIP, section.nothing_to_do, WorkKind.CHANGE, Moment.START, always=True),
    # A change: would the drain be of use?
    Rule("DriverMismatch", SKIP, change.hidden_conflict, WorkKind.DRAINED_CHANGE),
    Rule("DevicesWouldBeLost", SKIP, change.lost_mps, WorkKind.DRAINED_CHANGE),
    Rule("DevicesWouldBeLost", SKIP, change.lost_holds, WorkKind.DRAINED_CHANGE),
    Rule("DockerInUse", SKIP, change.docker_restart, WorkKind.DRAINED_CHANGE),
    Rule("DevicesWouldBeLost", SKIP, change.slurm_reservation, WorkKind.DRAINED_CHANGE),
    Rule("DevicesHeld", SKIP, change.lasting_owners, CHANGE_OR_ROLLBACK, Moment.BEFORE_EVICTION),
    Rule("DevicesWouldBeLost", SKIP, change.whole_gpu_containers, WorkKind.DRAINED_CHANGE),
    Rule("GpuInUse", SKIP, change.lasting_users, CHANGE_OR_ROLLBACK, Moment.BEFORE_EVICTION),
    Rule("GpuInUse", SKIP, change.unlisted_users, WorkKind.DRAINED_CHANGE),
    Rule("CannotRebootController", SKIP, boot.local_change, WorkKind.DRIVER_RESTART),
    Rule("DevicesWouldBeLost", SKIP, boot.lost_mig_devices, WorkKind.DRIVER_RESTART),
    Rule("NextBootBroken", SKIP, boot.unrepaired_boot, WorkKind.DRIVER_RESTART),
    Rule("DriverMismatch", SKIP, change.mismatch, WorkKind.DRAINED_CHANGE),
    Rule("PackagesUnavailable", ABORT, section.missing_packages, WorkKind.PLANNED_CHANGE),
    Rule("StaticCdiSpec", SKIP, section.outdated_cdi_spec, WorkKind.PLANNED_CHANGE),
    # A change: has the drain emptied the host?
    Rule("DevicesHeld", SKIP, change.remaining_owners, CHANGE_OR_ROLLBACK, Moment.AFTER_DRAIN),
    Rule("SchedulerUnreachable", SKIP, schedulers.unknown_slurm_node, CHANGE_OR_ROLLBACK, Moment.AFTER_DRAIN),
    Rule("GpuInUse", SKIP, schedulers.new_slurm_jobs, CHANGE_OR_ROLLBACK, Moment.AFTER_DRAIN),
    Rule("GpuInUse", SKIP, change.remaining_users, CHANGE_OR_ROLLBACK, Moment.AFTER_DRAIN),
    Rule("NextBootBroken", SKIP, boot.broken_boot, CHANGE_OR_ROLLBACK, Moment.MID_CHANGE),
    # A reboot: has anything changed during its drain?
    Rule("StateUnreadable", STOP_POOL, history.unreadable_state, WorkKind.REBOOT, Moment.RECHECK),
    Rule("RebootIneffective", STOP_POOL, history.ineffective_reboot, WorkKind.REBOOT, Moment.RECHECK),
    Rule("ShuttingDown", SKIP, schedulers.shutting_down, WorkKind.REBOOT, Moment.RECHECK),
    Rule("TakenOutByOthers", SKIP, schedulers.foreign_drain, WorkKind.REBOOT, Moment.RECHECK),
    Rule("TakenOutByOthers", SKIP, schedulers.foreign_cordon, WorkKind.REBOOT, Moment.RECHECK),
    Rule("ReturnedToService", SKIP, schedulers.refilled_slurm_node, WorkKind.REBOOT, Moment.RECHECK),
    Rule("NoLongerDue", SKIP, reboot.nothing_to_do, WorkKind.REBOOT, Moment.START | Moment.RECHECK, always=True),
    # A reboot: would anything be lost?
    Rule("DevicesHeld", SKIP, reboot.owners, WorkKind.REBOOT, Moment.BEFORE_EVICTION | Moment.DRAINED),
    Rule("NextBootBroken", FAIL, boot.unrepaired_boot, WorkKind.REBOOT, Moment.BEFORE_EVICTION),
    Rule("CannotRebootController", FAIL, boot.local_reboot, WorkKind.REBOOT),
    Rule("DevicesWouldBeLost", SKIP, boot.lost_mig_devices, WorkKind.REBOOT),
    Rule("GpuInUse", SKIP, reboot.lasting_users, WorkKind.REBOOT),
    Rule("GpuInUse", SKIP, reboot.remaining_users, WorkKind.REBOOT, Moment.DRAINED),
    Rule("StaticCdiSpec", SKIP, reboot.fragile_cdi_spec, WorkKind.PATCH),
    Rule("NextBootUnknown", FAIL, boot.unknown_unpatched_boot, WorkKind.REQUESTED_REBOOT),
    # A reset
    Rule("NextBootBroken", SKIP, boot.broken_boot, WorkKind.RESET_BY_REBOOT, Moment.BEFORE_EVICTION),
    Rule("DevicesWouldBeLost", SKIP, boot.lost_mig_devices, WorkKind.RESET_BY_REBOOT, Moment.BEFORE_EVICTION),
    Rule("DevicesWouldBeLost", FAIL, boot.lost_mig_devices, WorkKind.RESET_BY_REBOOT, Moment.ESCALATION),
    Rule("DevicesHeld", SKIP, reset.lasting_owners, WorkKind.RESET, Moment.BEFORE_EVICTION, always=True),
    Rule("GpuInUse", SKIP, reset.lasting_users, WorkKind.RESET, Moment.BEFORE_EVICTION, always=True),
    Rule("GpuInUse", SKIP, reset.remaining_users, WorkKind.RESET, Moment.DRAINED),
    Rule("NoLongerDue", SKIP, reset.nothing_to_do, WorkKind.RESET, Moment.START, always=True),
    Rule("HeldBack", FAIL, reset.held_back, WorkKind.RESET, Moment.START),
    # Will the host come back?
    Rule("NextBootUnknown", STOP_POOL, boot.unknown_boot, WorkKind.PATCH, Moment.PATCHED),
    Rule("NextBootBroken", FAIL, boot.broken_boot, ANY_WORK, Moment.PATCHED | Moment.REBOOT),
    Rule("NextBootBroken", STOP_POOL, boot.unlisted_kernel, WorkKind.PATCH, Moment.PATCHED),
    # Last, so that a host waits only if time is all that it needs.
    Rule("WindowClosed", WAIT, schedulers.closed_window, DISRUPTION),
    Rule("WindowClosed", WAIT, schedulers.closed_window, ANY_WORK, Moment.DISRUPTION),
)
