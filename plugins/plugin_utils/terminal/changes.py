# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Name the units and holds that a role's task has changed. Ansible itself says only "changed"."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from ...module_utils.converge.notices import units_of
from ...module_utils.converge.summary import with_removal
from ...module_utils.engine.codes import REMOVED
from ...module_utils.engine.unit_names import in_order
from ...module_utils.formats.text import join_first

MAX_HOLDS = 10


def describe_changes(result: Mapping[str, Any], host: str, planned: bool) -> list[str]:
    """Return one line, or none if nothing has changed. An acknowledgement of events has no section, and no line."""
    units = units_of(result) if "section" in result else []
    names = [_name(unit) for unit in units if unit["changed"] or unit.get("removal") in REMOVED]
    if not names:
        return []
    verb = "would change" if planned else "changed"
    return [f"{host} {verb}: {', '.join(names)}"]


def describe_unlisted(units: Iterable[str]) -> list[str]:
    """Return a line on the units that a host has and the input lacks, if there are any."""
    names = ", ".join(in_order(units))
    return [f"Not in this input, and left alone: {names}."] if names else []


def _name(unit: Mapping[str, Any]) -> str:
    holds = {"new holds": unit.get("bound"), "released": unit.get("released")}
    parts = [f"{label}: {join_first(names, MAX_HOLDS)}" for label, names in holds.items() if names]
    if parts:
        return f"{unit['unit']} ({'; '.join(parts)})"
    return with_removal(unit["unit"], unit)
