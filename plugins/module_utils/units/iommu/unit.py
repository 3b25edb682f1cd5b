# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The iommu unit: enables the IOMMU, so that devices can be passed through to guests."""

from __future__ import annotations

from typing import Any

from ...engine.plan import Unit
from ...engine.unit_names import IOMMU
from ...nvidia.next_boot.menu_guard import guard_boot_menu
from .plan import absent, plan, plan_image
from .probe import probe
from .settings import FIELDS, check


def _gather(host: Any, applied: Any) -> Any:
    from .gather import gather

    return gather(host, applied)


UNIT = Unit(IOMMU, FIELDS, check, probe, plan, absent, _gather, menu_guard=guard_boot_menu, image_plan=plan_image)
