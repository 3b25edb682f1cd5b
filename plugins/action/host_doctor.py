# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action of the host_doctor module."""

from __future__ import annotations

from typing import Any

from ..module_utils.operations.diagnostics.text import format_doctor
from ..modules.host_doctor import OPTIONS
from ..plugin_utils.next_command import complete_commands
from ..plugin_utils.templates import as_data
from ..plugin_utils.transport.action import ProgramAction


class ActionModule(ProgramAction):
    """Run the host_doctor module, through the bcd program where possible, and complete the commands in its findings."""

    MODULE = "host_doctor"
    OPTIONS = OPTIONS

    def _with_notices(self, result: dict[str, Any], task_vars: Any) -> dict[str, Any]:
        if "findings" not in result:
            return result
        host = self._task.delegate_to or task_vars["inventory_hostname"]

        def complete(message: str) -> Any:
            return as_data(complete_commands(message, host, bool(self._task.become)))

        result["findings"] = [{**finding, "message": complete(finding["message"])} for finding in result["findings"]]
        result["report"] = as_data(format_doctor(result))
        if "msg" in result:
            result["msg"] = complete(result["msg"])
        return result
