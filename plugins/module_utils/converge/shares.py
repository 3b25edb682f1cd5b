# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A unit's entries (see units/sharing.py) with their writers. Everything here is pure."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import NamedTuple

from ..engine.plan import Shareable
from ..engine.writer_kinds import SPEC, Claims, Writer, by_rank

Entries = dict[str, str]


class Shares(NamedTuple):
    """The text of each entry, and the names of each writer's. A writer that has listed only the bare unit has none."""

    entries: Entries
    claims: Mapping[Writer, list[str]]

    @property
    def stored(self) -> Claims:
        """The claims as asked.json has them."""
        return self.claims if len(self.claims) > 1 else {writer: [] for writer in self.claims}

    def writer_of(self, name: str) -> Writer:
        """Return who has set an entry."""
        return next(writer for writer in by_rank(self.claims) if name in self.claims[writer])

    def without(self, names: Collection[str]) -> Shares:
        """Return the unit without these entries, and without the writers that had no others."""
        claims = {writer: [name for name in own if name not in names] for writer, own in self.claims.items()}
        return Shares(
            {name: text for name, text in self.entries.items() if name not in names},
            {writer: own for writer, own in claims.items() if own or not self.claims[writer]},
        )

    def without_writers(self, writers: Collection[Writer]) -> Shares:
        """Return the unit with only the other writers and their entries."""
        claims = {writer: own for writer, own in self.claims.items() if writer not in writers}
        claimed = {name for own in claims.values() for name in own}
        return Shares({name: text for name, text in self.entries.items() if name in claimed}, claims)

    def with_listed(self, listed: Entries, writer: Writer, rules: Shareable) -> Shares:
        """Return the unit after a writer has listed entries, which become its own. A spec still protects its share."""
        excluded = rules.excluded(listed, self.entries) - listed.keys()
        claims = dict(self.without({*listed, *excluded}).claims)
        if not listed:  # the bare unit has one writer too
            claims = {other: own for other, own in claims.items() if own}
        claims[writer] = sorted({*claims.get(writer, ()), *listed})
        if SPEC in self.claims and writer != SPEC:
            claims[SPEC] = self.claims[SPEC]
        return Shares({**self.without(excluded).entries, **listed}, claims)

    def with_part_of(self, other: Shares, names: Collection[str]) -> Shares:
        """Return the unit with these entries as `other` has them, or lacks them."""
        claims = dict(self.without(names).claims)
        for writer, own in other.claims.items():
            if taken := set(own).intersection(names):
                claims[writer] = sorted({*claims.get(writer, ()), *taken})
        entries = {**self.entries, **{name: other.entries[name] for name in names if name in other.entries}}
        return Shares({name: it for name, it in entries.items() if name in other.entries or name not in names}, claims)


def to_shares(entries: Entries, stored: Claims, default: Writer) -> Shares:
    """Return the entries with the writers in asked.json. If it has none, they are those of `default`."""
    claims = {writer: [name for name in stored[writer] if name in entries] for writer in by_rank(stored)}
    if entries and not claims:
        claims = {default: []}
    claimed = {name for own in claims.values() for name in own}
    if unclaimed := [name for name in entries if name not in claimed]:
        claims[next(iter(claims))] += unclaimed
    return Shares(entries, claims)


def in_order(entries: Entries, old: Entries, listed: Entries, rules: Shareable) -> Entries:
    """Return the entries in their earlier places, except that the listed ones keep their order among themselves."""
    earlier = [name for name in old if name in entries]
    added = [name for name in entries if name not in old]
    names = [*added, *earlier] if rules.first_wins else [*earlier, *added]
    order = ordered_names(rules, listed)
    following = iter(order)
    return {name: entries[name] for name in (next(following) if name in order else name for name in names)}


def ordered_names(rules: Shareable, entries: Entries) -> list[str]:
    """Return the names of the entries whose order matters."""
    return [name for name in entries if name.startswith(rules.ordered)]
