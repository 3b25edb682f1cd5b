# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the results of modules."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from ....module_utils.converge.summary import CONVERGED
from ....module_utils.engine.results import SectionResult, UnitResult
from ...fleet.gate_names import WAITS
from ...sentences import sentences
from .blocker import Reason

Result = Mapping[str, Any]
NO_ANSWER = "The host did not respond."


def problem_of(result: Result) -> str:
    """Return why a module failed or waits, or ""."""
    if waits := [wait["message"] for wait in result.get("pending") or ()]:
        return sentences(*waits)
    if result.get("failed") or result.get("unreachable"):
        return sentences(result.get("msg") or NO_ANSWER)
    return ""


def reason_of(result: Result) -> Reason:
    """Like `problem_of`, with the fix apart if the host has sent it so."""
    return Reason(result["cause"], result["fix"]) if "fix" in result else Reason(problem_of(result))


def selected_units(result: SectionResult, only: Collection[str] | None) -> list[UnitResult]:
    """Return the results of these units, or of all for None."""
    return [unit for unit in result.get("units") or () if only is None or unit["unit"] in only]


def pass_error(result: SectionResult) -> str:
    """Return an error that no unit reports. A signed pass that fails before its first unit has no units."""
    if "units" not in result:
        return sentences(result.get("msg") or NO_ANSWER)
    section = result.get("section")
    return sentences(section["message"]) if section and section["state"] != CONVERGED and not result["units"] else ""


def layout_wait(result: SectionResult) -> str:
    """Return why the MIG gate keeps the pool's layout from the host, or "" if it is open."""
    return str(result.get("ansible_facts", {}).get(WAITS) or "")
