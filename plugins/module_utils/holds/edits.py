# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Compare bound holds with their assignments."""

from __future__ import annotations

from collections.abc import Mapping

from .aliases import is_alias
from .assignment import HOLD, Assignment, Section
from .state import Held


def fill_from_assignment(section: Section, held: Held, assignment: Assignment) -> Held:
    """Complete a hold that was recovered from its CDI spec with the assignment's values. Its devices stay."""
    if held.record_text is not None:
        return held
    has_no_limits = held.limits is None and held.binding == HOLD  # a hold with limits names its slice
    return held._replace(
        reservation=held.reservation or assignment.reservation,
        generation=held.generation or section.generation,
        limits=None if has_no_limits else assignment.limits or held.limits,
        env=assignment.env if held.env_text is None else held.env,
    )


def changed_keys(held: Held | Assignment, wanted: Assignment) -> list[str]:
    """Return the keys in which the assignment differs from the hold."""
    pairs: dict[str, tuple[object, object]] = {
        "binding": (held.binding, wanted.binding),
        "devices": ({one.id for one in held.devices}, {one.id for one in wanted.devices}),
        "limits": (held.limits, wanted.limits),
        "env": (held.env, wanted.env),
        "reservation_id": (held.reservation, wanted.reservation),
    }
    if any(is_alias(device.id) for device in wanted.devices):  # not resolved now, so it may name the same device
        del pairs["devices"]
    if wanted.requests:  # see `offers.settled`
        pairs["devices"] = ((), wanted.requests)
    return [name for name, (bound, requested) in pairs.items() if bound != requested]


def edited_holds(section: Section, holds: Mapping[str, Held]) -> list[str]:
    """Return the allocations whose hold is to be replaced, because their assignment differs."""
    edited = []
    for wanted in section.assignments:
        held = holds.get(wanted.allocation)
        if held is None or held.error or wanted.allocation not in section.guarded:
            continue
        if changed_keys(fill_from_assignment(section, held, wanted), wanted):
            edited.append(wanted.allocation)
    return edited


def leaving_holds(section: Section, holds: Mapping[str, Held]) -> list[str]:
    """Return the allocations whose plain hold is to be released once its workload has stopped."""
    listed = {wanted.allocation for wanted in section.assignments}.union(section.rejected)
    unlisted = (held for name, held in holds.items() if name in section.guarded and name not in listed)
    return [held.allocation for held in unlisted if held.binding == HOLD and not held.error]
