# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The checks that keep any reboot from ending a declared container or service. The drain waits for declared pods."""

from __future__ import annotations

from collections.abc import Collection

from .....module_utils.engine.unit_names import NVIDIA_DRIVER
from .....module_utils.formats.text import join_first
from ....sentences import sentences
from ...model.names import MAX_WORKLOADS
from ...model.work import WorkKind
from ..occupancy import local_jobs
from ..remedies import advise_ending_jobs
from ..situation import Moment, Situation


def job_would_survive_drain(situation: Situation) -> str:
    """The work needs a reboot, and the drain neither ends a declared job nor waits for it."""
    # A nightly job must not undo a drain of days.
    if situation.options.drain.drain_tasks or situation.start.stored.kept_drain:
        return ""
    awaited = set()
    if WorkKind.REBOOT not in situation.work.kinds or situation.work.reboot.awaits_workloads:
        awaited = {tenant.pid for tenant in local_jobs(situation.tenants)}
    return _describe([name for name, pids in situation.declared_jobs().items() if pids.isdisjoint(awaited)], situation)


def job_remains_after_drain(situation: Situation) -> str:
    """The work needs a reboot, and the drained host still has a declared job."""
    return _describe(situation.declared_jobs(), situation)


def _describe(jobs: Collection[str], situation: Situation) -> str:
    workloads = situation.options.workloads
    if not (workloads.protects_declared_jobs and _will_reboot(situation)):
        return ""
    override = advise_ending_jobs(situation.options)
    if workloads.jobs and (error := situation.facts.error("work")):
        return sentences(f"Cannot tell whether a declared job runs: {error}", override)
    if not jobs:
        return ""
    names = join_first(sorted(jobs), MAX_WORKLOADS)
    return f"The reboot would end declared jobs: {names}. Run again when they have ended. {override}"


def _will_reboot(situation: Situation) -> bool:
    work = situation.work
    if situation.moment is Moment.MID_CHANGE or work.kinds & (WorkKind.REBOOT | WorkKind.RESET_BY_REBOOT):
        return True
    if WorkKind.DRIVER_RESTART not in work.kinds:
        return False
    if work.change.needs.reboots - {NVIDIA_DRIVER}:
        return True
    return bool(situation.why_driver_reboots())
