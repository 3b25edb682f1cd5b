# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action plugin of the host_section module."""

from __future__ import annotations

from ..modules.host_section import OPTIONS, RULES
from ..plugin_utils.transport.section_action import SectionAction


class ActionModule(SectionAction):
    """Run the host_section module, through the bcd program where possible."""

    MODULE = "host_section"
    OPTIONS = OPTIONS
    RULES = RULES
