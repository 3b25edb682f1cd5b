# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The k8s-join unit."""

from __future__ import annotations

from typing import Any

from ...engine.plan import Unit
from ...engine.unit_names import K8S_JOIN as NAME
from ...system.kubernetes.probe import FORMER_NODE_FILE, MEMBERSHIP_FILE
from ...tenants.services import guard_services
from . import plan, settings
from .packages.state import HELD_FILE
from .probe import probe
from .swap.sources import SWAP_FILE


def _gather(host: Any, applied: Any) -> Any:
    from .gather import gather

    return gather(host, applied)


UNIT = Unit(
    NAME,
    settings.FIELDS,
    settings.check,
    probe,
    plan.plan,
    plan.absent,
    _gather,
    guard=guard_services,
    state_files=(MEMBERSHIP_FILE, FORMER_NODE_FILE, HELD_FILE, SWAP_FILE),
)
