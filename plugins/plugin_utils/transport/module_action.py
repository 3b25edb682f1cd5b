# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The base of the actions that change or plan a host. It runs a module, and warns of what its result needs."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Any

from ansible.plugins.action import ActionBase
from ansible.utils.display import Display

from ...module_utils.converge.module_options import DECLARATION_OPTIONS
from ...module_utils.engine.unit_names import ORDER
from ...module_utils.installation import TASK_HOST, TASK_IS_ASYNC, TASK_IS_PRIVATE
from ..next_command import complete_commands, complete_job_commands
from ..roles.cut_values import check_task_values
from ..roles.declarations import has_declarations, read_declarations
from ..roles.names import COLLECTION, check_names, refuse_maintenance_dry_run
from ..templates import HAS_TRUST_TAGS, as_data
from ..terminal.changes import describe_changes, describe_dropped_units
from ..terminal.layout import find_playbook_commands
from ..terminal.plain_lines import format_lines, is_for_people
from ..terminal.waits import IS_LOCAL, Caller, describe_for_task, has_callback
from ..variables import InvalidVariable, Variables
from .progress import showing_progress
from .request import Call

READ_ONLY_MODULES = ("_gather", "gpu_verify", "host_doctor", "host_info", "host_plan", "host_status")
PASS_MODULES = ("host_plan", "host_section", *(unit.replace("-", "_") for unit in ORDER))
SHOWN_KEYS = ("msg", "warnings", "lines", "errors")


class ModuleAction(ActionBase):
    """Run the module MODULE, whose argument spec is OPTIONS and RULES."""

    MODULE = ""
    OPTIONS: Mapping[str, Any] = {}
    RULES: Mapping[str, Any] = {}
    IS_ROLE = False  # the options come from a role's variables

    _supports_async = True
    _refusal: InvalidVariable | None = None  # why the task must not change the host
    _only: Collection[str] | None = None  # the units that the last pass was limited to

    def run(self, tmp: Any = None, task_vars: dict[str, Any] | None = None) -> Any:
        """Run the task and return its result."""
        task_vars = task_vars or {}
        result = super().run(tmp, task_vars)
        self._check_names(task_vars)
        result.update(self._run_task(Call(self.MODULE, self._task.args, self.OPTIONS, self.RULES), task_vars))
        result = self._with_notices(result, task_vars)
        return {key: complete_job_commands(value) if key in SHOWN_KEYS else value for key, value in result.items()}

    def _complete_commands(self, result: dict[str, Any], host: str) -> None:
        message = complete_commands(result["rollout"]["message"], host, bool(self._task.become))
        result["rollout"] = {**result["rollout"], "message": as_data(message)}

    def _check_names(self, task_vars: Mapping[str, Any]) -> None:
        """Warn of misspelt variables, and remember one that asks for a dry run or whose value is cut."""
        is_dry = self._task.check_mode or self.MODULE in READ_ONLY_MODULES
        variables = Variables(task_vars, self._templar)
        try:
            if self.IS_ROLE and not is_dry:
                refuse_maintenance_dry_run(variables)
            warnings = check_names(variables, is_dry)
            warnings += check_task_values(self._task.get_path(), task_vars, is_dry)
        except InvalidVariable as error:
            self._refusal = error
            return
        # A user's own task may fill its options from variables of any name.
        if warnings and self._is_shipped_task():
            for warning in warnings:
                Display().warning(warning)

    def _is_shipped_task(self) -> bool:
        path = Path(self._task.get_path()).resolve()
        return any(path.is_relative_to((COLLECTION / folder).resolve()) for folder in ("playbooks", "roles"))

    def _only_reads(self, call: Call) -> bool:
        return bool(self._task.check_mode) or call.module in READ_ONLY_MODULES or call.args.get("state") == "gathered"

    def _run_task(self, call: Call, task_vars: dict[str, Any]) -> Any:
        """Return the result of the task's own module. Subclasses add their rules here."""
        return self._execute(call, task_vars, wrap_async=self._task.async_val)

    def _execute(self, call: Call, task_vars: dict[str, Any], wrap_async: bool = False) -> Any:
        """Return the result of a call, and print its slow steps meanwhile."""
        if self._refusal and not self._only_reads(call):
            raise self._refusal
        call = self._with_declarations(call, task_vars)
        has_steps = call.module == "gpu_verify" or not self._only_reads(call)
        if not has_steps or wrap_async or self._task.no_log:
            return self._send_call(call, task_vars, wrap_async)
        with showing_progress(self._connection, self._task.delegate_to or task_vars.get("inventory_hostname", "")):
            return self._send_call(call, task_vars, wrap_async)

    def _with_declarations(self, call: Call, task_vars: Mapping[str, Any]) -> Call:
        """Add the host's servers and jobs to a call whose result has `reboot_now`."""
        values = target_variables(self._task.delegate_to, task_vars)
        if call.module not in PASS_MODULES or call.args.get("finds_work") is False or not has_declarations(values):
            return call
        declared = read_declarations(Variables(values, self._templar.copy_with_new_env(available_variables=values)))
        options = {**call.options, **DECLARATION_OPTIONS}
        return call._replace(args={**call.args, **declared}, options=options, is_private=True)

    def _send_call(self, call: Call, task_vars: dict[str, Any], wrap_async: bool) -> Any:
        """Return the result of a module."""
        given = self._task.environment
        layers = given if isinstance(given, list) else [given]
        environment = self._module_environment(task_vars)
        if call.is_private:
            environment[TASK_IS_PRIVATE] = "1"
        self._task.environment = [*layers, as_data(environment)]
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
        if (result.get("rollout") or {}).get("message"):
            self._complete_commands(result, self._task.delegate_to or task_vars.get("inventory_hostname", ""))
        is_local = getattr(self._connection, "transport", "") == "local"
        host = self._name_in_warnings(task_vars)
        if not host:
            if is_local and result.get("reboot_required"):
                return {**result, IS_LOCAL: True}
            return result
        caller = Caller(self.IS_ROLE, is_local, bool(self._task.become))
        planned = bool(self._task.check_mode) or self.MODULE == "host_plan"
        lines = (
            [*describe_changes(result, host, planned), *describe_dropped_units(result, host)] if self.IS_ROLE else []
        )
        if lines and not self._task.no_log:
            Display().display(format_lines(lines), stderr=not is_for_people())
        notices = describe_for_task(result, host, caller, planned, self._only)
        if notices and self._task.no_log:  # ansible-core 2.16 then drops a result's warnings, and newer ones print them
            Display().warning(f"{host}: A task waits or needs attention, and no_log hides the reason.")
        elif notices:
            result["warnings"] = [*result.get("warnings", ()), *notices]
            _repeat_wrapped_commands(host, notices)
        return result


def _repeat_wrapped_commands(host: str, warnings: list[str]) -> None:
    """Before 2.19, Ansible breaks a warning into lines. A command's first line alone could run without its limit."""
    if HAS_TRUST_TAGS or not is_for_people():
        return
    commands = (command for warning in warnings for command in find_playbook_commands(warning))
    for command in dict.fromkeys(commands):
        Display().display(f"{host}: To copy the command of the warning below: {command}", stderr=True)


def target_variables(delegate: str | None, task_vars: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the variables of the host on which a task runs."""
    delegated: Mapping[str, Any] | None = (task_vars.get("ansible_delegated_vars") or {}).get(delegate)
    return delegated or task_vars
