# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Report a closed MIG gate as a wait of mig-layout, and fail the task as any such wait would.

A gated host converges to its current layout, so its own result does not mention the layout that is pending.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, cast

from ...module_utils.converge import summary
from ...module_utils.converge.option_records import from_params
from ...module_utils.converge.options import SectionOptions
from ...module_utils.converge.policy import section_policy
from ...module_utils.converge.result import render
from ...module_utils.converge.success import is_tolerated
from ...module_utils.engine.outcome import Outcome, Pending
from ...module_utils.engine.results import UnitResult
from ...module_utils.engine.unit_names import MIG_LAYOUT, named
from ...module_utils.errors import join_texts
from ..roles.passes import STATUS, failed, status_of


def fails_task(wait: Pending, params: Mapping[str, Any], *, is_plan: bool) -> bool:
    """Return whether the wait fails a task with these validated options."""
    options = from_params(SectionOptions, params)
    if options.only is not None and MIG_LAYOUT not in options.only:
        return False
    if options.fail_on == "progressing":
        return True
    return section_policy(options).judges_waits and not (is_plan or is_tolerated(wait))


def with_wait(result: dict[str, Any], wait: Pending, blocked_by: Mapping[str, Any], *, fails: bool) -> dict[str, Any]:
    """Return a section's result in which mig-layout waits. One that has no such unit is returned as it is."""
    if not any(unit["unit"] == MIG_LAYOUT for unit in result.get("units", ())):
        return result
    units = [_waiting(unit, wait, blocked_by) if unit["unit"] == MIG_LAYOUT else unit for unit in result["units"]]
    state = summary.state_of(units)
    section = {**result["section"], "state": state, "message": summary.message_of(units)}
    if state == summary.PROGRESSING:  # the host has observed a generation that it was not sent in full
        section["observed_generation"] = None
    unconverged = [unit["unit"] for unit in units if unit["state"] != "converged"]
    result = {**result, "units": units, "state": state.lower(), "section": section, "unconverged": unconverged}
    result["blocked_by"] = blocked_by
    if fails:
        messages = (result.get("msg"), named(MIG_LAYOUT, wait.message))
        return failed(result, join_texts(*filter(None, messages)))
    if STATUS in (facts := result.get("ansible_facts", {})):
        result["ansible_facts"] = {**facts, STATUS: {**facts[STATUS], **status_of(result)}}
    return result


def _waiting(unit: UnitResult, wait: Pending, blocked_by: Mapping[str, Any]) -> UnitResult:
    if unit["state"] == "failed":
        return unit
    pending = render(Outcome(MIG_LAYOUT, changed=False, state="progressing", pending=(wait,)))["pending"]
    keys = {"state": "progressing", "pending": [*unit["pending"], *pending], "blocked_by": blocked_by}
    return cast(UnitResult, {**unit, **keys})
