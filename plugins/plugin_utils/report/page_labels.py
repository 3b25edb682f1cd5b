# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The names and marks of states in the HTML report. A state is never shown by its colour alone."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...module_utils.converge.summary import removal_label
from ...module_utils.engine.codes import Reason
from ...module_utils.engine.results import UnitResult
from ...module_utils.engine.unit_names import ORDER
from ...module_utils.formats.text import counted
from ...module_utils.operations.diagnostics.owners import is_sick
from .document import is_failing
from .messages import describe_host, reasons

# The mark and name of each state, most urgent first.
MARKS = {
    "sick": ("▲", "sick"),
    "failed": ("✕", "failed"),
    "unreachable": ("!", "unreachable"),
    "unknown": ("?", "no result"),
    "progressing": ("●", "progressing"),
    "converged": ("✓", "converged"),
    "unmanaged": ("○", "unmanaged"),
}
UNIT_MARKS = {**MARKS, "removal": ("⊖", "removal")}
URGENCY = {state: rank for rank, state in enumerate(MARKS)}
SHORT_REASONS: dict[Reason, str] = {
    "Refused": "refused",
    "StepFailed": "step failed",
    "AssignmentFailed": "assignment failed",
    "HeldBack": "held back",
    "RebootRequired": "reboot",
    "Busy": "busy",
    "NotReady": "not ready",
}


def host_state(host: Mapping[str, Any]) -> str:
    """Return the displayed state of a host. One failed unit makes it failed, and else a sick GPU makes it sick."""
    if is_failing(host):
        return "failed"
    if is_sick(host):
        return "sick"
    return str(host["state"])


def unit_state(unit: UnitResult) -> str:
    """Return the displayed state of a unit. A unit that is being removed is never shown as converged."""
    if "reason" in unit:
        return "failed"
    if removal_label(unit):
        return "removal"
    return str(unit["state"])


def state_label(state: str) -> str:
    """Return the mark and name of a state, such as "✓ converged"."""
    return " ".join(UNIT_MARKS.get(state, ("?", state)))


def host_label(host: Mapping[str, Any]) -> str:
    """Return the mark and name of a host's state. That of a progressing host includes the cause."""
    state = host_state(host)
    if is_sick(host):
        if state == "failed":
            host = {**host, "state": state}
        return f"{MARKS['sick'][0]} {describe_host(host)}"
    if state in ("converged", "progressing") or (host.get("rollout") and state in MARKS):
        return f"{MARKS[state][0]} {describe_host(host)}"
    return state_label(state)


def state_name(state: str) -> str:
    """Return the name under which the page shows a state."""
    return MARKS[state][1] if state in MARKS else state


def failing_first(hosts: Mapping[str, Any]) -> dict[str, Any]:
    """Sort hosts by the urgency of their state, with every sick one first, then by name."""
    ranks = {name: (not is_sick(host), URGENCY.get(host_state(host), len(URGENCY))) for name, host in hosts.items()}
    return {name: hosts[name] for name in sorted(hosts, key=lambda name: (ranks[name], name))}


def unit_position(name: str) -> int:
    """Return a unit's position in the order of a pass. Unknown units come last."""
    return ORDER.index(name) if name in ORDER else len(ORDER)


def unit_summary(unit: UnitResult) -> str:
    """Summarize a unit's failure, waits and remaining steps in a few words."""
    remaining = sum(1 for step in unit["steps"] if not step["done"])
    words = list(dict.fromkeys(SHORT_REASONS.get(reason, reason) for reason, _message in reasons(unit)))
    if remaining:
        words.insert(len(words) if "reason" in unit else 0, counted(remaining, "step"))
    return ", ".join(filter(None, (removal_label(unit), *words))) or state_name(str(unit["state"]))
