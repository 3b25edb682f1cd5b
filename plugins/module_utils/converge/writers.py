# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The one record of who set what: `writers` in asked.json.

The accepted input has the merged settings and assignments of all writers, so the agent maintains them without knowing
who set them. This record only decides what a writer's next input removes:

- "spec" is a NodeSpec, signed or not. It removes whatever it lacks, and no other writer removes what it brought.
- "fleet" is a FleetConfig. It removes its own keys and units that it lacks.
- "inventory" is the host's variable. It removes its own keys and holds that it lacks.
- "task" is a module, or what a play passes to a role. It removes only what it names.
- "shared" is a task with `exclusive: false`, whose settings even `keep_units: false` and an unsigned spec spare.

For each unit the record has its writers, each with the names of its entries (see units/sharing.py). An entry that none
names belongs to the first of them in WRITERS, so a unit's only writer needs no names. A unit or a hold without a writer
belongs to whoever lists it next.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any, Union, get_args

from ..engine.state_files import StateFiles
from .options import HoldsOptions, SectionOptions, Writer

Options = Union[SectionOptions, HoldsOptions]
Claims = dict[Writer, list[str]]  # the writers of one unit

WRITERS: tuple[Writer, ...] = get_args(Writer)
# The values of `owners` in format version 1.
EARLIER_OWNERS: dict[str, Writer] = {"section": "inventory", "omitted": "inventory", "task": "task", "kept": "shared"}


def writer_of(options: Options) -> Writer:
    """Return the writer of a run's input."""
    return "spec" if options.is_spec else options.writer or "task"


def unit_writers(records: StateFiles) -> dict[str, Claims]:
    """Return the writers of each accepted unit. Raises StepFailed."""
    asked = records.accepted_input()
    stored = asked.get("writers", {}).get("units")
    if stored is None:
        stored = _earlier_writers(asked, records)
    return {unit: stored.get(unit, {}) for unit in records.accepted_units()}


def _earlier_writers(asked: Mapping[str, Any], records: StateFiles) -> dict[str, Claims]:
    """Return the writers that format version 1 has in `owners`, `from_spec` and shared.json."""
    writers = writers_of_owners(asked.get("owners", {}))
    for unit, shared in records.shared_settings().items():
        claims: Claims = {"inventory": list(shared["section"]), "shared": list(shared["shared"])}
        writers[unit] = {**writers.get(unit, {}), **{writer: names for writer, names in claims.items() if names}}
    for unit in asked.get("from_spec", {}).get("host", {}).get("owned") or ():
        claims = writers.setdefault(unit, {})
        claims["spec"] = claims.pop("inventory", [])
    return writers


def writers_of_owners(owners: Mapping[str, str]) -> dict[str, Claims]:
    """Return the writers for the `owners` of format version 1, which a rollout's record may have too."""
    return {unit: {EARLIER_OWNERS[owner]: []} for unit, owner in owners.items() if owner in EARLIER_OWNERS}


def units_of(records: StateFiles, writers: Collection[Writer]) -> list[str]:
    """Return the accepted units that have one of these writers."""
    return [unit for unit, claims in unit_writers(records).items() if claims.keys() & writers]


def writer_of_entry(records: StateFiles, unit: str, name: str) -> Writer | None:
    """Return who has set an entry of an accepted unit, or None if the unit has no writer."""
    claims = unit_writers(records).get(unit, {})
    writers = [writer for writer in WRITERS if writer in claims]
    return next((writer for writer in writers if name in claims[writer]), next(iter(writers), None))


def omitted_units(records: StateFiles) -> list[str]:
    """Return the units whose waiting change the agent leaves alone, because a later section lacks them or it failed."""
    asked = records.accepted_input()
    earlier = [unit for unit, owner in asked.get("owners", {}).items() if owner == "omitted"]
    return [unit for unit in records.before_waiting() if unit in asked.get("writers", {}).get("omitted", earlier)]


def units_part(records: StateFiles, new: Mapping[str, Claims], omitted: Collection[str] = ()) -> dict[str, Any]:
    """Return the part of asked.json that has these new writers of units, to save with their settings.

    A unit with new writers is no longer omitted, and one with none is forgotten.
    """
    units = {unit: claims for unit, claims in {**unit_writers(records), **new}.items() if claims}
    still_omitted = sorted({*omitted, *(unit for unit in omitted_units(records) if unit not in new)})
    return {"writers": {**records.accepted_input().get("writers", {}), "units": units, "omitted": still_omitted}}


def hold_writers(records: StateFiles) -> dict[str, Writer]:
    """Return the writer of each allocation that has one. Format version 1 recorded only those of complete specs."""
    asked = records.accepted_input()
    stored = asked.get("writers", {}).get("holds")
    if stored is not None:
        return dict(stored)
    return dict.fromkeys(asked.get("from_spec", {}).get("devices", {}).get("owned") or (), "spec")


def holds_part(records: StateFiles, writers: Mapping[str, Writer]) -> dict[str, Any]:
    """Return the part of asked.json that has these writers of all allocations, to save with the assignments."""
    return {"writers": {**records.accepted_input().get("writers", {}), "holds": dict(writers)}}
