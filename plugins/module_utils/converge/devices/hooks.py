# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a pass over the holds remembers from one round to the next."""

from __future__ import annotations

from typing import Any

from ...engine.host import Host
from ...engine.plan import History, Hook, Plan, Unit
from ...engine.state_files import StateFiles
from ...holds.assignment import Device
from ...holds.offers import settled
from ...holds.state import Awaited, State


class AddEarlierState(Hook):
    """Adds the holds' first devices, and what unfinished units will provide. Both are read before any release."""

    def __init__(self, host: Host, records: StateFiles) -> None:
        self._host = host
        self._records = records
        self._awaited: Awaited | None = None
        self._devices: dict[str, tuple[Device, ...]] = {}

    def after_probe(self, settings: Any, observed: Any) -> Any:
        current = (held for held in observed.held.values() if not held.has_expired(observed.time, observed.boot_id))
        self._devices = {**{held.allocation: held.devices for held in current}, **self._devices}
        section = settled(settings, observed)
        if all(entry.allocation in observed.held and not entry.requests for entry in section.assignments):
            return observed
        if self._awaited is None:
            from ...holds.awaited import read_awaited  # not for a converged pass

            self._awaited = read_awaited(self._host, self._records, section, observed)
        return observed._replace(awaited=self._awaited, earlier=self._devices)


class RecordRounds(Hook):
    """Records the first and the last observed state of the holds, and every plan."""

    def __init__(self) -> None:
        self.first: State | None = None
        self.last: State | None = None
        self.plans: list[Plan] = []
        self.failed: set[str] = set()  # the step groups

    def watching(self, unit: Unit) -> Unit:
        """Return the unit with this hook. Only its planner learns which step groups have failed."""

        def plan(settings: Any, observed: Any, history: History) -> Plan:
            self.failed = set(history.failed)
            return unit.plan(settings, observed, history)

        return unit._replace(plan=plan).with_hook(self)

    def after_probe(self, settings: Any, observed: Any) -> Any:
        if isinstance(observed, State):  # an acknowledgement reads only the journal
            if self.first is None:
                self.first = observed
            self.last = observed
        return observed

    def after_plan(self, settings: Any, observed: Any, plan: Plan) -> None:
        self.plans.append(plan)
