# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Turn the options of a unit's module into a request for that unit."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...engine.settings import wire_settings
from ...errors import Refused
from ...limits import check_limits
from ...units.normalize import normalize_settings
from ...units.settings import fields_of
from ..run.options import SingleUnitRequest
from ..run.order import Catalog
from ..run.result import with_warnings
from .single_unit import failure_result, unit_context, unit_result

GATHERS = "{unit}: state: gathered only reads, and ignores {options}. To apply settings, use state: present."
REMOVES_ALL = (
    "{unit}: state: absent removes the whole unit, and ignores {options}. To keep a part, use state: present with "
    "the settings that stay."
)


def module_result(unit: str, catalog: Catalog, params: Mapping[str, Any], check_mode: bool) -> dict[str, Any]:
    """Return the result of a unit's module for its validated options. Never raises BcdError."""
    if params["state"] == "gathered":
        from ..run.gather import gathered_result

        return _warn_of_settings(gathered_result(catalog(unit)), unit, params, GATHERS)

    exclusive = params.get("exclusive") is not False
    absent = params["state"] == "absent"
    if absent and catalog(unit).sharing is None:  # it has no parts to remove
        exclusive = True
    given = wire_settings(fields_of(unit), params)
    settings = None
    if not (absent and exclusive):
        try:
            check_limits(unit, given)
        except Refused as error:
            return failure_result(unit, error, absent, check_mode)
        # For a removal only the names count, and normalisation would drop one whose value is null.
        settings = normalize_settings(unit, _blank_nulls(given) if absent else given)
    request = SingleUnitRequest(
        settings,
        params["signed_spec"],
        params["max_disruption"],
        unit_context(params),
        exclusive,
        absent and not exclusive,
        spare_driver=params.get("spare_driver"),
    )
    if params.get("target") == "image":
        from .image import image_unit_result

        result = image_unit_result(unit, catalog, request, check_mode)
    else:
        result = unit_result(unit, catalog, request, check_mode)
    # Only while there is something to remove: a task whose state is a variable keeps its settings.
    if absent and exclusive and result.get("removal") in ("done", "planned", "waiting"):
        return _warn_of_settings(result, unit, params, REMOVES_ALL)
    return result


def _warn_of_settings(result: dict[str, Any], unit: str, params: Mapping[str, Any], message: str) -> dict[str, Any]:
    """Add a warning if the task has settings. `repository` does not count, because module_defaults often has it."""
    options = [field.option for field in fields_of(unit) if field.option != "repository"]
    given = [option for option in options if params.get(option) not in (None, [], {})]
    if not given:
        return result
    return with_warnings(result, [*result.get("warnings", ()), message.format(unit=unit, options=", ".join(given))])


def _blank_nulls(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _blank_nulls(item) for key, item in value.items()}
    return "" if value is None else value
