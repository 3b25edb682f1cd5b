# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Collect what earlier patches have shown about a pool, also on the hosts outside the run."""

from __future__ import annotations

from fnmatch import fnmatchcase
from typing import NamedTuple

from ....module_utils.system.maintenance.pool_notes import Note
from ....module_utils.system.maintenance.state import REBOOTING
from ...roles.maintenance_settings import PatchOptions, PoolOptions
from ..model.blocker import Blocker, Effect
from ..model.canary_state import CanaryState
from ..pool.canaries import Faults, expected_versions, failed_outside_blocker, failed_versions_blocker, judge_versions
from ..pool.member import Member
from .entry import Entry
from .notes import PoolNotes


class PoolHistory(NamedTuple):
    """A pool before the run. `Pool` explains the fields that it shares."""

    verified_versions: list[str]
    failed_versions: dict[str, Faults]
    expected: str
    failed_outside: list[str]
    ignored: list[str]
    unsaved: list[str]  # the hosts whose record lacks their fault, or the operator's override
    playbook: str

    def applied_to(self, entry: Entry, *, is_dry: bool) -> Member:
        """Return the host with the blocker that is known before its maintenance, in which it reads its own updates."""
        member = entry.member
        canary_state = entry.canary_state
        if member.host in self.ignored and member.blocker and member.effect is Effect.STOP_POOL:
            return member._replace(blocker=member.blocker.with_effect(Effect.FAIL))
        if not canary_state.awaits_patch or canary_state.needs_recovery or member.effect not in (None, Effect.WAIT):
            return member
        if self.failed_outside:
            return member._replace(blocker=failed_outside_blocker(self.failed_outside, self.playbook))
        hides_stop = is_dry or (member.effect is Effect.WAIT and PoolOptions(entry.options).unattended)
        if hides_stop and (refusal := self.expected_refusal(entry)):
            return member._replace(blocker=refusal)
        return member

    def expected_refusal(self, entry: Entry) -> Blocker | None:
        """Return why a host without an operation would be refused its patch, unless newer versions have appeared."""
        expected = entry.canary_state.predicted or self.expected
        if (
            entry.canary_state.awaits_patch
            and expected in self.failed_versions
            and entry.canary_state.versions != expected
        ):
            return failed_versions_blocker(expected, self.failed_versions[expected], self.playbook)
        return None


def read_pool_history(playbook: str, entries: list[Entry], notes: PoolNotes, now: float) -> PoolHistory:
    """Return a pool's history, after adding the operator's overrides to its notes."""
    named = _named_hosts(entries)
    drained_nodes = {node for entry in entries for node in entry.drained_nodes}
    has_waiting_host = any(entry.canary_state.awaits_patch for entry in entries)
    canary_states = {}
    failed_outside = []
    ignored = []
    unsaved = []
    for entry in entries:
        host = entry.member.host
        if host in named or entry.canary_state.is_ignored:
            notes.ignore(host, now)
        note = notes.of(host)
        canary_state = entry.canary_state if entry.member.is_probed else _canary_state_while_down(note, drained_nodes)
        if canary_state.is_ignored or _is_ignored_by_note(entry, note, playbook):
            ignored.append(host)
            if _lacks_saved_override(entry):
                unsaved.append(host)
            continue
        canary_states[host] = canary_state
        if canary_state.has_failed_patch and not entry.member.is_target:
            failed_outside.append(host)
        if has_waiting_host and not canary_state.is_saved:
            unsaved.append(host)
        if has_waiting_host and entry.canary_state.fault:
            notes.note_sickness(host, now)
    verified_versions, failed_versions = judge_versions(canary_states)
    expected = expected_versions(canary_states, {entry.request.name for entry in entries} - {""})
    return PoolHistory(verified_versions, failed_versions, expected, failed_outside, ignored, unsaved, playbook)


def _is_ignored_by_note(entry: Entry, note: Note, playbook: str) -> bool:
    """Return whether a host that answers has a failure which the pool's notes say to ignore."""
    if not (entry.member.is_probed and note.is_ignored):
        return False
    return entry.canary_state.has_failed or (playbook in REBOOTING and _has_failed_otherwise(entry.member))


def _lacks_saved_override(entry: Entry) -> bool:
    """Return whether an ignored host's own record still counts its failure."""
    return entry.member.is_probed and entry.canary_state.has_failed and not entry.canary_state.is_ignored


def _has_failed_otherwise(member: Member) -> bool:
    """Return whether a host that answers would stop its pool even without a patch, as after a failed reboot."""
    return member.is_probed and (member.has_unverified_work or member.effect is Effect.STOP_POOL)


def _named_hosts(entries: list[Entry]) -> set[str]:
    """Return the hosts of ignore_failed. A wildcard covers no healthy host, which has to remain a canary."""
    patterns = {pattern for entry in entries for pattern in PatchOptions(entry.options).ignore_failed}
    failed = [entry.member.host for entry in entries if entry.canary_state.has_failed or not entry.member.is_probed]
    failed += [entry.member.host for entry in entries if _has_failed_otherwise(entry.member)]
    return patterns | {host for host in failed for pattern in patterns if fnmatchcase(host, pattern)}


def _canary_state_while_down(note: Note, drained_nodes: set[str]) -> CanaryState:
    """Return the canary state of a host that does not answer. If it was drained while healthy, it is off on purpose."""
    is_drained = note.is_drained or note.node in drained_nodes
    is_excused = note.is_ignored or (is_drained and not note.is_sick)
    return CanaryState(
        note.versions,
        fault="does not answer" if note.versions else "",
        has_failed_patch=note.is_in_maintenance,
        is_ignored=is_excused and not note.is_in_maintenance,
    )
