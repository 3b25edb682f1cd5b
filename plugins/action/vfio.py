# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action plugin of the vfio module."""

from __future__ import annotations

from ..module_utils.formats.gpu_selector import to_entries
from ..modules.vfio import OPTIONS
from ..plugin_utils.spellings import Respelling
from ..plugin_utils.transport.action import ProgramAction


class ActionModule(Respelling, ProgramAction):
    """Run the vfio module, through the bcd program where possible."""

    MODULE = "vfio"
    OPTIONS = OPTIONS
    SPELLINGS = (("gpus", to_entries),)
