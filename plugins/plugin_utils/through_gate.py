# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action of a whole section, which takes a host that is to have its pool's MIG layout through the gate (mig_gate).

A host that has that layout has nothing to wait for, and its program makes the pass at once. Any other is asked for
host_info, and has its units rendered with what the GPUs show: in the same task, and without facts that go back.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from ansible.errors import AnsibleError

from ..module_utils.plan.unit_names import MIG_LAYOUT
from .role_options import Variables
from .through_program import Call, ThroughProgram

GATED = "bcd_through_gate"  # a task's variable: its units are the role's, whose variables below it has
UNITS, SECTION, SENTENCE = "bcd_converge_units", "bcd_converge_section", "bcd_converge_layout_waits"
GROUP = "bcd_mig_gate"  # of the inventory plugin fleet
WAITS = "bcd_layout_waits"  # the fact


class ThroughGate(ThroughProgram):
    """Where a host passes the gate, its result has the fact WAITS: which layout waits for whom, "" for none."""

    def _execute_module(self, *words: Any, **named: Any) -> Any:
        """The result, for the units that the gate leaves the host."""
        values = named.get("task_vars") or {}
        if not is_gated(self._task.args, values):
            return super()._execute_module(*words, **named)
        result, waits = self._if_laid_out(values, *words, **named), ""
        if result is None:
            shown = self._shown(values)
            looked = {**values, "ansible_facts": {**values.get("ansible_facts", {}), **shown}}
            variables = Variables(looked, self._templar.copy_with_new_env(available_variables=looked))
            self._task.args["units"] = variables.units(UNITS) or variables.rendered(looked[SECTION])
            waits = _waits(self._task.args["units"], variables)
            result = super()._execute_module(*words, **named)
        return {**result, "ansible_facts": {**result.get("ansible_facts", {}), WAITS: waits}}

    def _if_laid_out(self, values: dict[str, Any], *words: Any, **named: Any) -> Any:
        """The result of a host that knows itself to have the pool's layout. Else None, and nothing was done."""
        from .fleet_units import units_of

        units = units_of({**values, "ansible_facts": {}})
        if units is None:
            return None
        given = {**self._task.args, "units": units}
        call = Call(self.MODULE, given, self.OPTIONS, self.RULES, {"if_converged": MIG_LAYOUT})
        result = self._by_program(call, *words, **named)
        return None if result is None or result.get("declined") else result

    def _shown(self, values: dict[str, Any]) -> dict[str, Any]:
        """The fact `bcd`, by its name. Nothing of a host that cannot be looked at: its pass tells what is wrong."""
        from ..modules.host_info import OPTIONS

        call = Call("host_info", {}, OPTIONS, {})
        result = self._execute(call, module_name="bettercompute.bcd.host_info", module_args={}, task_vars=values)
        facts = result.get("ansible_facts", {})
        return {"bcd": facts["bcd"]} if "bcd" in facts else {}


def is_gated(options: Mapping[str, Any], values: Mapping[str, Any]) -> bool:
    """Whether a task with these options passes the gate. What is signed for a host counts, whatever its GPUs show."""
    is_asked = values.get(GATED) is True and GROUP in values.get("group_names", ())
    return is_asked and options.get("units") is not None and options.get("signed_spec") is None


def _waits(units: Any, variables: Variables) -> str:
    from .fleet_units import sources_of
    from .layout_waits import layout_waits

    sources = sources_of(variables.values)
    if sources is not None:
        with suppress(ValueError):  # labels that only the template puts right
            return layout_waits(units, *sources)
    try:
        return str(variables.rendered(variables.values[SENTENCE]) or "")
    except AnsibleError:  # the host has units of its own, and needs none of the pool's
        return ""
