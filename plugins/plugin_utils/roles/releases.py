# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Let one `converge` release a hold and make the change that the hold has blocked.

Units come before holds. So if a unit waits for its users, the units' task releases the holds that the inventory has
dropped, and the idle ones that move with the unit, and tries again. The holds' task then binds the latter again, and
reports the releases as its own. A NodeSpec is sent again instead.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ...module_utils.engine.unit_names import GPU_SHARING, MIG_LAYOUT, VFIO
from ...module_utils.nvidia.gpu import is_gpu, parent_gpu
from ..node_spec.source import read_node_spec
from ..variables import InvalidVariable, Variables
from .devices import ASSIGNMENTS, OWN_SPEC
from .units import SIGNED_SPEC

ANSWER = "earlier releases"  # the key in the batch
LISTS = ("released", "steps", "diff")


def may_wait_for_release(result: Mapping[str, Any], host: Variables) -> bool:
    """Return whether a unit of this pass is busy, on a host whose variable lists its holds."""
    is_busy = any(wait["reason"] == "Busy" for unit in result.get("units", ()) for wait in unit["pending"])
    if not is_busy or ASSIGNMENTS not in host.values:
        return False
    try:
        is_signed = any(isinstance(host.get(name), Mapping) for name in (OWN_SPEC, SIGNED_SPEC))
        return not is_signed and read_node_spec(host) is None
    except InvalidVariable:  # the holds' task reports it
        return False


def moving_holds(
    units: Mapping[str, Any],
    dropped: Sequence[str],
    predict_holds: Callable[[list[dict[str, str]]], Mapping[str, Any]],
    predict_units: Callable[[list[str]], Mapping[str, Any]],
) -> list[str]:
    """Return the holds that are in a unit's way, get other devices after it, and are all that it still waits for.

    `units` is the units' result. `predict_holds` takes `planned_changes`, and `predict_units` `planned_releases`.
    """
    held = _waits(units, lambda wait: bool(wait.get("by_hold")))
    if not held:
        return []
    planned = predict_holds([{"unit": unit, "gpu": gpu} for unit, gpu in held])
    replaced = {*planned.get("released", ()), *planned.get("bound", ())}.difference(dropped)
    needs = {
        hold["allocation_id"]: waits
        for hold in planned.get("holds", ())
        if hold["allocation_id"] in replaced and (waits := _on_gpus(held, hold["devices"]))
    }
    if not needs:
        return []
    after = predict_units([*dropped, *needs])
    if not after.get("units"):
        return []
    failed = {unit["unit"] for unit in after["units"] if "reason" in unit}
    left = _waits(after, lambda wait: wait["reason"] != "RebootRequired")
    stuck = {(unit, gpu) for unit, gpu in held if unit in failed or {(unit, gpu), (unit, "")}.intersection(left)}
    stuck |= {(unit, "") for unit, _gpu in left}
    return [name for name, waits in needs.items() if stuck.isdisjoint(waits)]


def _waits(result: Mapping[str, Any], counts: Callable[[Mapping[str, Any]], bool]) -> list[tuple[str, str]]:
    """Return the unit and the GPU of each such wait of a unit that changes devices. "" stands for any GPU."""
    waits = (
        (unit["unit"], wait)
        for unit in result.get("units", ())
        if unit["unit"] in (GPU_SHARING, MIG_LAYOUT, VFIO)
        for wait in unit["pending"]
        if counts(wait)
    )
    return [(unit, gpu) for unit, wait in waits for gpu in list(filter(is_gpu, wait.get("gpus") or ())) or [""]]


def _on_gpus(waits: Sequence[tuple[str, str]], devices: Sequence[str]) -> list[tuple[str, str]]:
    gpus = {"", *map(parent_gpu, devices)}
    return [(unit, gpu) for unit, gpu in waits if gpu in gpus]


def to_answers(result: Mapping[str, Any]) -> dict[str, str]:
    """Return what a pass has released, as the answers of a batch for the host's next task."""
    return {ANSWER: json.dumps({key: result.get(key, []) for key in LISTS})}


def with_earlier_releases(result: dict[str, Any], answers: Mapping[str, str]) -> dict[str, Any]:
    """Add what the units' task has released to the result of the holds' task."""
    if ANSWER not in answers:
        return result
    earlier = json.loads(answers[ANSWER])
    earlier["released"] = [name for name in earlier["released"] if name not in result.get("bound", ())]  # as in an edit
    return {**result, "changed": True, **{key: [*earlier[key], *result.get(key, ())] for key in LISTS}}
