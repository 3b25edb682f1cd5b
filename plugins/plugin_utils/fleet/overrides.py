# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check the overrides of a pool or host: units and settings that are merged over the rendered ones."""

from __future__ import annotations

from collections.abc import Collection
from typing import Any

from ...module_utils.engine.removals import ABSENT, UNMANAGED, removal_error
from ...module_utils.engine.unit_names import MIG_LAYOUT, ORDER, unnamed
from ...module_utils.errors import Refused
from ...module_utils.units.normalize import merge_units, normalize_unit_name
from .errors import InputError, as_written, child_path, respell_keys, value_error
from .policy import unknown_unit_error
from .unit_errors import settings_errors

POOL_OVERRIDES = "overrides"


def override_errors(overrides: Any, path: str, words: Collection[str] = (ABSENT, UNMANAGED)) -> list[InputError]:
    """Check each setting by itself. Rules over several settings apply to the merged unit, when it is rendered.

    Besides null, `words` may stand for a unit's settings.
    """
    if overrides is None:
        return []
    if not isinstance(overrides, dict):
        return [value_error(path, "a mapping of units such as sysctl", overrides)]
    errors: list[InputError] = []
    respell_keys(overrides, ORDER, path, errors)
    for name, changes in overrides.items():
        unit = normalize_unit_name(name)
        key_path = child_path(path, name)
        if unit not in ORDER:
            errors.append(unknown_unit_error(key_path))
        elif isinstance(changes, str) and changes in words:
            if error := removal_error(unit, changes):
                errors.append(InputError(key_path, unnamed(unit, error.message)))
        elif changes is not None:
            errors += _change_errors(unit, changes, key_path)
    return errors


def pool_override_errors(overrides: Any, path: str) -> list[InputError]:
    """Check a pool's overrides. Its MIG layout must come from its policy, so that it passes the gate."""
    text = "A pool cannot override mig-layout. Set policy.migLayout, with from: pool in the profile."
    names = overrides if isinstance(overrides, dict) else ()
    layouts = [InputError(child_path(path, name), text) for name in names if normalize_unit_name(name) == MIG_LAYOUT]
    return [*override_errors(overrides, path, words=()), *layouts]


def _change_errors(unit: str, changes: Any, path: str) -> list[InputError]:
    try:
        settings = merge_units({}, {unit: changes})[unit]
    except Refused as error:
        return [InputError(path, error.message)]
    if not isinstance(settings, dict):
        return [value_error(path, "the settings to change (or null to remove the unit)", changes)]
    return as_written([each for each in settings_errors(unit, settings, path) if each.path != path], changes, path)
