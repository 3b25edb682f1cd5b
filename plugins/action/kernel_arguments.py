# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action plugin of the kernel_arguments module."""

from __future__ import annotations

from ..modules.kernel_arguments import OPTIONS
from ..plugin_utils.transport.action import ProgramAction


class ActionModule(ProgramAction):
    """Run the kernel_arguments module, through the bcd program where possible."""

    MODULE = "kernel_arguments"
    OPTIONS = OPTIONS
