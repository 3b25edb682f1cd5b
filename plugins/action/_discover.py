# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private action that gathers a host's facts for the playbook plan."""

from __future__ import annotations

from functools import partial
from typing import Any

from ..plugin_utils.fleet.discovery import needs_discovery
from ..plugin_utils.node_spec.reply import with_reply
from ..plugin_utils.transport.request import Call
from ..plugin_utils.variables import Variables
from . import host_info


class ActionModule(host_info.ActionModule):
    """Run host_info with the GPUs' owners for the report, and with labels if the host's units depend on them."""

    def _run_task(self, call: Call, task_vars: dict[str, Any]) -> Any:
        host = Variables(task_vars, self._templar)
        labels = "bcd_pool" in task_vars and needs_discovery(host)
        run = partial(super()._run_task, call._replace(args={"availability": True, "labels": labels}), task_vars)
        return with_reply(host, "inventory", run, is_plan=True, is_first=True)
