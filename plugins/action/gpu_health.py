# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action plugin of the gpu_health module."""

from __future__ import annotations

from typing import Any

from ..plugin_utils.spellings import Respelling, to_selector_texts
from ..plugin_utils.transport.module_action import ModuleAction
from ..plugin_utils.transport.request import Call


class ActionModule(Respelling, ModuleAction):
    """Run the gpu_health module."""

    MODULE = "gpu_health"
    SPELLINGS = (("clear", to_selector_texts),)
    VARIABLES = ("clear", "expected_gpus", "fail_on")

    def _run_task(self, call: Call, task_vars: dict[str, Any]) -> Any:
        return super()._run_task(call._replace(is_private=self._is_shipped_task()), task_vars)
