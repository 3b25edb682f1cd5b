# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Take a pass's units from its options, or from a signed spec with which they must agree."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from ..engine import wire
from ..engine.host import Host
from ..engine.removals import removal_word, split_removals
from ..engine.state_files import StateFiles
from ..errors import Refused
from . import guard, summary
from .node_spec.agreement import agreed_generation, agreed_node, agreed_section, agreed_unit
from .node_spec.gate import apply_gate
from .options import SectionOptions
from .order import Catalog
from .policy import Policy

Signed = tuple[SectionOptions, Policy]


def requested_units(options: SectionOptions) -> tuple[dict[str, Any], dict[str, str]]:
    """Return the settings and the removals in the options, by unit. Raises Refused."""
    if options.wire_units is not None:
        return split_removals(wire.from_list(options.wire_units))
    if options.units is None:
        raise Refused("units is null. Set it to the host's units.")
    return split_removals(wire.from_mapping(options.units))


def selected_units(options: SectionOptions, units: Iterable[str]) -> list[str]:
    """Return those of the units that the option `only` selects."""
    return [unit for unit in units if options.only is None or unit in options.only]


def signed_section(
    options: SectionOptions, policy: Policy, catalog: Catalog, host: Host, records: StateFiles
) -> Signed | None:
    """Return the options with a signed spec's units and their policy, or None if nothing is signed. Raises Refused."""

    def agree(intent: Any) -> Signed:
        agreed_node(intent.node_id, options.node_id)
        if policy.is_module:
            return _one_unit(options, intent), policy
        return _all_units(options, intent), policy._replace(is_complete=policy.is_complete or intent.complete)

    def admit(candidate: Signed) -> bool:
        settings, removals = requested_units(candidate[0])
        units = {**settings, **dict.fromkeys(removals)}
        summary.check_only(options.only or (), units)
        selected = {unit: units[unit] for unit in selected_units(options, units)}
        return guard.admit_signed(options.max_disruption, selected, catalog, records)

    return apply_gate(host, options.signed_spec, agree, admit, policy.is_replay)


def _all_units(options: SectionOptions, intent: Any) -> SectionOptions:
    is_given = options.units is not None or options.wire_units is not None
    units = agreed_section(intent.host, requested_units(options)[0] if is_given else None)
    generation = agreed_generation(intent.generation, options.generation)
    return options._replace(
        units=units, wire_units=None, generation=generation, overridden_units=None, removed_settings=None
    )


def _one_unit(options: SectionOptions, intent: Any) -> SectionOptions:
    for unit in options.removed_settings or ():
        raise Refused(f"{unit}: Cannot remove a part of a signed spec. Sign a spec without the settings.")
    [unit] = options.units or {}
    settings = agreed_unit(intent.host, unit, requested_units(options)[0].get(unit))
    return options._replace(units={unit: removal_word(unit) if settings is None else settings})
