# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read and sign the event journal, and keep it and the part that a result carries within their limits."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import accumulate
from typing import Any

from ...engine.codes import CONDITION_CHANGED
from ...engine.host import Host, fix_hint
from ...engine.state_format import STATE, Fields, StateFile
from ...errors import BcdError, NotKnownYet, Refused
from ...holds.events import ATTESTED, EVENT_FILES, PURPOSE, event_path, read_events
from ...holds.state import Event
from ...nvidia.claims import RECORDS
from ...trust.signature import Signer
from ...trust.signing_key import read_signing_key
from ..result import with_warnings

RETAINED_EVENTS = 10_000  # of the holds
RETAINED_CONDITION_EVENTS = 500  # less than a page, so that they never keep the others from being delivered
PAGE_EVENTS = 1000
PAGE_CHARACTERS = 1 << 20  # of the bodies
DROPPED = f"{STATE}/events-dropped.json"
OVERFLOW = "A host has dropped undelivered events. Set bcd_devices_events_url, or acknowledge the events."

FILE: StateFile[Fields] = StateFile(
    DROPPED,
    shape={"count": (int, bool), "last": str},
    decode=dict,
    encode=dict,
    if_lost="the count of dropped events then restarts at 0",
)


class Signing:
    """Signs the journal's events with the node's key. Does nothing if no key is given."""

    def __init__(self, key_path: str | None, host: Host) -> None:
        self._host = host
        self._path = key_path
        self._signer: Any = None
        self._pem = ""
        self.done = False
        self.error = ""

    def prepare(self, settings: Mapping[str, Any]) -> None:
        """Read the key, and load it if the pass may have to sign. Raises Refused."""
        if self._path is None:
            return

        if "assignments" in settings and not settings.get("node_id"):
            raise Refused("signing_key requires node_id, because a signed event names its node. Set node_id.")
        try:
            self._pem = read_signing_key(self._host, self._path)
            due = self._is_due(settings)
        except NotKnownYet:  # only root can read it
            return
        if due:
            self._load()

    def _is_due(self, settings: Mapping[str, Any]) -> bool:
        """Return whether an event is unsigned, or a hold comes or goes. Otherwise cryptography is not needed."""
        wanted = {
            f"{each['allocation_id']}.json" for each in settings.get("assignments", ()) if "allocation_id" in each
        }
        held = {name for name in self._host.names(RECORDS) if name.endswith(".json")}
        moves = "assignments" in settings and wanted != held
        return moves or any(map(_is_unsigned, waiting_events(self._host)))

    def _load(self) -> Any:
        if self._signer is None:
            self._signer = Signer(self._path or "", self._pem)
        return self._signer

    def sign(self) -> None:
        """Sign the unsigned events and store the signatures, so that a resent event has the same bytes."""
        if self._path is None:
            return
        try:
            for event in filter(_is_unsigned, waiting_events(self._host)):
                key = self._load()
                signed = event._replace(signature=key.sign(PURPOSE, event.body), key_id=key.key_id)
                self._host.write(event_path(event.id), EVENT_FILES.render(signed), EVENT_FILES.mode)
                self.done = True
        except BcdError as error:
            self.error = error.message
        except OSError as error:
            self.error = f"Cannot save an event's signature: {error.strerror}{fix_hint(error)}."

    def allowed(self, found: tuple[Event, ...]) -> tuple[Event, ...]:
        """Return the events that may leave the host: with a key, none that is still unsigned."""
        return found if self._path is None else tuple(event for event in found if not _is_unsigned(event))


def trim(host: Host, waiting: Sequence[Event]) -> tuple[tuple[Event, ...], str]:
    """Drop the holds' oldest events beyond the retention. Return the remaining events, and a note if there is news."""
    excess = [event.id for event in of_holds(waiting)[:-RETAINED_EVENTS]]
    note = _drop(host, excess, str(RETAINED_EVENTS))
    return waiting_events(host) if excess else tuple(waiting), note


def trim_conditions(host: Host, waiting: Sequence[Event]) -> str:
    """Drop the oldest changes of conditions beyond their retention, but not the latest of any. Return a note or ""."""
    changes = [event for event in waiting if event.type == CONDITION_CHANGED]
    latest = {event.allocation: event.id for event in changes}
    superseded = [event.id for event in changes if event.id != latest[event.allocation]]
    excess = superseded[: max(0, len(changes) - RETAINED_CONDITION_EVENTS)]
    return _drop(host, excess, f"{RETAINED_CONDITION_EVENTS} changes of conditions")


def of_holds(events: Iterable[Event]) -> list[Event]:
    """Return the binds, releases and failures."""
    return [event for event in events if event.type != CONDITION_CHANGED]


def _drop(host: Host, excess: Sequence[str], limit: str) -> str:
    """Remove the events with these ids, and return a note or "".

    The count is written first, so that a killed pass loses no event silently. A failure only postpones the trimming.
    """
    if not excess:
        return ""
    try:
        record = _read_dropped(host)
        counted = excess.index(record["last"]) + 1 if record["last"] in excess else 0  # by a pass that was killed
        record = {"count": record["count"] + len(excess) - counted, "last": excess[-1]}
        host.write(FILE.path, FILE.render(record), FILE.mode)
        for event_id in excess:
            host.remove(event_path(event_id))
    except (BcdError, OSError) as error:
        return f"Cannot trim the event journal, which keeps {limit}: {error}"
    return (
        f"Dropped the oldest undelivered events ({len(excess)}, from {excess[0]} to {excess[-1]}): "
        f"the journal keeps {limit}."
    )


def count_dropped(host: Host) -> int:
    """Return how many undelivered events this host has ever dropped; 0 if this account cannot tell."""
    with suppress(BcdError, NotKnownYet):
        return int(_read_dropped(host)["count"])
    return 0


def _read_dropped(host: Host) -> dict[str, Any]:
    return FILE.read(host) or {"count": 0, "last": ""}


def first_page(result: Mapping[str, Any]) -> dict[str, Any]:
    """Cut a result's events to the oldest ones that fit, and report the backlog. Delivery keeps their order."""
    events = result["events"]
    sizes = accumulate(len(event["body"]) for event in events[:PAGE_EVENTS])
    page = events[: max(1, sum(size <= PAGE_CHARACTERS for size in sizes))]
    if len(page) == len(events):
        return dict(result)
    dropped = result.get("journal", {}).get("dropped", 0)
    note = (
        f"{len(events)} events are waiting, and this result has the oldest {len(page)}. The journal has dropped "
        f"{dropped} so far. Set bcd_devices_events_url, or pass their ids in acknowledge."
    )
    journal = {"waiting": len(events), "dropped": dropped}
    paged = {**result, "events": page, "journal": journal, "notes": [*result["notes"], note]}
    return with_warnings(paged, [*result.get("warnings", ()), OVERFLOW]) if dropped else paged


def waiting_events(host: Host) -> tuple[Event, ...]:
    """Return the readable events that wait to be acknowledged."""
    return only_waiting(read_events(host))


def only_waiting(events: Iterable[Event]) -> tuple[Event, ...]:
    """Return those of the events that are readable and not acknowledged."""
    return tuple(event for event in events if not event.error and not event.acknowledged)


def visible_events(host: Host) -> tuple[Event, ...]:
    """Return the waiting events, or none if this account cannot read them."""
    try:
        return waiting_events(host)
    except (BcdError, NotKnownYet):  # the probe reports the error
        return ()


def _is_unsigned(event: Event) -> bool:
    return event.type in ATTESTED and not event.signature
