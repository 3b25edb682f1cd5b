# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The words for a problem of a boot entry, with and without the fixes that need its kernel."""

from __future__ import annotations

from typing import NamedTuple


class Problem(NamedTuple):
    """A cause with its fixes. `without_kernel` has what still holds once a patch has given that kernel up."""

    message: str
    without_kernel: str


def needs_kernel(fix: str) -> Problem:
    """Mark a fix that fails, or does nothing, once its kernel is removed or set aside."""
    return Problem(fix, "")


def problem(*parts: str | Problem) -> Problem:
    """Join sentences. A plain one holds with or without the kernel."""
    pairs = [Problem(part, part) if isinstance(part, str) else part for part in parts]
    return Problem(
        " ".join(pair.message for pair in pairs),
        " ".join(pair.without_kernel for pair in pairs if pair.without_kernel),
    )
