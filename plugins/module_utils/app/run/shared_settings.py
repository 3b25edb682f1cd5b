# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Let the host's section and tasks with `exclusive: false` share the units that declare `sharing`.

The other state files hold a unit's merged settings, so the agent keeps them without knowing about sharing. The state
file shared.json only records the owner of each entry. It lists a unit only if the default is wrong: everything
belongs to the section on a host that has had one, and to an exclusive task on any other.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.outcome import Outcome
from ...engine.plan import Shareable
from ...engine.state_files import StateFiles
from ...engine.state_format import STATE, StateFile
from ...engine.unit_names import ORDER
from ...errors import NotKnownYet, Refused, StepFailed
from ...system.kernel.parameters import shortened
from .accepted_input import is_refused
from .order import Catalog

PATH = f"{STATE}/shared.json"
Settings = Mapping[str, Any]

Entries = dict[str, str]

MAX_SHARED = 2048  # entries of one unit

FILE: StateFile[dict[str, Any]] = StateFile(
    PATH,
    shape={"units": {str: {"section": {str: str}, "shared": {str: str}}}},
    decode=lambda fields: dict(fields["units"]),
    encode=lambda owners: {"units": owners},
    if_lost="the next run of bcd_converge then drops the settings of tasks with exclusive: false",
)


class Inherited(NamedTuple):
    """The settings that a run merges in without naming them."""

    settings: dict[str, Any]
    is_accepted: bool  # false if the section has hidden one of them until now


class _Change(NamedTuple):
    """A unit's wire settings and entries before and after a run."""

    mode: str
    before: Settings | None
    after: Settings | None
    old: Managed
    new: Managed
    warnings: list[str]


class Sharing:
    """One run's changes to the shareable units. Create and use it while the host's lock is held."""

    def __init__(self, catalog: Catalog, host: Host, records: StateFiles) -> None:
        self._catalog = catalog
        self._host = host
        self._records = records
        self._changes: dict[str, _Change] = {}
        self.inherited: dict[str, Inherited] = {}  # by unit

    def for_task(self, unit: str, settings: Settings | None, mode: str) -> Settings | None:
        """Return the unit's settings after a module task, None to remove the unit.

        `mode` is "replace", "signed", or for a non-exclusive task "add" or "remove".
        """
        rules = self._rules(unit)
        is_partial = mode in ("add", "remove")
        if rules is None and mode == "remove":
            raise Refused(f"{unit}: Cannot remove a part of this unit's settings. Remove the whole unit.")
        if rules is None or (not is_partial and unit not in self._owners() and settings == self._current(unit)):
            return settings
        return self._change(unit, rules, settings, mode)

    def for_section(self, named: Mapping[str, Any], signed: bool) -> dict[str, Any]:
        """Return the section's units with the shared settings merged in."""
        units = dict(named)
        owners = self._owners()
        has_section = self._has_section()
        for unit in ORDER:
            if unit not in owners and (has_section or not (unit in named or self._current(unit))):
                continue
            if isinstance(named.get(unit, {}), Mapping) and (rules := self._rules(unit)):
                settings = self._change(unit, rules, named.get(unit), "signed" if signed else "section")
                if settings is not None:
                    units[unit] = settings
        return units

    def finish(self, outcomes: Mapping[str, Outcome]) -> list[str]:
        """Record the owners of the settings that were accepted, and return the warnings about them."""
        if not self._changes:
            return []
        warnings = []
        owners = self._owners()
        updated = dict(owners)
        for unit, change in self._changes.items():
            managed = change.old
            if unit in outcomes and self._accept_or_revert(unit, change, outcomes[unit]):
                managed = change.new
                warnings += change.warnings
            updated[unit] = {"section": managed.section, "shared": managed.shared}
            if updated[unit] == self._default_owners(managed.entries):
                del updated[unit]
        if str(updated) != str(owners) and not self._host.predicted:  # as text, because the order counts
            FILE.save(self._host, updated)
        return warnings

    def _accept_or_revert(self, unit: str, change: _Change, outcome: Outcome) -> bool:
        """Return whether the change stays. An addition that has failed is taken out of the accepted input."""
        if is_refused(outcome):
            return False
        if self._host.predicted:
            return True
        if outcome.failure is not None and change.mode == "add":
            # A value that the kernel rejects must not fail the other roles' tasks, which may run first.
            self._records.save_requested_unit(unit, change.before)
            return False
        return self._current(unit) == change.after

    def warned_units(self) -> list[str]:
        """Return the units whose change has a warning."""
        return [unit for unit, change in self._changes.items() if change.warnings]

    def _rules(self, unit: str) -> Shareable | None:
        try:
            return self._catalog(unit).sharing
        except Refused:  # an unknown unit, which the pass reports
            return None

    def _change(self, unit: str, rules: Shareable, settings: Settings | None, mode: str) -> Settings | None:
        """Note the change for `finish`, and return the unit's settings after it."""
        before = self._current(unit)
        old = self._with_owners(unit, self._current_entries(unit, rules, before, mode))
        given: Entries = {}
        if mode == "remove":
            new, warnings = remove(unit, rules, old, settings or {})
        elif mode == "replace" and settings is None:  # the task removes the whole unit
            new, warnings = Managed({}, {}, {}), []
        else:
            try:
                given = self._checked_entries(unit, rules, settings or {}, mode)
            except Refused:  # the unit refuses them itself, and nothing changes
                self._changes[unit] = _Change(mode, before, before, old, old, [])
                return settings
            new, warnings = _set_entries(unit, rules, old, given, mode)
        after = settings
        if mode in ("add", "remove") or (mode == "section" and new.entries != new.section):
            after = _merged_settings(rules, before, old.entries, new.entries)
        if inherited := {name: value for name, value in new.entries.items() if given.get(name) != value}:
            self.inherited[unit] = Inherited(rules.to_settings(inherited), inherited.items() <= old.entries.items())
        self._changes[unit] = _Change(mode, before, after, old, new, warnings)
        return after

    def _current_entries(self, unit: str, rules: Shareable, accepted: Settings | None, mode: str) -> Entries:
        if mode in ("add", "remove") and accepted is None and unit not in self._records.applied():
            with suppress(NotKnownYet):  # the state files are lost, or this account cannot read them
                if entries := _boot_entries(rules, self._host):
                    return entries
        try:
            return rules.to_entries(accepted or {})
        except Refused:
            return {}

    def _with_owners(self, unit: str, entries: Entries) -> Managed:
        # An older program on the host changes the settings without updating the owners.
        owners = self._owners().get(unit) or self._default_owners(entries)
        shared = {name: value for name, value in owners["shared"].items() if name in entries}
        return Managed(entries, _agreeing(owners["section"], entries), shared)

    def _checked_entries(self, unit: str, rules: Shareable, settings: Settings, mode: str) -> Entries:
        """Return the entries that a run names. Raises Refused."""
        given = rules.to_entries(settings)
        # Root's lists bind all that a run names, even an entry that the section hides for now.
        if mode == "add" or (given and mode == "section"):
            self._catalog(unit).check(dict(settings))
        return given

    def _accepted_input(self) -> dict[str, Any]:
        try:
            return self._records.accepted_input()
        except StepFailed:  # a damaged file, which the pass reports
            return {}

    def _current(self, unit: str) -> Settings | None:
        """Return the unit's last accepted settings."""
        asked = self._accepted_input()
        settings: Settings | None = (asked["units"] if "units" in asked else self._records.applied()).get(unit)
        return settings

    def _has_section(self) -> bool:
        return "host" in self._accepted_input()

    def _default_owners(self, entries: Mapping[str, str]) -> dict[str, Any]:
        return {"section": entries if self._has_section() else {}, "shared": {}}

    def _owners(self) -> dict[str, Any]:
        try:
            return FILE.read(self._host) or {}
        except NotKnownYet:  # check mode without root
            return {}


class Managed(NamedTuple):
    """All entries of a unit, and those that the section and non-exclusive tasks asked for.

    An entry that is in neither `section` nor `shared` comes from an exclusive task.
    """

    entries: Entries
    section: Entries
    shared: Entries


def _merged_settings(rules: Shareable, before: Settings | None, old: Entries, new: Entries) -> Settings | None:
    """Return the settings for the new entries. Unchanged entries keep the spelling that they had `before`."""
    if before and new == old and _ordered_names(rules, new) == _ordered_names(rules, old):
        return before
    return rules.to_settings(new) or None


def _ordered_names(rules: Shareable, entries: Entries) -> list[str]:
    return [name for name in entries if name.startswith(rules.ordered)]


def _rearranged(entries: Entries, order: list[str]) -> Entries:
    """Return the entries with those of `order` in that order. The others keep their places."""
    following = iter(order)
    names = list(entries)
    for position, name in enumerate(entries):
        if name in order:
            names[position] = next(following)
    return {name: entries[name] for name in names}


def _boot_entries(rules: Shareable, host: Host) -> Entries:
    """Return the valid entries in the unit's boot files."""
    entries: Entries = {}
    for part in rules.boot_settings([host.read(path) or "" for path in rules.boot_files]):
        with suppress(Refused):  # a comment, an install line or a local edit
            entries.update(rules.to_entries(part))
    return entries


# -- changes: each returns the new state and its warnings


def _set_entries(unit: str, rules: Shareable, old: Managed, given: Entries, mode: str) -> tuple[Managed, list[str]]:
    if mode == "replace":
        return replace(unit, old, given)
    if mode == "section":
        return replace_section(unit, old, given)
    if mode == "signed":
        return replace_signed(unit, old, given)
    new, warnings = add(unit, old, given)
    order = [name for name in _ordered_names(rules, given) if name not in new.section]
    return new._replace(entries=_rearranged(new.entries, order), shared=_rearranged(new.shared, order)), warnings


def add(unit: str, old: Managed, given: Entries) -> tuple[Managed, list[str]]:
    """Add the entries of a non-exclusive task. The section wins a conflict; over other tasks, this one wins."""
    shared = {**old.shared, **given}
    if len(shared) > MAX_SHARED:
        raise Refused(
            f"{unit}: Tasks with exclusive: false would manage {len(shared)} settings, and the limit is {MAX_SHARED}. "
            "Remove unused ones with state: absent."
        )
    return Managed({**old.entries, **given, **old.section}, old.section, shared), _conflicts(unit, old.section, given)


def remove(unit: str, rules: Shareable, old: Managed, given: Mapping[str, Any]) -> tuple[Managed, list[str]]:
    """Remove the entries that a non-exclusive task names, except those that the section sets."""
    named = rules.selected(given, old.entries)
    entries = {name: value for name, value in old.entries.items() if name not in named or name in old.section}
    withdrawn = rules.selected(given, old.shared)
    shared = {name: value for name, value in old.shared.items() if name not in withdrawn}
    warnings = []
    if all(value in ([], {}) for value in given.values()):
        warnings.append(
            f"{unit}: Nothing is removed, because the task names no setting. Name those to remove, or set "
            "exclusive: true to remove the whole unit."
        )
    if kept := named & old.section.keys():
        warnings.append(f"{unit}: Not removing {_join_names(kept)}, which the host's section (role bcd_converge) sets.")
    return Managed(entries, old.section, shared), warnings


def replace(unit: str, old: Managed, given: Entries) -> tuple[Managed, list[str]]:
    """Replace all entries with those of an exclusive task."""
    warnings = []
    if dropped := old.entries.keys() - given.keys():
        warnings.append(
            f"{unit}: This task replaces all settings of the unit and drops {_join_names(dropped)}. "
            "Set exclusive: false to keep what other tasks and roles manage."
        )
    return Managed(given, _agreeing(old.section, given), _agreeing(old.shared, given)), warnings


def replace_section(unit: str, old: Managed, given: Entries) -> tuple[Managed, list[str]]:
    """Replace the entries of the section and of exclusive tasks, and keep the shared ones."""
    entries = {**given, **{name: value for name, value in old.shared.items() if name not in given}}
    warnings = _conflicts(unit, given, old.shared)
    dropped = old.entries.keys() - entries.keys() - old.section.keys()
    if dropped:
        warnings.append(
            f"{unit}: The host's section drops {_join_names(dropped)}, which a module task set. "
            "Set exclusive: false on that task, or add its settings to the section."
        )
    return Managed(entries, given, old.shared), warnings


def replace_signed(unit: str, old: Managed, given: Entries) -> tuple[Managed, list[str]]:
    """Replace all entries with those of a signed spec, which nothing unsigned may extend."""
    warnings = []
    if dropped := (old.entries.keys() - old.section.keys() | old.shared.keys()) - given.keys():
        warnings.append(
            f"{unit}: The signed spec drops {_join_names(dropped)}, which a module task set. Sign a spec that has them."
        )
    return Managed(given, given, {}), warnings


def _conflicts(unit: str, section: Entries, shared: Entries) -> list[str]:
    return [
        f"{unit}: {name} is {shortened(section[name])!r} in the host's section (role bcd_converge) and "
        f"{shortened(value)!r} in a task with exclusive: false. The section wins: make the two agree, or remove the "
        "task's setting with state: absent."
        for name, value in shared.items()
        if section.get(name, value) != value
    ]


def _agreeing(entries: Entries, other: Entries) -> Entries:
    return {name: value for name, value in entries.items() if other.get(name) == value}


def _join_names(names: Iterable[str]) -> str:
    return ", ".join(sorted(names))
