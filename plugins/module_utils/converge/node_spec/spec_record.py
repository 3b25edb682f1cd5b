# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Remember the generation of a control plane's last spec, and what that listed.

The record is `from_spec` in asked.json, with an entry for each section. A pass reads and writes it under the lock.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NamedTuple

from ...engine.asked import Asked, SpecEntry
from ...engine.state_files import StateFiles
from ...engine.writer_kinds import INVENTORY, SPEC
from ...errors import StaleGeneration
from ..accepted_input import remember, remember_spec, with_holds, with_writers
from ..options import HoldsOptions, SectionOptions
from ..policy import Policy


class SpecRecord(NamedTuple):
    """One section's entry. Without a generation, no control plane owns the section."""

    generation: int | None = None
    listed: Sequence[str] = ()  # the units or allocations in the specs of that generation
    owned: Sequence[str] = ()  # those of any generation, until their removal is accepted


def read_record(part: str, policy: Policy, records: StateFiles) -> SpecRecord:
    """Return the entry of "host" or "devices"."""
    asked = records.asked()
    if _is_unrecorded(part, policy, asked):
        present = asked.units_of(INVENTORY) if part == "host" else asked.devices.allocations
        generation = asked.host.generation if part == "host" else asked.devices.generation
        return SpecRecord(generation or 0, present, present)
    holds = [name for name in asked.devices.allocations if asked.hold_writers.get(name) == SPEC]
    return SpecRecord(*asked.from_spec.get(part, SpecEntry()), asked.units_of(SPEC) if part == "host" else holds)


def _is_unrecorded(part: str, policy: Policy, asked: Asked) -> bool:
    """Release 1.3.0 kept no record. If the run says that specs are complete, its accepted input stands in for one."""
    had_complete_spec = asked.newest_units is not None or asked.devices.complete
    is_from_spec = policy.is_complete or (policy.lacks_spec and had_complete_spec)
    return is_from_spec and part in asked.unrecorded and part not in asked.from_spec


def admit(
    part: str, names: Collection[str], options: SectionOptions | HoldsOptions, policy: Policy, records: StateFiles
) -> None:
    """Update the record for input that lists `names`.

    Raises StaleGeneration for a spec that has the accepted generation, but would remove a part of that spec.
    """
    record = read_record(part, policy, records)
    if policy.is_spec:
        after = _after_spec(record, set(names), options, policy)
    elif record.generation is not None:
        after = SpecRecord() if policy.takes_over else record
    else:
        return
    if _is_unrecorded(part, policy, records.asked()):
        remember(records, lambda asked: _as_specs(asked, part, record.owned))
    remember_spec(records, part, SpecEntry(after.generation, after.listed))


def _as_specs(asked: Asked, part: str, owned: Sequence[str]) -> Asked:
    if part == "devices":
        return with_holds(asked, asked.devices, dict.fromkeys(owned, SPEC))
    for unit in owned:
        claims = {SPEC if writer == INVENTORY else writer: own for writer, own in asked.writers[unit].items()}
        asked = with_writers(asked, unit, claims, asked.dropped.get(unit))
    return asked


def _after_spec(
    record: SpecRecord, names: set[str], options: SectionOptions | HoldsOptions, policy: Policy
) -> SpecRecord:
    generation = options.generation
    if not generation:
        return record._replace(listed=sorted(names))
    if record.generation is None or generation > record.generation or options.allow_older_generation:
        return record._replace(generation=generation, listed=sorted(names))
    if generation < record.generation:  # guard.py refuses its removals
        return record

    lost = [name for name in record.owned if name not in names and _may_remove(name, options, policy)]
    if lost and not names.issuperset(record.listed):
        raise StaleGeneration(
            f"This host has accepted another spec of generation {generation}, and this one would remove a part of "
            "it: raise the generation, or set allow_older_generation for one run."
        )
    return record._replace(listed=sorted(names.union(record.listed)))


def _may_remove(name: str, options: SectionOptions | HoldsOptions, policy: Policy) -> bool:
    if isinstance(options, HoldsOptions) or options.only is None:
        return not policy.keeps_units
    return name in options.only
