# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Record which units and holds a control plane's complete specs have brought, so that other input cannot remove them.

The record is `from_spec` in asked.json, with an entry for each section. A pass reads and writes it under the lock.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NamedTuple, Union

from ...engine.state_files import StateFiles
from ...errors import StaleGeneration
from ...formats.text import join_first
from .options import WITHOUT_SPEC, HoldsOptions, SectionOptions
from .ownership import SECTION, read_owners

Options = Union[SectionOptions, HoldsOptions]


class SpecRecord(NamedTuple):
    """One section's entry. Without a generation, no control plane owns the section."""

    generation: int | None = None
    listed: Sequence[str] = ()  # the units or allocations in the specs of that generation
    owned: Sequence[str] = ()  # those of any generation, until their removal is accepted


def is_spec(options: Options) -> bool:
    """Return whether the input comes from a NodeSpec or a signed spec."""
    return options.complete or options.signed_spec is not None or options.node_spec == "given"


def read_record(part: str, options: Options, records: StateFiles) -> SpecRecord:
    """Return the entry of "host" or "devices".

    Release 1.3.0 kept none. If the run says that specs are complete, the accepted input stands in for it.
    """
    asked = records.accepted_input()
    present = _accepted_names(part, records)
    if stored := asked.get("from_spec", {}).get(part):
        return SpecRecord(stored.get("generation"), stored["listed"], sorted(present.intersection(stored["owned"])))

    had_complete_spec = "newest_units" in asked or asked.get("devices", {}).get("complete")
    if not (options.complete or (options.node_spec in WITHOUT_SPEC and had_complete_spec)):
        return SpecRecord()
    if part == "host":
        present = {unit for unit, owner in read_owners(records).items() if owner == SECTION}
    return SpecRecord(asked.get(part, {}).get("generation") or 0, sorted(present), sorted(present))


def admit(part: str, names: Collection[str], options: Options, records: StateFiles) -> list[str]:
    """Update the record for input that lists `names`, and return the other names that the pass must keep.

    Raises StaleGeneration for a spec that has the accepted generation, but would remove a part of that spec.
    """
    record = read_record(part, options, records)
    if is_spec(options):
        if options.complete or record.generation is not None:
            _save(part, _after_spec(record, set(names), options), records)
        return []
    if options.take_over:
        record = SpecRecord()
    elif record.generation is None:
        return []
    _save(part, record, records)
    return [name for name in record.owned if name not in names]


def kept_warning(kind: str, names: Sequence[str]) -> str:
    """Return the warning for a pass that has kept these "units" or "holds"."""
    return (
        f"Keeping the {kind} of a complete NodeSpec, because this run has no spec: {join_first(names, 5)}. To remove "
        "them, send a newer spec. If the host has left its control plane, set take_over for one run."
    )


def _after_spec(record: SpecRecord, names: set[str], options: Options) -> SpecRecord:
    owned = sorted(names.union(record.owned))
    generation = options.generation
    if generation is None:
        return SpecRecord(record.generation, sorted(names), owned)
    if record.generation is None or generation > record.generation or options.allow_older_generation:
        return SpecRecord(generation, sorted(names), owned)
    if generation < record.generation:  # guard.py refuses its removals
        return record._replace(owned=owned)

    lost = [name for name in record.owned if name not in names and _may_remove(name, options)]
    if lost and not names.issuperset(record.listed):
        raise StaleGeneration(
            f"This host has accepted another spec of generation {generation}, and this one would remove a part of "
            "it: raise the generation, or set allow_older_generation for one run."
        )
    return SpecRecord(generation, sorted(names.union(record.listed)), owned)


def _may_remove(name: str, options: Options) -> bool:
    if isinstance(options, HoldsOptions):
        return True
    if options.only is None:
        return not options.keep_units
    return name in options.only


def _accepted_names(part: str, records: StateFiles) -> set[str]:
    if part == "host":
        return set(records.accepted_units())
    devices = records.accepted_input().get("devices", {})
    entries = [*(devices.get("assignments") or ()), *(devices.get("rejected") or ())]
    return {entry["allocation_id"] for entry in entries}


def _save(part: str, record: SpecRecord, records: StateFiles) -> None:
    entry = {"generation": record.generation, "listed": list(record.listed), "owned": list(record.owned)}
    records.save_accepted_input(from_spec={**records.accepted_input().get("from_spec", {}), part: entry})
