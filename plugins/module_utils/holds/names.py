# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A plain hold's own CDI name, `bcd.dev/gpu=<allocation_id>`, which gives a container all its devices.

The name has a CDI spec of its own, because every device in a hold's spec is read as an atom. It cannot collide with an
atom's name, which has a hyphen.
"""

from __future__ import annotations

import json
import re

from ..engine.plan import PlanBuilder
from ..engine.step import remove, write
from ..nvidia.cdi.validation import DEVICE_NAME, minimum_version
from ..nvidia.claims import CDI, KIND
from .assignment import HOLD, Section
from .cdi_edits import is_below, merge_edits, without_variables
from .cdi_spec import DEVICE_ID_VARIABLE
from .state import Held, State

NAME_FILE = re.compile(r"bcd\.name\.(\w+)\.json")
MODE = 0o644
GROUP = "leftover CDI names"  # the spaces keep it distinct from allocation ids


def name_path(allocation: str) -> str:
    return f"{CDI}/bcd.name.{allocation}.json"


def wants_name(held: Held, section: Section) -> bool:
    """Return whether this kind of hold has a name. A NodeSpec's has only the files of the specification."""
    return held.binding == HOLD and not section.is_from_spec(held.allocation)


def name_error(allocation: str, ceiling: str | None) -> str:
    """Return why the allocation id is no CDI name, or ""."""
    if not DEVICE_NAME.fullmatch(allocation):
        return "a CDI name cannot begin or end with an underscore"
    if allocation[0].isdigit() and is_below(ceiling, "0.5.0"):
        return f"under CDI {ceiling}, a name cannot begin with a digit"
    return ""


def render_name(allocation: str, spec_text: str) -> str:
    """Return the spec of one device that has all the edits of the hold's spec."""
    spec = json.loads(spec_text)
    layers = [spec["containerEdits"], *(device["containerEdits"] for device in spec["devices"])]
    edits = merge_edits(*(without_variables(layer, [DEVICE_ID_VARIABLE]) for layer in layers))
    named = {"kind": KIND, "devices": [{"name": allocation, "containerEdits": edits}]}
    return json.dumps({"cdiVersion": minimum_version(named), **named}, indent=2) + "\n"


def plan_name(builder: PlanBuilder, observed: State, allocation: str, spec_text: str, ceiling: str | None) -> None:
    """Write the name of a hold whose spec has this text, unless that is in place or impossible."""
    if name_error(allocation, ceiling):
        remove_name(builder, observed, allocation)
        return
    text = render_name(allocation, spec_text)
    if observed.names.get(allocation) != text:
        path = name_path(allocation)
        builder.add(write(path, text, f"Write {path}: the CDI name {KIND}={allocation}", mode=MODE))


def remove_name(builder: PlanBuilder, observed: State, allocation: str) -> None:
    if allocation in observed.names:
        path = name_path(allocation)
        builder.add(remove(path, f"Remove {path}: the CDI name {KIND}={allocation}"))


def remove_leftover_names(builder: PlanBuilder, observed: State, section: Section) -> None:
    """Remove the names that would give a GPU without a hold, as after a release by an earlier version of bcd."""
    with builder.group(GROUP):
        for allocation in observed.names:
            held = observed.held.get(allocation)
            if held is None or not wants_name(held, section):
                remove_name(builder, observed, allocation)
