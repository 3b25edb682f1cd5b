# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Order the generations of unsigned NodeSpecs, across both sections of a node.

Each section's pass takes the host's lock by itself. Under it, the pass compares its generation with the newest of both
sections, and records it before any step. So once a spec has begun, no section of an older one applies.
trust/acceptance.py orders signed specs, and guard.py has the milder rule for other input.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from hashlib import sha256
from typing import Any

from ...engine.state_files import StateFiles
from ...errors import Refused, StaleGeneration
from ..accepted_input import remember_generation
from ..options import HoldsOptions, SectionOptions


def admit_units(options: SectionOptions, units: Mapping[str, Any], records: StateFiles) -> SectionOptions:
    """Record the section's generation, and return the options to apply. Raises Refused.

    Every allocation makes a new generation, and a drain ends allocations. So a rollout's section counts as the newest
    for as long as that has the same units.
    """
    newest = newest_of_node(records)
    if options.ignore_rollout and records.asked().newest_units == _digest(newest, units):
        options = options._replace(generation=max(newest, options.generation or 0))
    generation = _current_generation(options, records)
    remember_generation(records, "host", generation, _digest(generation, units))
    return options


def admit_holds(options: HoldsOptions, records: StateFiles) -> None:
    """Record the assignments' generation. Raises Refused."""
    remember_generation(records, "devices", _current_generation(options, records))


def _current_generation(options: SectionOptions | HoldsOptions, records: StateFiles) -> int:
    if not options.generation or options.generation < 0:
        raise Refused("A complete spec needs a generation. Set generation to 1 or more.")
    newest = newest_of_node(records)
    if options.generation < newest and not options.allow_older_generation:
        raise StaleGeneration(
            f"Generation {options.generation} is older than generation {newest}, which this host has received, so "
            "nothing was changed: use the newest spec, or set allow_older_generation for one run."
        )
    return options.generation


def newest_of_node(records: StateFiles) -> int:
    """Return the newest generation that either section has received, or 0."""
    return max(records.asked().newest.values(), default=0)


def _digest(generation: int, units: Mapping[str, Any]) -> str:
    return sha256(json.dumps([generation, units], sort_keys=True, default=str).encode()).hexdigest()
