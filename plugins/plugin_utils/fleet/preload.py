# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Import, before Ansible forks its workers, the code that the task of a fleet's host imports late."""

from __future__ import annotations

from importlib import import_module

from ...module_utils.engine.unit_names import ORDER
from ...module_utils.units.settings import settings_module


def preload_fleet_code() -> None:
    """Import the code that renders, checks and gates a pool's units."""
    import_module(".host_variables", __package__)
    import_module(".layout_waits", __package__)
    for unit in ORDER:
        settings_module(unit)
