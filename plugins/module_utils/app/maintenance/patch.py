# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The update of the playbook patch: the driver within its branch, and then the system."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.state_files import StateFiles
from ...engine.unit_names import NVIDIA_DRIVER
from ...system.updates import Updates
from .driver_update import update_driver
from .system_update import update_system


class Scope(NamedTuple):
    """What a patch may change."""

    exclude: Sequence[str] = ()  # shell patterns of packages
    follows_driver: bool = True


def read_patch(host: Host, records: StateFiles, scope: Scope, *, refreshes: bool, is_preview: bool) -> Updates:
    """Return what `install_patch` would do. Raises StepFailed."""
    updates: Updates = update_system(host, only_checks=True, refreshes=refreshes)["updates"]
    return updates


def install_patch(host: Host, records: StateFiles, scope: Scope) -> dict[str, Any]:
    """Return `changed`, a sentence on the `update`, and the `updates`. Raises StepFailed."""
    if scope.follows_driver and NVIDIA_DRIVER in records.applied():
        update_driver(host, records, only_checks=False)
    return update_system(host, only_checks=False, refreshes=False)
