# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probe results for the tests of single decisions."""

from __future__ import annotations

from typing import Any

WAITS = "cpu: CPUs 2-3 are isolated from the next boot: reboot the node"
NO_EFFECT = (
    "cpu: CPUs 2-3 are isolated from the next boot (booted without the argument: it was in place): reboot the node"
)


def probe_result(**more: Any) -> dict[str, Any]:
    """A registered result of host_info, of a host that waits for nothing."""
    facts = {
        "reboot_required": bool(more.get("reboot_reasons")),
        "reboot_reasons": {},
        "rebooted_for": {},
        "holds": [],
        "going_down": "",
        "node": {},
        "unreadable": [],
    }
    return {"changed": False, "ansible_facts": {"bcd": {**facts, **more}}}


def node(cordoned_by: str | None = None, ready: bool = True) -> dict[str, Any]:
    return {"name": "n", "ready": ready, "cordoned_by": cordoned_by}
