# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Set a NodeSpec's invalid assignments apart, so that each fails alone and a hold of its id stays as it is."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

from ..engine.settings import wire_settings
from ..errors import Refused
from ..formats.coercion import normalize_keys, to_text
from .assignment import FIELDS, SPEC_FIELDS, UNIT, Assignment, Section, check
from .options import normalize_options

if TYPE_CHECKING:  # the controller imports this file, and needs none of the probes
    from .state import Held

MAX_MESSAGE = 1000  # characters

Entry = Mapping[str, Any]


def split_assignments(assignments: Sequence[Entry]) -> tuple[list[Entry], list[Entry]]:
    """Return the valid assignments, and the others as the option `rejected`.

    Raises Refused for an assignment without an id, because it may stand for any hold.
    """
    names = [_allocation_id(entry, at) for at, entry in enumerate(assignments)]
    counts = Counter(names)
    valid = []
    errors = {}
    for name, entry in zip(names, assignments):
        error = "The allocation is listed twice. List it once." if counts[name] > 1 else _error(entry)
        if error:
            errors[name] = error
        else:
            valid.append(entry)
    return valid, [{"allocation_id": name, "problem": error} for name, error in errors.items()]


def _allocation_id(entry: Entry, at: int) -> str:
    name = to_text(normalize_keys(entry, ["allocation_id"], f"{UNIT}[{at}]").get("allocation_id"))
    if not isinstance(name, str) or not name:
        raise Refused(f"{UNIT}[{at}] has no allocation_id. Give each assignment its id as a string.")
    return name


def _error(entry: Entry) -> str:
    try:
        check(wire_settings(FIELDS, normalize_options({"assignments": [entry]})), SPEC_FIELDS)
    except Refused as error:
        message = error.message.removeprefix(f"{UNIT}: ").replace("assignments[0].", "")
        return message.replace("assignments[0]", "The assignment")[:MAX_MESSAGE]
    return ""


def with_rejected_holds(section: Section, holds: Mapping[str, Held]) -> Section:
    """Return the section with an assignment that keeps each rejected allocation's readable hold."""
    kept = [as_assignment(held) for name, held in holds.items() if name in section.rejected and not held.error]
    return section._replace(assignments=(*section.assignments, *kept))


def as_assignment(held: Held) -> Assignment:
    """Return the assignment that asks for the hold as it is."""
    return Assignment(held.allocation, held.binding, held.devices, held.reservation, held.limits, held.env)
