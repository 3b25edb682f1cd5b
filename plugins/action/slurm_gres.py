# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action plugin of the slurm_gres module."""

from __future__ import annotations

from ..module_utils.formats.gpu_selector import to_selectors
from ..plugin_utils.spellings import Respelling
from ..plugin_utils.transport.module_action import ModuleAction


class ActionModule(Respelling, ModuleAction):
    """Run the slurm_gres module."""

    MODULE = "slurm_gres"
    SPELLINGS = (("exclude", to_selectors),)
