# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Merge a run's settings with those that the host has accepted from other writers. policy.py says who replaces whom."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from ..engine.asked import Asked, Settings
from ..engine.host import Host
from ..engine.plan import Shareable
from ..engine.state_files import StateFiles
from ..engine.writer_kinds import INVENTORY, SPEC, TASK, TASKS, Claims, Writer
from ..errors import NotKnownYet, Refused
from ..formats.text import join_first
from ..units.sharing import GPUS, selected_by, sharing_of
from .accepted_input import with_writers
from .order import Catalog
from .policy import Policy, includes
from .shares import Entries, Shares, in_order, ordered_names, to_shares
from .writers import HOW_TO_REMOVE_SPECS, describe_entry

MAX_ENTRIES = 2048  # that tasks may add to one unit


class Change(NamedTuple):
    """A unit's wire settings after a run, or None if it is removed, and its writers."""

    settings: Settings | None
    claims: Claims
    inherited: Sequence[str] = ()  # the names of the entries that the run keeps without listing them
    removed: Sequence[str] = ()  # those of the entries that it removes; of a unit that goes, only other writers'


class Merge:
    """One run's changes to the accepted settings. Create and use it while the host's lock is held.

    Each method may raise StepFailed for a damaged file.
    """

    def __init__(self, policy: Policy, catalog: Catalog, host: Host, records: StateFiles) -> None:
        self.policy = policy
        self.catalog = catalog
        self._host = host
        self._before = records.accepted_units()
        self._applied = records.applied()
        self.earlier = records.asked()._replace(units=self._before)
        self.changes: dict[str, Change] = {}
        self.inherited: dict[str, dict[str, Any]] = {}  # by unit: the settings that the run keeps without naming them

    def claims(self, unit: str) -> Claims | None:
        """Return the unit's writers before the run, or None if it is not accepted."""
        return self.earlier.writers.get(unit, {}) if unit in self._before else None

    def set(self, unit: str, given: Any, removals: Sequence[Settings] = ()) -> Any:
        """Return the unit's settings with the given ones. Invalid ones come back, for the pass to refuse.

        The entries that `removals` select go, whoever set them, unless they are given.
        """
        if not isinstance(given, Mapping):
            return given
        writer = self.policy.writer
        is_alone = self.earlier.writers.get(unit, {}).keys() == {writer}
        if is_alone and given == self._before.get(unit):  # so a converged pass splits no settings
            self.changes[unit] = Change(given, {writer: []})
            return given
        try:
            self.changes[unit] = self._with_settings(unit, given, removals)
        except _InvalidSettings:
            return given
        except Refused as error:
            return error
        return self.changes[unit].settings

    def credit_overrides(self, unit: str, part: Any) -> None:
        """Record a part of the settings that `set` has got as the other side's: a play's, or else the host's."""
        change = self.changes.get(unit)
        if change is None or change.settings is None or not isinstance(part, Mapping):
            return
        own, other = self.policy.writer, self.policy.of_overrides
        with suppress(Refused):  # the pass refuses the whole settings
            names = self.rules(unit).to_entries(self._respelled(unit, part)).keys()
            claims = dict(self.shares(unit, change.settings, change.claims).claims)
            claims[own] = sorted(claims[own] - names)
            claims[other] = sorted({*claims.get(other, ()), *names})
            if names and not claims[own]:
                del claims[own]
            self.changes[unit] = change._replace(claims=claims)

    def drop(self, unit: str) -> Settings | None:
        """Return the settings that the other writers have in a unit that the run lacks, or None if there are none."""
        if all(map(self.policy.replaces, self.earlier.writers.get(unit, {}))):
            self._remove_whole(unit)
            return None
        old = self.accepted(unit)
        new = self._without_replaced(old)
        loaded = self.catalog(unit)
        try:
            (loaded.plain_check or loaded.check)(self.rules(unit).to_settings(new.entries))
        except Refused:  # the others' settings need those of the run's earlier input
            before: Settings | None = self._before.get(unit)
            return before
        return self._keep_rest(unit, old, new)

    def remove(self, unit: str, parts: Sequence[Settings] | None = None) -> Settings | None:
        """Return the unit's settings without the parts, or None if it is to be removed. Raises Refused."""
        if parts is None:
            if SPEC in self.earlier.writers.get(unit, {}) and not self.policy.replaces(SPEC):
                raise Refused(f"{unit}: Cannot remove a unit that a NodeSpec has brought. {HOW_TO_REMOVE_SPECS}")
            self._remove_whole(unit)
            return None
        old = self.accepted(unit)
        names = {name for part in parts for name in self._selected(unit, part, old)}
        return self._keep_rest(unit, old, self._without_named(unit, old, names))

    def restore(self, unit: str, earlier: Settings, claims: Claims, kinds: Sequence[str]) -> tuple[Settings, Claims]:
        """Return a unit's earlier settings and writers, with the present entries of these kinds. Raises Refused."""
        rules = self.rules(unit)
        current = self.accepted(unit)
        of_spec = current.claims.get(SPEC, ())
        old = new = self.shares(unit, earlier, claims)
        for writer, own in current.claims.items():
            if includes(kinds, [writer]):
                listed = {name: current.entries[name] for name in own if name not in of_spec}
                new = new.with_listed(listed, writer, rules) if listed else new
        return earlier if new.entries == old.entries else rules.to_settings(new.entries), new.stored

    def with_claims(self, asked: Asked, unit: str) -> Asked:
        """Return the record with the unit's new writers, to save with its settings. The run's own asks for it again."""
        if unit not in self.changes:
            return asked
        claims = self.changes[unit].claims
        dropped = [
            writer for writer in asked.dropped.get(unit, ()) if writer in claims and writer != self.policy.writer
        ]
        return with_writers(asked, unit, claims, dropped or None)

    def describe_outranking(self, unit: str) -> list[str]:
        """Return a warning for each entry of another writer that keeps one of the run's settings from a GPU."""
        change = self.changes[unit]
        if change.settings is None or not any(name.startswith(f"{GPUS} ") for name in change.inherited):
            return []
        from .gpu_entries import describe_outranking  # loads the code that reads GPUs

        shares = self.shares(unit, change.settings, change.claims)
        given = self.rules(unit).to_settings(shares.without(change.inherited).entries)
        return describe_outranking(given, change.settings, shares, self._host)

    def rules(self, unit: str) -> Shareable:
        """Return how the unit's settings split into entries."""
        return sharing_of(self.catalog(unit))

    def shares(self, unit: str, settings: Settings, claims: Claims) -> Shares:
        """Return the entries of these settings with their writers. Raises Refused."""
        return to_shares(self.rules(unit).to_entries(settings), claims, self._heir)

    def accepted(self, unit: str) -> Shares:
        """Return the unit's entries before the run. What a failed first task has left counts for nothing."""
        claims = self.earlier.writers.get(unit, {})
        if unit in self._before:
            with suppress(Refused):
                if claims or self.earlier.is_enforced(unit):
                    return self.shares(unit, self._before[unit], claims)
        elif unit not in self._applied:  # the state files may be lost, as after an uninstall
            return to_shares(_boot_entries(self.rules(unit), self._host), {}, TASK)
        return to_shares({}, claims, self._heir)

    @property
    def _heir(self) -> Writer:
        """The writer of settings from before the record of writers. No name is that old."""
        return INVENTORY if self.policy.is_named else self.policy.writer

    def _with_settings(self, unit: str, given: Settings, removals: Sequence[Settings]) -> Change:
        """Raises Refused."""
        rules = self.rules(unit)
        try:
            respelled = self._respelled(unit, given)
            listed = rules.to_entries(respelled)
        except Refused:
            raise _InvalidSettings from None
        old = self.accepted(unit)
        others = self._without_replaced(old) if unit in self._before else old
        others = self._without_named(unit, others, self._removed_names(unit, given, removals, others) - listed.keys())
        new = self._without_overruling(unit, respelled, others).with_listed(listed, self.policy.writer, rules)
        inherited = {name: text for name, text in new.entries.items() if name not in listed}
        change = Change(given, new.stored, list(inherited), [name for name in old.entries if name not in new.entries])
        if not inherited:
            return change
        self._admit_merged(unit, given, old, new)
        self.inherited[unit] = rules.to_settings(inherited)
        settings = self._settings(unit, old, in_order(new.entries, old.entries, listed, rules))
        return change._replace(settings=settings)

    def _admit_merged(self, unit: str, given: Settings, old: Shares, new: Shares) -> None:
        """Raise Refused unless the run may add its settings to those of other writers."""
        if len(new.entries) > MAX_ENTRIES and self.policy.writer in TASKS and new.entries.keys() - old.entries.keys():
            raise Refused(
                f"{unit}: The unit would have {len(new.entries)} settings, and the limit is {MAX_ENTRIES}. Remove "
                "unused ones with state: absent."
            )
        loaded = self.catalog(unit)
        if loaded.root_list is not None:  # root's lists judge the inherited settings as those of a replay
            loaded.check(dict(given))

    def _removed_names(self, unit: str, given: Settings, removals: Sequence[Settings], old: Shares) -> frozenset[str]:
        names: list[str] = []
        for part in (*removals, {GPUS: None}) if given.get(GPUS) == [] else removals:
            with suppress(Refused):  # no writer can have set an invalid part
                names += self._selected(unit, part, old)
        return frozenset(names)

    def _selected(self, unit: str, part: Settings, old: Shares) -> frozenset[str]:
        return frozenset(selected_by(self.catalog(unit), self._respelled(unit, part), old.entries))

    def _without_named(self, unit: str, old: Shares, names: Collection[str]) -> Shares:
        """Return the unit without the entries that the run removes explicitly. Raises Refused for a NodeSpec's."""
        of_spec = () if self.policy.replaces(SPEC) else old.claims.get(SPEC, ())
        if protected := [describe_entry(name) for name in sorted(of_spec) if name in names]:
            raise Refused(f"{unit}: Cannot remove {join_first(protected, 5)} of a NodeSpec. {HOW_TO_REMOVE_SPECS}")
        return old.without(names)

    def _without_replaced(self, old: Shares) -> Shares:
        return old.without_writers(list(filter(self.policy.replaces, old.claims)))

    def _respelled(self, unit: str, given: Settings) -> Settings:
        if not given.get(GPUS) or GPUS not in self._before.get(unit, ()):
            return given
        from .gpu_entries import with_known_selectors  # loads the code that reads GPUs

        self.rules(unit).to_entries({GPUS: given[GPUS]})  # raises Refused for a wrong type
        return with_known_selectors(given, self._before[unit], self._host)

    def _without_overruling(self, unit: str, given: Settings, others: Shares) -> Shares:
        """Take out the other writers' values for single GPUs or models that would leave the given one no GPU."""
        if not any(name.startswith(f"{GPUS} ") for name in others.entries):
            return others
        from .gpu_entries import find_overruling

        rules = self.rules(unit)
        overruling = find_overruling(given, rules.to_settings(others.entries), self._host)
        return others.without(rules.to_entries({GPUS: overruling})) if overruling else others

    def _remove_whole(self, unit: str) -> None:
        others = [writer for writer in self.earlier.writers.get(unit, {}) if not self.policy.is_own(writer)]
        claims = self.accepted(unit).claims if others else {}
        self.changes[unit] = Change(None, {}, removed=[name for writer in others for name in claims.get(writer, ())])

    def _keep_rest(self, unit: str, old: Shares, new: Shares) -> Settings | None:
        settings = self._settings(unit, old, new.entries) if new.claims else None
        removed = [name for name in old.entries if name not in new.entries and settings is not None]
        self.changes[unit] = Change(settings, new.stored, list(new.entries), removed)
        if new.entries:
            self.inherited[unit] = self.rules(unit).to_settings(new.entries)
        return settings

    def _settings(self, unit: str, old: Shares, entries: Entries) -> Settings:
        """Return the settings for the entries. Unchanged entries keep the spelling that they had."""
        rules = self.rules(unit)
        before: Settings | None = self._before.get(unit)
        is_unchanged = entries == old.entries and ordered_names(rules, entries) == ordered_names(rules, old.entries)
        return before if before is not None and entries and is_unchanged else rules.to_settings(entries)


class _InvalidSettings(Exception):
    """The run's own settings cannot be split into entries."""


def _boot_entries(rules: Shareable, host: Host) -> Entries:
    """Return the valid entries in the unit's boot files. They may be a task's."""
    entries: Entries = {}
    with suppress(NotKnownYet):  # this account cannot read them
        for part in rules.boot_settings([host.read(path) or "" for path in rules.boot_files]):
            with suppress(Refused):  # a comment, an install line or a local edit
                entries.update(rules.to_entries(part))
    return entries
