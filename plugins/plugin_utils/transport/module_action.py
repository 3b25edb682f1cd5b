# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The base of the actions that change or plan a host. It runs a module, and warns of what its result needs."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any

from ansible.plugins.action import ActionBase

from ...module_utils.installation import TASK_HOST, TASK_IS_ASYNC
from ..roles.templates import as_data
from ..terminal.waits import IS_LOCAL, Caller, describe_for_task, has_callback
from .request import Call


class ModuleAction(ActionBase):
    """Run the module MODULE, whose argument spec is OPTIONS and RULES."""

    MODULE = ""
    OPTIONS: Mapping[str, Any] = {}
    RULES: Mapping[str, Any] = {}
    IS_ROLE = False  # the options come from a role's variables

    _supports_async = True
    _only: Collection[str] | None = None  # the units that the last pass was limited to

    def run(self, tmp: Any = None, task_vars: dict[str, Any] | None = None) -> Any:
        """Run the task and return its result."""
        task_vars = task_vars or {}
        result = super().run(tmp, task_vars)
        result.update(self._run_task(Call(self.MODULE, self._task.args, self.OPTIONS, self.RULES), task_vars))
        return self._with_notices(result, task_vars)

    def _run_task(self, call: Call, task_vars: dict[str, Any]) -> Any:
        """Return the result of the task's own module. Subclasses add their rules here."""
        return self._execute(call, task_vars, wrap_async=self._task.async_val)

    def _execute(self, call: Call, task_vars: dict[str, Any], wrap_async: bool = False) -> Any:
        """Return the result of a module."""
        given = self._task.environment
        layers = given if isinstance(given, list) else [given]
        self._task.environment = [*layers, as_data(self._module_environment(task_vars))]
        try:
            name = f"bettercompute.bcd.{call.module}"
            return self._execute_module(name, dict(call.args), task_vars=task_vars, wrap_async=wrap_async)
        finally:
            self._task.environment = given

    def _module_environment(self, task_vars: Mapping[str, Any]) -> dict[str, str]:
        """Since ansible-core 2.19, an action cannot edit a module's warnings. So the module has to name its host."""
        host = self._name_in_warnings(task_vars)
        if not host:
            return {}
        if self._task.async_val and not self._task.no_log:
            return {TASK_HOST: host, TASK_IS_ASYNC: "1"}
        return {TASK_HOST: host}

    def _is_summarized(self) -> bool:
        """Return whether the task's playbook reports all hosts together."""
        return False

    def _name_in_warnings(self, task_vars: Mapping[str, Any]) -> str:
        """Return the name of the task's host, or "" if a summary reports the result."""
        if self._is_summarized() or (has_callback() and not self._task.async_val):
            return ""
        return str(self._task.delegate_to or task_vars.get("inventory_hostname", ""))

    def _with_notices(self, result: dict[str, Any], task_vars: Mapping[str, Any]) -> dict[str, Any]:
        is_local = getattr(self._connection, "transport", "") == "local"
        host = self._name_in_warnings(task_vars)
        if not host:
            if is_local and result.get("reboot_required"):
                return {**result, IS_LOCAL: True}
            return result
        caller = Caller(self.IS_ROLE, is_local, bool(self._task.become))
        planned = bool(self._task.check_mode) or self.MODULE == "host_plan"
        notices = describe_for_task(result, host, caller, planned, self._only)
        if notices and self._task.no_log:  # Ansible prints warnings even then
            notices = [f"{host}: A task waits or needs attention, and no_log hides the reason."]
        if notices:
            result["warnings"] = [*result.get("warnings", ()), *notices]
        return result
