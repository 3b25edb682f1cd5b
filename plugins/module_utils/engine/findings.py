# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The contract of a unit's gather.py, which proposes settings that describe the host.

`gather(host, applied)` only reads. `applied` is the unit's last applied wire settings, or None. The proposals are
planned afterwards, and those that would disturb the host are left out (see converge/gather.py).
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, NamedTuple, Optional

from .outcome import Pending

Applied = Optional[Mapping[str, Any]]
TEMPLATE = re.compile(r"\{[{%#]|#jinja2:")  # Ansible would render a variable that has one of these


class Part(NamedTuple):
    """Wire settings that are taken or left out together.

    With `adds_to_applied`, they are also merged into last applied settings that still describe the host.
    """

    name: str
    settings: Mapping[str, Any]
    adds_to_applied: bool = False


class Findings(NamedTuple):
    """The proposed settings of one unit."""

    parts: tuple[Part, ...] = ()
    notes: tuple[str, ...] = ()
    # The step groups, paths and commands of the steps that change no live value, such as writing a file for the boot.
    harmless: tuple[str, ...] = ()
    base: Mapping[str, Any] | None = None  # settings that the parts depend on
    # The last applied settings are preferred while the host matches them. These three flags adjust that.
    ignores_applied: bool = False  # the parts come from files, which include bcd's
    extends_applied: bool = False  # parts for other keys are added to them
    keeps_applied: bool = False  # they are returned in any case
    pending: tuple[Pending, ...] = ()
    extra_results: Mapping[str, Any] = {}  # further result keys

    def plus(self, *others: Findings) -> Findings:
        """Return these findings with the parts and notes of the others."""
        return self._replace(
            parts=(*self.parts, *(part for other in others for part in other.parts)),
            notes=(*self.notes, *(note for other in others for note in other.notes)),
        )


def left_out(name: str, reason: str) -> str:
    """Return the note for something that is not gathered. `reason` is a whole sentence."""
    return f"Left out {name}. {reason}"
