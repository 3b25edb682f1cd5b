# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Complete the input of a run that has no spec with the units and holds that a control plane last sent."""

from __future__ import annotations

from collections.abc import Collection

from ...engine.codes import DISRUPTIONS
from ...engine.host import Host
from ...engine.state_files import StateFiles
from .option_records import from_kept
from .options import HoldsOptions, Origin, SectionOptions
from .spec_record import admit, is_spec, kept_warning, read_record


def with_accepted_units(options: SectionOptions, host: Host, records: StateFiles) -> SectionOptions:
    """Return a replay of the accepted section in place of input that says nothing of the units. Raises BcdError."""
    if not _defers_to_spec(options, records):
        return options
    from .desired import accepted_config  # loads the code for signatures

    accepted = accepted_config(host).host or SectionOptions(units={}, origin=Origin.AGENT)
    replay = accepted._replace(
        only=options.only,
        keep_units=options.keep_units,
        spare_driver=options.spare_driver,
        secrets=options.secrets,
        label=options.label,
    )
    if accepted.signed_spec is not None:  # an unsigned request gets no more than the agent's limit
        limit = min(accepted.max_disruption, options.max_disruption, key=DISRUPTIONS.index)
        return replay._replace(max_disruption=limit)
    return replay._replace(max_disruption=options.max_disruption, ignore_rollout=options.ignore_rollout)


def _defers_to_spec(options: SectionOptions, records: StateFiles) -> bool:
    has_own_units = (options.units or options.wire_units) and options.node_spec != "overrides"
    if has_own_units or is_spec(options) or options.take_over:
        return False
    record = read_record("host", options, records)
    if options.has_section:
        return bool(record.owned)
    return record.generation is not None


def with_accepted_holds(options: HoldsOptions, records: StateFiles) -> tuple[HoldsOptions, list[str]]:
    """Return the options with the accepted assignments that they must not release, and warnings. Raises Refused."""
    kept = admit("devices", _allocations(options), options, records)
    if not kept:
        return options, []
    accepted = from_kept(HoldsOptions, records.accepted_input().get("devices", {}))
    return _with_holds_of(accepted, kept, options), [kept_warning("holds", kept)]


def _allocations(options: HoldsOptions) -> list[str]:
    entries = [*(options.assignments or ()), *(options.rejected or ())]
    return [str(entry.get("allocation_id")) for entry in entries]


def _with_holds_of(accepted: HoldsOptions, names: Collection[str], options: HoldsOptions) -> HoldsOptions:
    assignments = [entry for entry in accepted.assignments or () if entry["allocation_id"] in names]
    rejected = [entry for entry in accepted.rejected or () if entry["allocation_id"] in names]
    return options._replace(
        assignments=[*assignments, *(options.assignments or ())],
        rejected=[*rejected, *(options.rejected or ())] or None,
        generation=accepted.generation,
        complete=accepted.complete,
        node_id=options.node_id or accepted.node_id,
    )
