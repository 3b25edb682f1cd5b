# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The private action that saves the facts and statistics of a failed role, which Ansible drops from a failed task."""

from __future__ import annotations

from typing import Any

from ansible.plugins.action import ActionBase

from ..plugin_utils.roles.failure import FOLDED, unfold_failure
from ..plugin_utils.roles.passes import STATUS, UNSAVED_FACTS, status_of


class ActionModule(ActionBase):
    """Return the registered result of the role bcd_converge as a fact, with its statistics."""

    _requires_connection = False

    def run(self, tmp: str | None = None, task_vars: dict[str, Any] | None = None) -> dict[str, Any]:
        super().run(tmp, task_vars)
        printed = (task_vars or {})["ansible_failed_result"]
        result = unfold_failure(printed)
        facts = dict(result.get(UNSAVED_FACTS, {}))
        saved = {"changed": False, "ansible_facts": facts}
        if printed.get("msg") == FOLDED:
            saved["unfolded"] = result
        if "section" in result:
            facts[STATUS] = {**status_of(result), "failed": True}
            saved["ansible_stats"] = dict(result["ansible_stats"])
        return saved
