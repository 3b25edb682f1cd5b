# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Name the units and holds that a role's task has changed. Ansible itself says only "changed"."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from ...module_utils.converge.notices import units_of
from ...module_utils.converge.summary import with_removal
from ...module_utils.converge.writers import describe_dropped
from ...module_utils.engine.codes import REMOVED
from ...module_utils.engine.unit_names import in_order, named
from ...module_utils.formats.text import join_first

MAX_HOLDS = 10


def describe_changes(result: Mapping[str, Any], host: str, planned: bool) -> list[str]:
    """Return one line, or none if nothing has changed. An acknowledgement of events has no section, and no line."""
    units = units_of(result) if "section" in result else []
    names = [_name(unit) for unit in units if _has_changed(unit)]
    if not names:
        return []
    verb = "would change" if planned else "changed"
    return [f"{host} {verb}: {', '.join(names)}"]


def describe_dropped_units(result: Mapping[str, Any], host: str) -> list[str]:
    """Return a line on the units that the section's writer has set and now lacks, if there are any."""
    return [f"{host}: {line}" for line in describe_dropped(result.get("dropped") or [], result.get("others") or [])]


def describe_removed_settings(unit: str, names: Sequence[str], planned: bool) -> str:
    """Return a line that names each setting that a unit loses."""
    verb = "Would remove" if planned else "Removed"
    noun = "setting" if len(names) == 1 else "settings"
    return named(unit, f"{verb} the {noun} {', '.join(names)}.")


def describe_unlisted(units: Iterable[str]) -> list[str]:
    """Return a line on the units that a host has and the input lacks, if there are any."""
    names = ", ".join(in_order(units))
    return [f"Not in this input, and left alone: {names}."] if names else []


def _has_changed(unit: Mapping[str, Any]) -> bool:
    """A removal counts even if it took no step."""
    return bool(unit["changed"] or unit.get("removal") in REMOVED or unit.get("removed_settings"))


def _name(unit: Mapping[str, Any]) -> str:
    holds = {"new holds": unit.get("bound"), "released": unit.get("released")}
    parts = [f"{label}: {join_first(names, MAX_HOLDS)}" for label, names in holds.items() if names]
    if settings := unit.get("removed_settings"):
        parts.append(f"removed settings: {', '.join(settings)}")
    if parts and not unit.get("removal"):
        return f"{unit['unit']} ({'; '.join(parts)})"
    return with_removal(unit["unit"], unit)
