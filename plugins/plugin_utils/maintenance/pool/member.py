# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host as its pool sees it: enough to order it, and to count it against the disruption budget."""

from __future__ import annotations

from typing import NamedTuple

from ....module_utils.system.maintenance.pool_notes import WORKER
from ..model.blocker import GPU_UNFIT, ROLLOUT_FAILED, Blocker, Effect
from ..model.budget import Limit
from ..model.outcome import ROLL_BACK, UNCORDON, VERIFY, WORK, Operation
from ..model.work import UnfinishedWork


class Member(NamedTuple):
    """One host of a pool."""

    host: str
    pool: str = ""
    site: str = ""
    is_target: bool = True  # the run may change it; otherwise it only counts against the budget
    max_unavailable: Limit = Limit(1)
    canary: int | str = 0  # the first wave, as hosts or a percentage; 0 for none
    is_probed: bool = True
    # Its work
    is_due: bool = False
    blocker: Blocker | None = None
    unfinished_work: UnfinishedWork = UnfinishedWork()
    # Its place in the order
    has_unverified_work: bool = False  # of an earlier run, so no other host must become a second canary
    retries_kernel: bool = False  # which has failed in service, so the same applies
    awaits_patch_reboot: bool = False  # so it follows a failed canary, which has had that reboot
    has_foreign_drain: bool = False  # it gets no jobs afterwards, so it is no canary
    is_harmless: bool = False  # its work tests little, so it is a poor canary
    tests_gpu: bool = False  # its rollout shows whether a GPU works with the change
    goes_last: bool = False  # its update may replace the programs that run the playbook
    is_sick: bool = False  # a GPU needs a reset or a reboot
    has_jobs: bool = False  # its drain may take hours
    last_request: str = ""  # this and the following are set only where drains are kept
    patched_at: int = 0
    drain_ended_at: int = 0
    drain_ends_at: int = 0  # when its kept drain reaches max_drain_days
    # Its place in the budget
    unavailable: str = ""  # why it counts now
    has_kept_drain: bool = False  # of any playbook
    stays_unavailable: bool = False  # this run cannot bring it back
    is_stranded: bool = False  # it is out of service until a run recovers or finishes it
    is_exempt_from_budget: bool = False  # its work takes nothing more out of service
    claims_place: bool = False  # for its cure, so that no patch takes the next free one
    # Its place in the cluster
    role: str = WORKER  # "" if it is unknown
    control_outage: str = ""  # why it could not stand in for another control node
    is_disruptive: bool = True  # its work needs a drain

    @property
    def is_control(self) -> bool:
        return self.role not in ("", WORKER)

    @property
    def goes_alone(self) -> bool:
        """Whether no other host of any pool may be in progress during its maintenance."""
        return self.is_control or self.goes_last

    @property
    def needs_place(self) -> bool:
        """Whether it is in service, or a control node that keeps someone else's drain and so frees no place."""
        keeps_foreign_drain = self.is_exempt_from_budget and not self.is_stranded
        return not self.unavailable or (self.is_control and keeps_foreign_drain)

    @property
    def has_ended_drain(self) -> bool:
        """Whether it has ended a drain for other hosts since its last patch, and is still busy."""
        return self.has_jobs and self.drain_ended_at > self.patched_at

    @property
    def effect(self) -> Effect | None:
        return self.blocker.effect if self.blocker else None

    @property
    def has_work(self) -> bool:
        """Whether a run may want to act on the host."""
        left = self.unfinished_work
        return self.is_due or left.needs_release or left.needs_verification or left.needs_rollback

    @property
    def has_error(self) -> bool:
        """Whether the host's blocker counts even if nothing is due on it."""
        return self.effect is Effect.STOP_POOL or not self.is_probed

    @property
    def is_unfit(self) -> bool:
        """Whether the host fails for a GPU that this run does not help."""
        return self.blocker is not None and self.blocker.code == GPU_UNFIT

    @property
    def is_skipped_unreachable(self) -> bool:
        return not self.is_probed and self.effect is Effect.SKIP

    @property
    def stops_pool(self) -> bool:
        """Whether no other host may begin. From outside the run, only a failed rollout has that effect."""
        if self.blocker is None or self.effect is not Effect.STOP_POOL:
            return False
        return self.is_target or self.blocker.code == ROLLOUT_FAILED

    @property
    def returns_to_service(self) -> bool:
        """Whether the host gets an operation that can end its outage."""
        return self.is_target and self.operation is not None and not self.stays_unavailable

    @property
    def operation(self) -> Operation | None:
        """The operation that the host would get in a pool of its own."""
        if self.unfinished_work.needs_rollback:
            return ROLL_BACK
        if self.has_error:
            return None
        if self.is_due and self.blocker is None:
            return WORK
        if self.unfinished_work.needs_verification and not self.is_due:
            return VERIFY
        if self.unfinished_work.needs_release and not self.stays_unavailable:
            return UNCORDON
        return None
