# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The placeholders that stand in a capture for values that bcd only compares or copies."""

from __future__ import annotations

import re
from typing import Any

MASK = "REDACTED"  # a plain word in every format
WORD = re.compile(r"[\w.-]+")


class Placeholders:
    """Numbers the hidden values, so that two which are equal on the host are equal in a replay.

    `settings` has the words of bcd's own settings, which the capture has anyway. `releases` are the installed kernels.
    """

    def __init__(self) -> None:
        self.settings: set[str] = set()
        self.releases: tuple[str, ...] = ()
        self._numbers: dict[str, int] = {}

    def hide(self, value: Any) -> str:
        """Return the value's placeholder."""
        return f"{MASK}_{self._numbers.setdefault(repr(value), len(self._numbers))}"

    def is_setting(self, text: str) -> bool:
        """Return whether the text has words, and the settings have them all."""
        words = WORD.findall(text)
        return bool(words) and self.settings.issuperset(words)
