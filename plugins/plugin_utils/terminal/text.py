# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Sanitize, measure and fit text for a terminal.

Host names and messages are untrusted. An escape sequence in them could clear the screen or rename the window, and a
direction mark could reverse the rest of the line.
"""

from __future__ import annotations

import re
import unicodedata

from ...module_utils.formats.text import printable

MAX_CHARACTERS_PER_COLUMN = 4  # bounds stacked combining marks, which take bytes but no columns


def sanitize(text: str) -> str:
    """Replace line breaks and tabs with spaces, and escape other control characters."""
    return printable(re.sub(r"\s", " ", text))


def display_width(text: str) -> int:
    """Return the width of sanitized text: wide characters take two columns, and combining marks none (UAX #11)."""
    return len(text) if text.isascii() else sum(map(_character_width, text))


def truncate(text: str, width: int) -> str:
    """Shorten sanitized text to `width` columns, ending with dots if it was cut."""
    if display_width(text) <= width and len(text) <= width * MAX_CHARACTERS_PER_COLUMN:
        return text
    dots = "..." if width > 6 else ""
    kept = []
    taken = 0
    for character in text[: width * MAX_CHARACTERS_PER_COLUMN - len(dots)]:
        taken += _character_width(character)
        if taken > width - len(dots):
            break
        kept.append(character)
    return "".join(kept).rstrip() + dots if width > 0 else ""


def pad(text: str, width: int) -> str:
    """Pad sanitized text with spaces to `width` columns."""
    return text + " " * (width - display_width(text))


def _character_width(character: str) -> int:
    if unicodedata.category(character) in ("Mn", "Me"):
        return 0
    return 2 if unicodedata.east_asian_width(character) in "WF" else 1
