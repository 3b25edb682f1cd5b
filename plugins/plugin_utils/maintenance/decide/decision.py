# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ask the table of rules about a host's work."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from ....module_utils.system.maintenance.patch_record import AWAITS_REBOOT
from ...sentences import sentences
from ..model.blocker import (
    HOST_BROKEN,
    OTHER_PATCH,
    OUT_OF_SERVICE,
    PATCH_UNFINISHED,
    Blocker,
    Effect,
)
from ..model.facts import Facts
from ..model.options import Options
from ..model.work import Work
from .availability import Availability
from .rules import REFUSALS, RULES, Rule
from .situation import Moment, Situation


class Decision(NamedTuple):
    """What a run would do on a host, and what keeps it from that."""

    work: Work
    blocker: Blocker | None
    availability: Availability

    @property
    def code(self) -> str:
        return self.blocker.code if self.blocker else ""

    @property
    def is_due(self) -> bool:
        """Whether the host needs work. For a broken one, that cannot be ruled out."""
        return self.work.is_due or self.code == HOST_BROKEN

    @property
    def is_ready(self) -> bool:
        """Whether the work is due, and at most has to wait."""
        return self.work.is_due and (self.blocker is None or self.blocker.effect is Effect.WAIT)

    @property
    def unavailable(self) -> str:
        """Why the host counts against its pool's budget, or ""."""
        return self.availability.unavailable or ("it is broken" if self.code == HOST_BROKEN else "")

    @property
    def stays_unavailable(self) -> bool:
        """Whether this run cannot return the host to service."""
        if self.availability.is_out_of_reach or self.work.unfinished_work.needs_other_run:
            return True
        return self.code in (HOST_BROKEN, OUT_OF_SERVICE)


def decide(facts: Facts, options: Options, work: Work, moment: Moment, now: float) -> Decision:
    """Return the decision for the preview, or for the start of the host's maintenance."""
    situation = Situation.before_drain(facts, options, work, moment, now)
    blocker = find_blocker(situation)
    refusal = _first_blocker(situation, REFUSALS)
    if blocker and refusal and blocker.cause != refusal.cause:  # the host's state may explain it, so that decides
        blocker = blocker.with_second_cause(refusal)
    finishes_patch = work.reboot.request_reason and work.reboot.open_record
    if blocker and finishes_patch and blocker.code != AWAITS_REBOOT:
        hides_stopped_pool = blocker.effect is Effect.WAIT and options.pool.unattended
        if hides_stopped_pool or blocker.effect in (Effect.SKIP, Effect.FAIL):
            blocker = unfinished_patch(blocker)
    return Decision(work, blocker, situation.availability)


def unfinished_patch(cause: Blocker | None) -> Blocker:
    """Return the blocker of a host that keeps part of a patch. The next host must not become a second canary."""
    if cause and cause.code in (PATCH_UNFINISHED, OTHER_PATCH):
        return cause.with_effect(Effect.STOP_POOL)
    return Blocker(PATCH_UNFINISHED, Effect.STOP_POOL, "Its patch is unfinished.").with_second_cause(cause)


def find_blocker(situation: Situation) -> Blocker | None:
    """Return the blocker of the first rule that applies, or None."""
    blocker = _first_blocker(situation, RULES)
    if blocker and blocker.effect is Effect.ABORT and situation.moment is not Moment.PREVIEW:  # other hosts have begun
        return blocker.with_effect(Effect.FAIL)
    return blocker


def _first_blocker(situation: Situation, rules: Sequence[Rule]) -> Blocker | None:
    for rule in rules:
        if not rule.applies(situation.work, situation.moment):
            continue
        if reason := rule.check(situation):
            return Blocker(rule.code, rule.effect, sentences(reason.cause), reason.fix, reason.remedy)
    return None
