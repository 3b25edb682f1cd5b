# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The nvidia-driver unit: installs and loads one version of the NVIDIA driver."""

from __future__ import annotations

from typing import Any

from ...engine.plan import Unit
from ...engine.unit_names import NVIDIA_DRIVER
from ...tenants.services import guard_services
from .plan import absent, plan
from .probe import probe
from .settings import FIELDS, check


def _gather(host: Any, applied: Any) -> Any:
    from .gather import gather

    return gather(host, applied)


UNIT = Unit(
    NVIDIA_DRIVER,
    FIELDS,
    check,
    probe,
    plan,
    absent,
    _gather,
    guard=guard_services,
    takes_gpus=True,
    image_plan=plan,
)
