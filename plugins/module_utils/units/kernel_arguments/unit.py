# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The kernel-arguments unit: the kernel's command line, beside the arguments of other units."""

from __future__ import annotations

from typing import Any

from ...engine.plan import Unit
from ...engine.unit_names import KERNEL_ARGUMENTS
from ...nvidia.next_boot.menu_guard import guard_boot_menu
from .allowed import root_list
from .plan import absent, plan
from .probe import probe
from .settings import FIELDS, check
from .sharing import SHARING


def _gather(host: Any, applied: Any) -> Any:
    from .gather import gather

    return gather(host, applied)


UNIT = Unit(
    KERNEL_ARGUMENTS,
    FIELDS,
    check,
    probe,
    plan,
    absent,
    _gather,
    sharing=SHARING,
    root_list=root_list,
    menu_guard=guard_boot_menu,
    image_plan=plan,
)
