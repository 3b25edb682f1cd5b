# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Why a host waits, is skipped or fails. The code decides; the message is only for people."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from enum import Enum
from typing import NamedTuple

from ....module_utils.formats.command_output import on_one_line
from ....module_utils.system.maintenance.state import NextRun
from ...sentences import join_lines, sentences

# The codes that some decision reads. docs/reference/maintenance.md lists all.
BUDGET_USED_UP = "BudgetUsedUp"
CANARY_FAILED = "CanaryFailed"
CANNOT_REBOOT_CONTROLLER = "CannotRebootController"
DRAIN_FAILED = "DrainFailed"
FAILED_OUTSIDE_RUN = "FailedOutsideRun"
DRAIN_ENDED = "GaveWay"
GPU_IN_USE = "GpuInUse"
GPU_RESET_FAILED = "GpuResetFailed"
GPU_STILL_UNHEALTHY = "GpuStillUnhealthy"
GPU_TEST_FAILED = "GpuTestFailed"
GPU_UNFIT = "GpuUnfit"
HOST_BROKEN = "HostBroken"
HOST_DROPPED = "HostDropped"
JOBS_RUNNING = "JobsRunning"
NEEDS_OTHER_RUN = "NeedsOtherRun"
NO_LONGER_DUE = "NoLongerDue"
OTHER_PATCH = "OtherPatchUnfinished"
OUT_OF_SERVICE = "OutOfService"
PACKAGES_UNAVAILABLE = "PackagesUnavailable"
PATCH_UNFINISHED = "PatchUnfinished"
POOL_BLOCKED = "PoolBlocked"
POOL_LEASED = "PoolLeased"
POOL_STOPPED = "PoolStopped"
RETURNED_TO_SERVICE = "ReturnedToService"
ROLLOUT_FAILED = "EarlierRolloutFailed"
SCHEDULER_UNREACHABLE = "SchedulerUnreachable"
SOAKING = "Soaking"
UNREACHABLE = "Unreachable"
UPDATE_FAILED = "UpdateFailed"
WINDOW_CLOSED = "WindowClosed"


class Effect(str, Enum):
    """What a blocker does to the run."""

    WAIT = "wait"  # a later run takes the host, and nobody has to act
    SKIP = "skip"
    FAIL = "fail"  # the pool continues
    STOP_POOL = "stop the pool"  # and fail the host
    ABORT = "abort"  # the input is wrong, so no host is changed

    @property
    def is_failure(self) -> bool:
        return self not in (Effect.WAIT, Effect.SKIP)


class Remedy(NamedTuple):
    """What lets one host finish. It never includes an override that could end a job."""

    settings: Sequence[str] = ()  # NAME=VALUE, to add to this run's command
    alternatives: Sequence[str] = ()  # options that cost a reboot or idle GPUs, and so get a command of their own
    first_run: NextRun | None = None  # another run that the host needs first
    override: str = ""  # NAME=VALUE that goes past a failed canary, which only a person may decide


class Reason(NamedTuple):
    """A cause and its fix, which has a line for each alternative."""

    cause: str = ""
    fix: str = ""
    remedy: Remedy = Remedy()

    @property
    def message(self) -> str:
        return on_one_line(sentences(self.cause, self.fix))


class Blocker(NamedTuple):
    """Why a host does not go on. A person gets the cause, the outage and the fix on separate lines."""

    code: str
    effect: Effect
    cause: str  # what has happened, with a tool's output on indented lines
    fix: str = ""
    remedy: Remedy = Remedy()
    outage: str = ""  # what is out of service now
    fix_if_kept: str = ""  # the part of the fix that also applies if the host stays drained
    rules_out_kernel: bool = False  # a return to the old kernel or driver would not help
    canaries: Mapping[str, str] = {}  # the hosts whose failure keeps this one from its patch, each with its cause

    @property
    def text(self) -> str:
        """The parts, on their lines."""
        return join_lines(sentences(self.cause), self.outage, self.fix)

    @property
    def message(self) -> str:
        """The parts as one line, for programs and state files."""
        return on_one_line(self.text)

    @property
    def headline(self) -> str:
        """The cause without a tool's output."""
        return sentences(self.cause.partition("\n")[0])

    def with_effect(self, effect: Effect) -> Blocker:
        return self._replace(effect=effect)

    def with_outage(self, outage: str) -> Blocker:
        """Return the blocker with something else that is out of service."""
        return self._replace(outage=sentences(self.outage, outage))

    def with_fix(self, other: str | Reason | Blocker) -> Blocker:
        """Return the blocker with another fix."""
        if isinstance(other, str):
            return self._replace(fix=join_lines(self.fix, other))
        return self._replace(fix=join_lines(self.fix, other.fix), remedy=_join_remedies([self.remedy, other.remedy]))

    def with_second_cause(self, other: Blocker | None, lead: str = "") -> Blocker:
        """Return the blocker with the parts of a later one. `lead` begins that one's cause."""
        if other is None:
            return self
        both = self._replace(cause=join_lines(sentences(self.cause), lead + other.cause))
        return both.with_outage(other.outage).with_fix(other)

    def after_run(self, run: NextRun | None) -> Blocker:
        """Return the blocker with another run that the host needs first."""
        return self._replace(remedy=self.remedy._replace(first_run=run))


def reason_if(cause: str) -> Reason | None:
    """Return a reason without a fix, or None if the cause is empty."""
    return Reason(cause) if cause else None


def join_reasons(*reasons: Reason) -> Reason:
    """Join the reasons part by part."""
    return Reason(
        cause=sentences(*dict.fromkeys(reason.cause for reason in reasons)),
        fix=join_lines(*(reason.fix for reason in reasons)),
        remedy=_join_remedies([reason.remedy for reason in reasons]),
    )


def _join_remedies(remedies: Sequence[Remedy]) -> Remedy:
    return Remedy(
        settings=tuple(dict.fromkeys(setting for remedy in remedies for setting in remedy.settings)),
        alternatives=tuple(option for remedy in remedies for option in remedy.alternatives),
        first_run=next((remedy.first_run for remedy in remedies if remedy.first_run), None),
        override=next((remedy.override for remedy in remedies if remedy.override), ""),
    )
