# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell the accepted settings that a host has from those that still wait."""

from __future__ import annotations

from typing import Any

from ...engine.host import Host
from ...engine.predicted_host import PredictedHost
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles
from ...units import registry


def is_waiting(unit: str, host: Host, records: StateFiles) -> bool:
    """Return whether the unit's accepted settings, or its accepted removal, still need a disruptive step."""
    settings = records.accepted_units().get(unit)
    if settings is None and unit not in records.applied():
        return False
    predicted = PredictedHost(host)
    outcome = converge(Goal(registry.unit(unit), settings), predicted, StateFiles(predicted), "none")
    is_held = any(wait.reason in ("Busy", "HeldBack") for wait in outcome.pending)
    return is_held or outcome.failure is not None or any(step.later for step in outcome.steps)


def reached_units(host: Host, records: StateFiles) -> dict[str, Any]:
    """Return the accepted settings, with the earlier ones in place of those that wait."""
    units = records.accepted_units()
    for unit, earlier in records.before_waiting().items():
        if earlier is not None and is_waiting(unit, host, records):  # an older agent may have ended the wait
            units[unit] = earlier
    return units
