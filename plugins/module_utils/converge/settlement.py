# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Settle the record of writers after a pass: who has each unit, which are dropped, and what a task takes back."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Any

from ..engine.asked import Asked
from ..engine.host import Host
from ..engine.outcome import Outcome
from ..engine.secret import RunContext
from ..engine.state_files import StateFiles
from ..engine.unit_names import KERNEL_ARGUMENTS, KERNEL_MODULES, SYSCTL
from ..engine.writer_kinds import TASKS
from ..errors import Refused
from .accepted_input import confirm, is_refused, remember, with_dropped, with_unit_of, with_writers
from .merging import Merge
from .scope import Scope
from .writers import describe_entry, list_claims

# Their entries are independent. In any other unit, a task that may never run again must not keep dropped ones enforced.
LISTS = (KERNEL_ARGUMENTS, KERNEL_MODULES, SYSCTL)


class Settlement:
    """Create it before the pass's first step."""

    def __init__(self, merge: Merge, scope: Scope, host: Host, records: StateFiles) -> None:
        self._merge = merge
        self._scope = scope
        self._host = host
        self._records = records
        self._applied = records.applied()
        self._waiting = records.before_waiting()
        if merge.policy.is_task and not host.predicted:
            records.if_killed = self._without_task

    def _without_task(self, asked: Asked) -> Asked:
        """Return the record for a task that is killed now. Only a list is safe for the agent to undo."""
        earlier = self._merge.earlier
        for unit, change in self._merge.changes.items():
            is_accepted = change.settings is not None and (asked.units or {}).get(unit) is not None
            if not is_accepted or (asked.units or {})[unit] == (earlier.units or {}).get(unit):
                continue
            if unit in LISTS:
                asked = with_unit_of(asked, unit, earlier)
            elif self._merge.claims(unit) is None:
                asked = with_writers(asked, unit, {}, [])
            else:
                asked = with_dropped(with_unit_of(asked, unit, earlier), unit)
        return asked

    def finish(
        self, outcomes: Mapping[str, Outcome], unmet: Collection[str], context: RunContext
    ) -> dict[str, Outcome]:
        """Return the outcomes with what concerns other writers. `unmet` are the units whose waits fail the run.

        Raises StepFailed.
        """
        settled = {
            unit: self._settle(outcome, context, is_unmet=unit in unmet) if unit in self._merge.changes else outcome
            for unit, outcome in outcomes.items()
        }
        if not self._host.predicted:
            confirm(self._records, self._with_dropped_units)
        return settled

    def _settle(self, outcome: Outcome, context: RunContext, *, is_unmet: bool) -> Outcome:
        unit = outcome.unit
        change = self._merge.changes[unit]
        is_real = not self._host.predicted
        is_accepted = not is_refused(outcome) and (not is_real or self._records.is_requested(unit, change.settings))
        if is_accepted and is_real:
            remember(self._records, lambda asked: self._merge.with_claims(asked, unit))
        is_taken_back = False
        if change.settings is not None and _has_failed(outcome, is_unmet=is_unmet):
            is_taken_back = is_accepted and is_real and self._merge.policy.is_task
            outcome = self._after_failure(outcome, context, takes_back=is_taken_back)
        if not is_accepted:
            return outcome
        if change.removed and (unit in LISTS or not is_taken_back):
            removed = {"removed_settings": list(map(describe_entry, change.removed))}
            outcome = outcome._replace(extra_results={**outcome.extra_results, **removed})
        warnings = self._merge.describe_outranking(unit)
        return outcome._replace(warnings=(*outcome.warnings, *warnings), notes=(*outcome.notes, *warnings))

    def _after_failure(self, outcome: Outcome, context: RunContext, *, takes_back: bool) -> Outcome:
        from .failed_entries import FailedUnit

        unit = outcome.unit
        with suppress(Refused):  # settings that have no entries are neither accepted nor another writer's
            failed = FailedUnit(outcome, self._merge, self._host, context)
            outcome = failed.with_causes()
            if takes_back:
                failed.take_back(self._records, self._applied.get(unit), was_waiting=unit in self._waiting)
        return outcome

    def _with_dropped_units(self, asked: Asked) -> Asked:
        policy = self._merge.policy
        for unit in () if policy.is_task else self._scope.kept:
            claims = asked.writers.get(unit, {})
            own = set(filter(policy.is_own, claims))
            if unit in self._waiting and claims and all(map(policy.replaces, claims)):
                asked = with_dropped(asked, unit)  # in any run, or the agent would begin a change that was given up
            elif unit in self._scope.dropped and not own <= {*asked.dropped.get(unit, ())}:
                asked = with_dropped(asked, unit, own if unit in LISTS else own | claims.keys() & {*TASKS})
            elif own and not policy.is_spec and len(own) < len(claims) and not any(claims[it] for it in own):
                rest = {writer: names for writer, names in claims.items() if writer not in own}
                asked = with_writers(asked, unit, rest, asked.dropped.get(unit))
        return asked

    def others(self) -> list[dict[str, Any]]:
        """Return what other writers have set, as the result lists it."""
        merge = self._merge
        writers = self._records.asked().writers
        if self._host.predicted:
            writers = {**writers, **{unit: change.claims for unit, change in merge.changes.items()}}
        return [claim for claim in list_claims(writers, {}) if not merge.policy.is_own(claim["writer"])]


def _has_failed(outcome: Outcome, *, is_unmet: bool) -> bool:
    """A missing secret is no failure, because the run's next pass may bring it."""
    is_busy = any(wait.reason == "Busy" and not wait.by_release for wait in outcome.pending)
    is_not_ready = not outcome.needs and any(wait.reason == "NotReady" for wait in outcome.pending)
    return outcome.failure is not None or (is_unmet and (is_busy or is_not_ready))
