# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The hugepages unit: keeps pools of huge pages, per host or NUMA node, and the transparent policy."""

from __future__ import annotations

from typing import Any

from ...engine.plan import Unit
from ...engine.unit_names import HUGEPAGES
from ...nvidia.next_boot.menu_guard import guard_boot_menu
from ...tenants.services import guard_services
from .boot_arguments import RECORD_FILES
from .plan import absent, plan, plan_image
from .probe import probe
from .settings import FIELDS, check


def _gather(host: Any, applied: Any) -> Any:
    from .gather import gather

    return gather(host, applied)


UNIT = Unit(
    HUGEPAGES,
    FIELDS,
    check,
    probe,
    plan,
    absent,
    _gather,
    guard=guard_services,
    state_files=tuple(RECORD_FILES.values()),
    menu_guard=guard_boot_menu,
    image_plan=plan_image,
)
