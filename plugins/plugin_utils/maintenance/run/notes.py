# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A pool's notes during a run, and the choice of its replicas: the hosts that keep a copy for later runs."""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from ....module_utils.system.maintenance.future_dates import note_as_of
from ....module_utils.system.maintenance.pool_notes import SKIP_DATES, Note, merge_notes
from ...roles.maintenance_settings import DrainOptions, PatchOptions, PoolOptions
from ..model.blocker import (
    BUDGET_USED_UP,
    DRAIN_ENDED,
    DRAIN_FAILED,
    GPU_IN_USE,
    JOBS_RUNNING,
    PACKAGES_UNAVAILABLE,
    WINDOW_CLOSED,
    Blocker,
)
from ..model.outcome import Outcome
from ..pool.admission import QUEUED
from ..pool.member import Member
from .entry import Entry

REPLICAS = 3
NOT_EMPTIED = (DRAIN_ENDED, DRAIN_FAILED, GPU_IN_USE)


@dataclass
class PoolNotes:
    """A pool's notes during one run. Without `replicas`, they are not saved."""

    hosts: dict[str, Note] = field(default_factory=dict)
    replicas: list[str] = field(default_factory=list)
    is_saved: bool = True  # every replica has `hosts`
    failed_replicas: list[str] = field(default_factory=list)

    def of(self, host: str) -> Note:
        return self.hosts.get(host, Note())

    def begin_maintenance(self, hosts: Iterable[str], now: float) -> None:
        """Note that the run may take these hosts down. If it is killed, the next run clears those that answer."""
        for host in hosts:
            self._update(host, now, is_in_maintenance=True)

    def end_maintenance(self, entry: Entry, outcome: Outcome, blocker: Blocker | None, now: float) -> None:
        """Note how a host's maintenance has ended. `blocker` has kept the host from its work."""
        host = entry.member.host
        has_failed = outcome.has_failed and outcome.is_unavailable
        is_unverified = entry.member.has_unverified_work and outcome.blocker is not None
        if outcome.verified_versions or (
            has_failed and not entry.member.has_unverified_work
        ):  # no override covers new work
            self._update(host, now, is_ignored=False)
        self._update(host, now, is_in_maintenance=(has_failed or is_unverified) and not self.of(host).is_ignored)
        if outcome.is_patched and entry.patch_age:
            self._update(host, now, unpatched_since=int(now))
        if outcome.verified_versions:
            self._update(host, now, versions=outcome.proven_versions, node=entry.node, is_sick=False)
        if blocker and blocker.code in NOT_EMPTIED:
            self._update(host, now, drain_ended_at=int(now))

    def note_wait(self, entry: Entry, code: str, now: float) -> None:
        """Date the wait with which one of the run's hosts ends, whose code is "" if it has none."""
        host = entry.member.host
        note = self.of(host)
        if code == JOBS_RUNNING and note.idle_since:  # its maintenance has found a declared job
            self._update(host, now, idle_since=0)
        if entry.member.is_sick and code in (BUDGET_USED_UP, QUEUED.code):
            self._update(host, now, claimed_at=int(now))
        is_mirror_untried = code == WINDOW_CLOSED and not entry.canary_state.predicted
        if entry.request.has_patch and not is_mirror_untried:
            self._date(host, "outage_since", now, applies=code == PACKAGES_UNAVAILABLE)

    def note_skip(self, entry: Entry, playbook: str, now: float, *, is_skipped: bool) -> None:
        """Date the first of a timer's skips in a row. Only the same playbook ends them, also by hand."""
        if playbook not in SKIP_DATES or entry.patch_age:
            return
        if PoolOptions(entry.options).unattended or not is_skipped:
            self._date(entry.member.host, SKIP_DATES[playbook], now, applies=is_skipped)

    def _date(self, host: str, name: str, now: float, *, applies: bool) -> None:
        """Set a date when its condition begins, and clear it when that ends."""
        if applies != bool(getattr(self.of(host), name)):
            self._update(host, now, **{name: int(now) if applies else 0})

    def ignore(self, host: str, now: float) -> None:
        """Note that bcd's work is not the reason why a host is sick or down, or will be."""
        self._set(host, now, is_in_maintenance=False, is_ignored=True)

    def note_sickness(self, host: str, now: float) -> None:
        """Note that a canary has failed, so that switching it off does not let its versions through."""
        self._set(host, now, is_sick=True)

    def observe(self, entry: Entry, now: float) -> None:
        """Note what a host's first probe has shown."""
        member = entry.member
        note = note_as_of(self.of(member.host), now)
        if note != self.of(member.host):
            self.hosts[member.host] = note
            self._update(member.host, now)
        if member.is_probed:
            is_ignored = note.is_ignored and not note.is_in_maintenance  # a killed run may have begun new work
            is_in_maintenance = member.has_unverified_work and not is_ignored
            self._set(member.host, now, is_in_maintenance=is_in_maintenance, is_ignored=is_ignored)
            self._set(member.host, now, is_drained=entry.is_drained_by_others)
        if member.is_probed and note.versions:
            self._set(member.host, now, node=entry.node)
        if entry.is_in_window or not entry.is_idle:
            self._date(member.host, "idle_since", now, applies=entry.is_idle)
        since = entry.patch_age.unpatched_since(note.unpatched_since) if entry.patch_age else 0
        if since > note.unpatched_since:
            self._update(member.host, now, unpatched_since=since)

    def note_roles(self, members: list[Member], now: float) -> None:
        """Note which hosts are control nodes, if the pool has or had any."""
        has_control_node = any(member.is_control for member in members)
        for member in members:
            if member.role and (has_control_node or self.of(member.host).role):
                self._set(member.host, now, role=member.role)

    def _set(self, host: str, now: float, **fields: Any) -> None:
        """Update a note only if that changes it, so that a run without news writes nothing."""
        if self.of(host)._replace(**fields) != self.of(host):
            self._update(host, now, **fields)

    def _update(self, host: str, now: float, **fields: Any) -> None:
        note = self.of(host)
        self.hosts[host] = note._replace(noted_at=max(int(now), note.noted_at + 1), **fields)
        self.is_saved = False


def read_notes(entries: list[Entry], now: float) -> PoolNotes:
    """Return the notes of a pool. Once it has any, attended runs keep them too."""
    notes = PoolNotes(merge_notes(entry.pool_notes for entry in entries))
    is_limited = not all(entry.member.is_target for entry in entries)
    patches_rack = is_limited and any(entry.canary_state.awaits_patch for entry in entries)
    if not (notes.hosts or patches_rack or any(map(_needs_notes, entries))):
        return notes
    replicas = _choose_replicas(entries, notes.hosts)
    notes.is_saved = all(entry.pool_notes == notes.hosts for entry in replicas)
    if not any(entry.other_run for entry in entries):
        notes.replicas = [entry.member.host for entry in replicas]
    for entry in entries:
        notes.observe(entry, now)
    notes.note_roles([entry.member for entry in entries], now)
    return notes


def _needs_notes(entry: Entry) -> bool:
    pool = PoolOptions(entry.options)
    if pool.unattended or pool.skip_unreachable or entry.member.is_control:
        return True
    return bool(DrainOptions(entry.options).max_drain_days or PatchOptions(entry.options).ignore_failed)


def _choose_replicas(entries: list[Entry], newest: Mapping[str, Note]) -> list[Entry]:
    """Keep the replicas that answer. The hash spreads new ones, because hosts with adjacent names fail together."""

    def drawbacks(entry: Entry) -> tuple[bool, bool, bool, int]:
        member = entry.member
        is_stale = entry.pool_notes != newest
        return is_stale, not member.is_target, bool(member.unavailable), zlib.crc32(member.host.encode())

    return sorted((entry for entry in entries if entry.member.is_probed), key=drawbacks)[:REPLICAS]
