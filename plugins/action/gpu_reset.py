# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action plugin of the gpu_reset module."""

from __future__ import annotations

from ..plugin_utils.spellings import Respelling, to_selector_texts
from ..plugin_utils.transport.module_action import ModuleAction


class ActionModule(Respelling, ModuleAction):
    """Run the gpu_reset module."""

    MODULE = "gpu_reset"
    SPELLINGS = (("gpus", to_selector_texts),)
