# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decode a section from its wire form: a list of units, each with its settings as JSON text.

Settings travel as text so that errors such as a duplicate key are still visible on the host. Invalid settings are
returned as a Refused value and not raised, so that they fail only their own unit.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Union

from ..errors import Refused
from ..formats.strict_json import duplicates, loads
from ..limits import limit_error
from .removals import WORDS, RemovalWord, removal_word
from .settings import null_settings_error

Settings = Union[dict[str, Any], Refused]


def from_mapping(units: Mapping[str, Any]) -> dict[str, Settings]:
    """Return the settings of a section that is given as a mapping from unit to settings."""
    return {unit: _check_mapping(unit, settings) for unit, settings in units.items()}


def from_list(units: Sequence[Mapping[str, Any]]) -> dict[str, Settings]:
    """Return the settings of a section in wire form. Raises Refused for the whole section if it names a unit twice."""
    names = [str(entry["unit"]) for entry in units]
    repeated = duplicates(names)
    if repeated:
        raise Refused(f"The section lists {', '.join(repeated)} more than once. List each unit once.")
    return {name: decode(name, entry["settings"]) for name, entry in zip(names, units)}


def decode(unit: str, text: Any) -> Settings:
    """Decode one unit's settings: a single JSON object without duplicate keys, NaN or trailing text."""
    if not isinstance(text, str):
        return Refused(f"{unit}: The settings must be unparsed JSON text, not {type(text).__name__}.")

    try:
        settings = loads(text)
    except ValueError as error:
        return Refused(f"{unit}: The settings are not a valid JSON object: {error}.")
    return _check_mapping(unit, settings)


def _check_mapping(unit: str, settings: Any) -> Settings:
    if error := limit_error(settings):
        return Refused(f"{unit}: The settings exceed a limit: {error}.")
    if isinstance(settings, dict):
        return settings
    if settings in WORDS:
        return RemovalWord(unit, settings)
    if settings is None:
        return null_settings_error(unit)
    removal = f" To remove the unit, use {removal_word(unit)}." if isinstance(settings, (str, bool)) else ""
    return Refused(f"{unit}: The settings must be a mapping ({{}} for no settings), not {settings!r}.{removal}")
