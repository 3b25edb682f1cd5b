# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Format the results of `bcd plan` and `bcd converge` as text: one line per unit, with its details below."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from difflib import unified_diff
from typing import Any

from ...converge import summary
from ...converge.notices import describe_conditions, describe_failures, describe_running_work, needs_attention, units_of
from ...converge.summary import describe_agent_action, describe_removals, with_removal
from ...engine import unit_names
from ...formats.command_output import on_one_line
from ...formats.text import group_similar, join_first, printable_text, without_cpu_numbers
from ...system.maintenance.rollout_status import rollout_label, state_with_rollout

Result = Mapping[str, Any]


def format_report(host: Result | None, devices: Result | None, plans: bool, diff: bool, why: str = "") -> str:
    """Return the report of the sections that ran. `why` names the source of the options, or explains why none ran."""
    lines: list[str] = []
    if why and (host is not None or devices is not None):
        lines.append(f"source: {why}")
    if host is not None:
        lines += host_lines(host, plans)
    if devices is not None:
        lines += devices_lines(devices, plans)
    warnings = (warning for result in (host, devices) if result for warning in _other_warnings(result))
    lines += [f"warning: {warning}" for warning in dict.fromkeys(warnings)]
    for result in (host, devices):
        if diff and result is not None:
            lines += diff_lines(result["diff"])
    return "".join(f"{printable_text(line)}\n" for line in lines) or f"Nothing to do. {printable_text(why)}\n"


def host_lines(result: Result, plans: bool) -> Iterator[str]:
    """Yield the lines of the host section."""
    units = result.get("units", [])
    yield _heading("host", result, plans)
    if "rollout" in result:
        yield f"  {rollout_label(result['rollout'])}: {result['rollout']['message']}"
    if not units and "msg" in result:  # the run failed before the first unit
        yield from _indented([result["msg"]])
    if (
        units[1:]
        and "reason" in units[0]
        and all(_unit_lines(unit, result, plans) == _unit_lines(units[0], result, plans) for unit in units)
    ):
        yield f"  {', '.join(unit['unit'] for unit in units)}"  # print an error of the whole section once
        yield from _indented([*describe_removals(units), *_unit_lines(units[0], result, plans)])
        units = []
    width = max((len(unit["unit"]) for unit in units), default=0)
    for unit in units:
        yield f"  {unit['unit']:{width}}  {with_removal(unit['state'], unit)}"
        yield from _indented(_unit_lines(unit, result, plans))
    yield from _agent_lines(result)
    needed = result.get("secrets_needed", [])
    if needed:
        yield f"  secrets needed: {', '.join(needed)} (run the converge playbook to supply them)"


def devices_lines(result: Result, plans: bool) -> Iterator[str]:
    """Yield the lines of the devices section."""
    yield _heading("devices", result, plans)
    for key in ("bound", "kept", "released", "releasing"):
        if result.get(key):
            label = "would be released" if plans and key == "released" else key
            yield f"  {label}: {', '.join(result[key])}"
    yield from _indented(_unit_lines(result, result, plans))
    yield from _agent_lines(result)


def _other_warnings(result: Result) -> list[str]:
    """Return the warnings that are not printed below their unit."""
    printed: set[str] = set()
    for unit in units_of(result):
        for note in unit.get("notes", ()):
            printed |= {note, unit_names.named(unit["unit"], note)}
    return [warning for warning in result.get("warnings", ()) if warning not in printed]


def _agent_lines(result: Result) -> Iterator[str]:
    """Yield the agent's unreported repairs."""
    for repair in (result.get("agent") or {}).get("repairs", []):
        yield f"  bcd agent {describe_agent_action(repair)}"


def _heading(name: str, result: Result, plans: bool) -> str:
    state = state_with_rollout(result.get("section", result)["state"].lower(), result.get("rollout")).upper()
    parts = [f"{name}: {state}"]
    if "msg" in result and state != summary.FAILED:
        parts.append("failed")
    if _has_changes(result, plans):
        parts.append("would change" if plans else "changed")
    if summary.broken_boot_message(result.get("section", {}).get("conditions", ())):
        parts.append("next boot broken")
    elif result.get("reboot_required"):
        parts.append("reboot required")
    return ", ".join(parts)


def _has_changes(result: Result, plans: bool) -> bool:
    if plans and "units" in result:
        return any(_has_changes(unit, plans) for unit in result["units"])
    return bool(result["changed"])


def _step_lines(steps: Iterable[Result], plans: bool) -> Iterator[str]:
    for similar in group_similar(steps, lambda step: (without_cpu_numbers(step["action"]), step["done"])):
        actions = join_first((step["action"] for step in similar), 1, rest=" and {} more like it")
        if similar[0]["done"]:
            yield f"done: {actions}"
        elif plans:
            yield f"planned: {actions}"
        else:
            yield f"not done: {actions}"


def _unit_lines(unit: Result, result: Result, plans: bool) -> list[str]:
    name = unit.get("unit", "")
    lines = [on_one_line(failure) for failure in describe_failures(unit)]
    lines += _step_lines(unit.get("steps", []), plans)
    lines += [
        f"waiting ({wait['reason']}): {unit_names.unnamed(name, wait['message'])}" for wait in unit.get("pending", [])
    ]
    lines += describe_running_work(unit)
    lines += describe_conditions(unit)
    for note in unit.get("notes", []):
        label = "warning" if needs_attention(note, unit, result) else "note"
        lines.append(f"{label}: {note}")
    return lines


def _indented(lines: Iterable[str]) -> Iterator[str]:
    return (f"    {line}" for line in lines)


def diff_lines(entries: Iterable[Mapping[str, str]]) -> Iterator[str]:
    """Yield the file changes as a unified diff."""

    for entry in entries:
        before, after = (entry[key].splitlines() for key in ("before", "after"))
        yield from unified_diff(before, after, entry["before_header"], entry["after_header"], lineterm="")
