# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action of a whole section, which passes the gate (see mig_gate) where it asks a host for its pool's MIG layout.

What the section says decides, however it was made. A host that has that layout has nothing to wait for, and makes the
pass at once. Any other is asked for host_info first: in the same task, and without facts that go back.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from ansible.errors import AnsibleActionFail

from ..module_utils.plan.unit_names import MIG_LAYOUT
from .gate_names import GROUP, WAITS
from .template_trust import as_template
from .through_program import Call, ThroughProgram, of_host

if TYPE_CHECKING:
    from .gated_section import Gate

UNSEEN = "host_info does not tell which GPUs are in use, so nothing was done: mend that, and run again"


class ThroughGate(ThroughProgram):
    """Where a host passes the gate, its result has the fact WAITS: which layout waits for whom, "" for none."""

    def _execute_module(self, *words: Any, **named: Any) -> Any:
        """The result, for the section that the gate leaves the host."""
        values = named.get("task_vars") or {}
        own = of_host(self._task.delegate_to, values)
        call = Call(self.MODULE, self._task.args, self.OPTIONS, self.RULES)
        gate = self._gate(call, own) if _may_take_layout(own) else None
        if gate is None:
            return super()._execute_module(*words, **named)
        result, waits = self._if_converged(*words, **named), ""
        if result is None or result.get("declined"):
            seen = self._host_info(values)
            if seen.get("failed"):
                return {**seen, "msg": f"{UNSEEN}: {seen.get('msg')}"}
            try:
                options, waits = gate.passed(seen["ansible_facts"]["bcd"]["gpus"])
            except (AttributeError, KeyError, TypeError, ValueError) as fault:
                raise AnsibleActionFail(f"{UNSEEN}: its answer has another shape ({fault!r})") from None
            self._task.args.update(options)
            result = super()._execute_module(*words, **named)
        return {**result, "ansible_facts": {**result.get("ansible_facts", {}), WAITS: waits}}

    def _if_converged(self, *words: Any, **named: Any) -> Any:
        """The result of a pass that only a host with the layout makes; None for a job, which answers too late."""
        if self._task.async_val:
            return None
        written, self._task.args = self._task.args, {**self._task.args, "if_converged": MIG_LAYOUT}
        try:
            return super()._execute_module(*words, **named)
        finally:
            self._task.args = written

    def _gate(self, call: Call, values: Mapping[str, Any]) -> Gate | None:
        """None where the task asks for something else, has a premise of its own, or options that are refused."""
        from .fleet_units import sources_of  # with every unit's checks, which only a fleet needs
        from .gated_section import gate_of

        valid = call.valid()
        if valid is None or valid.params["if_converged"]:
            return None
        return gate_of(valid.params, lambda: sources_of(values) or self._rendered_sources(values))

    def _rendered_sources(self, values: Mapping[str, Any]) -> Any:
        from .fleet_units import SOURCES

        return self._templar.copy_with_new_env(available_variables=values).template(as_template(SOURCES))

    def _host_info(self, values: dict[str, Any]) -> Any:
        from ..modules.host_info import OPTIONS

        call = Call("host_info", {}, OPTIONS, {})
        return self._execute(call, module_name="bettercompute.bcd.host_info", module_args={}, task_vars=values)


def _may_take_layout(values: Mapping[str, Any]) -> bool:
    """By the profile too, since its `when` may hold by labels that the inventory has not seen."""
    try:
        return GROUP in values["group_names"] or "from" in values["bcd_profile_config"]["hostConfig"]["mig-layout"]
    except (KeyError, TypeError):
        return False
