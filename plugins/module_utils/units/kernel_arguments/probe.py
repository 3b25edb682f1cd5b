# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the boot loader, and the arguments that were removed in this boot."""

from __future__ import annotations

from ...engine.host import Host
from ...engine.plan import History
from ...engine.unit_names import KERNEL_ARGUMENTS
from ...system.boot.probe import probe_boot
from .plan import REMOVED, State
from .settings import Settings


def probe(host: Host, _settings: Settings | None, _history: History) -> State:
    """Read the same with or without settings."""
    return State(probe_boot(host, KERNEL_ARGUMENTS), host.file(REMOVED))
