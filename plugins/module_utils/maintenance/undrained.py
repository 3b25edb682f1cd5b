# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Fail a task with `state: drained` that leaves work on the node, because the next task may reboot it."""

from __future__ import annotations

from typing import Any


def fail_undrained(result: dict[str, Any], detail: str = "") -> dict[str, Any]:
    """Return the result with its waits as `msg`. It gets no `reason`, by which maintenance tells it from an error."""
    if "msg" in result or not result["pending"]:
        return result
    waits = [wait["message"] for wait in result["pending"]]
    return {**result, "msg": " ".join((*waits, detail)).strip()}
