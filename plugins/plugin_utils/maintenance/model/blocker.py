# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Why a host waits, is skipped or fails. The code decides; the message is only for people."""

from __future__ import annotations

from collections.abc import Sequence
from enum import Enum
from typing import NamedTuple

from ....module_utils.system.maintenance.state import NextRun
from ...sentences import sentences

# The codes that some decision reads. docs/reference/maintenance.md lists all.
BUDGET_USED_UP = "BudgetUsedUp"
CANARY_FAILED = "CanaryFailed"
CANNOT_REBOOT_CONTROLLER = "CannotRebootController"
DEVICES_HELD = "DevicesHeld"
DRAIN_FAILED = "DrainFailed"
FAILED_OUTSIDE_RUN = "FailedOutsideRun"
GAVE_WAY = "GaveWay"
GPU_IN_USE = "GpuInUse"
GPU_RESET_FAILED = "GpuResetFailed"
GPU_STILL_UNHEALTHY = "GpuStillUnhealthy"
GPU_TEST_FAILED = "GpuTestFailed"
HOST_BROKEN = "HostBroken"
HOST_DROPPED = "HostDropped"
JOBS_RUNNING = "JobsRunning"
NEEDS_OTHER_RUN = "NeedsOtherRun"
OTHER_PATCH = "OtherPatchUnfinished"
OUT_OF_SERVICE = "OutOfService"
PACKAGES_UNAVAILABLE = "PackagesUnavailable"
PATCH_UNFINISHED = "PatchUnfinished"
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
    """A message with its remedy."""

    message: str = ""
    remedy: Remedy = Remedy()


class Blocker(NamedTuple):
    """The reason for which a host does not go on."""

    code: str
    effect: Effect
    message: str
    remedy: Remedy = Remedy()
    advice_if_kept: str = ""  # the part of the message that also applies if the host stays drained

    def with_effect(self, effect: Effect) -> Blocker:
        return self._replace(effect=effect)

    def followed_by(self, *parts: str | Reason | Blocker) -> Blocker:
        """Return the blocker with more sentences, and with their remedies."""
        return Blocker(self.code, self.effect, *join_reasons(self, *parts))

    def after_run(self, run: NextRun | None) -> Blocker:
        """Return the blocker with another run that the host needs first."""
        return self._replace(remedy=self.remedy._replace(first_run=run))

    def quoted(self, prefix: str) -> Reason:
        """Return the reason as the end of a sentence."""
        return Reason(prefix + self.message, self.remedy)


def join_reasons(*parts: str | Reason | Blocker) -> Reason:
    """Join the messages into one text, and their remedies into one remedy."""
    reasons = [Reason(part) if isinstance(part, str) else part for part in parts]
    remedies = [reason.remedy for reason in reasons]
    joined = Remedy(
        settings=tuple(dict.fromkeys(setting for remedy in remedies for setting in remedy.settings)),
        alternatives=tuple(option for remedy in remedies for option in remedy.alternatives),
        first_run=next((remedy.first_run for remedy in remedies if remedy.first_run), None),
        override=next((remedy.override for remedy in remedies if remedy.override), ""),
    )
    return Reason(sentences(*(reason.message for reason in reasons)), joined)
