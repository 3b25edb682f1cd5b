# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather every unit of a host, for the module _gather."""

from __future__ import annotations

from typing import Any

from ..engine import host as machine
from ..engine.cached_host import CachedHost
from ..engine.findings import Applied, Findings, left_out
from ..engine.plan import Unit
from ..engine.unit_names import MIG_LAYOUT, ORDER, named, unnamed
from ..errors import BcdError, NotReady, Refused
from ..nvidia.driver import loaded_driver
from ..units import registry
from .gather import choose, managed_units, propose
from .result import error_result


def gathered_section_result() -> dict[str, Any]:
    """Return the result of _gather. Never raises BcdError."""
    try:
        units, notes = gather_section(CachedHost(machine.open_machine()))
    except BcdError as error:
        return error_result(error)
    return {"changed": False, "units": units, "notes": notes}


def gather_section(host: machine.Host) -> tuple[dict[str, Any], list[str]]:
    """Return the section that describes the host, and notes on what it leaves out. Raises BcdError."""
    managed = managed_units(host)
    for name in managed:  # a section without a newer release's unit would remove it
        registry.refuse_unknown(name)
    units = {}
    notes = []
    for name in ORDER:
        unit = registry.unit(name)
        applied = managed.get(name)
        settings, unit_notes = choose(unit, host, _findings(unit, host, applied), applied)
        if settings is not None:
            units[name] = dict(settings)
        notes += [named(name, note) for note in unit_notes]
    return units, notes


def _findings(unit: Unit, host: machine.Host, applied: Applied) -> Findings:
    """Return the unit's findings, or none if the host is not ready for it. A failed probe raises StepFailed."""
    if unit.name == MIG_LAYOUT and loaded_driver(host) is None:
        return Findings()
    try:
        return propose(unit, host, applied)
    except (NotReady, Refused) as error:
        return Findings(notes=(left_out("the unit", unnamed(unit.name, error.message)),))
