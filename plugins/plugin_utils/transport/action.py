# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action plugin that runs a task through the bcd program where possible, and otherwise as an ordinary module.

Building and compiling a module costs more than the work of a converged host. So the action tries, in this order:

1. The program that the host keeps, cached or installed. Only the request is sent.
2. For root, the program sent along with the request. The host caches it unless the task only reads.
3. The module.

It takes the next step only if the program has not started the request, so nothing is applied twice.
"""

from __future__ import annotations

import os
import re
import zlib
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from ansible import constants
from ansible.errors import AnsibleActionFail
from ansible.module_utils.parsing.convert_bool import boolean
from ansible.utils.display import Display

from ...module_utils.installation import TASK_SETS_PROXY
from ..ansible_internals.actions import has_own_module_runner, has_posix_shell
from ..templates import is_plain
from .batch import Batch
from .commands import CAN_RECEIVE, cache_name, run_kept_program, run_sent_program
from .module_action import ModuleAction, target_variables
from .program import program, program_digest
from .progress import SSH_ARGUMENTS
from .request import Call, Request, answer_lines, encode_request, may_have_started, task_result

PROGRAM_PASS = "bcd_program_pass"
AUTO = "auto"
DISCOVERED_PYTHON = "discovered_interpreter_python"
FORCES_TERMINAL = re.compile(r"(^|\s)-[46AaCqvXxY]*t|(?i:requesttty\W+(yes|force))")
PROXY_VARIABLE = re.compile(r"(^|\s)(https?|no)_proxy=", re.IGNORECASE)

# Ansible imports an action before it forks the workers, so this is computed once in a run.
DIGEST = program_digest(Path(constants.ANSIBLE_HOME, "bcd"))


class ProgramAction(ModuleAction):
    """Run a module through the program where possible."""

    batch: Batch | None = None

    def run(self, tmp: Any = None, task_vars: dict[str, Any] | None = None) -> Any:
        """Run the task and return its result."""
        self._discovery: dict[str, Any] = {}
        result = super().run(tmp, task_vars)
        return _with_discovery(result, self._discovery)

    def _send_call(self, call: Call, task_vars: dict[str, Any], wrap_async: bool) -> Any:
        """Return the result of a call, from the program if the host can run it and otherwise from the module."""
        then = self.batch.take_waiting() if self.batch else []  # with this call, or not at all
        result = self._try_program(call, task_vars, then) if self._may_use_program(task_vars) else None
        if result is None:
            return super()._send_call(call, task_vars, wrap_async)
        if "warnings" in result and (host := self._name_in_warnings(task_vars)):
            result["warnings"] = [f"{host}: {warning}" for warning in result["warnings"]]
        return result

    def _module_environment(self, task_vars: Mapping[str, Any]) -> dict[str, str]:
        environment = super()._module_environment(task_vars)
        if PROXY_VARIABLE.search(self._compute_environment_string()):
            environment[TASK_SETS_PROXY] = "1"
        return environment

    def _try_program(self, call: Call, task_vars: dict[str, Any], then: list[Request]) -> dict[str, Any] | None:
        """Return the program's result, or None if it has not touched the host."""
        request = call.request(bool(self._task.check_mode))
        if request is None:
            return None
        if self.batch and (answer := self.batch.take_answer(request)):
            output: Mapping[str, Any] | None = {"rc": 0, "stdout": answer, "stderr": ""}
        else:
            output = self._run_program(encode_request(request, DIGEST, then), self._may_cache(call), task_vars)
        if output is None:
            return None
        if self.batch:
            self.batch.add_answers(then, answer_lines(output["stdout"])[1:])
        result = task_result(output, call.options, request.params)
        if not _config("INJECT_INVOCATION", task_vars, default=True):
            del result["invocation"]
        if hasattr(constants, "INJECT_INVOCATION"):  # since ansible-core 2.21, a registered module result has this key
            result["ansible_parsed"] = "module_stdout" not in result
        return result

    def _may_cache(self, call: Call) -> bool:
        """Return whether the host may keep a program that is sent with this call."""
        return not self._only_reads(call)

    def _run_program(self, data: bytes, may_cache: bool, task_vars: dict[str, Any]) -> Mapping[str, Any] | None:
        """Return the output of the kept program or else of the sent one, or None if neither has started."""
        setting = self._interpreter_setting(task_vars)
        name = cache_name(DIGEST, setting)
        output: Mapping[str, Any] = self._low_level_execute_command(run_kept_program(name), in_data=data)
        if not may_have_started(output) and CAN_RECEIVE in output["stdout"]:
            python = self._discover_python(task_vars) if setting.startswith(AUTO) else setting
            if not python:
                return None
            command = run_sent_program(python, name if may_cache else "")
            output = self._low_level_execute_command(command, in_data=_program_input() + data)
        return output if may_have_started(output) else None

    def _may_use_program(self, task_vars: Mapping[str, Any]) -> bool:
        """Return whether the program is allowed and can do all that the module would do for this task."""
        if not allows_program(self._host_variable(task_vars, PROGRAM_PASS, AUTO)):
            return False
        if has_own_module_runner(self):  # Mitogen's is faster than a command
            return False
        # Ansible's script action reads the task's environment with the same call.
        if self._task.async_val or self._compute_environment_string().strip():
            return False
        # Both settings are for debugging a module.
        if constants.DEFAULT_KEEP_REMOTE_FILES or {"always", "error"} & {*_config("DISPLAY_TRACEBACK", {}, default=())}:
            return False
        return self._can_send_input()

    def _can_send_input(self) -> bool:
        """Return whether a POSIX shell command can be given standard input, whether or not pipelining is on."""
        connection = self._connection
        if not connection.has_pipelining or not has_posix_shell(connection):
            return False
        if any(FORCES_TERMINAL.search(self._connection_option(name) or "") for name in SSH_ARGUMENTS):
            return False  # a terminal would echo the request
        method = connection.become.name.rpartition(".")[2] if connection.become else None
        # sudo fails at once if it requires a terminal. Other methods may hang, unless pipelining is known to work.
        return method in (None, "sudo") or (method != "su" and bool(self._connection_option("pipelining")))

    def _connection_option(self, name: str) -> Any:
        try:
            return self._connection.get_option(name)
        except KeyError:
            return None

    def _host_variable(self, task_vars: Mapping[str, Any], name: str, default: Any) -> Any:
        value = target_variables(self._task.delegate_to, task_vars).get(name, default)
        return value if is_plain(value) else self._templar.template(value)

    def _interpreter_setting(self, task_vars: Mapping[str, Any]) -> str:
        """Return the command of the host's Python, or one of Ansible's discovery modes, which start with "auto"."""
        return str(self._host_variable(task_vars, "ansible_python_interpreter", constants.INTERPRETER_PYTHON)).strip()

    def _discover_python(self, task_vars: dict[str, Any]) -> str | None:
        """Return the Python that Ansible discovers. Only running a module makes it look for one."""
        variables = target_variables(self._task.delegate_to, task_vars)
        if DISCOVERED_PYTHON not in variables.get("ansible_facts", {}):
            self._discovery = self._execute_module("ansible.legacy.ping", {}, task_vars=task_vars)
        python: str | None = variables.get("ansible_facts", {}).get(DISCOVERED_PYTHON)
        return python


def skipped(reason: str) -> dict[str, Any]:
    """Return the result of a task that has nothing to do."""
    return {"changed": False, "skipped": True, "skip_reason": reason}


def add_warnings(result: dict[str, Any], warnings: Sequence[str]) -> dict[str, Any]:
    """Return the result with further warnings for Ansible to print."""
    if result.get("skipped"):  # Ansible hides its warnings before 2.19, and without display_skipped_hosts
        for warning in warnings:
            Display().warning(warning)
    return {**result, "warnings": [*result.get("warnings", ()), *warnings]} if warnings else result


def allows_program(value: Any) -> bool:
    """Return whether this value of bcd_program_pass allows the program."""
    if isinstance(value, str) and value.strip().lower() == AUTO:
        return True
    try:
        return bool(boolean(value))
    except TypeError:
        raise AnsibleActionFail(f"Invalid {PROGRAM_PASS} {value!r}: use {AUTO}, true or false.") from None


def _config(name: str, variables: Mapping[str, Any], default: Any) -> Any:
    """Return a setting of Ansible, or `default` if this ansible-core does not have it."""
    return constants.config.get_config_value(name, variables=variables) if hasattr(constants, name) else default


def _with_discovery(result: dict[str, Any], discovery: Mapping[str, Any]) -> dict[str, Any]:
    """Add the fact and the warnings of interpreter discovery, which Ansible reports with the first module's result."""
    if discovery.get("ansible_facts"):
        result["ansible_facts"] = {**result.get("ansible_facts", {}), **discovery["ansible_facts"]}
    if discovery.get("warnings"):
        result["warnings"] = [*discovery["warnings"], *result.get("warnings", ())]
    return result


def _program_input() -> bytes:
    """Return the program as `run_sent_program` reads it. Workers share it through Ansible's temporary directory."""
    path = Path(constants.DEFAULT_LOCAL_TMP, f"bcd-{DIGEST}.zlib")
    try:
        compressed = path.read_bytes()
    except OSError:
        compressed = zlib.compress(program().data, 1)
        with suppress(OSError):
            draft = path.with_suffix(f".{os.getpid()}")
            draft.write_bytes(compressed)
            draft.replace(path)
    return b"%d\n" % len(compressed) + compressed
