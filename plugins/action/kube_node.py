# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action plugin of the kube_node module."""

from __future__ import annotations

from ..module_utils.formats.duration import to_seconds
from ..plugin_utils.spellings import Respelling
from ..plugin_utils.transport.module_action import ModuleAction


class ActionModule(Respelling, ModuleAction):
    """Run the kube_node module."""

    MODULE = "kube_node"
    SPELLINGS = (("timeout", to_seconds),)
