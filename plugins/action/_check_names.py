# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private action that checks the names of variables for a role or playbook that begins with other modules."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from ansible.plugins.action import ActionBase

from ..plugin_utils.roles.cut_values import check_task_values
from ..plugin_utils.roles.names import COLLECTION, check_names, refuse_maintenance_dry_run
from ..plugin_utils.variables import Variables


class ActionModule(ActionBase):
    """Warn of misspelt variables, and fail if one asks for a dry run that would not be made, or if a value is cut."""

    _requires_connection = False

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        super().run(tmp, task_vars)
        variables = Variables(task_vars or {}, self._templar)
        is_in_role = Path(self._task.get_path()).resolve().is_relative_to((COLLECTION / "roles").resolve())
        if is_in_role and not self._task.check_mode:
            refuse_maintenance_dry_run(variables)
        warnings = check_names(variables, self._task.check_mode)
        warnings += check_task_values(self._task.get_path(), task_vars or {}, self._task.check_mode)
        return {"changed": False, "warnings": warnings}
