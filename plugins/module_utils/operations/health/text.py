# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Format the result of a health check as lines of text."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...health.description import describe
from ...health.record import Finding
from ...health.verdicts import IGNORE, RESIZED

DRIVER_FAULT = "_driver_fault"  # a private key of the result: the addresses on which CUDA fails, or "" for all
AWAITED_LEVEL = "_awaited_level"  # a private key of a finding that awaits its test: DCGM's level, or 0


def format_health(result: Mapping[str, Any]) -> list[str]:
    """Return a summary, then a line for each finding, step and note."""
    capped = result.get("capped")  # the helper of a release has no cap
    lines = [summarize(result) + (", left in service" if capped else "")]
    lines += [f"{finding['verdict']}: {describe_finding(finding)}" for finding in result["findings"]]
    if result["cordon_reasons"]:
        lines.append(f"{'not cordoned' if capped else 'cordon'} for: {', '.join(result['cordon_reasons'])}")
    lines += [f"{'done' if step['done'] else 'planned'}: {step['action']}" for step in result["steps"]]
    lines += [f"unreadable: {message}" for message in result["unreadable"]]
    return [*lines, *result["notes"], *filter(None, (capped, result["error"]))]


def health_warnings(result: Mapping[str, Any] | None) -> list[str]:
    """Return the warnings of a pass, which neither a sick GPU nor a failed check fails."""
    if result is None:
        return []
    errors = [f"The GPU health check is incomplete. {result['error']}"] if result["error"] else []
    conditions = [f"{condition['type']}: {condition['message']}" for condition in result["conditions"]]
    resized = [describe_finding(finding) for finding in result["findings"] if finding["code"] == RESIZED]
    return [*conditions, *resized, *filter(None, (result.get("capped"),)), *errors]


def describe_finding(finding: Mapping[str, Any]) -> str:
    """Describe one entry of a result's `findings`."""
    fields = {key: finding[key] for key in Finding._fields if key in finding}
    return describe(
        Finding(boot_id="" if AWAITED_LEVEL in finding else "any", level=finding.get(AWAITED_LEVEL, 0), **fields)
    )


def cannot_compute(result: Mapping[str, Any]) -> bool:
    """Return whether the host's driver has a fault. That is the cause if the host is sick although no GPU is."""
    return DRIVER_FAULT in result or (result.get("healthy") is False and result["verdict"] == IGNORE)


def summarize(result: Mapping[str, Any]) -> str:
    """Return "healthy", "unknown", or "sick" with the worst verdict."""
    if result["verdict"] != IGNORE:
        return f"sick ({result['verdict']})"
    if cannot_compute(result):
        return "sick (cannot compute)"
    return "healthy" if result["healthy"] and not result["unreadable"] else "unknown"
