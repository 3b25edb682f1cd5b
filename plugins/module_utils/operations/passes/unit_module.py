# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Turn the options of a unit's module into a request for that unit."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...converge.options import SingleUnitRequest
from ...converge.order import Catalog
from ...converge.result import with_warnings
from ...engine.removals import removal_error
from ...engine.settings import wire_settings
from ...errors import Refused
from ...limits import check_limits
from ...units.normalize import normalize_settings
from ...units.settings import fields_of
from ...units.sharing import blank_nulls
from .single_unit import failure_result, unit_context, unit_result

GATHERS = "{unit}: state: gathered only reads, and ignores {options}. To apply settings, use state: present."


def module_result(unit: str, catalog: Catalog, params: Mapping[str, Any], check_mode: bool) -> dict[str, Any]:
    """Return the result of a unit's module for its validated options. Never raises BcdError."""
    if params["state"] == "gathered":
        from ...converge.gather import gathered_result

        result = gathered_result(catalog(unit))
        if given := [option for option in _given_options(unit, params) if params[option] not in ([], {})]:
            warning = GATHERS.format(unit=unit, options=", ".join(given))
            return with_warnings(result, [*result.get("warnings", ()), warning])
        return result

    try:
        request = _request(unit, params)
    except Refused as error:
        return failure_result(unit, error, params["state"] != "present", check_mode)
    if params.get("target") == "image":
        from .image import image_unit_result

        return image_unit_result(unit, catalog, request, check_mode)
    return unit_result(unit, catalog, request, check_mode)


def _request(unit: str, params: Mapping[str, Any]) -> SingleUnitRequest:
    """A removal concerns the settings that the task names, or else the whole unit. Raises Refused."""
    request = SingleUnitRequest(
        signed_spec=params["signed_spec"],
        max_disruption=params["max_disruption"],
        given=unit_context(params),
        exclusive=params.get("exclusive"),
        spare_driver=params.get("spare_driver"),
        servers=params.get("servers"),
        jobs=params.get("jobs"),
        ignore_lost=params.get("ignore_lost"),
    )
    given = wire_settings(fields_of(unit), params)
    check_limits(unit, given)
    if params["state"] == "present":
        return request._replace(settings=normalize_settings(unit, given))
    if error := removal_error(unit, params["state"]):
        raise error
    if params.get("exclusive") or not _given_options(unit, params):
        return request
    # Only the names count, and normalisation would drop one whose value is null.
    return request._replace(settings=normalize_settings(unit, blank_nulls(given)), remove=True)


def _given_options(unit: str, params: Mapping[str, Any]) -> list[str]:
    """Return the task's settings, even empty ones. `repository` does not count: module_defaults often has it."""
    options = [field.option for field in fields_of(unit) if field.option != "repository"]
    return [option for option in options if params.get(option) is not None]
