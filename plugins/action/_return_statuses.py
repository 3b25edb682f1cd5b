# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private action that turns a launch's NodeStatuses into statistics."""

from __future__ import annotations

from typing import Any

from ansible.plugins.action import ActionBase

from ..plugin_utils.node_spec.artifacts import final_status, first_statuses
from ..plugin_utils.variables import Variables


class ActionModule(ActionBase):
    """With `first`, check the launch and return a status for each of its hosts. Otherwise return this host's."""

    _requires_connection = False

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        super().run(tmp, task_vars)
        variables = Variables(task_vars or {}, self._templar)
        if self._task.args.get("first"):
            return {"changed": False, **first_statuses(variables, self._task.check_mode)}
        return {"changed": False, **final_status(variables)}
