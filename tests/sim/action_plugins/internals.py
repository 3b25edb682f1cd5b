# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Call the adapter for Ansible's internals within a real task, and return what test_ansible_internals.py checks."""

from __future__ import annotations

import json
import os

from ansible.plugins.action import ActionBase

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.ansible_internals import actions, delegation, values
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.roles.writers import Origins
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import Variables


class ActionModule(ActionBase):
    """Run the method that the argument `case` names."""

    def run(self, tmp=None, task_vars=None):
        super().run(tmp, task_vars)
        return {"observed": getattr(self, self._task.args["case"])(task_vars)}

    def other_action(self, task_vars):
        raw = actions.load_action(self, "ansible.builtin.raw", {"_raw_params": "uptime"})
        return {"ssh": raw.run(task_vars=task_vars)["stderr"], "own_arguments": self._task.args}

    def temporary_directory(self, _task_vars):
        path = self._make_tmp_path()
        existed = os.path.isdir(path)
        actions.remove_temporary_directory(self)
        return {"existed": existed, "exists": os.path.isdir(path)}

    def lost_directory(self, _task_vars):
        self._make_tmp_path()
        self._connection.exec_command = _fail
        actions.remove_temporary_directory(self)
        self.cleanup()  # as Ansible does after the task, which would fail on a directory that it still knows
        return "forgotten"

    def traces(self, _task_vars):
        with actions.without_traces(self):
            hidden = self._low_level_execute_command("hidden")["stderr"]
            pipelines = self._is_pipelining_enabled("new")
        self._low_level_execute_command("shown")
        return {"answered": "HIDDEN" in hidden, "pipelines": pipelines}

    def route(self, _task_vars):
        mixed = object.__new__(type("Mixed", (ActionModule,), {"_execute_module": _fail}))
        return {
            "posix": actions.has_posix_shell(self._connection),
            "own_runner": [actions.has_own_module_runner(action) for action in (self, mixed)],
        }

    def delegate(self, task_vars):
        delegation.connect_to_delegate(self, task_vars)
        return self._low_level_execute_command("uptime")["stderr"]

    def vault(self, task_vars):
        content, is_plaintext = values.read_decrypted(self._loader, task_vars["vault_file"])
        arguments = values.to_json_types({"token": task_vars["token"]})
        expected = task_vars["plaintext"]  # compared here, because a newer Ansible masks a secret in a result
        return {
            "file": content == expected.encode(),
            "is_plaintext": is_plaintext,
            "value": json.dumps(arguments) == json.dumps({"token": expected}),
        }

    def writer(self, task_vars):
        origins = Origins(Variables(task_vars, self._templar, self._task), self._task.args.get("is_shipped", False))
        writer = origins.writer_of(self._task.args.get("input", "units"))
        origins.warn_of_ignored_name([writer], self._task.name)
        return f"{'inventory' if writer.is_inventory else 'play'} {writer.name}".strip()

    def warning(self, task_vars):
        result = self._execute_module("ansible.legacy.stat", {"path": "/", "name": "/"}, task_vars=task_vars)
        return [values.warning_text(warning) for warning in result["warnings"]]


def _fail(*_arguments, **_options):
    raise EOFError("the host is down")
