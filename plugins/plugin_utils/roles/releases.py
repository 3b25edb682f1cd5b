# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Let one `converge` release a hold and make the change that the hold has blocked.

Units come before holds. So if a unit waits for its users, the units' task releases the holds that the inventory has
dropped, and tries again. The holds' task then reports those releases as its own. A NodeSpec is sent again instead.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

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


def to_answers(result: Mapping[str, Any]) -> dict[str, str]:
    """Return what a pass has released, as the answers of a batch for the host's next task."""
    return {ANSWER: json.dumps({key: result.get(key, []) for key in LISTS})}


def with_earlier_releases(result: dict[str, Any], answers: Mapping[str, str]) -> dict[str, Any]:
    """Add what the units' task has released to the result of the holds' task."""
    if ANSWER not in answers:
        return result
    earlier = json.loads(answers[ANSWER])
    return {**result, "changed": True, **{key: [*earlier[key], *result.get(key, ())] for key in LISTS}}
