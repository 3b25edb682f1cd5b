# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The checks that keep any reboot from ending a declared job, a guest or a mount. The drain waits for declared pods."""

from __future__ import annotations

import shlex
from collections.abc import Collection

from .....module_utils.engine.unit_names import NVIDIA_DRIVER
from .....module_utils.formats.text import join_first
from .....module_utils.system.maintenance.abilities import GUESTS, MOUNTS
from .....module_utils.system.maintenance.paused import MOUNT
from ....sentences import join_lines
from ...model.blocker import Reason
from ...model.names import MAX_WORKLOADS, describe_by_clause
from ...model.work import WorkKind
from ..occupancy import local_jobs
from ..regressions import advise_accepting
from ..remedies import advise_ending_jobs, advise_guest_declaration
from ..situation import Moment, Situation


def job_would_survive_drain(situation: Situation) -> Reason | None:
    """The work needs a reboot, and the drain neither ends a declared job nor waits for it."""
    if _is_decided_after_drain(situation):
        return None
    awaited = {tenant.pid for tenant in local_jobs(situation.tenants)}
    return _describe([name for name, pids in situation.declared_jobs().items() if pids.isdisjoint(awaited)], situation)


def job_remains_after_drain(situation: Situation) -> Reason | None:
    """The work needs a reboot, and the drained host still has a declared job."""
    return _describe(situation.declared_jobs(), situation)


def guest_would_be_lost(situation: Situation) -> Reason | None:
    """A patch would end a virtual machine that is a job, or a server that nothing starts again."""
    options = situation.options
    if not options.cutoff or _is_decided_after_drain(situation):
        return None
    if options.workloads.protects_declared_jobs:
        override = advise_ending_jobs(options)
        if error := situation.facts.error("guests"):
            return Reason(f"Cannot tell whether a virtual machine runs: {error}", override)
        if jobs := sorted(guest.name for guest in situation.guests(servers=False)):
            problem = f"A reboot would end these virtual machines: {join_first(jobs, MAX_WORKLOADS)}."
            return Reason(problem, join_lines(advise_guest_declaration(jobs, options), override))
    manual = [guest.name for guest in situation.guests(servers=True) if guest.lacks_autostart]
    if not manual or GUESTS in options.verification.ignore_lost:
        return None
    commands = "; ".join(f"virsh autostart {shlex.quote(name)}" for name in manual)
    return Reason(
        "Virtual machines that are servers need autostart.",
        f"On the host, run: {commands}. If something else starts them, {advise_accepting(options, [GUESTS])}.",
    )


def mount_would_be_lost(situation: Situation) -> Reason | None:
    """After a reboot, a container would start on the empty mount point of a share that was mounted by hand."""
    options = situation.options
    mounts = {it.name: it.why for it in situation.facts.users.work if it.name.startswith(f"{MOUNT} /")}
    if not mounts or MOUNTS in options.verification.ignore_lost or not _will_reboot(situation):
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
    workloads = situation.options.workloads
    if not (workloads.protects_declared_jobs and _will_reboot(situation)):
        return None
    override = advise_ending_jobs(situation.options)
    if workloads.jobs and (error := situation.facts.error("work")):
        return Reason(f"Cannot tell whether a declared job runs: {error}", override)
    if not jobs:
        return None
    names = join_first(sorted(jobs), MAX_WORKLOADS)
    return Reason(f"The reboot would end declared jobs: {names}.", f"Run again when they have ended. {override}")


def _will_reboot(situation: Situation) -> bool:
    work = situation.work
    if situation.moment is Moment.MID_CHANGE or work.kinds & (WorkKind.REBOOT | WorkKind.RESET_BY_REBOOT):
        return True
    if WorkKind.DRIVER_RESTART not in work.kinds:
        return False
    if work.change.needs.reboots - {NVIDIA_DRIVER}:
        return True
    return bool(situation.why_driver_reboots())
