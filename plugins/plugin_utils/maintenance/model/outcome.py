# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The operations that a run can assign to a host, and how one ends."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

from ....module_utils.system.maintenance.state import NextRun
from ....module_utils.system.maintenance.updates import LeftOut
from .blocker import HOST_DROPPED, Blocker, Effect
from .results import Result

# Only WORK, which is the playbook's change, reboot or reset, uses the budget. The others finish an earlier run.
Operation = Literal["work", "verify", "uncordon", "roll back"]
WORK: Final = "work"
VERIFY: Final = "verify"
UNCORDON: Final = "uncordon"
ROLL_BACK: Final = "roll back"


class Outcome(NamedTuple):
    """The end of a host's maintenance. Without a blocker, it has passed."""

    blocker: Blocker | None = None
    is_unavailable: bool = False  # afterwards
    is_verified: bool = False  # despite the blocker, which only kept it from its scheduler
    is_partial: bool = False  # the playbook has done its part, and only another run can verify the host
    is_rolled_back: bool = False
    is_patched: bool = False  # so it is no longer overdue
    is_parked: bool = False  # by an administrator, perhaps during the run
    keeps_drain: bool = False  # for its jobs
    next_run: NextRun | None = None
    condition: Result | None = None  # at its return to service, for the probes before later waves
    verified_versions: str = ""  # the kernel and the driver with which it has passed its patch
    lacks_gpu: bool = False  # that works, so it has not shown that those versions, or its change, do
    # For the summary
    remains: str = ""  # describes how much of the change the host has
    waiting_kernel: str = ""  # after a request without a patch
    left_out: Sequence[LeftOut] = ()  # by its patch
    foreign_drain: str = ""  # describes someone else's drain, under which it was rebooted
    updated: str = ""
    update_warnings: str = ""
    not_back: str = ""
    gpu_failures: str = ""  # which it had before the work
    unfit: str = ""  # why its GPUs fail the run, which says nothing about the pool
    reloaded: Sequence[str] = ()  # the containers of proxies
    started_over: Sequence[str] = ()  # programs

    @property
    def effect(self) -> Effect | None:
        return self.blocker.effect if self.blocker else None

    @property
    def proven_versions(self) -> str:
        """The versions on which other hosts may rely, or ""."""
        return "" if self.lacks_gpu else self.verified_versions

    @property
    def has_failed(self) -> bool:
        return self.blocker is not None and self.blocker.effect.is_failure


DROPPED = Blocker(
    HOST_DROPPED,
    Effect.STOP_POOL,
    "Ansible dropped the host, as it does with one that becomes unreachable during your own tasks.",
)
