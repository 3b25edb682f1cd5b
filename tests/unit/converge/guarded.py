# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host in memory with two GPUs and three one-file units, and every route by which input reaches it."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import options as run_options
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent_service
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics import info
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import holds as run_holds
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import section as run_section
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import single_unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.unit.entry.helper import helped
from tests.unit.fakes.hold_host import assign, hold_host, uuids
from tests.unit.fakes.params import HOLDS_OPTIONS, SECTION_OPTIONS
from tests.unit.fakes.shelf import Shelf

STATE = "/var/lib/bcd-hostconfig"
MIG = "mig-layout"
UNITS = ("sysctl", MIG, "k8s-join")


def refusing(plan):
    """Wrap a planner so that it refuses the text "unfit", as a unit does settings that the host cannot have."""

    def planner(settings, *state):
        if settings["text"] == "unfit":
            raise Refused("this host cannot have these settings")
        return plan(settings, *state)

    return planner


class GuardedHost:
    """Each unit keeps its `text` in /etc/<unit>, and its check refuses "no". A route is "module" or "helper"."""

    def __init__(self, monkeypatch):
        self.machine = helped.stand_in(monkeypatch, hold_host())
        self.shelf = shelf = Shelf()
        for unit in UNITS:
            shelf.keeper(unit, disruption="gpu" if unit == MIG else "none")
            shelf.units[unit] = shelf.units[unit]._replace(plan=refusing(shelf.units[unit].plan))
        monkeypatch.setattr(registry, "SHIPPED", {unit: lambda unit=unit: shelf(unit) for unit in UNITS})
        monkeypatch.setattr(info, "inventory", lambda _host, _records: {})

    def section(self, route="module", check=False, **options):
        """Apply a section that removes the units that it lacks."""
        options = {"keep_units": False, **options}
        if route == "helper":
            return helped.ask(helped.SECTION, check=check, **options)
        return run_section.section_result({**SECTION_OPTIONS, **options}, check)

    def unit(self, route, unit, settings, limit="gpu", signed_spec=None):
        if route == "helper":
            return helped.ask(helped.UNIT, unit=unit, settings=settings, max_disruption=limit, signed_spec=signed_spec)
        return single_unit.unit_result(
            unit, registry.unit, run_options.SingleUnitRequest(settings, signed_spec, limit), False
        )

    def devices(self, route, assignments, check=False, **options):
        options = {"writer": "inventory", **options}
        if route == "helper":
            return helped.ask(helped.DEVICES, assignments=assignments, check=check, **options)
        return run_holds.holds_result({**HOLDS_OPTIONS, "assignments": assignments, **options}, check)

    def agent(self):
        return agent_service.reapply(self.machine, StateFiles(self.machine), lambda _line: None)

    def assignments(self, names):
        """Assign GPU 0 to a0 and GPU 1 to a1."""
        return [assign(name, uuids(self.machine)[int(name[1])]) for name in sorted(names)]

    def units(self):
        return {unit: self.machine.text(f"/etc/{unit}") for unit in UNITS}

    def holds(self):
        return frozenset(name for name in ("a0", "a1") if self.machine.text(f"/etc/cdi/bcd-{name}.json"))

    def remembered(self):
        return {path: file.text for path, file in self.machine.files.items() if path.startswith(STATE)}
