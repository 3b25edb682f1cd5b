# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Fail a host of the playbooks plan and status, whose earlier tasks ignore errors."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...module_utils.converge.summary import FAIL_ON
from ...module_utils.units.normalize import normalize_unit_name
from ..report.document import verdict
from ..roles.units import named_units, read_section
from ..variables import UNSET, InvalidVariable, Variables
from .changes import describe_unlisted
from .plain_lines import show

DEFAULT_FAIL_ON = "failed"


def judge_status(task: Any, host: Variables) -> dict[str, Any]:
    """Return a failure, or print the status."""
    status = host.values["bcd_status"]
    if error := verdict(status, DEFAULT_FAIL_ON):
        return {"failed": True, "msg": error}
    lines = [*(status.get("report") or ()), *describe_unlisted(_unlisted_units(status, host))]
    return show(task, lines, lines, host.values["inventory_hostname"])


def _unlisted_units(status: Mapping[str, Any], host: Variables) -> set[str]:
    """Return the host's units that its variables lack. A status needs no variables, so an error in them is no error."""
    try:
        section = read_section(host)
        # Names are enough, and normalizing the settings would import every unit in each worker.
        listed = set(map(normalize_unit_name, section.get("units") or named_units(section)))
    except InvalidVariable:
        return set()
    return {unit["unit"] for unit in status.get("units") or () if section and unit["unit"] not in listed}


def judge_plan(host: Variables) -> dict[str, Any]:
    """Return a failure with the reason, or an unchanged result. Raises InvalidVariable."""
    units = host.values["bcd_plan"]
    if host.values["bcd_discovery"].get("unreachable"):  # the plan was skipped
        units = host.values["bcd_discovery"]
    errors = [_plan_error(units, host, "bcd_converge_fail_on")]

    devices = host.values.get("bcd_devices_plan")  # --tags can leave out its task
    if devices and not devices.get("skipped"):
        error = _plan_error(devices, host, "bcd_devices_fail_on")
        if error not in errors:
            errors.append(error)

    if any(errors):
        return {"failed": True, "msg": " ".join(filter(None, errors))}
    return {"changed": False}


def _plan_error(plan: Mapping[str, Any], host: Variables, variable: str) -> str:
    """Return why a plan fails under the threshold in `variable`, or "". Raises InvalidVariable."""
    fail_on = host.get(variable)
    if fail_on is UNSET:
        fail_on = DEFAULT_FAIL_ON
    if fail_on not in FAIL_ON:
        raise InvalidVariable(f"Invalid {variable} {fail_on!r}: use one of {', '.join(FAIL_ON)}.")
    return verdict(plan, fail_on)
