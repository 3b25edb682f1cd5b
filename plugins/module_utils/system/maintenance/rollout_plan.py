# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The state file rollout-plan.json, the mark: the units that a rollout intends to change on this host."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.state_format import ROLLOUT_PLAN, Fields, StateFile
from ...engine.unit_names import in_order

SHAPE = {
    "reason": str,
    "run": (str, None),
    "variables": ([str], None),
    "units": {str: {"target": (dict, None), "before": (dict, None), "was_accepted": bool}},
}
IF_REMOVED = "converge then no longer leaves the planned changes to the rollout"


class Change(NamedTuple):
    """A unit's wire settings, or None for its absence. `before` were the accepted ones at the first mark."""

    target: Mapping[str, Any] | None
    before: Mapping[str, Any] | None
    was_accepted: bool  # the host has not reached `before`, which waits or is a target too


class Mark(NamedTuple):
    """The planned change of each unit, a description for people, and the ID of the run that first planned it."""

    units: Mapping[str, Change]
    reason: str
    run: str = ""
    variables: Sequence[str] = ()  # NAME=VALUE for those that a run needs to continue the rollout


def _decode(fields: Fields) -> Mark:
    units = {unit: Change(*map(change.get, Change._fields)) for unit, change in fields["units"].items()}
    return Mark(units, fields["reason"], fields.get("run") or "", tuple(fields.get("variables") or ()))


def _encode(mark: Mark) -> Fields:
    fields = {**mark._asdict(), "units": {unit: change._asdict() for unit, change in mark.units.items()}}
    if not mark.variables:
        del fields["variables"]
    return fields


FILE = StateFile(ROLLOUT_PLAN, shape=SHAPE, decode=_decode, encode=_encode, if_lost=IF_REMOVED)


def read_mark(host: Host) -> Mark | None:
    """Return the mark, if there is one. Raises StepFailed."""
    return FILE.read(host)


def save_mark(host: Host, mark: Mark | None) -> None:
    """Write the mark, or remove it if it has no units. Raises StepFailed."""
    if mark and mark.units:
        FILE.save(host, mark)
    else:
        FILE.save(host, None)


def mark_facts(mark: Mark | None) -> dict[str, Any]:
    """Return the mark for the host's facts, without the settings."""
    return {"units": list(in_order(mark.units)), "reason": mark.reason} if mark else {}
