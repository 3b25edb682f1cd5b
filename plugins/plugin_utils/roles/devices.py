# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the variables of the role bcd_devices, and decide whether its result fails the host."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ansible.module_utils.parsing.convert_bool import boolean

from ...module_utils.converge.summary import FAIL_ON
from ..node_spec.source import read_node_spec, spec_options
from ..variables import UNSET, InvalidVariable, Variables
from .options import read_choice
from .signed_spec import read_unverified
from .units import SIGNED_SPEC
from .writers import Origins

PREFIX = "bcd_devices_"
ASSIGNMENTS, OWN_SPEC, EVENTS_URL = (PREFIX + name for name in ("assignments", "signed_spec", "events_url"))
FAIL_ON_VARIABLE = f"{PREFIX}fail_on"
CONDITION_EVENTS = "bcd_config_condition_events"
FROM_NODE_SPEC = ("complete", "node_spec", "rejected", "describe_node", "describe_units")
# The role acknowledges what it has delivered, and fails only after that.
MODULE_ONLY = ("acknowledge", "fail_on", "max_disruption", "planned_changes", "writer", "writer_name", *FROM_NODE_SPEC)


def read_holds_options(host: Variables, spec: Mapping[str, Any], is_plan: bool = False) -> dict[str, Any] | None:
    """Return the options of cdi_holds, whose argument spec is `spec`, or None if the host's holds are not managed."""
    options = _read_input(host, spec, is_plan)
    if options is None:
        return None
    if is_plan:  # the controller judges a plan
        return {**options, "fail_on": "never"}
    return {**options, "fail_on": read_fail_on(host)} if host.get(FAIL_ON_VARIABLE) is not UNSET else options


def _read_input(host: Variables, spec: Mapping[str, Any], is_plan: bool) -> dict[str, Any] | None:
    if node := read_node_spec(host):
        if not node.devices:
            return None
        others = _read_options(host, spec, without=("assignments", "signed_spec", "state", "exclusive"))
        if is_plan or not node.host:  # this spares the status a second request
            others["describe_node"] = True
        return {**others, **node.devices, **node.identity()}
    if not any(name in host.values for name in (ASSIGNMENTS, OWN_SPEC, SIGNED_SPEC)):
        return None
    options = _read_options(host, spec)
    if OWN_SPEC not in host.values and (shared := host.get(SIGNED_SPEC)) not in (None, UNSET):
        options["signed_spec"] = shared
    if "assignments" in options:
        return {**options, **spec_options(host), **_writer_options(host)}
    body = read_unverified(options.get("signed_spec"))
    # An unreadable signed spec counts as managed, so that the host refuses it.
    return options if "signed_spec" in options and (not body or "devices" in body) else None


def _writer_options(host: Variables) -> dict[str, str]:
    """A named call releases the holds that it lacks, as the inventory does."""
    origins = Origins(host)
    writer = origins.writer_of(ASSIGNMENTS)
    origins.warn_of_ignored_name([writer], ASSIGNMENTS)
    if writer.name:
        return {"writer": "inventory", "writer_name": writer.name}
    return {"writer": "inventory" if writer.is_inventory else "task"}


def _read_options(host: Variables, spec: Mapping[str, Any], without: tuple[str, ...] = ()) -> dict[str, Any]:
    values = {}
    for name, option in spec.items():
        if name in (*MODULE_ONLY, *without):
            continue
        if option.get("type") == "list":
            values[name] = host.get_parsed(PREFIX + name)
        else:
            values[name] = host.get(PREFIX + name)
    return {name: value for name, value in values.items() if value is not UNSET}


def refuse_lone_passthrough(host: Variables) -> None:
    """Raise InvalidVariable if a host without managed holds has guests. A control plane's next spec may bring holds."""
    name = f"{PREFIX}passthrough"
    if OWN_SPEC in host.values or SIGNED_SPEC in host.values:
        return
    try:
        is_ignored = host.get(name) not in (UNSET, None, [], "") and not spec_options(host)
    except InvalidVariable:  # nothing reads it
        return
    if is_ignored:
        raise InvalidVariable(
            f"{name} needs {ASSIGNMENTS}. For a host without holds, set that to [] in the inventory files."
        )


def read_acknowledgement(host: Variables) -> dict[str, Any]:
    """Return the options of cdi_holds that acknowledge a NodeSpec's events, or {}. Raises InvalidVariable."""
    node = read_node_spec(host)
    if node is None or node.acknowledge is None:
        return {}
    return journal_options(host, node.acknowledge)


def journal_options(host: Variables, acknowledge: list[str]) -> dict[str, Any]:
    """Return the options of cdi_holds that acknowledge these events and return the others. Raises InvalidVariable."""
    options: dict[str, Any] = {"acknowledge": acknowledge}
    if (key := host.get(f"{PREFIX}signing_key")) is not UNSET:  # so that no unsigned event leaves the host
        options["signing_key"] = key
    return options


def read_fail_on(host: Variables) -> str:
    """Return bcd_devices_fail_on. If that is unset, the host also decides which waits fail. Raises InvalidVariable."""
    return read_choice(host, FAIL_ON_VARIABLE, FAIL_ON, "failed")


def read_events_url(host: Variables) -> Any:
    """Return the URL to which events are posted, or UNSET. Raises InvalidVariable."""
    url = host.get(EVENTS_URL)
    if url is not UNSET and not str(url).startswith("https://"):
        raise InvalidVariable(f"{EVENTS_URL} must be an https:// URL, because events name nodes and allocations.")
    return url


def with_all_events(options: dict[str, Any], url: Any) -> dict[str, Any]:
    """Return the options of a pass that returns every event if there is a URL to post them to."""
    return options if url is UNSET else {"acknowledge": [], **options}


def delivers_conditions(host: Variables) -> bool:
    """Return whether a host without holds has events to deliver. Raises InvalidVariable."""
    value = host.get(CONDITION_EVENTS)
    try:
        return value is not UNSET and value is not None and boolean(value) and read_events_url(host) is not UNSET
    except TypeError:
        raise InvalidVariable(f"Invalid {CONDITION_EVENTS} {value!r}: use true or false.") from None


def failure_of(result: Mapping[str, Any], fail_on: str) -> str:
    """Return why a result of cdi_holds fails the host, or ""."""
    is_terminal = result["state"] == "failed"
    levels = {
        "terminal": is_terminal,
        "failed": is_terminal or "reason" in result,
        "progressing": result["state"] != "converged" or "reason" in result,
    }
    return str(result["section"]["message"]) if levels.get(fail_on) else ""
