# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Idle holds: which of them give way, and how to release the others."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from ..engine.predicted_host import is_known
from ..formats.duration import format_duration
from ..tenants.model import overlaps_any
from .assignment import HOLD, Section
from .state import Held, State

MAX_ADVISED = 3  # holds in one message
GIVES_WAY = "{} has expired and is idle, so it gives way."


def is_idle(allocation: str, observed: State) -> bool:
    """Return whether the probe has found that nothing uses the hold."""
    use = observed.uses.get(allocation)
    return is_known(use) and use == ""


def expired_holds(section: Section, observed: State) -> list[Held]:
    """Return the holds that give way if they are idle, oldest first. A task that lists one starts its wait again."""
    expired = (held for held in observed.held.values() if held.has_expired(observed.time, observed.boot_id))
    return sorted((held for held in expired if held.allocation not in section.listed), key=lambda held: held.since)


def holds_on(devices: Collection[str], holds: Iterable[Held]) -> list[Held]:
    """Return the plain holds that have a part of these devices."""
    plain = (held for held in holds if held.binding == HOLD)
    return [held for held in plain if any(overlaps_any(device.id, devices) for device in held.devices)]


def advise_on_task(held: Held, time: int, boot_id: str) -> str:
    """Return when a task's idle hold gives way, or else how to release it; "" if it has expired."""
    name = held.allocation
    if held.expiry:
        left = held.expiry.seconds_left(time, boot_id)
        return f"{name} is idle, and gives way in {format_duration(left)} unless its workload runs." if left else ""
    task = f'bettercompute.bcd.cdi_holds: {{assignments: [{{allocation_id: "{name}"}}], state: absent}}'
    return f"{name} is idle. To release it, run this task on this host: {task}"


def advise_on_idle(devices: Collection[str], section: Section, observed: State) -> str:
    """Return a line for each idle hold on these devices, to follow a refusal."""
    idle = [held for held in holds_on(devices, observed.held.values()) if is_idle(held.allocation, observed)]
    lines = filter(None, (_advise(held, section, observed) for held in idle))
    return "".join(f"\n{line}" for line in list(lines)[:MAX_ADVISED])


def _advise(held: Held, section: Section, observed: State) -> str:
    name = held.allocation
    if section.is_from_spec(name):
        return ""
    if name in section.guarded and name not in section.of_tasks:
        return f"{name} is idle. To release it, delete it from bcd_devices_assignments, and converge."
    return advise_on_task(held, observed.time, observed.boot_id)
