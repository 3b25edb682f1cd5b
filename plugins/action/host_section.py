# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action plugin of the host_section module."""

from __future__ import annotations

from typing import Any

from ..modules.host_section import OPTIONS, RULES
from ..plugin_utils.terminal.waits import describe_unlisted
from ..plugin_utils.transport.action import add_warnings
from ..plugin_utils.transport.request import Call
from ..plugin_utils.transport.section_action import SectionAction


class ActionModule(SectionAction):
    """Run the host_section module, through the bcd program where possible."""

    MODULE = "host_section"
    OPTIONS = OPTIONS
    RULES = RULES

    def _run_task(self, call: Call, task_vars: dict[str, Any]) -> Any:
        result = super()._run_task(call, task_vars)
        name = self._task.delegate_to or task_vars["inventory_hostname"]
        return add_warnings(result, describe_unlisted(result, name))
