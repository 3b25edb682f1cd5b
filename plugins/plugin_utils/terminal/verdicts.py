# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Fail a host of the playbooks plan and status, whose earlier tasks ignore errors."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...module_utils.converge.summary import FAIL_ON
from ...module_utils.converge.writers import HOLDS, describe_dropped
from ...module_utils.operations.diagnostics.text import without_gpus
from ...module_utils.units.normalize import normalize_unit_name
from ..node_spec.source import read_node_spec
from ..report.document import verdict
from ..roles.section_writer import has_fleet_units
from ..roles.units import UNITS, WIRE_UNITS, named_units, read_section
from ..roles.writers import Origins, Writer
from ..variables import UNSET, InvalidVariable, Variables
from .changes import describe_unlisted
from .plain_lines import show

DEFAULT_FAIL_ON = "failed"


def judge_status(task: Any, host: Variables) -> dict[str, Any]:
    """Return a failure, or print the status."""
    status = host.values["bcd_status"]
    if error := verdict(status, DEFAULT_FAIL_ON):
        return {"failed": True, "msg": error}
    lines = [*without_gpus(status.get("report") or []), *_describe_lacking_units(status, host)]
    return show(task, lines, lines, host.values["inventory_hostname"])


def _describe_lacking_units(status: Mapping[str, Any], host: Variables) -> list[str]:
    """Name the host's units that its variables lack. A status needs no variables, so an error in them is no error."""
    try:
        section = read_section(host)
        # Names are enough, and normalizing the settings would import every unit in each worker.
        listed = set(map(normalize_unit_name, section.get("units") or named_units(section)))
        is_spec = "signed_spec" in section or read_node_spec(host) is not None
        writer = Origins(host, is_shipped=True).writer_of(UNITS, WIRE_UNITS)
    except InvalidVariable:
        return []
    if not section:
        return []
    return _describe_unlisted(status, listed, () if is_spec else _labels_of(writer), host)


def _describe_unlisted(
    status: Mapping[str, Any], listed: set[str], own_labels: tuple[str, ...], host: Variables
) -> list[str]:
    entries = [entry for entry in status.get("writers") or () if entry["unit"] not in (*listed, HOLDS)]
    others = [entry for entry in entries if entry["writer"] not in own_labels]
    of_others = {entry["unit"] for entry in others}  # the report names them
    own = [entry for entry in entries if entry["writer"] in own_labels]
    dropped = {entry["unit"] for entry in own if entry["settings"] or entry["unit"] not in of_others}
    if has_fleet_units(host):  # its next run removes the units that are still enforced
        dropped.intersection_update(status.get("unenforced") or ())
    unlisted = {unit["unit"] for unit in status.get("units") or ()} - listed - dropped - of_others
    return [*describe_dropped(dropped, others), *describe_unlisted(unlisted)]


def _labels_of(writer: Writer) -> tuple[str, ...]:
    """Return how a status names this writer."""
    if writer.name:
        return (f"named {writer.name}",)
    return ("inventory", "fleet") if writer.is_inventory else ()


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
