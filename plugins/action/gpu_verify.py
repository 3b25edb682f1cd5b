# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The action plugin of the gpu_verify module."""

from __future__ import annotations

from ..module_utils.formats.duration import to_seconds
from ..modules.gpu_verify import OPTIONS
from ..plugin_utils.spellings import Respelling
from ..plugin_utils.transport.action import ProgramAction


class ActionModule(Respelling, ProgramAction):
    """Run the gpu_verify module, through the bcd program where possible."""

    MODULE = "gpu_verify"
    OPTIONS = OPTIONS
    SPELLINGS = (
        ("timeout", to_seconds),
        ("dcgm_timeout", to_seconds),
    )
    VARIABLES = (
        *("expected_gpus", "timeout", "dcgm_level", "dcgm_timeout", "skip", "fail_on"),
        *("expected_rdma_ports", "expected_rdma_rate", "require"),
    )
