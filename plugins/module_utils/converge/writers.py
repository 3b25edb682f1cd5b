# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Say who has set what, and how to remove it. This is pure: the controller prints some of these lines."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from ..engine.removals import removal_word
from ..engine.unit_names import in_order
from ..engine.writer_kinds import FLEET, INVENTORY, SHARED, SPEC, TASK, Claims, Writer, by_rank
from ..formats.text import join_first

HOLDS = "holds"  # in place of a unit
MAX_NAMES = 8
WRITERS = {
    SPEC: "a NodeSpec",
    FLEET: "the FleetConfig",
    INVENTORY: "the inventory",
    TASK: "a task or a play",
    SHARED: "a task with exclusive: false",
}
HOW_TO_REMOVE_SPECS = (
    "Send a newer spec. If the host has left its control plane, run converge once with the extra variable "
    "bcd_converge_take_over=true."
)


def describe_writer(writer: Writer) -> str:
    """Return a writer as the subject of a sentence."""
    return WRITERS.get(writer) or f"the writer {writer.partition(' ')[2]}"


def describe_entry(name: str) -> str:
    """Return an entry's name without the JSON of its selector. No name has a value, which may be a secret."""
    return re.sub(r'\{"(\w+)":"?([^"}]*)"?\}', r"\1 \2", name)


def list_claims(units: Mapping[str, Claims], holds: Mapping[str, Writer]) -> list[dict[str, Any]]:
    """Return the result's entries: each has a `writer`, a `unit`, and its `settings` there unless it has them all."""
    of_holds: dict[Writer, list[str]] = {}
    for name, writer in holds.items():
        if not name.startswith("option "):
            of_holds.setdefault(writer, []).append(name)
    claims = {**{unit: units[unit] for unit in in_order(units)}, HOLDS: of_holds}
    return [
        {"writer": writer, "unit": unit, "settings": list(map(describe_entry, own[writer]))}
        for unit, own in claims.items()
        for writer in by_rank(own)
    ]


def describe_others(claims: Iterable[Mapping[str, Any]]) -> list[str]:
    """Return a line for each writer in the entries of `list_claims`."""
    parts: dict[Writer, list[str]] = {}
    for claim in claims:
        names = f" ({join_first(claim['settings'], MAX_NAMES)})" if claim["settings"] else ""
        parts.setdefault(claim["writer"], []).append(claim["unit"] + names)
    return [f"Set by {describe_writer(writer)}: {', '.join(parts[writer])}." for writer in by_rank(parts)]


def describe_dropped(units: Iterable[str], others: Iterable[Mapping[str, Any]] = ()) -> list[str]:
    """Return a line on the units that an input has set and now lacks, if there are any.

    `others` are the entries of `list_claims` for other writers. The advice removes nothing of theirs.
    """
    names = in_order(units)
    if not names:
        return []
    shared = {claim["unit"] for claim in others}
    parts = ", ".join(f"this input's part of {unit}" if unit in shared else unit for unit in names)
    removals = ", ".join(f"{unit}: {'{}' if unit in shared else removal_word(unit)}" for unit in names)
    return [f"No longer listed, but still on the host: {parts}. To remove, set {removals}."]


def describe_cause(unit: str, names: Sequence[str], writer: Writer, *, is_module: bool) -> str:
    """Return the end of an error that another writer's entries cause. A module reads no overrides."""
    entries = join_first(list(map(describe_entry, names)), MAX_NAMES)
    cause = f"This input does not list {entries}, which {describe_writer(writer)} has set."
    if writer == SPEC:
        return f"{cause} {HOW_TO_REMOVE_SPECS}"
    module = f"the module {unit.replace('-', '_')} with state: {removal_word(unit)}"
    if all(name.startswith("gpus ") for name in names):
        return f"{cause} To remove all entries of gpus, set gpus: []. To remove one, give it to {module}."
    is_item = unit == "kernel-arguments" or any(" " in name for name in names)  # null would remove the whole list
    if is_module or is_item:
        return f"{cause} To remove it, give it to {module}."
    nulls = join_first([f"{name}: null" for name in names], MAX_NAMES)
    return f"{cause} To remove it, set {unit}: {{{nulls}}} in bcd_converge_overrides."
