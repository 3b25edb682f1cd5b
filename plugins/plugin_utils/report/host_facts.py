# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Extract a host's facts and devices for the fleet document from host_info, host_status and cdi_holds results.

document.py describes the keys.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...module_utils.engine.codes import FailureReason
from ...module_utils.engine.unit_names import MIG_LAYOUT
from ...module_utils.errors import join_texts
from ...module_utils.holds.assignment import UNIT
from ...module_utils.operations.diagnostics.owners import HEALTHY, SICK, UNKNOWN, tenant_errors, with_owners
from ...module_utils.operations.diagnostics.text import summarize_facts, summary_errors
from ...module_utils.tenants.model import Tenant, from_facts
from .shapes import BOOLEAN, NUMBER, TEXT, All, ByName, Each, Maybe, fit, maybe, text

PROCESS = {"pid": NUMBER, "name": TEXT}
MIG_DEVICE = {
    "profile": TEXT,
    "gi": NUMBER,
    "ci": NUMBER,
    "start": NUMBER,
    "size": NUMBER,
    "uuid": Maybe(TEXT),
}
GPU = {
    "index": Maybe(NUMBER),
    "uuid": TEXT,
    **{key: Maybe(TEXT) for key in ("pci", "name", "mig_mode", "layout")},
    "slices": Maybe(NUMBER),
    "sharing": Maybe({"mode": TEXT, "replicas": Maybe(NUMBER)}),
    "allocations": Maybe(Each(TEXT)),
    "processes": Maybe(Each(PROCESS)),
    "holders": Maybe(Each({"pid": NUMBER, "program": TEXT})),
    "mig_devices": Maybe(Each(MIG_DEVICE)),
}
HOLD = {
    "allocation_id": TEXT,
    "binding": Maybe(TEXT),
    "devices": Each(TEXT),
    "generation": Maybe(NUMBER),
    "releasing": BOOLEAN,
    "fault": Maybe(TEXT),
}
PAGE_POOL = {"total": NUMBER, "free": NUMBER, "surplus": NUMBER}
SHARED_FACTS = {
    "holds": Each(HOLD),
    "numa": Each({"id": NUMBER, "cpus": TEXT, "memory": NUMBER, "hugepages": ByName(PAGE_POOL)}),
    "kernel": TEXT,
}
# The parts of the fact `bcd` that the report uses.
FACTS = {
    **SHARED_FACTS,
    "gpus": Each(GPU),
    "driver": {"loaded": Maybe(TEXT)},
    "reboot_required": BOOLEAN,
    "reboot_reasons": ByName(TEXT),
}
SECTION_RESULT = Maybe({"state": TEXT, "message": TEXT})
AGENT = {
    "last": Maybe({"at": Maybe(NUMBER), "host": SECTION_RESULT, "devices": SECTION_RESULT}),
    "repairs": Each({"at": NUMBER, "unit": TEXT, "action": TEXT, "kind": Maybe(TEXT)}),
    "fault": Maybe(TEXT),
}
TRUST = {
    "signed": BOOLEAN,
    "demand": TEXT,
    "pins": {"command_roots": NUMBER, "join_key": BOOLEAN},
    "node_id": Maybe(TEXT),
    "binding": Maybe(TEXT),
    "generation": Maybe(NUMBER),
    "trust_bundle": Maybe(NUMBER),
    "fault": Maybe(TEXT),
}
TENANT = {
    **dict.fromkeys(("kind", "name", "description"), TEXT),
    "devices": Maybe(Each(TEXT)),
    "unreadable": BOOLEAN,
    **dict.fromkeys(("pod", "container", "program"), Maybe(TEXT)),
}
OWNER = {"kind": TEXT, "name": Maybe(TEXT), "parts": Each(TEXT), "certain": BOOLEAN}
STATUS_GPU = {
    **GPU,
    "mig_devices": Maybe(Each({**MIG_DEVICE, "allocation_id": Maybe(TEXT)})),
    "slots": Maybe(Each({"slot": NUMBER, "allocation_id": TEXT})),
    "owners": Maybe(All(OWNER)),
    "health": Maybe(TEXT),
    "problems": Maybe(Each(TEXT)),
}
GPU_USAGE = {
    **dict.fromkeys(("device", "id", "health"), TEXT),
    "model": Maybe(TEXT),
    **dict.fromkeys(("problems", "owners", "accounts"), Each(TEXT)),
    "idle": BOOLEAN,
    **dict.fromkeys(("memory_mib", "since"), Maybe(NUMBER)),
}
FINDINGS = Each({**dict.fromkeys(("code", "verdict", "uuid", "pci", "message"), TEXT), "count": NUMBER})
HEALTH = {"findings": Maybe(FINDINGS), "healthy": Maybe(BOOLEAN), "unreadable": Maybe(Each(TEXT))}
PATCH = {
    "last_request": Maybe(TEXT),
    **dict.fromkeys(("finished_at", "patched_at", "overdue_at"), Maybe(NUMBER)),
    "overdue": BOOLEAN,
    **dict.fromkeys(("finished", "pending"), All(TEXT)),
    "cutoff": Maybe(NUMBER),
    "last_update": Maybe({"at": NUMBER, "summary": TEXT, "packages": All(TEXT), "warnings": All(TEXT)}),
    "reboots": Maybe(All(TEXT)),
    "left_out": Maybe(All({"cause": TEXT, "packages": All(TEXT), "message": TEXT})),
    "wait": Maybe({"code": TEXT, "message": TEXT, "request": Maybe(TEXT)}),
    "leased": BOOLEAN,
}
POOL_NOTES = ByName({"noted_at": NUMBER, "in_maintenance": BOOLEAN, "overdue_at": Maybe(NUMBER), "overdue": BOOLEAN})
# The parts of a host_status result that the report uses.
STATUS = {
    **SHARED_FACTS,
    "reboot": {"required": Maybe(BOOLEAN), "reasons": ByName(TEXT)},
    "gpus": Each(STATUS_GPU),
    "driver": TEXT,
    "agent": AGENT,
    "trust": TRUST,
    "patch": PATCH,
}
ROLLOUT = {**dict.fromkeys(("phase", "state", "reason", "message"), TEXT), "interrupted": BOOLEAN, "units": Each(TEXT)}
BLOCKED_BY = {"holds": All(TEXT), "others": BOOLEAN}

ASSIGNMENT_FAILED: FailureReason = "AssignmentFailed"  # the assignment is invalid; no step failed
ALLOCATION_LISTS = ("bound", "kept", "released", "releasing")


def facts_from_info(result: Mapping[str, Any], error: str, health: Any = None) -> dict[str, Any]:
    """Return the facts from a host_info result, which is {} if it did not run. `error` is its failure, if any.

    `health` is that of the host's plan.
    """
    facts = result.get("ansible_facts")
    bcd = facts.get("bcd") if isinstance(facts, Mapping) else None
    if not isinstance(bcd, Mapping):
        return {**dict.fromkeys(STATUS), "unreadable": [f"host_info: {error}"] if error else []}
    values = summarize_facts({key: maybe(bcd.get(key), shape) for key, shape in FACTS.items()})
    unreadable = summary_errors(maybe(bcd.get("unreadable"), Each(TEXT)) or [])
    tenants = _tenants(bcd.get("tenants"))
    values.update(with_owners(values["gpus"], tenants, maybe(health, HEALTH)))
    unreadable += tenant_errors(tenants or ())
    if not (values["gpus"] or values["unlisted_gpus"]):  # nothing to own
        unreadable = [line for line in unreadable if not line.startswith("tenants: ")]
    return _without_empty({**dict.fromkeys(STATUS), **values, "unreadable": unreadable})


def _tenants(fact: Any) -> list[Tenant] | None:
    """Return the tenants, or None unless every one of them is understood."""
    try:
        return [from_facts(item) for item in fit(fact, All(TENANT))]
    except ValueError:
        return None


def _without_empty(facts: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in facts.items() if value or key not in ("unlisted_gpus", "gpu_usage")}


def facts_from_status(result: Mapping[str, Any]) -> dict[str, Any]:
    """Return the facts from a host_status result."""
    values = {key: maybe(result.get(key), shape) for key, shape in STATUS.items()}
    for repair in values["agent"]["repairs"] if values["agent"] else ():
        if repair["kind"] is None:
            del repair["kind"]
    values["unlisted_gpus"] = maybe(result.get("unlisted_gpus"), Each(STATUS_GPU)) or []
    values["gpu_usage"] = maybe(result.get("gpu_usage"), Each(GPU_USAGE)) or []
    gpus = (*(values["gpus"] or ()), *values["unlisted_gpus"])
    if any(gpu["health"] not in (HEALTHY, SICK, UNKNOWN) or gpu["problems"] is None for gpu in gpus):  # a release's
        values.update(with_owners(values["gpus"], None, maybe(result.get("health"), HEALTH)))
    return _without_empty({**values, "unreadable": maybe(result.get("unreadable"), Each(TEXT)) or []})


def rollout_of(result: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the unfinished or failed rollout in the result of a pass, a plan or a status."""
    rollout = maybe(result.get("rollout"), ROLLOUT)
    if not rollout:
        return None
    if rollout["state"] != "progressing":
        rollout["state"] = "failed"
    return dict(rollout)


def is_devices_result(result: Mapping[str, Any]) -> bool:
    """Return whether this is a result of cdi_holds."""
    return result.get("unit") == UNIT


def is_events_result(result: Mapping[str, Any]) -> bool:
    """Return whether a cdi_holds result only acknowledged events, and does not describe the holds."""
    return is_devices_result(result) and "section" not in result


def as_unit(result: Mapping[str, Any]) -> dict[str, Any]:
    """Convert a cdi_holds result to a unit result, which fails if an assignment cannot be honoured.

    By default only bad options fail the task itself, so `msg` is usually absent.
    """
    messages = [f"{each['allocation_id']}: {each['message']}" for each in failures(result)]
    if messages and not result.get("reason"):
        return {**result, "reason": ASSIGNMENT_FAILED, "retryable": False, "msg": join_texts(*messages)}
    if "msg" in result or not result.get("reason"):
        return dict(result)
    section = result.get("section")
    message = section.get("message") if isinstance(section, Mapping) else None
    return {**result, "msg": str(message or result["reason"])}


def failures(result: Mapping[str, Any]) -> list[dict[str, str]]:
    """Return the assignments that cannot be honoured, each with its allocation, reason and message."""
    keys = ("allocation_id", "reason", "message")
    return [{key: text(each.get(key)) for key in keys} for each in _mappings(result.get("failures"))]


def after_release(wait: str, blocked_by: Any, result: Mapping[str, Any]) -> str:
    """Update the message of a waiting MIG layout for the holds that a later task of the same run has released."""
    blockers = maybe(blocked_by, BLOCKED_BY) or {"holds": []}
    released = [name for name in blockers["holds"] if name in _list(result.get("released"))]
    if not (wait and released):
        return wait
    if released == blockers["holds"] and not blockers["others"]:
        return f"{MIG_LAYOUT}: This run released {', '.join(released)}, so the next run changes the layout."
    return f"{wait} This run has since released {', '.join(released)}."


def devices_of(result: Mapping[str, Any]) -> dict[str, Any]:
    """Return a host's `devices` entry in the fleet document."""
    return {
        **{key: [text(name) for name in _list(result.get(key))] for key in ALLOCATION_LISTS},
        "failures": failures(result),
        "holds": [_hold(each) for each in _mappings(result.get("holds"))],
    }


def _hold(hold: Mapping[str, Any]) -> dict[str, Any]:
    return {
        "allocation_id": text(hold.get("allocation_id")),
        "binding": text(hold.get("binding") or ""),
        "devices": [text(device) for device in _list(hold.get("devices"))],
        "generation": maybe(hold.get("generation"), NUMBER),
    }


def _list(value: Any) -> list[Any]:
    return list(value) if isinstance(value, (list, tuple)) else []


def _mappings(value: Any) -> list[Mapping[str, Any]]:
    return [each for each in _list(value) if isinstance(each, Mapping)]
