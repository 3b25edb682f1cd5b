# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private action of the playbook plan. It gets the facts and both plans in one request."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from ansible.errors import AnsibleConnectionFailure, AnsibleError

from ..plugin_utils.ansible_internals.actions import load_action, remove_temporary_directory
from ..plugin_utils.ansible_internals.values import warning_text
from ..plugin_utils.fleet.discovery import DISCOVERY, needs_discovery
from ..plugin_utils.node_spec.reply import with_reply
from ..plugin_utils.roles.releases import may_wait_for_release, moving_holds
from ..plugin_utils.roles.tags import runs_untagged
from ..plugin_utils.templates import as_data
from ..plugin_utils.transport.action import skipped
from ..plugin_utils.transport.batch import Batch
from ..plugin_utils.transport.request import Call
from ..plugin_utils.transport.role_section import RoleSectionAction
from ..plugin_utils.variables import Variables
from . import _devices, host_info

Result = dict[str, Any]
UNITS = "bcd_plan"
HOLDS = "bcd_devices_plan"
# Ansible imports an action before it forks the workers, and so these with it.
PARTS = {DISCOVERY: host_info, HOLDS: _devices}


class ActionModule(RoleSectionAction):
    """Return the results of the parts as `registered`, by their variables. The playbook's last task judges them."""

    def run(self, tmp: Any = None, task_vars: dict[str, Any] | None = None) -> Result:
        """Plan the host. ansible-core before 2.21 leaves it to a further task to set the variables."""
        self.batch: Batch = Batch()
        self.parts: dict[str, Result] = {}
        try:
            self._plan(Variables(task_vars or {}, self._templar, self._task))
        finally:
            remove_temporary_directory(self)
        if hasattr(self, "register_host_variables"):
            self.register_host_variables(dict(self.parts))
        return _merged(self.parts)

    def _plan(self, host: Variables) -> None:
        labels = "bcd_pool" in host.values and needs_discovery(host)
        info = {"availability": True, "labels": labels}
        if labels:  # the units depend on them, so they take a request of their own
            self._discover(info, host, is_first=True)
            host = host.extended({DISCOVERY: as_data(self.parts[DISCOVERY])})
        along = [] if labels else [Call("host_info", info, host_info.ActionModule.OPTIONS, {}).request(check=True)]
        has_holds = runs_untagged(host.values, self._task.tags)
        if has_holds:
            along.append(_devices.first_request(self._task, host))
        self.batch = Batch(along)

        self._add(UNITS, partial(self._plan_units, host, is_first=not labels))
        if self.batch.waiting:  # the units needed no request, so the facts are next
            self.batch = Batch(along[1:])
        if not labels:
            self._discover(info, host, is_first=False)
        if not has_holds:
            return
        self._plan_holds(host)
        if released := self._find_releases(host):
            self._add(UNITS, partial(self._plan_units, host, is_first=False, planned_releases=released))
            self._plan_holds(host)

    def _find_releases(self, host: Variables) -> list[str]:
        """Return the holds that `converge` would release before it tries the units again."""
        if not may_wait_for_release(self.parts[UNITS], host):
            return []
        self.batch = Batch()
        dropped = self.parts[HOLDS].get("released", [])
        moving = moving_holds(
            self.parts[UNITS],
            dropped,
            lambda changes: self._run(HOLDS, {"predict": changes}, host),
            lambda names: self._plan_units(host, is_first=False, planned_releases=names),
        )
        return [*dropped, *moving]

    def _plan_units(self, host: Variables, is_first: bool, **options: Any) -> Any:
        """Return what a task of its own would. `is_first` means the first part of a NodeStatus."""
        self._is_first = is_first
        self._options = {"plan": True, "fail_on": "never", **options}
        return super().run(task_vars=dict(host.values))

    def _run_task(self, call: Call, task_vars: dict[str, Any]) -> Any:
        run = partial(self._run_with, self._options, task_vars)
        return with_reply(
            Variables(task_vars, self._templar, self._task), "host", run, is_plan=True, is_first=self._is_first
        )

    def _plan_holds(self, host: Variables) -> None:
        self._add(HOLDS, partial(self._run, HOLDS, {"plan": True}, host.extended({UNITS: as_data(self.parts[UNITS])})))

    def _discover(self, options: Result, host: Variables, is_first: bool) -> None:
        run = partial(self._run, DISCOVERY, options, host)
        self._add(DISCOVERY, lambda: with_reply(host, "inventory", run, is_plan=True, is_first=is_first))

    def _run(self, part: str, arguments: Result, host: Variables) -> Any:
        action = load_action(self, f"bettercompute.bcd.{PARTS[part].__name__.rpartition('.')[2]}", arguments)
        action.batch = self.batch
        return action.run(task_vars=dict(host.values))

    def _add(self, part: str, run: Callable[[], Mapping[str, Any]]) -> None:
        """Keep the result as a task would register it. A host that is unreachable gets no second timeout."""
        if any(result.get("unreachable") for result in self.parts.values()):
            self.parts[part] = skipped("The host is unreachable.")
            return
        try:
            result = dict(run())
        except AnsibleConnectionFailure as error:
            result = {"unreachable": True, "msg": error.message}
        except AnsibleError as error:
            result = {"failed": True, "msg": error.message}
        result.pop("invocation", None)
        if "warnings" in result:
            result["warnings"] = list(map(warning_text, result["warnings"]))
        self.parts[part] = {"changed": False, "failed": False, **result}


def _merged(parts: Mapping[str, Result]) -> Result:
    """Return all that Ansible shows or keeps of the parts. It would set no variable for a failed or lost host."""
    merged: Result = {"changed": False, "ansible_facts": {}, "warnings": [], "diff": [], "registered": parts}
    if "ansible_stats" in parts[UNITS]:
        merged["ansible_stats"] = parts[UNITS]["ansible_stats"]
    for result in parts.values():
        merged["changed"] |= result["changed"]
        merged["ansible_facts"].update(result.get("ansible_facts", {}))
        merged["warnings"] += result.get("warnings", [])
        merged["diff"] += result.get("diff", [])
    if parts[DISCOVERY].get("failed") and not parts[UNITS].get("failed"):  # which fails no host
        merged["warnings"].append(f"The report lacks a host's facts. {parts[DISCOVERY].get('msg')}")
    return merged
