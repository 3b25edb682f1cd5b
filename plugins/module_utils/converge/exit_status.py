# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The exit statuses of `bcd`. Scripts and systemd units depend on them."""

from __future__ import annotations

from typing import Any

CONVERGED = 0
FAILED = 1
PROGRESSING = 2
USAGE = 64
INTERRUPTED = 130


class UsageError(Exception):
    """The command line or the spec that it names is invalid."""


def status_of(result: dict[str, Any]) -> int:
    """Return the exit status for a result's `state`. A result with `msg` has failed."""
    state = str(result.get("state", "")).lower()
    if "msg" in result or state in ("failed", "failure"):
        return FAILED
    return PROGRESSING if state in ("progressing", "warning", "unknown") else CONVERGED
