# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The codes of a patch state's `wait`. The controller imports them without the code that reads a host."""

from __future__ import annotations

IN_PROGRESS = "InProgress"
UNFINISHED = "PatchUnfinished"
KEPT_DRAIN = "KeptDrain"
CANARY_FAILED = "CanaryFailed"
TAKEN_OUT = "TakenOutByOthers"
