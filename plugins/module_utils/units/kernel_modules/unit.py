# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The kernel-modules unit: loads modules now and at boot, sets their options, and blacklists others."""

from __future__ import annotations

from typing import Any

from ...engine.plan import Unit
from ...engine.unit_names import KERNEL_MODULES
from ...tenants.services import guard_services
from .plan import RECORD_FILES, absent, plan
from .probe import probe
from .settings import FIELDS, check
from .sharing import SHARING


def _gather(host: Any, applied: Any) -> Any:
    from .gather import gather

    return gather(host, applied)


UNIT = Unit(
    KERNEL_MODULES,
    FIELDS,
    check,
    probe,
    plan,
    absent,
    _gather,
    guard=guard_services,
    sharing=SHARING,
    state_files=(RECORD_FILES,),
    image_plan=plan,
)
