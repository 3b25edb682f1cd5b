# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read a host section in its wire form: a list of units with their settings as JSON."""

from __future__ import annotations

from collections import Counter
from typing import Any

from ...module_utils.engine import wire
from ...module_utils.engine.unit_names import unnamed
from .errors import InputError, InvalidInput, child_path, to_builtin, unknown_key_errors, value_error

ENTRY_KEYS = ("unit", "settings")


def from_section(section: Any) -> dict[str, dict[str, Any]]:
    """Return the units of a wire section, sorted by name. Raises InvalidInput if a host could not decode it."""
    if not isinstance(section, list):
        raise InvalidInput([value_error("$", "a list of units with their settings", section)])
    errors: list[InputError] = []
    entries = to_builtin(section, "$", errors)
    names = Counter(entry["unit"] for entry in entries if _has_name(entry))
    units: dict[str, dict[str, Any]] = {}
    for index, entry in enumerate(entries):
        key_path = child_path("$", index)
        entry_errors = _entry_errors(entry, key_path)
        if not entry_errors and names[entry["unit"]] > 1:
            text = f"Duplicate unit {entry['unit']}. List each unit once."
            entry_errors = [InputError(child_path(key_path, "unit"), text)]
        if not entry_errors:
            settings = wire.decode(entry["unit"], entry["settings"])
            if isinstance(settings, dict):
                units[entry["unit"]] = settings
            else:
                entry_errors = [InputError(child_path(key_path, "settings"), unnamed(entry["unit"], settings.message))]
        errors += entry_errors
    if errors:
        raise InvalidInput(errors)
    return {name: units[name] for name in sorted(units)}


def _has_name(entry: Any) -> bool:
    return isinstance(entry, dict) and isinstance(entry.get("unit"), str)


def _entry_errors(entry: Any, path: str) -> list[InputError]:
    if not isinstance(entry, dict):
        return [value_error(path, f"a mapping with the keys {' and '.join(ENTRY_KEYS)}", entry)]
    errors = unknown_key_errors(entry, ENTRY_KEYS, path)
    for key in ENTRY_KEYS:
        if key not in entry:
            errors.append(InputError(path, f"The required key {key} is missing."))
        elif not isinstance(entry[key], str):
            errors.append(value_error(child_path(path, key), "a string", entry[key]))
    return errors
