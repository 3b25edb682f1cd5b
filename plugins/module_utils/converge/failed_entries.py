# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the entries that have failed a unit, by predicting it with and without them.

A task's are taken back, so that they fail no other writer and no later pass carries them out. Another writer's are
named in the error. A pass imports this file only after a failure.
"""

from __future__ import annotations

from collections.abc import Collection
from functools import cached_property

from ..engine.asked import Asked, Settings
from ..engine.codes import Limit
from ..engine.host import Host
from ..engine.outcome import Outcome
from ..engine.plan import Unit
from ..engine.predicted_host import PredictedHost
from ..engine.secret import RunContext
from ..engine.state_files import StateFiles
from ..errors import Refused, join_texts, sentence
from .accepted_input import remember, with_dropped, with_settings, with_unit_of, with_writers
from .merging import Merge
from .options import ANY_DISRUPTION
from .order import reconcile_unit
from .shares import Entries, Shares
from .summary import UnitRequest
from .writers import describe_cause


class FailedUnit:
    """A unit whose merged settings have failed, or wait for what the run's writer has not chosen. Raises Refused."""

    def __init__(self, outcome: Outcome, merge: Merge, host: Host, context: RunContext) -> None:
        self._outcome = outcome
        self._merge = merge
        self._host = host
        self._context = context
        self._name = outcome.unit
        self._change = merge.changes[self._name]
        self._rules = merge.rules(self._name)
        self._new = merge.shares(self._name, self._change.settings or {}, self._change.claims)
        loaded = merge.catalog(self._name)
        self._unit: Unit = loaded._replace(check=loaded.plain_check or loaded.check)
        self._is_list = loaded.sharing is not None  # its entries are independent, and only its files outlast a boot

    def with_causes(self) -> Outcome:
        """Return the outcome, whose error names the other writers' entries that cause it, and the way out."""
        by_writer: dict[str, list[str]] = {}
        for name in self._causes:
            by_writer.setdefault(self._new.writer_of(name), []).append(name)
        is_module = self._merge.policy.is_module
        texts = [describe_cause(self._name, names, writer, is_module=is_module) for writer, names in by_writer.items()]
        outcome = self._outcome
        if not texts:
            return outcome
        if failure := outcome.failure:
            return outcome._replace(failure=failure._replace(message=join_texts(sentence(failure.message), *texts)))
        *earlier, last = outcome.pending
        last = last._replace(message=join_texts(sentence(last.message), *texts), details=(*last.details, *texts))
        return outcome._replace(pending=(*earlier, last))

    def take_back(self, records: StateFiles, applied: Settings | None, was_waiting: bool) -> None:
        """Keep only those of a task's changes that have not failed. `applied` are the settings before the run."""
        old = self._merge.accepted(self._name) if self._merge.claims(self._name) is not None else Shares({}, {})
        changed = [name for name, text in self._new.entries.items() if old.entries.get(name) != text]
        if self._is_list:
            self._take_back_items(old, changed, records)
            return
        kept = old
        for name in changed:
            candidate = kept.with_part_of(self._new, [name])
            kept = candidate if self._is_in_effect(candidate.entries) else kept
        is_first = self._merge.claims(self._name) is None and not kept.entries
        has_disrupted = any(step.done and step.disruption != "none" for step in self._outcome.steps)
        is_half_made = self._outcome.changed and (is_first or has_disrupted)
        if not is_half_made:  # first, because the agent removes a unit that is applied but not accepted
            records.apply(self._name, applied if kept is old else self._rules.to_settings(kept.entries))
            if not was_waiting:
                records.end_waiting(self._name)

        def edit(asked: Asked) -> Asked:
            if is_half_made and is_first:
                return with_writers(asked, self._name, {}, [])
            asked = with_unit_of(asked, self._name, self._merge.earlier) if kept is old else self._with(asked, kept)
            return with_dropped(asked, self._name) if is_half_made else asked  # the agent would undo a part

        remember(records, edit)

    def _take_back_items(self, old: Shares, changed: Collection[str], records: StateFiles) -> None:
        failed = [name for name in changed if self._fails_alone(name)]
        if not (failed or self._causes):  # what they have in common has failed, such as the boot loader's update
            failed = list(changed)
        if not failed:
            return
        kept = self._new.with_part_of(old, failed)
        if kept.entries == old.entries:
            remember(records, lambda asked: with_unit_of(asked, self._name, self._merge.earlier))
        else:
            remember(records, lambda asked: self._with(asked, kept))
        self._reconcile(records.accepted_units().get(self._name), self._host, records, "none")

    def _with(self, asked: Asked, kept: Shares) -> Asked:
        asked = with_settings(asked, self._name, self._rules.to_settings(kept.entries))
        return with_writers(asked, self._name, kept.stored, asked.dropped.get(self._name))

    @cached_property
    def _causes(self) -> list[str]:
        inherited = list(self._change.inherited)
        if self._is_list:
            return list(filter(self._fails_alone, inherited))
        if not inherited or self._outcome.is_busy or self._fails(self._new.without(inherited).entries):
            return []
        return [name for name in inherited if not self._fails(self._new.without([name]).entries)] or inherited

    def _fails_alone(self, name: str) -> bool:
        return self._fails({name: self._new.entries[name]})

    def _fails(self, entries: Entries) -> bool:
        predicted = self._predict(entries)
        return _is_stuck(predicted) or not self._failed_actions.isdisjoint(step.action for step in predicted.steps)

    def _is_in_effect(self, entries: Entries) -> bool:
        predicted = self._predict(entries)
        return not (_is_stuck(predicted) or predicted.steps)

    @cached_property
    def _failed_actions(self) -> set[str]:
        """The steps that have failed, which no prediction foresees, without those that any list needs."""
        if self._host.predicted or self._outcome.failure is None:
            return set()
        common = {step.action for step in self._predict({}).steps} if self._is_list else set()
        return {step.action for step in self._outcome.steps if not step.done} - common

    def _predict(self, entries: Entries) -> Outcome:
        predicted = PredictedHost(self._host)
        try:
            settings: Settings | Refused = self._rules.to_settings(entries)
        except Refused as error:
            settings = error
        return self._reconcile(settings, predicted, StateFiles(predicted), ANY_DISRUPTION)

    def _reconcile(self, settings: Settings | Refused | None, host: Host, records: StateFiles, limit: Limit) -> Outcome:
        request = UnitRequest(self._name, settings, leaves=settings is None)
        return reconcile_unit(request, lambda _name: self._unit, host, records, limit, self._context)


def _is_stuck(outcome: Outcome) -> bool:
    return outcome.failure is not None or any(wait.reason in ("Busy", "NotReady") for wait in outcome.pending)
