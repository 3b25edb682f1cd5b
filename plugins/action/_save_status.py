# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private action that saves a status as facts or statistics."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ansible.plugins.action import ActionBase

from ..plugin_utils.node_spec.artifacts import final_status, first_statuses
from ..plugin_utils.roles.failure import FOLDED, unfold_failure
from ..plugin_utils.roles.passes import STATUS, UNSAVED_FACTS, status_of
from ..plugin_utils.variables import Variables


class ActionModule(ActionBase):
    """Save the status `of` the failed role bcd_converge, of each host of a launch, or of this node."""

    _requires_connection = False

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        super().run(tmp, task_vars)
        host = Variables(task_vars or {}, self._templar)
        if self._task.args["of"] == "launch":
            return {"changed": False, **first_statuses(host, self._task.check_mode)}
        if self._task.args["of"] == "node":
            return {"changed": False, **final_status(host)}
        return _failed_role_status(host.values["ansible_failed_result"])


def _failed_role_status(printed: Mapping[str, Any]) -> dict[str, Any]:
    """Return the facts and statistics that Ansible drops from a failed task."""
    result = unfold_failure(printed)
    facts = dict(result.get(UNSAVED_FACTS, {}))
    saved = {"changed": False, "ansible_facts": facts}
    if printed.get("msg") == FOLDED:
        saved["unfolded"] = result
    if "section" in result:
        facts[STATUS] = {**status_of(result), "failed": True}
        saved["ansible_stats"] = dict(result["ansible_stats"])
    return saved
