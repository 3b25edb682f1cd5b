# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private action of the playbook uninstall."""

from __future__ import annotations

import shlex
from typing import Any

from ..plugin_utils.next_command import PREFIX, complete_commands
from ..plugin_utils.templates import as_data
from ..plugin_utils.transport.module_action import ModuleAction


class ActionModule(ModuleAction):
    """Run the ordinary module, because the bcd program would cache itself again."""

    MODULE = "_uninstall"

    def _with_notices(self, result: dict[str, Any], task_vars: Any) -> dict[str, Any]:
        if "msg" not in result:
            return result
        host = task_vars["inventory_hostname"]
        message = complete_commands(result["msg"], host, bool(self._task.become))
        for playbook in ("converge", "health"):  # or the advice would release other hosts' holds
            message = message.replace(PREFIX + playbook, shlex.join((PREFIX + playbook, "--limit", host)))
        return {**result, "msg": as_data(message)}
