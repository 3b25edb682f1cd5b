# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Describe a node's holds and conditions for a NodeStatus, whatever the run's input was. Nothing is changed."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from ...converge.devices.all_holds import converge_holds, report, with_signed_options
from ...converge.node_spec.desired import accepted_config
from ...converge.result import with_warnings
from ...converge.session import needs_helper
from ...engine import host as machine
from ...engine.cached_host import CachedHost
from ...engine.predicted_host import PredictedHost
from ...engine.state_files import StateFiles
from ...errors import BcdError, NotKnownYet
from ...holds.cdi_spec import cdi_name
from ..diagnostics.info import hold_facts
from ..health.check import current_health
from ..helper_client.client import call_helper
from .boot_check import boot_conditions
from .section import run_section


def with_node(result: Mapping[str, Any], plans_units: bool = True) -> dict[str, Any]:
    """Return the result with the key `node`, or with a warning if the host cannot be read."""
    try:
        status = call_helper("host.status") if needs_helper() else _short_status(plans_units)
    except BcdError as error:
        warning = f"Cannot read the host's holds and conditions. {error.message}"
        return with_warnings(result, [*result.get("warnings", ()), warning])
    holds = status["holds"] and [
        {**held, "cdi_devices": list(map(cdi_name, held["devices"]))} for held in status["holds"]
    ]
    return {**result, "node": {"holds": holds, "conditions": _conditions(status)}}


def _short_status(plans_units: bool) -> dict[str, Any]:
    """Return the keys of host_status that have the holds and the conditions. The others take longer to read."""
    host = CachedHost(machine.open_machine())
    status: dict[str, Any] = {"holds": hold_facts(host), "health": current_health(PredictedHost(host))}
    predicted = PredictedHost(host)
    with suppress(BcdError, NotKnownYet):  # a section that cannot be planned has no conditions
        units, holds, *_others = accepted_config(predicted)
        if units is not None and plans_units:
            status["section"] = run_section(units, True, plans=True)["section"]
        if holds is not None:
            holds = with_signed_options(holds, predicted)
            status["devices"] = report(converge_holds(holds, predicted, StateFiles(predicted)))
    for condition in boot_conditions(host) or ():
        status["next_boot_broken"] = condition._asdict()
    return status


def _conditions(status: Mapping[str, Any]) -> list[dict[str, str]]:
    parts = [status.get(name) for name in ("section", "devices", "health")]
    conditions = [condition for part in parts if part for condition in part["conditions"]]
    if "next_boot_broken" in status:
        conditions.append(status["next_boot_broken"])
    return [condition for at, condition in enumerate(conditions) if condition not in conditions[:at]]
