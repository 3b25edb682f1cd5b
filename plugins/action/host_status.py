# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action plugin of the host_status module."""

from __future__ import annotations

from typing import Any

from ..module_utils.operations.diagnostics.text import format_status
from ..modules.host_status import OPTIONS
from ..plugin_utils.templates import as_data
from ..plugin_utils.transport.action import ProgramAction


class ActionModule(ProgramAction):
    """Run the host_status module, through the bcd program where possible."""

    MODULE = "host_status"
    OPTIONS = OPTIONS

    def _complete_commands(self, result: dict[str, Any], host: str) -> None:
        super()._complete_commands(result, host)
        result["report"] = as_data(format_status(result))
