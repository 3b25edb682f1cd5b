# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the variables of the role bcd_devices, and decide whether its result fails the host."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ansible.module_utils.parsing.convert_bool import boolean

from ...module_utils.app.run.summary import FAIL_ON
from .options import read_choice
from .signed_spec import read_unverified
from .units import SIGNED_SPEC
from .variables import UNSET, InvalidVariable, Variables

PREFIX = "bcd_devices_"
ASSIGNMENTS, OWN_SPEC, EVENTS_URL = (PREFIX + name for name in ("assignments", "signed_spec", "events_url"))
CONDITION_EVENTS = "bcd_config_condition_events"
MODULE_ONLY = ("acknowledge", "fail_on")  # the role acknowledges what it has delivered, and fails only after that


def read_holds_options(host: Variables, spec: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the options of cdi_holds, whose argument spec is `spec`, or None if the host's holds are not managed."""
    if not any(name in host.values for name in (ASSIGNMENTS, OWN_SPEC, SIGNED_SPEC)):
        return None
    values = {
        name: (host.get_parsed if option.get("type") == "list" else host.get)(PREFIX + name)
        for name, option in spec.items()
        if name not in MODULE_ONLY
    }
    if OWN_SPEC not in host.values and (shared := host.get(SIGNED_SPEC)) is not None:
        values["signed_spec"] = shared
    options = {name: value for name, value in values.items() if value is not UNSET}
    if "assignments" in options:
        return options
    body = read_unverified(options.get("signed_spec"))
    # An unreadable signed spec counts as managed, so that the host refuses it.
    return options if "signed_spec" in options and (not body or "devices" in body) else None


def read_fail_on(host: Variables) -> str:
    """Return bcd_devices_fail_on. Raises InvalidVariable."""
    return read_choice(host, f"{PREFIX}fail_on", FAIL_ON, "failed")


def read_events_url(host: Variables) -> Any:
    """Return the URL to which events are posted, or UNSET. Raises InvalidVariable."""
    url = host.get(EVENTS_URL)
    if url is not UNSET and not str(url).startswith("https://"):
        raise InvalidVariable(f"{EVENTS_URL} must be an https:// URL, because events name nodes and allocations.")
    return url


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
