# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Remember the generation of a control plane's last spec, and what that listed.

The record is `from_spec` in asked.json, with an entry for each section. A pass reads and writes it under the lock.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any, NamedTuple

from ...engine.state_files import StateFiles
from ...errors import StaleGeneration
from ..options import WITHOUT_SPEC, HoldsOptions
from ..writers import Options, hold_writers, units_of


class SpecRecord(NamedTuple):
    """One section's entry. Without a generation, no control plane owns the section."""

    generation: int | None = None
    listed: Sequence[str] = ()  # the units or allocations in the specs of that generation
    owned: Sequence[str] = ()  # those of any generation, until their removal is accepted


def read_record(part: str, options: Options, records: StateFiles) -> SpecRecord:
    """Return the entry of "host" or "devices"."""
    asked = records.accepted_input()
    if part == "host":
        owned = units_of(records, ["spec"])
    else:
        owned = [name for name in _allocations(asked) if hold_writers(records).get(name) == "spec"]
    if stored := asked.get("from_spec", {}).get(part):
        return SpecRecord(stored.get("generation"), stored["listed"], owned)
    if not _is_unrecorded(part, options, asked):
        return SpecRecord(owned=owned)
    present = units_of(records, ["inventory"]) if part == "host" else _allocations(asked)
    return SpecRecord(asked.get(part, {}).get("generation") or 0, present, present)


def _is_unrecorded(part: str, options: Options, asked: Mapping[str, Any]) -> bool:
    """Release 1.3.0 kept no record. If the run says that specs are complete, its accepted input stands in for one."""
    had_complete_spec = "newest_units" in asked or asked.get("devices", {}).get("complete")
    is_from_spec = options.complete or (options.node_spec in WITHOUT_SPEC and had_complete_spec)
    return bool(is_from_spec) and not _has_writers(part, asked)


def _has_writers(part: str, asked: Mapping[str, Any]) -> bool:
    return ("units" if part == "host" else "holds") in asked.get("writers", {})


def admit(part: str, names: Collection[str], options: Options, records: StateFiles) -> None:
    """Update the record for input that lists `names`.

    Raises StaleGeneration for a spec that has the accepted generation, but would remove a part of that spec.
    """
    record = read_record(part, options, records)
    if options.is_spec:
        _save(part, _after_spec(record, set(names), options), records)
    elif record.generation is not None:
        _save(part, SpecRecord(owned=record.owned) if options.take_over else record, records)


def _after_spec(record: SpecRecord, names: set[str], options: Options) -> SpecRecord:
    generation = options.generation
    if not generation:
        return record._replace(listed=sorted(names))
    if record.generation is None or generation > record.generation or options.allow_older_generation:
        return record._replace(generation=generation, listed=sorted(names))
    if generation < record.generation:  # guard.py refuses its removals
        return record

    lost = [name for name in record.owned if name not in names and _may_remove(name, options)]
    if lost and not names.issuperset(record.listed):
        raise StaleGeneration(
            f"This host has accepted another spec of generation {generation}, and this one would remove a part of "
            "it: raise the generation, or set allow_older_generation for one run."
        )
    return record._replace(listed=sorted(names.union(record.listed)))


def _may_remove(name: str, options: Options) -> bool:
    if isinstance(options, HoldsOptions):
        return True
    if options.only is None:
        return not options.keep_units
    return name in options.only


def _allocations(asked: Mapping[str, Any]) -> list[str]:
    devices = asked.get("devices", {})
    entries = [*(devices.get("assignments") or ()), *(devices.get("rejected") or ())]
    return sorted({entry["allocation_id"] for entry in entries})


def _save(part: str, record: SpecRecord, records: StateFiles) -> None:
    asked = records.accepted_input()
    entry: dict[str, Any] = {"generation": record.generation, "listed": list(record.listed)}
    if record.owned and not _has_writers(part, asked):  # writers.py still reads them from here
        entry["owned"] = list(record.owned)
    records.save_accepted_input(from_spec={**asked.get("from_spec", {}), part: entry})
