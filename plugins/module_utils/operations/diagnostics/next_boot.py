# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The facts about the next boot."""

from __future__ import annotations

from typing import Any

from ...engine.host import Host
from ...nvidia.next_boot.check import check_next_boot, needs_module
from ...nvidia.next_boot.menu_guard import check_new_menu
from ...units.fabric_manager.mismatch import mismatch_warnings


def next_boot_facts(host: Host) -> dict[str, Any]:
    """Return the next kernel's `release`, its `problems`, and the `menu_problems` that a new menu would bring."""
    boot = check_next_boot(host)
    menu = check_new_menu(host)
    facts: dict[str, Any] = {"release": boot.release, "problems": boot.problems, "menu_problems": menu.problems}
    if found := menu.found or boot.found:
        facts["without_kernel"] = " ".join(problem.without_kernel for problem in found.values())
    if warnings := mismatch_warnings(host):
        facts["warnings"] = list(warnings)
    return facts


def next_kernel_facts(host: Host) -> dict[str, Any]:
    """Return the next kernel's `release` and whether it has the `nvidia_module`, or {} if the host needs none."""
    if not needs_module(host):
        return {}
    boot = check_next_boot(host)
    return {"release": boot.release, "nvidia_module": boot.has_module}
