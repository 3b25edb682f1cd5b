# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""asked.json: the input that the host has accepted from all writers, which the agent maintains, and who set what.

`decode` alone knows the shapes of earlier releases. converge/accepted_input.py alone changes the record.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any, NamedTuple, TypeVar

from ..formats.released_wording import is_input_of_0_1_0
from .codes import DISRUPTIONS, Limit
from .spec_defaults import with_spec_defaults
from .state_format import Fields
from .writer_kinds import INVENTORY, SHARED, SPEC, TASK, Claims, Writer, by_rank, kind_of

Settings = Mapping[str, Any]
Items = Sequence[Mapping[str, Any]]

TEXT = (str, None)
NUMBER = (int, None)
SHAPE: Fields = {
    "units": {str: dict},
    "limits": {str: str},
    "writers": {
        "units": ({str: {str: [str]}}, None),
        "dropped": ({str: [str]}, None),
        "omitted": ([str], None),  # release 2.0.0
        "holds": ({str: str}, None),
        "unrecorded": ([str], None),
    },
    "owners": {str: str},  # version 1
    "newest": {str: NUMBER},
    "newest_units": TEXT,
    "from_spec": {str: {"generation": NUMBER, "listed": [str], "owned": ([str], None)}},
    "listed": ([str], None),
    "own": ([str], None),
    "from_helper": ([str], None),
    "numbering": ({str: [str]}, None),
    "selections": ({str: {str: str}}, None),
    "predates_discovery": (bool, None),
    "host": {"generation": NUMBER, "max_disruption": TEXT, "spare_driver": (bool, None), "node_id": TEXT, "site": TEXT},
    "devices": {
        "assignments": ([{"allocation_id": str}], None),
        "passthrough": ([{"gpu": str, "instance": str}], None),
        "instances": ([dict], None),
        "rejected": ([{"allocation_id": str, "problem": str}], None),
        "complete": (bool, None),
        **dict.fromkeys(("generation", "slot_count"), NUMBER),
        **dict.fromkeys(("max_cdi_version", "signing_key", "node_id"), TEXT),
    },
}
PLAIN_KEYS = ("limits", "newest_units", "listed", "own", "from_helper", "numbering", "selections")
OWNERS = {"section": INVENTORY, "omitted": INVENTORY, "task": TASK, "kept": SHARED}  # the words of version 1


class KeptSection(NamedTuple):
    """The options of a section that the agent needs."""

    generation: int | None = None
    max_disruption: Limit = "gpu"
    spare_driver: bool | None = None
    node_id: str | None = None
    site: str | None = None


class KeptHolds(NamedTuple):
    """The options of cdi_holds that the agent needs."""

    assignments: Items | None = None
    generation: int | None = None
    passthrough: Items | None = None
    instances: Items | None = None
    max_cdi_version: str | None = None
    slot_count: int | None = None
    signing_key: str | None = None
    node_id: str | None = None
    complete: bool = False
    rejected: Items | None = None

    @property
    def allocations(self) -> list[str]:
        """The names of the valid and the invalid assignments."""
        return sorted({entry["allocation_id"] for entry in (*(self.assignments or ()), *(self.rejected or ()))})


class SpecEntry(NamedTuple):
    """A control plane's last generation for one section, and the units or allocations in the specs that had it."""

    generation: int | None = None
    listed: Sequence[str] = ()


class Asked(NamedTuple):
    """The content of asked.json. A part is "host" or "devices"."""

    units: Mapping[str, Settings] | None = None  # merged wire settings; None until a pass has accepted any
    writers: Mapping[str, Claims] = {}  # a unit without any belongs to whoever lists it next
    dropped: Mapping[str, Sequence[Writer]] = {}  # by unit: the writers that no longer ask for it
    host: KeptSection = KeptSection()
    limits: Mapping[str, str] = {}  # the max_disruption of single units
    devices: KeptHolds = KeptHolds()
    hold_writers: Mapping[str, Writer] = {}
    newest: Mapping[str, int] = {}  # by part: the newest accepted generation
    newest_units: str | None = None  # see generations.py
    from_spec: Mapping[str, SpecEntry] = {}  # by part
    unrecorded: Sequence[str] = ()  # the parts whose input is older than the record of writers
    listed: Sequence[str] = ()  # root_lists.py explains these three
    own: Sequence[str] = ()
    from_helper: Sequence[str] = ()
    numbering: Mapping[str, Sequence[str]] = {}  # see numbering.py
    selections: Mapping[str, Mapping[str, str]] = {}  # see holds/aliases.py
    predates_discovery: bool = False  # release 0.1.0 created the file

    def is_enforced(self, unit: str) -> bool:
        """Return False for a unit that all its writers have dropped. It stays on the host as it is."""
        return unit not in self.dropped or not self.writers.get(unit, {}).keys() <= {*self.dropped[unit]}

    def units_of(self, *kinds: str) -> list[str]:
        """Return the units that have a writer of one of these kinds."""
        return [unit for unit, claims in self.writers.items() if any(kind_of(it) in kinds for it in claims)]

    def writer_of(self, unit: str, entry: str) -> Writer | None:
        """Return who has set an entry of a unit, or None if the unit has no writer."""
        claims = self.writers.get(unit, {})
        writers = by_rank(claims)
        return next((writer for writer in writers if entry in claims[writer]), next(iter(writers), None))

    @property
    def agent_limit(self) -> Limit:
        """The lowest remembered max_disruption. An unknown value allows nothing."""
        limits: list[Any] = [self.host.max_disruption, *self.limits.values()]
        if any(limit not in DISRUPTIONS for limit in limits):
            return "none"
        lowest: Limit = min(limits, key=DISRUPTIONS.index)
        return lowest


Kept = TypeVar("Kept", KeptSection, KeptHolds)


def to_kept(record: type[Kept], options: Mapping[str, Any]) -> Kept:
    """Return the record of those options that it has."""
    return record(**{name: options[name] for name in record._fields if options.get(name) is not None})


def encode(asked: Asked) -> Fields:
    """Return the JSON object of the file."""
    parts: dict[str, KeptSection | KeptHolds] = {"host": asked.host, "devices": asked.devices}
    writers = {"dropped": asked.dropped, "unrecorded": list(asked.unrecorded)}
    optional = {
        **{key: getattr(asked, key) for key in PLAIN_KEYS},
        **{name: part._asdict() for name, part in parts.items() if part != type(part)()},
        "newest": {part: number for part, number in asked.newest.items() if number != parts[part].generation},
        "from_spec": {part: {**it._asdict(), "listed": list(it.listed)} for part, it in asked.from_spec.items()},
    }
    return {
        **({} if asked.units is None else {"units": asked.units}),
        "writers": {"units": asked.writers, "holds": asked.hold_writers, **_without_empty(writers)},
        **_without_empty(optional),
        "predates_discovery": asked.predates_discovery,
    }


def _without_empty(fields: Fields) -> Fields:
    return {key: value for key, value in fields.items() if value}


def decode(fields: Fields, read_shared: Callable[[], Fields], read_waiting: Callable[[], Collection[str]]) -> Asked:
    """Return the record for a file of any release.

    Earlier releases left parts to other files: the units of shared.json, and those that wait by applied.json.
    """
    stored = fields.get("writers", {})
    units = fields.get("units")
    if units and fields["version"] == 1:  # the settings of every writer had the specification's defaults
        units = with_spec_defaults(units)
    writers = _writers_of_version_1(fields, read_shared()) if stored.get("units") is None else stored["units"]
    writers = {unit: _with_one_writer(claims) for unit, claims in writers.items() if units is None or unit in units}
    omitted = stored.get("omitted", [unit for unit, word in fields.get("owners", {}).items() if word == "omitted"])
    dropped = {unit: sorted(writers.get(unit, ())) for unit in omitted or () if unit in read_waiting()}
    host = to_kept(KeptSection, fields.get("host", {}))
    devices = to_kept(KeptHolds, fields.get("devices", {}))
    return Asked(
        **_without_empty({key: fields.get(key) for key in PLAIN_KEYS}),
        units=units,
        writers=writers,
        dropped=stored.get("dropped") or dropped,
        host=host,
        devices=devices,
        hold_writers=_hold_writers(fields, devices),
        newest=_newest(fields, host=host.generation, devices=devices.generation),
        from_spec={part: SpecEntry(it.get("generation"), it["listed"]) for part, it in _specs(fields).items()},
        unrecorded=stored.get("unrecorded") or _unrecorded(stored),
        predates_discovery=bool(fields.get("predates_discovery", is_input_of_0_1_0(fields))),
    )


def _specs(fields: Fields) -> Mapping[str, Fields]:
    return dict(fields.get("from_spec", {}))


def _unrecorded(writers: Fields) -> list[str]:
    return [part for part, key in (("host", "units"), ("devices", "holds")) if writers.get(key) is None]


def _newest(fields: Fields, **generations: int | None) -> dict[str, int]:
    """The file has only those that differ from the part's own generation."""
    newest = {part: fields.get("newest", {}).get(part, own) for part, own in generations.items()}
    return {part: number for part, number in newest.items() if isinstance(number, int)}


def _writers_of_version_1(fields: Fields, shared_units: Fields) -> dict[str, Claims]:
    owners = fields.get("owners", {})
    writers: dict[str, dict[Writer, list[str]]] = {
        u: {OWNERS[word]: []} for u, word in owners.items() if word in OWNERS
    }
    for unit, shared in shared_units.items():
        claims = _without_empty({INVENTORY: list(shared["section"]), SHARED: list(shared["shared"])})
        writers[unit] = {**writers.get(unit, {}), **claims}
    for unit in _specs(fields).get("host", {}).get("owned") or ():
        claims = writers.setdefault(unit, {})
        claims[SPEC] = claims.pop(INVENTORY, [])
    return dict(writers)


def _with_one_writer(claims: Claims) -> Claims:
    """Up to release 2.0.0, writers that agreed shared an entry. It goes to the one that removes the least."""
    taken: set[str] = set()
    single = dict(claims)
    for writer in reversed(by_rank(claims.keys() - {SPEC})):
        single[writer] = [name for name in claims[writer] if name not in taken]
        taken.update(claims[writer])
    return single


def _hold_writers(fields: Fields, devices: KeptHolds) -> Mapping[str, Writer]:
    """Version 1 recorded only the holds of complete specs, and release 1.3.0 only that they were complete."""
    stored: Mapping[str, Writer] | None = fields.get("writers", {}).get("holds")
    if stored is not None:
        return stored
    owned = _specs(fields).get("devices", {}).get("owned")
    return dict.fromkeys(owned or (devices.allocations if devices.complete else ()), SPEC)


def encode_section(asked: Asked) -> Fields:
    """Return the parts that concern the units, for a rollout's record."""
    newest = {part: number for part, number in encode(asked).get("newest", {}).items() if part == "host"}
    kept = {key: getattr(asked, key) for key in ("units", "limits", "writers", "dropped")}
    return {**kept, "host": asked.host._asdict(), "newest": newest}


def decode_section(fields: Fields, current: Asked) -> Asked:
    """Return the units' parts in a rollout's record. Its `owners` of version 1 name no entries and no spec."""
    writers = fields.get("writers") or {**_writers_of_version_1(fields, {}), **current.writers}
    parts = {**fields, "version": 2, "writers": {"units": writers, "dropped": fields.get("dropped"), "omitted": []}}
    return decode(parts, dict, tuple)
