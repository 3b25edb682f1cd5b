# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The checks that keep any reboot from ending a job, a guest or a mount. The drain waits for a scheduler's jobs."""

from __future__ import annotations

import shlex
from collections.abc import Collection

from .....module_utils.engine.unit_names import NVIDIA_DRIVER
from .....module_utils.formats.text import join_first
from .....module_utils.system.maintenance.abilities import GUESTS, MOUNTS
from .....module_utils.system.maintenance.paused import AWAITS_WORKLOAD, HOLD
from ....sentences import join_lines, sentences
from ...model.blocker import Reason
from ...model.names import MAX_WORKLOADS, describe_by_clause
from ...model.work import WorkKind
from ..occupancy import local_jobs, using_driver
from ..regressions import advise_accepting
from ..remedies import advise_ending_jobs, advise_guest_declaration, advise_server_declaration
from ..situation import Moment, Situation
from ..work.reset import reset_users


def hold_awaits_workload(situation: Situation) -> Reason | None:
    """A task's hold is a job until it has expired, whether or not the work needs a reboot."""
    affected = situation.plain_holds
    if WorkKind.RESET in situation.work.kinds and not will_reboot(situation):
        affected = reset_users(situation, affected, situation.work.reset.gpus)
    names = {f"{HOLD} {hold.name}" for hold in affected}
    holds = [job.evidence for job in situation.ended.jobs if job.why == AWAITS_WORKLOAD and job.name in names]
    if not (holds and situation.options.workloads.protects_declared_jobs):
        return None
    return Reason(
        f"A job has reserved a GPU: {join_first(holds, MAX_WORKLOADS, '; ')}.",
        f"Run again when it has ended. {advise_ending_jobs(situation.options)}",
    )


def job_would_survive_drain(situation: Situation) -> Reason | None:
    """The work needs a reboot, and the drain neither ends a job nor waits for it."""
    if _is_decided_after_drain(situation):
        return None
    awaited = {tenant.pid for tenant in local_jobs(situation.tenants)}
    timeout = situation.options.drain.drain_timeout  # most jobs of cron and of timers are short
    awaited.update(pid for job in situation.ended.jobs if job.age is not None and job.age < timeout for pid in job.pids)
    if situation.awaits_slurm_jobs:  # such as one that srun has started from a login
        awaited.update(pid for program in situation.facts.users.work if not program.is_declared for pid in program.pids)
    return _describe([name for name, pids in situation.jobs().items() if pids.isdisjoint(awaited)], situation)


def job_remains_after_drain(situation: Situation) -> Reason | None:
    """The work needs a reboot, and the drained host still has a job."""
    return _describe(situation.jobs(), situation)


def guest_would_be_lost(situation: Situation) -> Reason | None:
    """A reboot would end a virtual machine that is a job, or a server that nothing starts again."""
    options = situation.options
    if not will_reboot(situation) or _is_decided_after_drain(situation):
        return None
    if options.workloads.protects_declared_jobs:
        override = advise_ending_jobs(options)
        if error := situation.facts.error("guests"):
            return Reason(f"Cannot tell whether a virtual machine runs: {error}", override)
        if jobs := sorted(guest.name for guest in situation.ended.guests):
            problem = f"A reboot would end these virtual machines: {join_first(jobs, MAX_WORKLOADS)}."
            return Reason(problem, join_lines(advise_guest_declaration(jobs, options), override))
    manual = [guest.name for guest in situation.ended.stranded_guests]
    if not manual:
        return None
    commands = "; ".join(f"virsh autostart {shlex.quote(name)}" for name in manual)
    return Reason(
        "Virtual machines that are servers need autostart.",
        f"On the host, run: {commands}. If something else starts them, {advise_accepting(options, [GUESTS])}.",
    )


def mount_would_be_lost(situation: Situation) -> Reason | None:
    """After a reboot, a container would start on the empty mount point of a share that was mounted by hand."""
    options = situation.options
    mounts = {it.name: it.why for it in situation.ended.mounts}
    if not mounts or not will_reboot(situation):
        return None
    return Reason(
        f"A reboot would lose {describe_by_clause(mounts)}",
        "Add it to /etc/fstab, or a container would start on an empty folder.\n"
        f"To go on without it, {advise_accepting(options, [MOUNTS])}.",
    )


def _is_decided_after_drain(situation: Situation) -> bool:
    """The site's tasks may end any job, and a nightly job must not undo a drain of days."""
    may_end = situation.options.drain.drain_tasks or situation.start.stored.kept_drain
    return bool(may_end) and situation.moment in Moment.BEFORE_EVICTION


def _describe(jobs: Collection[str], situation: Situation) -> Reason | None:
    options = situation.options
    if not (options.workloads.protects_declared_jobs and will_reboot(situation)):
        return None
    override = advise_ending_jobs(options)
    if error := situation.facts.error("work"):
        return Reason(f"Cannot tell whether a job runs: {error}", override)
    if not jobs:
        return None
    names = join_first(sorted(jobs), MAX_WORKLOADS)
    programs = [program for program in situation.ended.jobs if program.job in jobs][:MAX_WORKLOADS]
    evidence = sentences(*(f"{it.evidence[:1].upper()}{it.evidence[1:]}" for it in programs))
    declaration = advise_server_declaration([program.server for program in programs if program.server], options)
    fix = join_lines(evidence, f"Run again when they have ended. {override}", declaration)
    return Reason(f"The reboot would end these jobs: {names}.", fix)


def will_reboot(situation: Situation) -> bool:
    """Return whether the work is known to need a reboot."""
    kinds = situation.work.kinds
    if situation.moment in Moment.MID_CHANGE | Moment.REBOOT or kinds & (WorkKind.REBOOT | WorkKind.RESET_BY_REBOOT):
        return True
    if WorkKind.ROLLBACK in kinds:
        earlier = situation.facts.stored.rollout.driver
        changes_driver = earlier and earlier["version"] != situation.facts.nvidia.driver.loaded
        return bool(changes_driver and situation.why_driver_reboots())
    return WorkKind.CHANGE in kinds and _change_will_reboot(situation)


def _change_will_reboot(situation: Situation) -> bool:
    change = situation.work.change
    found_in_service = set(situation.facts.boot.reasons).difference(situation.start.boot.reasons)
    if found_in_service or change.needs.reboots - {NVIDIA_DRIVER} or change.packages.needs_new_kernel:
        return True
    if NVIDIA_DRIVER in change.needs.reboots and not using_driver(situation.start.users.tenants):
        return True  # so no drain or pause helps, as under nouveau
    return WorkKind.DRIVER_RESTART in situation.work.kinds and bool(situation.why_driver_reboots())
