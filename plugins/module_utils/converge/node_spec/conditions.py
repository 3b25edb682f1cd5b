# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Journal each change of the host's conditions as an event, if root's config.toml asks for that.

conditions.json has the conditions that each source (such as a unit or the health check) last reported. One write
stores a change together with its events, which are then copied to the journal and cleared. A killed pass therefore
loses none, and the holds' pass finishes the copy before it takes an acknowledgement, so none is journaled twice.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from hashlib import sha256
from typing import Any, NamedTuple

from ...engine.codes import CONDITION_CHANGED
from ...engine.host import Host, fix_hint
from ...engine.outcome import Condition, Outcome, describe_bug
from ...engine.state_files import StateFiles
from ...engine.state_format import STATE, Fields, StateFile
from ...engine.unit_names import in_order
from ...errors import BcdError
from ...formats.canonical_json import canonical
from ...formats.text import MESSAGE_BYTES
from ...holds.assignment import UNIT as DEVICES
from ...holds.events import CONDITION_PREFIX, EVENT_FILES, event_path, read_events
from ...holds.plugin_status import read_published
from ...holds.state import Event
from ...tenants.pods import OWN_PLUGIN
from ...trust import accepted_spec
from .. import summary
from ..result import as_valid_utf8
from ..result import render as render_outcome
from .journal import trim_conditions, waiting_events

RECORD = f"{STATE}/conditions.json"
HOSTNAME = "/proc/sys/kernel/hostname"
HEALTH = "health"
REBOOT = "RebootRequired"
NEXT_BOOT = "next-boot"
SHAPE = {
    "sources": {str: {str: {"reason": str, "message": str}}},
    "sequence": int,
    "unjournaled": [{"type": str, "body": str}],
}

Conditions = Mapping[str, Mapping[str, str]]  # the reason and message by type
Sources = Mapping[str, Conditions]


class Record(NamedTuple):
    """The state file. `sequence` is the number of events so far."""

    sources: Sources
    sequence: int = 0
    unjournaled: Collection[Mapping[str, str]] = ()


def _decode(fields: Fields) -> Record:
    return Record(*(fields[name] for name in Record._fields))


FILE = StateFile(
    RECORD,
    shape=SHAPE,
    decode=_decode,
    encode=Record._asdict,
    if_lost="the current conditions are then reported again, and the end of the others is not",
)


class ConditionJournal:
    """Takes what a pass has observed, under the host's lock. Each method returns warnings, and fails no pass."""

    def __init__(self, host: Host, records: StateFiles) -> None:
        self._host = host
        self._records = records

    def recover(self) -> list[str]:
        """Journal the events that a killed pass has left in the state file."""
        return self._update(lambda sources: sources)

    def observe_units(
        self, outcomes: Collection[Outcome], is_whole: bool, boot: Iterable[Condition] | None = None
    ) -> list[str]:
        """Take the outcomes of reconciled units. Only a pass over the whole section ends a unit's condition.

        `boot` has the conditions of the next boot, unless they are unknown.
        """

        def observe(sources: Sources) -> Sources:
            if is_whole:
                sources = self._without_unmanaged(sources, {outcome.unit for outcome in outcomes})
            for outcome in outcomes:
                sources = _observed(sources, outcome.unit, _of_outcome(outcome), is_whole and _is_conclusive(outcome))
            return _observed(sources, NEXT_BOOT, _by_type(boot or ()), boot is not None)

        return self._update(observe)

    def observe_health(self, conditions: Iterable[Condition], is_conclusive: bool) -> list[str]:
        """Take the conditions of a health check."""
        return self._update(lambda sources: _observed(sources, HEALTH, _by_type(conditions), is_conclusive))

    def observe_holds(self, outcome: Outcome, has_pods: bool) -> list[str]:
        """Take the outcome of the holds. With `has_pods`, it includes the conditions of the device plugin."""

        def observe(sources: Sources) -> Sources:
            is_restarting = has_pods and read_published(self._host) is None and self._host.exists(OWN_PLUGIN)
            return _observed(sources, DEVICES, _of_outcome(outcome), _is_conclusive(outcome) and not is_restarting)

        return self._update(observe)

    def _without_unmanaged(self, sources: Sources, reconciled: Collection[str]) -> Sources:
        """Drop the units that have left the section. A reboot that a removal needs stays due until it happens."""
        kept = {HEALTH, DEVICES, NEXT_BOOT, *reconciled, *self._records.applied()}
        waiting = self._records.reboot_reasons()
        for unit, conditions in sources.items():
            if unit not in kept:
                left = {kind: condition for kind, condition in conditions.items() if kind == REBOOT and unit in waiting}
                sources = _observed(sources, unit, left, True)
        return sources

    def _update(self, observe: Callable[[Sources], Sources]) -> list[str]:
        try:
            record = FILE.read(self._host) or Record({})
            sources = observe(record.sources)
            if _reasons(sources) != _reasons(record.sources):
                changes = enumerate(_changes(_of_host(record.sources), _of_host(sources)), record.sequence + 1)
                new = [{"type": change["type"], "body": self._body(change, number)} for number, change in changes]
                record = Record(sources, record.sequence + len(new), [*record.unjournaled, *new])
                self._save(record)
            return self._journal(record) if record.unjournaled else []
        except BcdError as error:
            problem = error.message
        except OSError as error:
            problem = f"Cannot write to {STATE}: {error.strerror}{fix_hint(error)}."
        except Exception as error:  # noqa: BLE001 - the pass itself is done
            problem = describe_bug(error)
        return [f"Changes of conditions were not journaled. {problem}"]

    def _save(self, record: Record) -> None:
        self._host.write(FILE.path, FILE.render(record), FILE.mode)

    def _journal(self, record: Record) -> list[str]:
        journaled = read_events(self._host)
        ids = {event.id for event in journaled}
        last = max((event.sequence for event in journaled), default=0)
        for sequence, entry in enumerate(record.unjournaled, last + 1):
            # The digest keeps the ids of different hosts apart.
            name = CONDITION_PREFIX + sha256(entry["body"].encode("utf-8", "replace")).hexdigest()[:32]
            if name not in ids:
                event = Event(name, CONDITION_CHANGED, entry["type"], body=entry["body"], sequence=sequence)
                self._host.write(event_path(name), EVENT_FILES.render(event), EVENT_FILES.mode)
        note = trim_conditions(self._host, waiting_events(self._host))
        self._save(record._replace(unjournaled=()))
        return [note] if note else []

    def _body(self, condition: Mapping[str, str], number: int) -> str:
        asked = self._records.asked()
        signed = accepted_spec.parse(self._host.read(accepted_spec.ACCEPTED_STATE_FILE)).node_id
        message = as_valid_utf8(condition["message"]).encode()[:MESSAGE_BYTES].decode("utf-8", "ignore")
        body = {
            "type": CONDITION_CHANGED,
            "node_id": signed or asked.devices.node_id or asked.host.node_id or "",
            "hostname": (self._host.read(HOSTNAME) or "").strip(),
            "boot_id": self._host.boot_id(),
            "time": self._host.time(),
            "sequence": number,
            "condition": {**condition, "message": message},
        }
        return canonical(as_valid_utf8(body))


def _is_conclusive(outcome: Outcome) -> bool:
    """Return whether a condition that the outcome lacks has ended. Otherwise a probe may not have got that far."""
    return not (
        outcome.failure
        or any((wait.reason == "NotReady" and not wait.by_site) or wait.by_rollout for wait in outcome.pending)
        or (outcome.removal == "waiting" and not outcome.steps)
        or any(step.later for step in outcome.steps)
    )


def _by_type(conditions: Iterable[Condition]) -> Conditions:
    return {condition.type: {"reason": condition.reason, "message": condition.message} for condition in conditions}


def _of_outcome(outcome: Outcome) -> Conditions:
    """Return a unit's conditions, and its part of RebootRequired."""
    message = summary.reboot_reasons([render_outcome(outcome)]).get(outcome.unit)
    reboot = {} if message is None else {REBOOT: {"reason": outcome.unit, "message": message}}
    return {**_by_type(outcome.conditions), **reboot}


def _observed(sources: Sources, name: str, conditions: Conditions, is_conclusive: bool) -> Sources:
    current = conditions if is_conclusive else {**sources.get(name, {}), **conditions}
    return {source: found for source, found in {**sources, name: current}.items() if found}


def _reasons(sources: Sources) -> set[tuple[str, str, str]]:
    """Return all that counts as a change. A message may differ in every pass."""
    return {
        (name, kind, condition["reason"])
        for name, conditions in sources.items()
        for kind, condition in conditions.items()
    }


def _of_host(sources: Sources) -> Conditions:
    """Return the conditions of all sources, with one RebootRequired for all units."""
    conditions: dict[str, Any] = {
        kind: condition for name in sorted(sources) for kind, condition in sources[name].items()
    }
    waiting = {unit: sources[unit][REBOOT]["message"] for unit in in_order(sources) if REBOOT in sources[unit]}
    if waiting:
        conditions[REBOOT] = summary.reboot_condition(waiting)
    return conditions


def _changes(before: Conditions, after: Conditions) -> list[dict[str, str]]:
    """Return the conditions that have ended, each with its last reason, then the new and changed ones."""
    ended = [
        {"type": kind, "status": "false", "reason": condition["reason"], "message": ""}
        for kind, condition in before.items()
        if kind not in after
    ]
    return ended + [
        {"type": kind, "status": "true", "reason": condition["reason"], "message": condition["message"]}
        for kind, condition in after.items()
        if before.get(kind, {}).get("reason") != condition["reason"]
    ]
