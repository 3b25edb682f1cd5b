# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private action of the playbook uninstall."""

from __future__ import annotations

from typing import Any

from ..plugin_utils.next_command import complete_commands
from ..plugin_utils.roles.names import refuse_maintenance_dry_run
from ..plugin_utils.templates import as_data
from ..plugin_utils.transport.module_action import ModuleAction
from ..plugin_utils.transport.request import Call
from ..plugin_utils.variables import Variables


class ActionModule(ModuleAction):
    """Run the ordinary module, because the bcd program would cache itself again."""

    MODULE = "_uninstall"

    def _run_task(self, call: Call, task_vars: dict[str, Any]) -> Any:
        if not self._task.check_mode:
            refuse_maintenance_dry_run(Variables(task_vars, self._templar))
        return super()._run_task(call, task_vars)

    def _with_notices(self, result: dict[str, Any], task_vars: Any) -> dict[str, Any]:
        if "msg" not in result:
            return result
        host = task_vars["inventory_hostname"]
        message = complete_commands(result["msg"], host, bool(self._task.become))
        return {**result, "msg": as_data(message)}
