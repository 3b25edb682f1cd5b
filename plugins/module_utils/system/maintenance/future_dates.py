# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Forget the dates that a controller has stored while its clock was ahead. They would postpone work until then."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .patch_record import PatchRecord
    from .patch_watch import PatchWatch
    from .pool_notes import Note

CLOCK_SKEW = 3600  # seconds by which the clocks of controllers and hosts may differ


def record_as_of(record: PatchRecord, now: float) -> PatchRecord:
    """Return the record with each future date unknown."""
    return record._replace(
        last=_forget(record.last, now, "installed_at", "verified_at"),
        complete_as_of=_forget(record.complete_as_of, now, "any_patch", "system_update"),
        requests=_forget(record.requests, now, "finished_at"),
    )


def note_as_of(note: Note, now: float) -> Note:
    """Return the note with each future date unknown. `noted_at` stays, because it only orders the copies."""
    dates = [name for name in note._fields if name.endswith(("_since", "_at")) and name != "noted_at"]
    known: Note = _forget(note, now, *dates)
    return known


def watch_as_of(watch: PatchWatch | None, now: float) -> PatchWatch | None:
    """Return the watch, or None if it has a future date. The run then begins a new one."""
    if watch and _is_future(max(watch.since, watch.cutoff), now):
        return None
    return watch


def _forget(record: Any, now: float, *dates: str) -> Any:
    return record._replace(**{name: 0 for name in dates if _is_future(getattr(record, name), now)})


def _is_future(date: int, now: float) -> bool:
    return date > now + CLOCK_SKEW
