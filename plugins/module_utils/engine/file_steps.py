# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the steps for files that bcd manages as a whole."""

from __future__ import annotations

from .observations import File
from .plan import PlanBuilder
from .step import remove, write

REWRITE_REASON = " (content, mode or owner differs)"
HEADER = "# Managed by bettercompute.bcd: local edits are replaced.\n"


def file_matches(observed: File | None, text: str, mode: int = 0o644) -> bool:
    """Return whether the file is a regular file owned by root, with exactly this text and mode."""
    return (
        observed is not None
        and observed.regular
        and observed.uid == 0
        and observed.mode == mode
        and observed.text == text
    )


def ensure_file(
    builder: PlanBuilder,
    path: str,
    text: str,
    observed: File | None,
    *,
    mode: int = 0o644,
    group: str = "",
    schedules: tuple[str, ...] = (),
    why: str = REWRITE_REASON,
) -> bool:
    """Plan a write unless the file matches, and return whether one was planned.

    `why` ends the step's description if the file already exists.
    """
    if file_matches(observed, text, mode):
        return False
    action = f"Write {path}" if observed is None else f"Update {path}{why}"
    builder.add(write(path, text, action, mode=mode, group=group, schedules=schedules))
    return True


def ensure_absent(
    builder: PlanBuilder,
    path: str,
    observed: File | None,
    *,
    group: str = "",
    schedules: tuple[str, ...] = (),
) -> bool:
    """Plan a removal if the file exists, and return whether one was planned."""
    if observed is None:
        return False
    builder.add(remove(path, f"Remove {path}", group=group, schedules=schedules))
    return True
