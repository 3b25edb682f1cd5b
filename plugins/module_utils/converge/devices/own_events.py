# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read only the events of the current holds and assignments, by their ids, so that unread events cost nothing."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from ...engine.host import Host
from ...engine.plan import Hook, Plan
from ...engine.state_format import STATE, StateFile
from ...errors import BcdError
from ...holds.assignment import ALLOCATION, Section
from ...holds.events import EVENTS, failed_event_id, hold_event_ids, read_events
from ...holds.state import Event, Held, Release, State
from ..node_spec.journal import only_waiting, trim, visible_events

TRIM_EVERY = 1000  # events, because trimming reads the whole journal

FILE: StateFile[int] = StateFile(
    f"{STATE}/events-counted.json",
    shape={"count": int},
    decode=lambda fields: fields["count"],
    encode=lambda count: {"count": count},
    if_lost="new events may then be returned before older ones",
)


class OwnEvents(Hook):
    """Adds to each probe the events that its plan may journal, and counts those that it does."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._ids: set[str] = set()
        self._is_trim_due = False

    def before_probe(self, settings: Any) -> Any:
        return settings._replace(reads_journal=False)

    def after_probe(self, settings: Any, observed: Any) -> Any:
        if not observed.root:
            return observed
        self._add_ids(settings, observed)
        return observed._replace(events=read_events(self._host, self._ids), counted=self._read_count())

    def _read_count(self) -> int:
        """Return the count, or 0 for a damaged one, which must not block a release. The doctor reports it."""
        with suppress(BcdError):
            return FILE.read(self._host) or 0
        return 0

    def _add_ids(self, section: Section, observed: State) -> None:
        holds: list[Held | Release] = [*observed.held.values(), *observed.releases]
        for hold in holds:
            if ALLOCATION.fullmatch(hold.allocation):
                self._ids.update(hold_event_ids(hold.allocation, hold.generation or section.generation, hold.since))
                self._ids.update(hold_event_ids(hold.allocation, hold.generation, hold.since))
        for allocation in (*(entry.allocation for entry in section.assignments), *section.rejected):
            self._ids.add(failed_event_id(allocation, section.generation))
            if allocation in observed.held and not observed.held[allocation].error:
                continue
            time = observed.time  # up to the one that `Journal.free_time` picks
            while read_events(self._host, ids := hold_event_ids(allocation, section.generation, time)):
                self._ids.update(ids)
                time += 1

    def after_plan(self, settings: Any, observed: Any, plan: Plan) -> None:
        added = sum(step.kind == "write" and step.path.startswith(f"{EVENTS}/") for step in plan.steps)
        if not added or self._host.predicted:
            return
        self._is_trim_due |= observed.counted % TRIM_EVERY + added >= TRIM_EVERY
        with suppress(BcdError):  # the events' own steps report a full disk
            FILE.save(self._host, observed.counted + added)

    def finish(self) -> tuple[Event, ...]:
        """Limit the journal if that is due, and return the waiting events among those of this pass."""
        if self._is_trim_due:
            trim(self._host, visible_events(self._host))
        return only_waiting(read_events(self._host, self._ids))
