# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Name the pools of a fleet document whose hosts run different driver branches."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ...module_utils.operations.diagnostics.text import abbreviate, wrapped

ADVICE = "To keep a pool alike, set branch to a number on nvidia-driver, and run rollout."


def mixed_branch_lines(hosts: Mapping[str, Mapping[str, Any]]) -> list[str]:
    """Return the terminal's lines on each such pool, with the hosts of each branch."""
    pools: dict[str, dict[str, list[str]]] = {}
    for name, host in hosts.items():
        if host["driver"]:
            branch = host["driver"].partition(".")[0]
            pools.setdefault(host["pool"] or "", {}).setdefault(branch, []).append(name)
    lines = []
    for pool, branches in sorted(pools.items()):
        if len(branches) > 1:
            lines.append(f"Driver branches differ in {f'pool {pool}' if pool else 'the default pool'}:")
            for branch, names in sorted(branches.items()):
                lines += wrapped("  ", f"{branch} ({len(names)}): {abbreviate(names)}")
    return [*lines, ADVICE] if lines else []
