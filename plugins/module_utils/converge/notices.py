# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide what a user must be told of a result: waits, tolerated failures, conditions and advice.

This is pure. The actions call it on the controller, and an asynchronous module and `bcd` on the host.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from ..engine.unit_names import named, unnamed
from ..errors import join_texts, sentence
from ..formats.command_output import INDENT
from ..formats.text import merge_gpu_messages, printable_line
from .summary import group_by_text

Result = Mapping[str, Any]
DescribeRemedy = Callable[[Any, Any], str]  # (a wait's reason, its unit's result) -> how to end the wait, or ""
SHORT = 110  # characters of a warning that stays on one line


def describe_result(result: Result, host: str, planned: bool, remedy: DescribeRemedy | None = None) -> list[str]:
    """Return the warnings on a result. Each names the host, because Ansible prints equal warnings only once."""
    units = units_of(result)
    messages = []
    for unit in units:
        if not result.get("msg"):  # otherwise the task fails with them
            messages += [f"{unit['unit']} failed: {text}" for text in describe_failures(unit)]
        messages += [named(unit["unit"], text) for text in (*describe_conditions(unit), *_new_advice(unit, result))]
    rollout = result.get("rollout")
    is_held = any(wait.get("by_rollout") for unit in units for wait in unit["pending"])
    if "section" in result and rollout and (is_held or rollout.get("state") == "failed"):
        messages.append(rollout["message"])  # which has the command
    lines = [f"{host}: {message}" for message in dict.fromkeys(messages)]

    verb = "would wait" if planned else "waits"
    waits = [(unit["unit"], text) for unit in units for text in _waits(unit, remedy)]
    lines += [f"{host} {verb}: {', '.join(names)}: {text}" for names, text in group_by_text(waits)]
    return [_as_block(line) for line in lines]


def _new_advice(unit: Result, result: Result) -> list[str]:
    """Return a unit's advice, without what the result's own warnings say. Those may begin with a host or a unit."""
    warnings = result.get("warnings", ())
    return [note for note in unit.get("advice", ()) if not any(warning.endswith(note) for warning in warnings)]


def _as_block(text: str) -> str:
    """Indent all lines but the first, so that none can pass for a line of Ansible's. A tool's lines go deeper."""
    first, *rest = text.split("\n")
    if len(text) <= SHORT and "\n " not in text:
        return printable_line(text)
    lines = [INDENT * (2 if line.startswith(" ") else 1) + printable_line(line) for line in rest if line.strip()]
    return "\n".join((printable_line(first), *lines))


def units_of(result: Result) -> list[Result]:
    """Return the units that a module has reconciled or planned. A status has its own `report` of them."""
    if "pending" in result:
        return [result]
    if isinstance(result.get("units"), list) and "report" not in result:
        return list(result["units"])
    return []


def describe_failures(unit: Result) -> list[str]:
    """Return why a unit or its holds failed. A failed step of the holds has its message only in `section`."""
    if "reason" in unit:
        message = unit.get("msg") or unit.get("section", {}).get("message", "")
        for wait in unit.get("pending", ()):
            message = message.replace(f" {wait['message']}", "").replace(f"\n{wait['message']}", "")
        return [f"{unit['reason']}: {unnamed(unit.get('unit', ''), message)}"]
    return [f"{hold['allocation_id']}: {hold['reason']}: {hold['message']}" for hold in unit.get("failures", ())]


def needs_attention(note: str, unit: Result, result: Result) -> bool:
    """Return whether a note of one of the result's units is advice or a warning."""
    warnings = result.get("warnings", ())
    return note in unit.get("advice", ()) or note in warnings or named(unit.get("unit", ""), note) in warnings


def describe_conditions(unit: Result) -> list[str]:
    """Return a unit's conditions, unless a wait, a failure, a planned step or a warning covers them."""
    if unit.get("pending") or "reason" in unit or any(not step["done"] for step in unit.get("steps", ())):
        return []
    conditions = [entry for entry in unit.get("conditions", ()) if entry["message"] not in unit["notes"]]
    return [f"{entry['type']}: {entry['message']}" for entry in conditions]


def describe_running_work(unit: Result) -> list[str]:
    """Return a line with the work that keeps `reboot_now` false, if there is any."""
    work = next((wait["running_work"] for wait in unit.get("pending", ()) if "running_work" in wait), None)
    return [f"A reboot now would end {'; '.join(work)}."] if work else []


def parts_of(wait: Result) -> list[str]:
    """Return a wait's cause, and its details unless its message has been reworded since."""
    details = wait.get("details", ())
    cause = wait["message"].removesuffix(join_texts(*details))
    return [cause] if cause == wait["message"] else [cause.rstrip(), *details]


def _waits(unit: Result, remedy: DescribeRemedy | None) -> Iterator[str]:
    """Yield the lines of the waits of each reason. A fix that several share follows the last of them."""
    for reason in dict.fromkeys(wait["reason"] for wait in unit["pending"]):
        parts = [part for wait in unit["pending"] if wait["reason"] == reason for part in parts_of(wait)]
        distinct = reversed(dict.fromkeys(unnamed(unit["unit"], part) for part in reversed(parts)))
        lines = [part if "\n" in part else sentence(part) for part in merge_gpu_messages(distinct)]
        if reason == "RebootRequired":
            lines += describe_running_work(unit)
        if remedy:
            lines.append(remedy(reason, unit))
        yield "\n".join(lines).rstrip()
