# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The event journal: binds, releases, failures and changes of conditions, kept until they are acknowledged.

Each event is one file, so the cost of a pass is linear in the number of allocations. An event is journaled before
the state file marks its bind or release as finished, so a killed pass loses none. Its id identifies that bind,
release or failure, and it is never rewritten with a different body.

After the pass, the caller signs the unsigned events and stores each signature with its event, so an event that is
sent twice has the same bytes. `converge.node_spec.journal` then applies the retention and returns one page of events.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from hashlib import sha256
from typing import Any, NamedTuple

from ..engine.codes import CONDITION_CHANGED
from ..engine.host import Host
from ..engine.plan import History, Plan, PlanBuilder
from ..engine.state_format import STATE, Fields, StateFile
from ..engine.step import fail, remove
from ..errors import StepFailed, Unreadable
from ..formats.canonical_json import canonical
from .assignment import ALLOCATION, Section
from .cdi_spec import cdi_name, spec_path
from .env_privacy import env_path
from .state import BINDING, Event, Held, Release

BOUND = "AllocationBound"
RELEASED = "AllocationReleased"
FAILED = "AllocationFailed"
ATTESTED = (BOUND, RELEASED)  # signed with the node's key
PURPOSE = "attested-report"
EVENTS = f"{STATE}/events"
GROUP = "event journal"  # the space keeps it distinct from allocation ids
TEXT_KEYS = ("id", "type", "allocation_id", "body")
MAX_DAMAGED_REPORTED = 10  # the most damaged files that one result names
LOSS_CONSEQUENCE = "the event is then lost; `holds` in host_info shows the current state"

# A pass that reads only some events cannot know the last sequence number. Such passes count their events, and number
# the nth with n * STRIDE. Every other writer adds 1 to the last number, and so stays below their next one.
STRIDE = 1 << 32

SUFFIX = ".json"
# The helper and the agent of a release read only names with SUFFIX, and would take this type for a damaged event.
CONDITION_PREFIX = "condition-"
CONDITION_SUFFIX = ".condition"
NAMES = re.compile(rf"(?s)[^.].*({re.escape(SUFFIX)}|{re.escape(CONDITION_SUFFIX)})")


class Journal:
    """The journal as it was probed, and the events that the current plan adds or still needs."""

    def __init__(self, events: Iterable[Event], counted: int | None = None) -> None:
        """`counted` is given if these are only some of the events. See `STRIDE`."""
        self._events = {event.id: event for event in events}
        self._last_sequence = max((event.sequence for event in self._events.values()), default=0)
        self._stride = 1
        if counted is not None:
            self._stride = STRIDE
            self._last_sequence = counted * STRIDE
        self._retained: set[str] = set()

    def add(self, builder: PlanBuilder, event: Event) -> None:
        """Add a step to the current group that journals the event, unless it is already journaled.

        Call this on every pass while the operation is in progress or the failure persists. The event is then
        retained even if it is acknowledged meanwhile, and is not reported twice.
        """
        self._retained.add(event.id)
        journaled = self._events.get(event.id)
        if journaled is None or journaled.error:
            self._last_sequence += self._stride
            numbered = event._replace(sequence=self._last_sequence)
            action = f"Journal {event.type} of {event.allocation}"
            builder.add(event_file(event.id).write_step(numbered, action))

    def free_time(self, allocation: str, generation: int, time: int) -> int:
        """Return the first time from `time` on that no journaled event uses for this allocation and generation.

        The creation time distinguishes holds of the same name, and the clock may have been set back.
        """
        while any(name in self._events for name in hold_event_ids(allocation, generation, time)):
            time += 1
        return time

    def keep(self, event_id: str) -> None:
        """Retain an event, as `add` does, without journaling anything."""
        self._retained.add(event_id)

    def settle(self, builder: PlanBuilder, accepted: Collection[str]) -> None:
        """Add the steps that drop acknowledged events, including the ids in `accepted`. Call this last.

        An unreadable event fails its own step group until its id is acknowledged, which removes it.
        """
        acknowledged = frozenset(accepted)
        damaged = 0
        for event in self._events.values():
            path = event_path(event.id)
            label = f"{event.type} of {event.allocation}" if event.type else f"event {event.id}"
            if not event.acknowledged and event.id not in acknowledged:
                if event.error and event.id not in self._retained and damaged < MAX_DAMAGED_REPORTED:
                    damaged += 1
                    builder.add(fail(f"Return {label}", event.error, group=f"{GROUP} {event.id}", retryable=False))
            elif event.id not in self._retained:
                builder.add(remove(path, f"Remove acknowledged {label}", group=GROUP))
            elif not (event.acknowledged or event.error):
                marked = event._replace(acknowledged=True)
                step = event_file(event.id).write_step(marked, f"Mark {label} as acknowledged")
                builder.add(step._replace(group=GROUP))


class JournalState(NamedTuple):
    """The journal, and the ids of the events whose operation is still in progress."""

    events: tuple[Event, ...] = ()
    unfinished: frozenset[str] = frozenset()  # ids


def bound_event(held: Held, section: Section, boot_id: str, parent: str = "") -> Event:
    """Return the AllocationBound event of a hold. `parent` is the name of its slice, if it has one."""

    body: dict[str, Any] = {
        **_attested_body(BOUND, held, section, boot_id),
        "cdi_devices": [cdi_name(device.id) for device in held.devices],
        "cdi_spec_path": spec_path(held.allocation),
        "env_file": env_path(held.allocation),
    }
    if parent:
        body["cgroup_parent"] = parent
    return _new_event(f"bound-{_hold_identity(held)}", body)


def released_event(held: Held | Release, section: Section, boot_id: str) -> Event:
    """Return the AllocationReleased event of a hold."""
    return _new_event(f"released-{_hold_identity(held)}", _attested_body(RELEASED, held, section, boot_id))


def failed_event(allocation: str, generation: int, reason: str, message: str) -> Event:
    """Return the AllocationFailed event of an assignment. There is one per generation."""
    body = {
        "type": FAILED,
        "allocation_id": allocation,
        "generation": generation,
        "reason": reason,
        "message": message,
    }
    return _new_event(failed_event_id(allocation, generation), body)


def failed_event_id(allocation: str, generation: int) -> str:
    name = allocation
    if not ALLOCATION.fullmatch(name):  # the id names a file
        name = f"invalid-{sha256(_valid_utf8(name).encode()).hexdigest()[:32]}"
    return f"failed-{name}-{generation}"


def hold_event_ids(allocation: str, generation: int, since: int) -> list[str]:
    """Return the ids of a hold's bind and release."""
    return [f"{kind}-{allocation}-{generation}-{since}" for kind in ("bound", "released")]


def _hold_identity(held: Held | Release) -> str:
    return f"{held.allocation}-{held.generation}-{held.since}"


def _attested_body(kind: str, held: Held | Release, section: Section, boot_id: str) -> dict[str, Any]:
    return {
        "type": kind,
        "node_id": section.node_id,
        "boot_id": boot_id,
        "allocation_id": held.allocation,
        "generation": held.generation,
        "device_ids": [device.id for device in held.devices],
    }


def _new_event(name: str, body: Mapping[str, Any]) -> Event:
    text = canonical({key: _valid_utf8(value) for key, value in body.items()})
    return Event(name, body["type"], body["allocation_id"], body["generation"], text)


def _valid_utf8(value: Any) -> Any:
    """Replace characters that UTF-8 cannot encode. A file name can contain any byte."""
    if isinstance(value, str):
        return value.encode("utf-8", "surrogatepass").decode("utf-8", "replace")
    return [_valid_utf8(item) for item in value] if isinstance(value, list) else value


def is_in_progress(event: Event, held: Held | None, releasing: bool) -> bool:
    """Return whether a later pass may still need to know that the event was journaled.

    That is true of an unfinished bind or release, and of any failure, which only the next pass over the assignments
    can rule out. `held` is read from the allocation's state file, and is None if there is none.
    """
    if event.type == CONDITION_CHANGED:
        return False
    if event.type == RELEASED:
        return releasing or (held is not None and (bool(held.error) or event.id == f"released-{_hold_identity(held)}"))
    return event.type != BOUND or (held is not None and (bool(held.error) or held.state == BINDING))


def plan_acknowledgement(accepted: frozenset[str], observed: JournalState, _history: History) -> Plan:
    """Plan to drop the acknowledged events."""
    builder = PlanBuilder()
    journal = Journal(observed.events)
    for event_id in observed.unfinished:
        journal.keep(event_id)
    journal.settle(builder, accepted)
    return builder.plan()


def event_path(event_id: str) -> str:
    suffix = CONDITION_SUFFIX if event_id.startswith(CONDITION_PREFIX) else SUFFIX
    return f"{EVENTS}/{event_id}{suffix}"


def event_file(event_id: str) -> StateFile[Event]:
    return EVENT_FILES.at(event_path(event_id))


def _encode(event: Event) -> Fields:
    record: Fields = {
        "id": event.id,
        "sequence": event.sequence,
        "type": event.type,
        "allocation_id": event.allocation,
        "generation": event.generation,
        "body": event.body,
    }
    if event.signature:
        record.update(signature=event.signature, key_id=event.key_id)
    if event.acknowledged:
        record["acknowledged"] = True
    return record


def _decode(record: Fields) -> Event:
    return Event(
        record["id"],
        record["type"],
        record["allocation_id"],
        record["generation"],
        record["body"],
        record.get("signature", ""),
        record.get("key_id", ""),
        record.get("acknowledged", False),
        record["sequence"],
    )


def _is_valid(record: Mapping[str, Any]) -> bool:
    texts = [record.get(key) for key in TEXT_KEYS] + [record.get(key, "") for key in ("signature", "key_id")]
    numbers = [record.get(key) for key in ("generation", "sequence")]
    return (
        all(isinstance(text, str) and _valid_utf8(text) == text for text in texts)
        and all(isinstance(number, int) and not isinstance(number, bool) for number in numbers)
        and isinstance(record.get("acknowledged", False), bool)
        and record.get("type") in (BOUND, RELEASED, FAILED, CONDITION_CHANGED)
    )


EVENT_FILES = StateFile(
    EVENTS, names=NAMES.pattern, is_valid=_is_valid, decode=_decode, encode=_encode, if_lost=LOSS_CONSEQUENCE
)


def read_events(host: Host, ids: Iterable[str] | None = None) -> tuple[Event, ...]:
    """Return all events, or those with these ids, in journal order. An unreadable one has `error` set."""
    if ids is None:
        ids = {name.rpartition(".")[0] for name in host.names(EVENTS) if NAMES.fullmatch(name)}
    parsed = (_read_event(host, name) for name in ids)
    return tuple(sorted((event for event in parsed if event is not None), key=lambda event: (event.sequence, event.id)))


def _read_event(host: Host, name: str) -> Event | None:
    path = event_path(name)
    try:
        event = EVENT_FILES.at(path).read(host)
    except StepFailed as error:
        if isinstance(error, Unreadable) and error.denied and host.uid() != 0:  # only root can tell
            raise
        return Event(name, error=error.message)
    if event is not None and event.id != name:
        return Event(
            name,
            error=f"{path} contains event {event.id}, which does not match its name. Inspect the file, then move it "
            "away.",
        )
    return event
