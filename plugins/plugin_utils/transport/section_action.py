# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action plugin for a whole section. It applies the MIG gate (see fleet/mig_gate.py) on both routes.

The gate applies if the section requests the MIG layout of the host's pool. A host that already has that layout runs
the pass at once. Any other host is first queried with host_info, in the same task and without returning its facts.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from ansible.errors import AnsibleActionFail

from ...module_utils.engine.unit_names import MIG_LAYOUT
from ...module_utils.units.normalize import normalize_unit_name
from ...modules import host_info, host_section
from ..fleet.gate_names import GROUP, WAITS
from ..fleet.sources import missed_fleet
from ..roles.units import read_layers
from ..templates import as_template
from ..variables import Variables
from .action import ProgramAction
from .module_action import target_variables
from .request import Call

if TYPE_CHECKING:
    from ..fleet.layout_waits import Gate

# Without the fleet plugin, as in an AWX job, each host's worker would compile a fleet's code anew.
if "AWX_PRIVATE_DATA_DIR" in os.environ:
    from ..fleet.preload import preload_fleet_code

    preload_fleet_code()

NO_GPU_INFO = "Nothing was changed, because host_info could not report which GPUs are in use. Fix this before retrying."
NOT_STARTED = "The asynchronous job was not started. To apply the other units meanwhile, set fail_on: failed."


class SectionAction(ProgramAction):
    """Run a section. A gated result has the fact WAITS, which names the GPU users that delay the layout, or is ""."""

    def _run_task(self, call: Call, task_vars: dict[str, Any]) -> Any:
        """Run the module with the section that the gate allows."""
        self._only = _selected_units(call)
        variables = target_variables(self._task.delegate_to, task_vars)
        missed = missed_fleet(variables) if call.args.get("units") is not None else ""
        if missed:
            raise AnsibleActionFail(missed)
        gate = self._gate(call, variables) if _may_take_layout(variables) else None
        if gate is None:
            return super()._run_task(call, task_vars)
        if not self._task.async_val:  # an asynchronous job would decline too late
            result = self._execute(_if_converged(call), task_vars)
            if not result.get("declined"):
                return _with_fact(result, "")
        return self._run_after_probe(call, gate, task_vars)

    def _run_after_probe(self, call: Call, gate: Gate, task_vars: dict[str, Any]) -> Any:
        """Run the module with the pool's layout if its GPUs are free, and otherwise with the current one."""
        from .gated_result import fails_task, with_wait

        info = self._host_info(task_vars, availability=True)
        if info.get("failed"):
            return {**info, "msg": f"{NO_GPU_INFO} {info.get('msg')}"}
        try:
            facts = info["ansible_facts"]["bcd"]
            options, message = gate.passed(facts["gpus"])
            wait = gate.wait(message, facts) if message else None
        except (AttributeError, KeyError, TypeError, ValueError) as error:
            raise AnsibleActionFail(f"{NO_GPU_INFO} Its result is malformed: {error!r}.") from None
        fails = wait is not None and fails_task(wait, gate.params, is_plan=self._only_reads(call))
        if fails and self._task.async_val:  # the job's own result would replace the failure
            return {"failed": True, "changed": False, "msg": f"{message} {NOT_STARTED}"}
        result = super()._run_task(call._replace(args={**call.args, **options}), task_vars)
        if wait is not None:
            result = with_wait(result, wait, gate.blocked_by(facts["gpus"]), fails=fails)
        return _with_fact(result, message)

    def _gate(self, call: Call, values: Mapping[str, Any]) -> Gate | None:
        """Return None if the task requests another layout, or has invalid options."""
        from ..fleet.host_variables import SOURCES, sources_of  # loads every unit's checks, which only a fleet needs
        from ..fleet.layout_waits import gate_of

        params = call.params()
        if params is None:
            return None
        host = Variables(values, self._templar.copy_with_new_env(available_variables=values))
        return gate_of(
            params,
            lambda: sources_of(host) or host.templar.template(as_template(SOURCES)),
            lambda: read_layers(host).values(),
        )

    def _host_info(self, values: dict[str, Any], **options: Any) -> Any:
        return self._execute(Call("host_info", options, host_info.OPTIONS, {}), values)


def _if_converged(call: Call) -> Call:
    """Return the call that a host declines unless it already has the layout."""
    options = {**call.options, **host_section.PRIVATE_OPTIONS}
    return call._replace(args={**call.args, "if_converged": MIG_LAYOUT}, options=options, is_private=True)


def _with_fact(result: dict[str, Any], waits: str) -> dict[str, Any]:
    """A failed result gets no facts, because Ansible would print and then drop them."""
    if result.get("failed"):
        return result
    return {**result, "ansible_facts": {**result.get("ansible_facts", {}), WAITS: waits}}


def _selected_units(call: Call) -> list[str] | None:
    """Return the option `only`. An empty one selects every unit here: the role's earlier passes have applied them."""
    only = call.args.get("only")
    if not only or not isinstance(only, list):
        return None
    return [normalize_unit_name(unit) for unit in only]


def _may_take_layout(values: Mapping[str, Any]) -> bool:
    """Return whether the host may take its pool's layout. A profile's `when` may match labels set during the run."""
    try:
        if GROUP in values["group_names"]:
            return True
        # The profile is as the user wrote it, so its keys may have any spelling. Only mig-layout takes `from`.
        configs = [value for value in values["bcd_profile_config"].values() if isinstance(value, Mapping)]
        return any("from" in (unit or ()) for config in configs for unit in config.values())
    except (AttributeError, KeyError, TypeError):
        return False
