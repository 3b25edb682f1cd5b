# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file rollout-plan.json, the mark: the units that a rollout intends to change on this host."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, NamedTuple

from ..engine.host import Host, fix_hint
from ..engine.state_format import ROLLOUT_PLAN, has_shape, parse, render
from ..engine.unit_names import in_order
from ..errors import StepFailed

SHAPE = {
    "reason": str,
    "run": (str, None),
    "units": {str: {"target": (dict, None), "before": (dict, None), "was_accepted": bool}},
}
IF_REMOVED = "converge then no longer leaves the planned changes to the rollout"


class Change(NamedTuple):
    """A unit's wire settings, or None for its absence. `before` were the accepted ones at the first mark."""

    target: Mapping[str, Any] | None
    before: Mapping[str, Any] | None
    was_accepted: bool  # `before` is or was a target too, so the host has not reached it


class Mark(NamedTuple):
    """The planned change of each unit, a description for people, and the ID of the run that first planned it."""

    units: Mapping[str, Change]
    reason: str
    run: str = ""


def parse_mark(text: str) -> Mark:
    """Parse the file. Raises StepFailed if it is damaged."""
    fields = parse(ROLLOUT_PLAN, text, lambda it: has_shape(it, SHAPE), IF_REMOVED)
    units = {unit: Change(*map(change.get, Change._fields)) for unit, change in fields["units"].items()}
    return Mark(units, fields["reason"], fields.get("run") or "")


def read_mark(host: Host) -> Mark | None:
    """Return the mark, if there is one. Raises StepFailed."""
    text = host.read(ROLLOUT_PLAN)
    return None if text is None else parse_mark(text)


def save_mark(host: Host, mark: Mark | None) -> None:
    """Write the mark, or remove it if it has no units. Raises StepFailed."""
    try:
        if mark and mark.units:
            units = {unit: change._asdict() for unit, change in mark.units.items()}
            host.write(ROLLOUT_PLAN, render({**mark._asdict(), "units": units}), 0o600)
        else:
            host.remove(ROLLOUT_PLAN)
    except OSError as error:
        raise StepFailed(f"Cannot write {ROLLOUT_PLAN}: {error.strerror}{fix_hint(error)}.") from None


def mark_facts(mark: Mark | None) -> dict[str, Any]:
    """Return the mark for the host's facts, without the settings."""
    return {"units": list(in_order(mark.units)), "reason": mark.reason} if mark else {}
