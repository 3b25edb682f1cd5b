# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A bare spec is a complete one with only a generation and `acknowledge`.

It may be a mere acknowledgement, but protobuf also writes an empty node that way. So it removes no unit, and is
PROGRESSING wherever it may mean the latter. The control plane then sends it again, with no event left to acknowledge.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...engine.codes import ONLY_ACKNOWLEDGED
from ...engine.state_files import StateFiles
from ...engine.writer_kinds import SECTIONS
from ..options import HoldsOptions
from ..policy import Policy
from ..summary import PROGRESSING
from .generations import newest_of_node
from .spec_record import read_record


def only_acknowledges(options: HoldsOptions, policy: Policy, records: StateFiles) -> bool:
    """Return whether a bare spec leaves the holds alone. On a node without units, a new generation releases them."""
    has_units = records.asked().units_of(*SECTIONS)
    return bool(has_units) or _is_removing_units(policy, records) or _generation_has_holds(options, policy, records)


def is_unapplied(options: HoldsOptions, policy: Policy, records: StateFiles, holds_generation: int | None) -> bool:
    """Return whether a bare spec may ask for removals that are still to do. `holds_generation` is the observed one."""
    generation = options.generation or 0
    newest = newest_of_node(records)
    if generation != newest:
        return generation > newest
    if _generation_has_holds(options, policy, records):
        return False
    if _is_removing_units(policy, records) and records.generation() != generation:
        return True
    has_begun_releases = read_record("devices", policy, records).generation == generation
    return has_begun_releases and holds_generation != generation


def unapplied_message(generation: int | None) -> str:
    """Return why a bare spec is PROGRESSING, and what to send next."""
    return (
        f"This spec only acknowledges events, so generation {generation} is not applied. To empty the node, send it "
        'without acknowledge, or with "host": []. To keep its units, send the whole spec.'
    )


def with_waiting_section(result: Mapping[str, Any], generation: int | None) -> dict[str, Any]:
    """Return the result of an acknowledgement as that of a pass which has changed no hold, and waits."""
    message = unapplied_message(generation)
    described = result.get("node", {}).get("holds") or ()
    holds = [held for held in described if not held["releasing"]]
    return {
        **result,
        "state": "progressing",
        "pending": [{"reason": "NotReady", "message": message}],
        "holds": holds,
        "bound": [],
        "kept": [held["allocation_id"] for held in holds],
        "released": [],
        "releasing": [held["allocation_id"] for held in described if held["releasing"]],
        "failures": [],
        "section": {
            "state": PROGRESSING,
            "reason": ONLY_ACKNOWLEDGED,
            "message": message,
            "observed_generation": None,
            "conditions": [],
        },
    }


def _is_removing_units(policy: Policy, records: StateFiles) -> bool:
    units = read_record("host", policy, records)
    unlisted = set(units.owned).difference(units.listed)
    return bool(unlisted or records.applied().keys() - records.accepted_units().keys())


def _generation_has_holds(options: HoldsOptions, policy: Policy, records: StateFiles) -> bool:
    holds = read_record("devices", policy, records)
    return bool(holds.listed) and holds.generation == options.generation
