# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The mig-layout unit: partitions each MIG-capable GPU as its layout says, with as few changes as possible."""

from __future__ import annotations

from typing import Any

from ...engine.plan import Unit
from ...engine.unit_names import MIG_LAYOUT
from ...nvidia.gpu_index import numbering
from ...tenants.services import guard_services
from .plan import absent, plan
from .probe import probe
from .settings import FIELDS, check


def _gather(host: Any, applied: Any) -> Any:
    from .gather import gather

    return gather(host, applied)


UNIT = Unit(
    MIG_LAYOUT,
    FIELDS,
    check,
    probe,
    plan,
    absent,
    _gather,
    guard=guard_services,
    takes_gpus=True,
    numbering=numbering,
)
