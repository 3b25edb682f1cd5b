# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Build a NodeStatus from the results of a host's tasks. docs/node-status.schema.json describes it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...module_utils.converge.summary import CONVERGED, FAILED, PROGRESSING, message_of
from ...module_utils.errors import join_texts
from ..ansible_internals.values import warning_text
from .document import NodeSpec

Status = dict[str, Any]
UNKNOWN = "UNKNOWN"
UNREACHABLE = "UNREACHABLE"
NO_RESULT = "The section has returned no result."
WORK_KEYS = ("pending", "steps", "notes", "advice")
UNIT_KEYS = ("unit", "state", "changed", "reason", "retryable", "removal", "deferred", *WORK_KEYS)
HOLDS_KEYS = ("holds", "bound", "released", "releasing", "failures", *WORK_KEYS)


def new_status(name: str, source: str, run_id: str, spec: NodeSpec) -> Status:
    """Return the status of a host on which nothing has run yet."""
    sections: dict[str, Any] = {}
    for section, options in (("host", spec.host), ("devices", spec.devices)):
        if options:
            sections[section] = {"state": UNKNOWN, "message": NO_RESULT, "observed_generation": None, "conditions": []}
    return {
        "kind": "NodeStatus",
        "version": 1,
        "name": name,
        "source": source,
        "run_id": run_id,
        "spec_sha256": spec.sha256,
        "node_id": spec.node_id,
        "generation": spec.generation,
        "changed": False,
        "error": None,
        "sections": sections,
        "skipped": list(spec.skipped),
        "holds": None,
        "conditions": [],
        "events": None,
        "journal": None,
        "inventory": None,
        "warnings": list(spec.warnings),
    }


def add_error(status: Status, reason: str, message: str) -> None:
    """Record why a task returned no section. The first error is the cause of later ones."""
    if status["error"] is None:
        status["error"] = {"reason": reason, "message": message}


def add_result(status: Status, part: str, result: Mapping[str, Any]) -> None:
    """Record the result of the task for "inventory", "host" or "devices"."""
    if part == "inventory":
        status["inventory"] = result.get("ansible_facts", {}).get("bcd")
        return
    status["changed"] = status["changed"] or bool(result.get("changed"))
    status.update(_select(result, ("inventory",)))
    add_observations(status, result)
    if "section" not in result or part not in status["sections"]:
        if result.get("failed"):
            add_error(status, "TaskFailed", str(result.get("msg")))
        elif "events" in result:  # the host has taken the spec for a mere acknowledgement
            status["sections"].pop(part, None)
        return
    section = _host_section(result) if part == "host" else _devices_section(result)
    if result.get("failed") and result["msg"] not in section["message"]:  # such as a join token that is not set
        section["message"] = result["msg"]
    if status["source"] == "plan":
        section["observed_generation"] = None  # a prediction is no observation
    status["sections"][part] = section
    states = [it["state"] for it in status["sections"].values()]
    if part == "devices" and states == [CONVERGED, CONVERGED] and not section.get("releasing"):
        status["holds"] = [{**held, "releasing": False, "fault": None} for held in section.get("holds", ())]


def add_observations(status: Status, result: Mapping[str, Any]) -> None:
    """Record what a result tells of the node as a whole: its warnings, events, holds and conditions."""
    status["warnings"] = list(dict.fromkeys([*status["warnings"], *map(warning_text, result.get("warnings", ()))]))
    if result.get("events") or "reason" not in result:  # a pass that fails early has not read the journal
        status.update(_select(result, ("events", "journal")))
    status.update(result.get("node", {}))
    devices = status["sections"].get("devices", {})
    if devices.get("holds") == [] and status["holds"] and status["source"] != "plan":  # the same for its holds
        devices["holds"] = [held for held in status["holds"] if not held["releasing"]]


def is_whole(status: Status) -> bool:
    """Return whether the status has the node's holds, conditions and events."""
    return status["holds"] is not None and status["events"] is not None


def summarize(status: Status) -> Status:
    """Return the status with the keys that sum up its sections."""
    sections = status["sections"].values()
    generations = [section["observed_generation"] for section in sections]
    observed = None
    if generations and None not in generations:
        observed = min(generations)
    message = join_texts(*dict.fromkeys(section["message"] for section in sections if section["message"]))
    reason = next((section["reason"] for section in sections if "reason" in section), None)
    if status["error"]:
        reason = status["error"]["reason"]
        message = status["error"]["message"]
    conditions = [condition for section in sections for condition in section["conditions"]]
    reported = {condition["type"] for condition in conditions}
    conditions += [condition for condition in status["conditions"] if condition["type"] not in reported]
    return {
        **status,
        "state": _state(status),
        "reason": reason,
        "message": message,
        "observed_generation": observed,
        "conditions": conditions,
    }


def _state(status: Status) -> str:
    if status["error"]:
        return UNREACHABLE if status["error"]["reason"] == "Unreachable" else FAILED
    states = {section["state"] for section in status["sections"].values()}
    if not states and (status["events"] is None or status["source"] == "plan"):  # the spec only acknowledges
        return UNKNOWN
    for state in (UNKNOWN, PROGRESSING, FAILED):
        if state in states:
            return state
    return CONVERGED


def _host_section(result: Mapping[str, Any]) -> dict[str, Any]:
    section = dict(result["section"])
    section["units"] = [{**_select(unit, UNIT_KEYS), "message": message_of([unit])} for unit in result["units"]]
    if rollout := result.get("rollout"):
        needs_run = rollout["state"] == "failed" or rollout["phase"] in ("planned", "waiting")
        same_spec = "Give that playbook the same NodeSpec." if needs_run else ""
        section["message"] = f"{section['message']} {rollout['message']} {same_spec}".strip()
        if section["state"] == CONVERGED or rollout["state"] == "failed":
            section["state"] = rollout["state"].upper()
    return section


def _devices_section(result: Mapping[str, Any]) -> dict[str, Any]:
    return {**result["section"], **_select(result, HOLDS_KEYS)}


def _select(result: Mapping[str, Any], keys: tuple[str, ...]) -> dict[str, Any]:
    return {key: result[key] for key in keys if key in result}
