# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Let unfinished maintenance know of the devices that the operator has changed since it recorded its baseline."""

from __future__ import annotations

from collections.abc import Sequence

from ...engine.host import Host
from ...engine.outcome import Outcome
from ...engine.unit_names import MIG_LAYOUT, VFIO
from ...errors import StepFailed


def record_new_devices(outcomes: Sequence[Outcome], host: Host) -> list[str]:
    """Add their units to the unverified work, so that the earlier devices do not count as lost. Return warnings."""
    units = {it.unit for it in outcomes if it.unit in (MIG_LAYOUT, VFIO) and _has_changed_devices(it)}
    if host.predicted or not units:
        return []
    from ...system.maintenance.unverified import FILE  # not for a converged pass

    try:
        record = FILE.read(host)
        if record and not units.issubset(record["subjects"]):
            record["subjects"] = sorted(units.union(record["subjects"]))
            FILE.save(host, record)
    except StepFailed as error:
        return [error.message]
    return []


def _has_changed_devices(outcome: Outcome) -> bool:
    return outcome.state == "converged" and any(step.done and step.disruption == "gpu" for step in outcome.steps)
