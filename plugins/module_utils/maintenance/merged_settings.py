# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Predict the settings that a rollout's pass gives a unit, which include those of the host's other writers."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..converge.options import SectionOptions
from ..converge.scope import section_merge
from ..converge.writers import units_of
from ..engine.host import Host
from ..engine.spec_defaults import with_spec_defaults
from ..engine.state_files import StateFiles
from ..errors import Refused
from ..units import registry


def merged_settings(units: Mapping[str, Any], host: Host, records: StateFiles) -> dict[str, Any]:
    """Return the settings by unit as a pass would accept them. None and invalid ones stay. Raises StepFailed."""
    options = SectionOptions(writer="inventory", node_spec="given" if units_of(records, ["spec"]) else None)
    if units_of(records, ("spec", "fleet")):
        units = with_spec_defaults(units)
    merge = section_merge(options, registry.unit, host, records)
    merged = {unit: merge.set(unit, settings) for unit, settings in units.items()}
    return {unit: units[unit] if isinstance(settings, Refused) else settings for unit, settings in merged.items()}
