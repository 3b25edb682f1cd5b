# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action plugin of the host_config module."""

from __future__ import annotations

from ..module_utils.converge.module_options import GROUP_OPTIONS
from ..modules.host_config import OPTIONS
from ..plugin_utils.spellings import Respelling
from ..plugin_utils.transport.module_action import ModuleAction


class ActionModule(Respelling, ModuleAction):
    """Run the host_config module."""

    MODULE = "host_config"
    VARIABLES = tuple(OPTIONS.keys() - {*GROUP_OPTIONS, "group", "kubelet"})
