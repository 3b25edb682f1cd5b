# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Merge a run's settings with those that the host has accepted from other writers.

The later writer wins a conflict. writers.py has the record, and units/sharing.py the entries that it names.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.outcome import Advice, Outcome
from ..engine.plan import Shareable
from ..engine.state_files import StateFiles
from ..errors import NotKnownYet, Refused
from ..formats.text import join_first
from ..units.sharing import GPUS, sharing_of
from .accepted_input import is_refused
from .options import Writer
from .order import EMPTY_CONTEXT, Catalog, reconcile_unit
from .summary import UnitRequest
from .writers import WRITERS, Claims, omitted_units, unit_writers, units_part

Settings = Mapping[str, Any]
Entries = dict[str, str]

TASKS: tuple[Writer, ...] = ("task", "shared")
MAX_ENTRIES = 2048  # that tasks may add to one unit
HOW_TO_REMOVE_SPECS = (
    "Send a newer spec. If the host has left its control plane, run converge once with the extra variable "
    "bcd_converge_take_over=true."
)


class _Managed(NamedTuple):
    """A unit's entries, and the names of each writer's."""

    entries: Entries
    claims: Claims

    def without(self, names: Collection[str]) -> _Managed:
        """Return the unit without these entries, and without the writers that had no others."""
        claims = {writer: [name for name in own if name not in names] for writer, own in self.claims.items()}
        return _Managed(
            {name: text for name, text in self.entries.items() if name not in names},
            {writer: own for writer, own in claims.items() if own or not self.claims[writer]},
        )

    def without_writers(self, writers: Collection[Writer]) -> _Managed:
        """Return the unit with only the other writers and their entries."""
        claims = {writer: own for writer, own in self.claims.items() if writer not in writers}
        claimed = {name for own in claims.values() for name in own}
        return _Managed({name: text for name, text in self.entries.items() if name in claimed}, claims)


class _Change(NamedTuple):
    """A unit's wire settings after a run, or None if it is removed, and its writers."""

    settings: Settings | None
    claims: Claims
    is_addition: bool = False  # a task adds entries, which no later input would take out again


class Merge:
    """One run's changes to the accepted settings. Create and use it while the host's lock is held.

    `replaces` are the writers whose settings the run replaces. Each method may raise StepFailed for a damaged file.
    """

    def __init__(
        self, writer: Writer, replaces: Collection[Writer], catalog: Catalog, host: Host, records: StateFiles
    ) -> None:
        self._writer = writer
        self._replaces = replaces
        self._catalog = catalog
        self._host = host
        self._records = records
        self._before = records.accepted_units()
        self._applied = records.applied()
        self._waiting = records.before_waiting()
        self._omitted = omitted_units(records)
        self._changes: dict[str, _Change] = {}
        self._advice: dict[str, str] = {}
        self.writers = unit_writers(records)  # before the run
        self.inherited: dict[str, dict[str, Any]] = {}  # by unit: the settings that the run keeps without naming them

    def set(self, unit: str, given: Any) -> Any:
        """Return the unit's settings with the given ones. Invalid ones come back, for the pass to refuse."""
        if not isinstance(given, Mapping):
            return given
        try:
            is_alone = self.writers.get(unit, {}).keys() <= {self._writer} and not self._has_only_boot_files(unit)
            if is_alone and (self._writer in self._replaces or given == self._before.get(unit)):
                self._changes[unit] = _Change(given, {self._writer: []})
                return given
            self._changes[unit] = change = self._with_settings(unit, given)
        except _InvalidSettings:
            return given
        except Refused as error:
            return error
        return change.settings

    def credit_overrides(self, unit: str, part: Any) -> None:
        """Record a part of the settings that `set` has got as the other side's: a play's, or else the host's."""
        change = self._changes.get(unit)
        if change is None or change.settings is None or not isinstance(part, Mapping):
            return
        other: Writer = "inventory" if self._writer == "task" else "task"
        with suppress(Refused):  # the pass refuses the whole settings
            rules = sharing_of(self._catalog(unit))
            names = rules.to_entries(part).keys()
            claims = self._claimed(rules.to_entries(change.settings), change.claims).claims
            claims[self._writer] = sorted(claims[self._writer] - names)
            claims[other] = sorted({*claims.get(other, ()), *names})
            self._changes[unit] = change._replace(claims=claims)

    def drop(self, unit: str) -> Settings | None:
        """Return the settings that the other writers have in a unit that the run lacks, or None if there are none."""
        before: Settings | None = self._before.get(unit)
        if self.writers.get(unit, {}).keys() <= {*self._replaces}:
            self._changes[unit] = _Change(None, {})
            return None
        rules = sharing_of(self._catalog(unit))
        old = self._managed(unit, rules)
        new = old.without_writers(self._replaces)
        try:
            self._plain_check(unit, rules.to_settings(new.entries))
        except Refused:  # the others' settings need those of the run's earlier input
            return before
        return self._keep_rest(unit, rules, old, new)

    def remove(self, unit: str, named: Settings | None = None) -> Settings | None:
        """Return the unit's settings without the named ones, or None if it is to be removed. Raises Refused."""
        is_protected = "spec" in self.writers.get(unit, {}) and "spec" not in self._replaces
        if named is None:
            if is_protected:
                raise Refused(f"{unit}: Cannot remove a unit that a NodeSpec has brought. {HOW_TO_REMOVE_SPECS}")
            self._changes[unit] = _Change(None, {})
            return None
        rules = sharing_of(self._catalog(unit))
        old = self._managed(unit, rules)
        names = rules.selected(self._respelled(unit, named), old.entries)
        if is_protected and (protected := sorted(names.intersection(old.claims["spec"]))):
            raise Refused(f"{unit}: Cannot remove {join_first(protected, 5)} of a NodeSpec. {HOW_TO_REMOVE_SPECS}")
        return self._keep_rest(unit, rules, old, old.without(names))

    def restore(self, unit: str, earlier: Settings, claims: Claims) -> tuple[Settings, Claims]:
        """Return a unit's earlier settings and writers, with the entries that only tasks have now. Raises Refused."""
        rules = sharing_of(self._catalog(unit))
        current = self._managed(unit, rules)
        others = {name for writer, own in current.claims.items() if writer not in TASKS for name in own}
        old = new = self._claimed(rules.to_entries(earlier), claims)
        for writer in TASKS:
            if named := {name: current.entries[name] for name in current.claims.get(writer, ()) if name not in others}:
                new = self._claimed(*_with_entries(new, named, writer, rules))
        settings = earlier if new.entries == old.entries else rules.to_settings(new.entries)
        return settings, new.claims if len(new.claims) > 1 else {writer: [] for writer in new.claims}

    def record_part(self, units: Iterable[str]) -> dict[str, Any]:
        """Return the part of asked.json to save with the new settings of these units."""
        return units_part(self._records, {unit: self._changes[unit].claims for unit in units if unit in self._changes})

    def with_advice(self, outcome: Outcome) -> Outcome:
        """Return the outcome with what the user should know of the other writers' settings."""
        if outcome.unit not in self._advice:
            return outcome
        return outcome._replace(notes=(*outcome.notes, Advice(self._advice[outcome.unit])))

    def finish(self, outcomes: Mapping[str, Outcome], may_wait: bool, kept: Collection[str] = ()) -> None:
        """Record the writers of the accepted settings, and keep the agent from a change that its writer has given up.

        That is a task's which has failed, as a wait does unless `may_wait`, or that of a unit which the section now
        lacks. `kept` are those units.
        """
        if self._host.predicted:
            return
        accepted = {}
        given_up = [unit for unit in kept if unit in self._waiting and self._is_own(unit)]
        for unit, change in self._changes.items():
            outcome = outcomes.get(unit)
            if outcome is None or is_refused(outcome) or not self._records.is_requested(unit, change.settings):
                continue
            accepted[unit] = change.claims
            is_busy = self._writer in TASKS and change.settings is not None and not may_wait and _is_busy(outcome)
            if (change.is_addition and _has_failed(outcome, may_wait)) or (is_busy and not outcome.changed):
                accepted[unit] = self.writers.get(unit, {})
                self._take_back(unit)
            if is_busy and (outcome.changed or unit in self._omitted):  # the earlier settings would undo a part
                given_up.append(unit)
        if accepted or given_up:
            self._records.save_accepted_input(**units_part(self._records, accepted, given_up))

    def _is_own(self, unit: str) -> bool:
        claims = self.writers.get(unit, {})
        return self._writer not in TASKS and bool(claims) and claims.keys() <= {*self._replaces}

    def _take_back(self, unit: str) -> None:
        """Restore the accepted settings, and the boot files of a unit that has no other effect at boot."""
        before = self._before.get(unit)
        loaded = self._catalog(unit)
        if loaded.sharing is not None:
            plain = loaded._replace(check=loaded.plain_check or loaded.check)
            request = UnitRequest(unit, before, leaves=before is None)
            reconcile_unit(request, lambda _name: plain, self._host, self._records, "none", EMPTY_CONTEXT)
        else:
            self._records.apply(unit, self._applied.get(unit))
            if unit not in self._waiting:
                self._records.end_waiting(unit)
        self._records.save_requested_unit(unit, before)

    def _with_settings(self, unit: str, given: Settings) -> _Change:
        """Raises Refused."""
        loaded = self._catalog(unit)
        rules = sharing_of(loaded)
        try:
            named = rules.to_entries(self._respelled(unit, given))
        except Refused:
            raise _InvalidSettings from None
        old = self._managed(unit, rules)
        if unit not in self._before and (unknown := [name for name in old.entries if name not in named]):
            old = _Managed(old.entries, {"task": unknown})  # they are from a boot file, and may be a task's
        others = self._without_overruling(unit, given, old.without_writers(self._replaces), rules)
        new = _with_entries(others, named, self._writer, rules)
        inherited = {name: text for name, text in new.entries.items() if name not in named}
        if not inherited:
            return _Change(given, new.claims, self._is_addition(unit, old, new))
        if len(new.entries) > MAX_ENTRIES and self._is_addition(unit, old, new):
            raise Refused(
                f"{unit}: The unit would have {len(new.entries)} settings, and the limit is {MAX_ENTRIES}. Remove "
                "unused ones with state: absent."
            )
        if loaded.root_list is not None:  # root's lists judge the inherited settings as those of a replay
            loaded.check(dict(given))
        self.inherited[unit] = rules.to_settings(inherited)
        entries = _in_order(new.entries, old.entries, named, rules)
        return _Change(self._settings(unit, rules, old, entries), new.claims, self._is_addition(unit, old, new))

    def _has_only_boot_files(self, unit: str) -> bool:
        """Return whether the unit's settings have outlasted the state files, as after an uninstall."""
        return unit not in self._before and bool(self._accepted_entries(unit, sharing_of(self._catalog(unit))))

    def _respelled(self, unit: str, given: Settings) -> Settings:
        if GPUS not in given or GPUS not in self._before.get(unit, ()):
            return given
        from .gpu_entries import with_known_selectors  # loads the code that reads GPUs

        sharing_of(self._catalog(unit)).to_entries(given)  # raises Refused for a wrong type
        return with_known_selectors(given, self._before[unit], self._host)

    def _without_overruling(self, unit: str, given: Settings, others: _Managed, rules: Shareable) -> _Managed:
        """Take out the other writers' values for single GPUs or models that would leave the given one no GPU."""
        if not any(name.startswith(f"{GPUS} ") for name in others.entries):
            return others
        from .gpu_entries import find_overruling

        overruling = find_overruling(given, rules.to_settings(others.entries), self._host)
        if overruling.advice:
            self._advice[unit] = overruling.advice
        return others.without(rules.to_entries({GPUS: overruling.entries}) if overruling.entries else ())

    def _is_addition(self, unit: str, old: _Managed, new: _Managed) -> bool:
        """A first task stays accepted, because taking it back would remove its unit, unless that is only a file."""
        can_take_back = unit in self._before or self._catalog(unit).sharing is not None
        return can_take_back and self._writer not in self._replaces and not new.entries.keys() <= old.entries.keys()

    def _keep_rest(self, unit: str, rules: Shareable, old: _Managed, new: _Managed) -> Settings | None:
        settings = self._settings(unit, rules, old, new.entries) if new.claims else None
        self._changes[unit] = _Change(settings, new.claims)
        if new.entries:
            self.inherited[unit] = rules.to_settings(new.entries)
        return settings

    def _settings(self, unit: str, rules: Shareable, old: _Managed, entries: Entries) -> Settings:
        """Return the settings for the entries. Unchanged entries keep the spelling that they had."""
        before: Settings | None = self._before.get(unit)
        is_unchanged = entries == old.entries and _ordered_names(rules, entries) == _ordered_names(rules, old.entries)
        return before if before is not None and is_unchanged else rules.to_settings(entries)

    def _managed(self, unit: str, rules: Shareable) -> _Managed:
        """Return the unit's accepted entries, each with a writer."""
        return self._claimed(self._accepted_entries(unit, rules), self.writers.get(unit, {}))

    def _claimed(self, entries: Entries, stored: Claims) -> _Managed:
        claims = {
            writer: [name for name in stored[writer] if name in entries] for writer in WRITERS if writer in stored
        }
        if entries and not claims:
            claims = {self._writer: []}
        claimed = {name for own in claims.values() for name in own}
        if unclaimed := [name for name in entries if name not in claimed]:
            claims[next(iter(claims))] += unclaimed
        return _Managed(entries, claims)

    def _accepted_entries(self, unit: str, rules: Shareable) -> Entries:
        entries: Entries = {}
        if unit in self._before:
            with suppress(Refused):
                entries = rules.to_entries(self._before[unit])
        elif rules.boot_files and unit not in self._records.applied():
            with suppress(NotKnownYet):  # the state files are lost, or this account cannot read them
                entries = _boot_entries(rules, self._host)
        return entries

    def _plain_check(self, unit: str, settings: dict[str, Any]) -> None:
        loaded = self._catalog(unit)
        (loaded.plain_check or loaded.check)(settings)


class _InvalidSettings(Exception):
    """The run's own settings cannot be split into entries."""


def _with_entries(old: _Managed, named: Entries, writer: Writer, rules: Shareable) -> _Managed:
    """Return the unit with a writer's entries. Others lose those that change, but a spec still protects its own."""
    changed = {name for name, text in named.items() if old.entries.get(name, text) != text}
    rest = old.without(changed | rules.excluded(named, old.entries))
    claims = {**rest.claims, writer: sorted({*rest.claims.get(writer, ()), *named})}
    if "spec" in old.claims:
        claims["spec"] = old.claims["spec"]
    return _Managed({**rest.entries, **named}, {writer: []} if len(claims) == 1 else claims)


def _in_order(entries: Entries, old: Entries, named: Entries, rules: Shareable) -> Entries:
    """Return the entries in their earlier places, except that the named ones keep their order among themselves."""
    earlier = [name for name in old if name in entries]
    added = [name for name in entries if name not in old]
    names = [*added, *earlier] if rules.first_wins else [*earlier, *added]
    order = _ordered_names(rules, named)
    following = iter(order)
    return {name: entries[name] for name in (next(following) if name in order else name for name in names)}


def _ordered_names(rules: Shareable, entries: Entries) -> list[str]:
    return [name for name in entries if name.startswith(rules.ordered)]


def _boot_entries(rules: Shareable, host: Host) -> Entries:
    """Return the valid entries in the unit's boot files."""
    entries: Entries = {}
    for part in rules.boot_settings([host.read(path) or "" for path in rules.boot_files]):
        with suppress(Refused):  # a comment, an install line or a local edit
            entries.update(rules.to_entries(part))
    return entries


def _is_busy(outcome: Outcome) -> bool:
    return any(wait.reason == "Busy" and not wait.by_release for wait in outcome.pending)


def _has_failed(outcome: Outcome, may_wait: bool) -> bool:
    is_not_ready = not outcome.needs and any(wait.reason == "NotReady" for wait in outcome.pending)
    return outcome.failure is not None or (is_not_ready and not may_wait)
