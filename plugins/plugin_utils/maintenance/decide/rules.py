# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The one table of what keeps a host from its work. The first rule that applies gives the host its blocker.

A check returns a `Reason` if its rule applies, and otherwise None. No rule hides one of `REFUSALS`: its cause is added.

The preview applies each effect as it stands. Later, the host's sequence has the last word: any blocker fails a
host that is already changed, a reset stops no pool, and a reboot only skips a host that it cannot reach.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from ..model.blocker import Effect, Reason
from ..model.work import Work, WorkKind
from .checks import boot, change, history, reboot, reset, running_work, schedulers, section, unfit
from .situation import Moment, Situation


class Rule(NamedTuple):
    """A row of the table."""

    code: str
    effect: Effect
    check: Callable[[Situation], Reason | None]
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

REFUSALS = (
    Rule("HostBroken", FAIL, section.plan_failed_because_of_host, WorkKind.PLANNED_CHANGE, always=True),
    Rule("InvalidInput", ABORT, section.plan_failed_because_of_input, WorkKind.PLANNED_CHANGE, always=True),
)

RULES = (
    # Does the host answer, and is it still drained?
    Rule("Unreachable", SKIP, history.host_is_unreachable_and_skippable, NEW_WORK, always=True),
    Rule("Unreachable", STOP_POOL, history.earlier_run_may_have_caused_outage, CHANGE_OR_REBOOT, always=True),
    Rule("Unreachable", FAIL, history.host_is_unreachable, NEW_WORK, always=True),
    Rule("Unreachable", SKIP, history.host_is_unreachable, ANY_WORK, Moment.CORDONED | Moment.PATCHED),
    Rule("SchedulerUnreachable", SKIP, schedulers.drained_node_is_unreadable, ANY_WORK, Moment.CORDONED),
    Rule("ReturnedToService", SKIP, schedulers.drain_was_undone, ANY_WORK, Moment.CORDONED),
    # Has an earlier run failed here?
    Rule("RollbackSpecMissing", ABORT, section.pending_rollback_lacks_spec, WorkKind.CHANGE, always=True),
    Rule("EarlierRolloutFailed", STOP_POOL, history.earlier_rollout_failed, WorkKind.CHANGE, always=True),
    Rule("OtherPatchUnfinished", STOP_POOL, history.run_differs_from_unfinished_patch, WorkKind.REQUESTED_REBOOT),
    Rule("PatchUnfinished", STOP_POOL, history.run_omits_unfinished_patch, WorkKind.REQUESTED_REBOOT),
    Rule("StateUnreadable", STOP_POOL, history.state_file_is_unreadable, NEW_WORK, always=True),
    Rule("RebootIneffective", STOP_POOL, history.last_reboot_had_no_effect, CHANGE_OR_REBOOT, always=True),
    Rule("GpuStillUnhealthy", FAIL, history.reset_and_reboot_both_failed, WorkKind.RESET),
    Rule("NeedsOtherRun", FAIL, history.unfinished_reset_needs_other_run, WorkKind.RESET),
    Rule("GpuUnfit", FAIL, unfit.run_leaves_gpu_unfit, WorkKind.REBOOT | WorkKind.RESET, Moment.PREVIEW, always=True),
    # May this run take the host?
    Rule("AwaitsReboot", WAIT, boot.controller_awaits_reboot, WorkKind.REBOOT),
    Rule("CannotRebootController", SKIP, boot.controller_is_unattended, WorkKind.REBOOT),
    Rule("SchedulerUnreachable", SKIP, schedulers.node_is_unreadable_and_skippable, NEW_WORK, always=True),
    Rule("HostBroken", FAIL, schedulers.node_to_drain_is_unreadable, WorkKind.CHANGE, always=True),
    Rule("WorkUnknown", FAIL, history.work_cannot_be_determined, WorkKind.REBOOT),
    Rule("SchedulerUnreachable", FAIL, schedulers.kubernetes_node_is_unreadable, NEW_WORK, always=True),
    Rule("NeedsOtherRun", SKIP, history.unfinished_work_needs_other_run, NEW_WORK, always=True),
    Rule("NeedsOtherRun", SKIP, history.gpu_became_unhealthy_during_drain, WorkKind.CHANGE, always=True),
    Rule("WorkUnknown", FAIL, history.work_cannot_be_determined, WorkKind.RESET),
    Rule("DriverMismatch", FAIL, reset.mismatch_prevents_reset, WorkKind.RESET),
    Rule("ShuttingDown", SKIP, schedulers.host_is_shutting_down, NEW_WORK, always=True),
    Rule("SchedulerUnreachable", SKIP, schedulers.slurm_node_is_unreadable, NEW_WORK, always=True),
    Rule("TakenOutByOthers", SKIP, schedulers.node_was_drained_by_others, NEW_WORK, always=True),
    Rule("TakenOutByOthers", SKIP, schedulers.node_was_cordoned_by_others, NEW_WORK, always=True),
    Rule("OutOfService", SKIP, schedulers.host_would_stay_out_of_service, WorkKind.CHANGE, always=True),
    # A change: can its section be applied?
    *REFUSALS,
    Rule("InvalidInput", ABORT, section.needs_join_or_unselected_units, WorkKind.PLANNED_CHANGE, always=True),
    Rule("InvalidInput", ABORT, section.selection_omits_unfinished_change, WorkKind.PLANNED_CHANGE, always=True),
    Rule("RollbackSpecMissing", ABORT, section.change_lacks_rollback_spec, WorkKind.PLANNED_CHANGE),
    Rule("HeldBack", SKIP, section.unit_waits_for_operator, WorkKind.PLANNED_CHANGE),
    Rule("NoLongerDue", SKIP, section.is_already_converged, WorkKind.CHANGE, Moment.START, always=True),
    # A change: would the drain be of use?
    Rule("DriverMismatch", SKIP, change.mismatch_prevents_device_check, WorkKind.DRAINED_CHANGE),
    Rule("DevicesWouldBeLost", SKIP, change.layout_leaves_no_gpu_for_mps, WorkKind.DRAINED_CHANGE),
    Rule("DevicesWouldBeLost", SKIP, change.hold_would_lose_devices, WorkKind.DRAINED_CHANGE),
    Rule("DockerInUse", SKIP, change.docker_restart_would_stop_containers, WorkKind.DRAINED_CHANGE),
    Rule("DevicesWouldBeLost", SKIP, change.unit_needs_gpu_reserved_for_slurm, WorkKind.DRAINED_CHANGE),
    Rule("DevicesHeld", SKIP, change.hold_or_vm_would_survive_drain, CHANGE_OR_ROLLBACK, Moment.BEFORE_EVICTION),
    Rule("DevicesWouldBeLost", SKIP, change.container_would_lose_gpu_to_mig, WorkKind.DRAINED_CHANGE),
    Rule("DevicesWouldBeLost", SKIP, change.container_would_lose_gpu_to_vfio, WorkKind.DRAINED_CHANGE),
    Rule("GpuInUse", SKIP, change.gpu_process_would_survive_drain, CHANGE_OR_ROLLBACK, Moment.BEFORE_EVICTION),
    Rule("GpuInUse", SKIP, change.gpu_processes_cannot_be_listed, WorkKind.DRAINED_CHANGE),
    Rule("CannotRebootController", SKIP, boot.change_would_reboot_controller, WorkKind.DRIVER_RESTART),
    Rule("DevicesWouldBeLost", SKIP, boot.mig_would_not_return, WorkKind.DRIVER_RESTART),
    Rule("NextBootBroken", SKIP, boot.next_boot_would_stay_broken, WorkKind.DRIVER_RESTART),
    Rule("DriverMismatch", SKIP, change.mismatch_would_remain, WorkKind.DRAINED_CHANGE),
    Rule("PackagesUnavailable", ABORT, section.repositories_lack_packages, WorkKind.PLANNED_CHANGE),
    Rule("StaticCdiSpec", SKIP, section.new_driver_would_break_cdi_spec, WorkKind.PLANNED_CHANGE),
    # A change: has the drain emptied the host?
    Rule("DevicesHeld", SKIP, change.hold_or_vm_remains_after_drain, CHANGE_OR_ROLLBACK, Moment.AFTER_DRAIN),
    Rule("SchedulerUnreachable", SKIP, schedulers.slurm_node_is_unreadable, CHANGE_OR_ROLLBACK, Moment.AFTER_DRAIN),
    Rule("GpuInUse", SKIP, schedulers.slurm_node_has_jobs, CHANGE_OR_ROLLBACK, Moment.AFTER_DRAIN),
    Rule("GpuInUse", SKIP, change.gpu_in_use_after_drain, CHANGE_OR_ROLLBACK, Moment.AFTER_DRAIN),
    Rule("NextBootBroken", SKIP, boot.next_boot_is_broken, CHANGE_OR_ROLLBACK, Moment.MID_CHANGE),
    # A reboot: has anything changed during its drain?
    Rule("StateUnreadable", STOP_POOL, history.state_file_is_unreadable, WorkKind.REBOOT, Moment.RECHECK),
    Rule("RebootIneffective", STOP_POOL, history.last_reboot_had_no_effect, WorkKind.REBOOT, Moment.RECHECK),
    Rule("ShuttingDown", SKIP, schedulers.host_is_shutting_down, WorkKind.REBOOT, Moment.RECHECK),
    Rule("TakenOutByOthers", SKIP, schedulers.node_was_drained_by_others, WorkKind.REBOOT, Moment.RECHECK),
    Rule("TakenOutByOthers", SKIP, schedulers.node_was_cordoned_by_others, WorkKind.REBOOT, Moment.RECHECK),
    Rule("ReturnedToService", SKIP, schedulers.slurm_drain_by_others_has_ended, WorkKind.REBOOT, Moment.RECHECK),
    Rule("NoLongerDue", SKIP, reboot.is_no_longer_needed, WorkKind.REBOOT, Moment.START | Moment.RECHECK, always=True),
    # A reboot: would anything be lost?
    Rule("PackagesUnavailable", WAIT, reboot.timer_waits_for_mirror, WorkKind.PATCH, Moment.PREVIEW),
    Rule("UpdateFailed", FAIL, reboot.update_brings_undeclared_driver, WorkKind.PATCH),
    Rule("UpdateFailed", FAIL, reboot.update_obeys_undeclared_version, WorkKind.PATCH),
    Rule("UpdateFailed", FAIL, reboot.update_is_refused, WorkKind.PATCH, Moment.PREVIEW),
    Rule(
        "JobsRunning", SKIP, running_work.guest_would_be_lost, WorkKind.REBOOT, Moment.BEFORE_EVICTION | Moment.DRAINED
    ),
    Rule("DevicesHeld", SKIP, reboot.host_has_hold_or_vm, WorkKind.REBOOT, Moment.BEFORE_EVICTION | Moment.DRAINED),
    Rule("NextBootBroken", FAIL, boot.next_boot_would_stay_broken, WorkKind.REBOOT, Moment.BEFORE_EVICTION),
    Rule("NextBootBroken", FAIL, boot.patch_would_boot_abandoned_kernel, WorkKind.PATCH),
    Rule("CannotRebootController", FAIL, boot.controller_cannot_patch_itself, WorkKind.REBOOT),
    Rule("DevicesWouldBeLost", SKIP, boot.mig_would_not_return, WorkKind.REBOOT),
    Rule("GpuInUse", SKIP, reboot.workload_would_survive_drain, WorkKind.REBOOT),
    Rule("GpuInUse", SKIP, reboot.workload_remains_after_drain, WorkKind.REBOOT, Moment.DRAINED),
    Rule("StaticCdiSpec", SKIP, reboot.driver_update_would_break_cdi_spec, WorkKind.PATCH),
    Rule("NextBootUnknown", FAIL, boot.next_boot_is_unreadable_without_patch, WorkKind.REQUESTED_REBOOT),
    # A reset
    Rule("NextBootBroken", SKIP, boot.next_boot_is_broken, WorkKind.RESET_BY_REBOOT, Moment.BEFORE_EVICTION),
    Rule("DevicesWouldBeLost", SKIP, boot.mig_would_not_return, WorkKind.RESET_BY_REBOOT, Moment.BEFORE_EVICTION),
    Rule("DevicesWouldBeLost", FAIL, boot.mig_would_not_return, WorkKind.RESET_BY_REBOOT, Moment.ESCALATION),
    Rule(
        "DevicesHeld", SKIP, reset.hold_or_vm_would_survive_drain, WorkKind.RESET, Moment.BEFORE_EVICTION, always=True
    ),
    Rule("GpuInUse", SKIP, reset.gpu_process_would_survive_drain, WorkKind.RESET, Moment.BEFORE_EVICTION, always=True),
    Rule("GpuInUse", SKIP, reset.gpu_in_use_after_drain, WorkKind.RESET, Moment.DRAINED),
    Rule("NoLongerDue", SKIP, reset.is_no_longer_needed, WorkKind.RESET, Moment.START, always=True),
    Rule("HeldBack", FAIL, reset.max_disruption_forbids_reset, WorkKind.RESET, Moment.START),
    # Would a reboot end a job or a guest, or lose a mount?
    Rule("DevicesWouldBeLost", SKIP, running_work.mount_would_be_lost, DISRUPTION, Moment.BEFORE_EVICTION),
    Rule("JobsRunning", SKIP, running_work.guest_would_be_lost, ANY_WORK, Moment.BEFORE_EVICTION | Moment.AFTER_DRAIN),
    Rule(
        "JobsRunning", SKIP, running_work.hold_awaits_workload, DISRUPTION, Moment.BEFORE_EVICTION | Moment.AFTER_DRAIN
    ),
    Rule("JobsRunning", SKIP, running_work.job_would_survive_drain, ANY_WORK, Moment.BEFORE_EVICTION),
    Rule("JobsRunning", SKIP, running_work.job_remains_after_drain, ANY_WORK, Moment.AFTER_DRAIN | Moment.REBOOT),
    # Will the host come back?
    Rule("NextBootUnknown", STOP_POOL, boot.next_boot_is_unreadable, WorkKind.PATCH, Moment.PATCHED),
    Rule("NextBootBroken", FAIL, boot.next_boot_is_broken, ANY_WORK, Moment.PATCHED | Moment.REBOOT),
    Rule("NextBootBroken", STOP_POOL, boot.menu_lacks_newest_kernel, WorkKind.PATCH, Moment.PATCHED),
    Rule("CannotRebootController", FAIL, boot.host_is_controller, ANY_WORK, Moment.REBOOT),
    # Last, so that a host waits only if time is all that it needs.
    Rule("WindowClosed", WAIT, schedulers.window_is_closed, DISRUPTION),
    Rule("WindowClosed", WAIT, schedulers.window_is_closed, ANY_WORK, Moment.DISRUPTION),
)
