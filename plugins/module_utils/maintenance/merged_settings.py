# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Predict the settings that a rollout's pass gives a unit, which include those of the host's other writers."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..converge.merging import Merge
from ..converge.option_records import from_params
from ..converge.options import SectionOptions
from ..converge.policy import section_policy
from ..engine.host import Host
from ..engine.spec_defaults import with_spec_defaults
from ..engine.state_files import StateFiles
from ..engine.writer_kinds import INVENTORY, SPEC
from ..errors import Refused
from ..units import registry


def merged_settings(
    units: Mapping[str, Any], source: Mapping[str, Any] | None, host: Host, records: StateFiles
) -> dict[str, Any]:
    """Return the settings by unit as a pass would accept them. None and invalid ones stay. Raises StepFailed.

    `source` has the section's options that say who writes it. A NodeSpec has none.
    """
    options = from_params(SectionOptions, {"writer": INVENTORY} if source is None else source)
    if not source and records.asked().units_of(SPEC):
        options = options._replace(node_spec="given")
    policy = section_policy(options)
    if policy.has_spec_defaults:
        units = with_spec_defaults(units)
    merge = Merge(policy, registry.unit, host, records)
    removals = options.removed_settings or {}
    merged = {unit: merge.set(unit, settings, removals.get(unit, ())) for unit, settings in units.items()}
    return {unit: units[unit] if isinstance(settings, Refused) else settings for unit, settings in merged.items()}
