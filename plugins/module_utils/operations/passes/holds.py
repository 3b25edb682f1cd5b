# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A pass over a host's holds with the features around it, for the module cdi_holds."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...converge.accepted_input import is_refused
from ...converge.devices.all_holds import (
    HoldsRun,
    converge_holds,
    normalized,
    read_observed,
    report,
    with_signed_options,
)
from ...converge.finished import DEVICES, Pass
from ...converge.node_spec.journal import first_page
from ...converge.option_records import from_params
from ...converge.options import HoldsOptions
from ...converge.policy import holds_policy, only_guests
from ...converge.repairs import take_report
from ...converge.result import failed_outcome, with_warnings
from ...converge.session import needs_helper, open_for_holds
from ...engine import host as machine
from ...engine.host import Host
from ...engine.state_format import AGENT
from ...errors import BcdError, Refused, StaleGeneration
from ...holds.assignment import UNIT as NAME
from ...holds.cdi_spec import cdi_name
from ...trust.config import config_warnings
from .features import export_if_configured

NO_ASSIGNMENTS = "assignments is null. Set it to the holds to bind, or with state: absent to release."
EMPTY_LIST = (
    "An empty list of assignments releases nothing. To release a hold, name it with state: absent. To release every "
    "hold of the host, set exclusive: true (role: bcd_devices_state, bcd_devices_exclusive)."
)


def holds_result(params: Mapping[str, Any], check_mode: bool) -> dict[str, Any]:
    """Return the result of cdi_holds for the module's parameters."""
    return run_holds(from_params(HoldsOptions, params), check_mode)


def run_holds(options: HoldsOptions, check_mode: bool) -> dict[str, Any]:
    """Run a pass and return its result. In check mode the pass is only predicted.

    Paging, CDI names, a given `fail_on` and `describe_node` are applied on this side of the helper.
    """
    result = first_page(_pass_result(options, check_mode))
    is_unapplied = result.pop("unapplied", False) and "reason" not in result
    if options.describe_node or is_unapplied:
        from .node import with_node

        result = with_node(result, options.describe_units)
    if is_unapplied:
        from ...converge.node_spec.bare_spec import with_waiting_section

        result = with_waiting_section(result, options.generation)
    if "holds" in result:
        result["holds"] = [{**held, "cdi_devices": list(map(cdi_name, held["devices"]))} for held in result["holds"]]
        result["cdi_devices"] = [cdi_name(atom) for devices in _own_devices(result, options) for atom in devices]
    if "section" in result and _fails_task(result, options.fail_on or "never"):
        result.setdefault("msg", result["section"]["message"])
    return result


def _own_devices(result: Mapping[str, Any], options: HoldsOptions) -> list[list[str]]:
    """Return the devices of each of the run's own holds, in their order. A NodeSpec has all holds."""
    holds = {held["allocation_id"]: held["devices"] for held in result["holds"]}
    holds.update(result.get("chosen", {}))
    if holds_policy(options).is_spec:
        return list(holds.values())
    if options.state == "absent" or not holds:
        return []
    names = (entry["allocation_id"] for entry in normalized(options).assignments or ())
    return [holds[name] for name in names if name in holds]


def _fails_task(result: Mapping[str, Any], fail_on: str) -> bool:
    terminal = result["state"] == "failed" or bool(result["failures"])
    failed_step = terminal or "reason" in result
    levels = {"terminal": terminal, "failed": failed_step, "progressing": result["state"] != "converged"}
    return bool(levels.get(fail_on))


def _pass_result(options: HoldsOptions, check_mode: bool) -> dict[str, Any]:
    """Run the pass here or through the helper, and return its result with the warnings."""
    root = machine.open_machine().uid() == 0
    warnings: list[str] = []
    host = None
    failure = None
    try:
        options = normalized(options)
        _refuse_empty(options)
        if needs_helper():
            from ..helper_client.client import holds_result_by_helper

            return holds_result_by_helper(options, check_mode)
        if _has_only_guests(options):
            options = only_guests(options)
        with open_for_holds(check_mode or not root, "cdi_holds") as (host, records):
            warnings = config_warnings(host)
            finished = converge_holds(with_signed_options(options, host), host, records, root or check_mode)
            if root:
                finished = _with_agent_report(finished, options, host)
    except BcdError as error:
        finished = HoldsRun(failed_outcome(NAME, error), broken=True)
        failure = error
    is_stale = isinstance(failure, StaleGeneration)
    if is_stale and host:
        finished = finished._replace(is_stale=True, observed=read_observed(host))
    result = report(finished)
    warnings += finished.warnings
    is_late = holds_policy(options).is_spec and is_stale  # no fault of the host
    if not (check_mode or finished.partial or is_late):
        warnings += export_if_configured(Pass(DEVICES, [result], failure), host)
    return with_warnings(result, warnings)


def _has_only_guests(options: HoldsOptions) -> bool:
    return (
        options.assignments is None
        and not holds_policy(options).is_spec
        and bool(options.passthrough or options.instances)
    )


def _refuse_empty(options: HoldsOptions) -> None:
    """Raise Refused for a task that names no hold, because its author may expect it to release them all."""
    if options.assignments is None:
        if options.signed_spec is None and options.acknowledge is None and not _has_only_guests(options):
            raise Refused(NO_ASSIGNMENTS)
        return
    policy = holds_policy(options)
    is_adding = policy.is_task and options.state == "present" and not policy.is_replay
    if is_adding and not (options.assignments or options.rejected or policy.replaced):
        raise Refused(EMPTY_LIST)


def _with_agent_report(finished: HoldsRun, options: HoldsOptions, host: Host) -> HoldsRun:
    """Add the agent's report to a whole pass, on a host that has one."""
    if finished.partial or not host.exists(AGENT):
        return finished
    is_last = not (options.origin.is_replay or is_refused(finished.outcome))
    return finished._replace(agent=take_report(host, is_last))
