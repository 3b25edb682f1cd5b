# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The container-toolkit unit: installs the NVIDIA Container Toolkit, configures runtimes and keeps the CDI spec."""

from __future__ import annotations

from typing import Any

from ...engine.plan import Unit
from ...engine.unit_names import CONTAINER_TOOLKIT
from ...tenants.services import guard_services
from .cdi_only import root_list
from .cdi_spec import STAMP_FILE
from .docker import EARLIER_DEFAULT
from .plan import absent, plan
from .probe import probe
from .settings import FIELDS, check


def _gather(host: Any, applied: Any) -> Any:
    from .gather import gather

    return gather(host, applied)


UNIT = Unit(
    CONTAINER_TOOLKIT,
    FIELDS,
    check,
    probe,
    plan,
    absent,
    _gather,
    guard=guard_services,
    root_list=root_list,
    state_files=(STAMP_FILE, EARLIER_DEFAULT),
    image_plan=plan,
)
