# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Combine the results of several passes over a host into the one result of the role bcd_converge."""

from __future__ import annotations

from collections.abc import Mapping
from functools import reduce
from typing import Any

from ...module_utils.converge.summary import broken_boot_message, steps_left
from ...module_utils.engine.results import UnitResult
from ...module_utils.engine.unit_names import in_order

STATUS = "bcd_converge_status"
UNSAVED_FACTS = "discovered"  # the key of a failed result for the facts of discovery
STATUS_KEYS = (
    *("agent", "changed", "converge_again", "dropped", "health", "inventory", "msg", "reboot_now", "reboot_required"),
    *("removed", "removing", "secrets_needed", "section", "state", "todo", "unconverged", "units"),
)


def status_of(result: Mapping[str, Any]) -> dict[str, Any]:
    """Return the keys of a result that are saved as the fact STATUS."""
    return {key: result[key] for key in STATUS_KEYS if key in result}


def with_converge_again(result: dict[str, Any], *, is_check: bool) -> dict[str, Any]:
    """Add whether a unit waits for a reboot or a prerequisite. A host that only waits for its workloads works."""
    if "section" not in result:
        return result
    reasons = {wait["reason"] for unit in result["units"] for wait in unit["pending"]}
    added = {"converge_again": not is_check and not reasons.isdisjoint(("RebootRequired", "NotReady"))}
    facts = result.get("ansible_facts", {})
    if STATUS in facts:
        result = {**result, "ansible_facts": {**facts, STATUS: {**facts[STATUS], **added}}}
    return {**result, **added}


def failed(result: Mapping[str, Any], message: str) -> dict[str, Any]:
    """Return the result as a failure. It has no facts, because Ansible would print and then drop them."""
    return {**{key: value for key, value in result.items() if key != "ansible_facts"}, "failed": True, "msg": message}


def merge_passes(*results: dict[str, Any]) -> dict[str, Any]:
    """Return the host's state after the last pass, with the changes of all passes."""
    merged = reduce(_merge, results)
    if merged.get("failed"):
        return merged
    return {**merged, "ansible_facts": {**merged.get("ansible_facts", {}), STATUS: status_of(merged)}}


def _merge(earlier: dict[str, Any], later: dict[str, Any]) -> dict[str, Any]:
    if "section" not in earlier:
        return later
    if "section" not in later:  # the module broke down, so the earlier state is the last known one
        return failed(earlier, str(later.get("msg")))
    before = {unit["unit"]: unit for unit in earlier["units"]}
    after = {unit["unit"]: _merge_unit(before.get(unit["unit"]), unit) for unit in later["units"]}
    after.update({name: before[name] for name in earlier.get("removed", ())})
    units = [after[name] for name in in_order(after)]
    if boot := broken_boot_message(earlier["section"].get("conditions", ())):  # the later pass may have repaired it
        earlier = {**earlier, "warnings": [text for text in earlier.get("warnings", ()) if boot not in text]}
    merged = dict(later)
    if "inventory" in earlier:
        merged = {"inventory": earlier["inventory"], **later}
    if "agent" in earlier:  # a repair is reported only once
        merged["agent"] = earlier["agent"]
    merged["changed"] = earlier["changed"] or later["changed"]
    merged["units"] = units
    merged["diff"] = [entry for unit in units for entry in unit["diff"]]
    for key in ("removed", "warnings"):
        if key in earlier:
            merged[key] = list(dict.fromkeys((*earlier[key], *later.get(key, ()))))
    return merged


def _merge_unit(earlier: UnitResult | None, later: UnitResult) -> UnitResult:
    if earlier is None:
        return later
    if "reason" in earlier and "reason" not in later and steps_left(later):  # the failed step was not retried
        return earlier
    if "advice" in earlier:
        later = {**later, "advice": list(dict.fromkeys((*earlier["advice"], *later.get("advice", ()))))}
    if "removed_settings" in earlier:
        removed = (*earlier["removed_settings"], *later.get("removed_settings", ()))
        later = {**later, "removed_settings": list(dict.fromkeys(removed))}
    if not earlier["changed"]:
        return later
    return {
        **later,
        "changed": True,
        "steps": [*(step for step in earlier["steps"] if step["done"]), *later["steps"]],
        "notes": list(dict.fromkeys((*earlier["notes"], *later["notes"]))),
        "diff": [*earlier["diff"], *later["diff"]],
    }
