# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Recognize earlier releases by their text: the only place in which a decision depends on wording or key order.

Their state files lack keys that were added later. These patterns match text that has been released, so they never
change. For anything new, add a key instead.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

HAD_NO_EFFECT = re.compile(r"booted with(out)? the argument|although the kernel booted with |this boot has ")
FOLDER_OF_1_0_0 = '"/usr/lib/bcd/1.0.0'  # in the launcher; a digest may follow


def is_input_of_0_1_0(keys: Iterable[str]) -> bool:
    """Return whether release 0.1.0 created the asked.json that has these keys.

    Its only trace is their order, which every release keeps: it wrote the options before `units`.
    """
    order = [key for key in keys if key in ("host", "limits", "units")]
    return order not in ([], ["limits"]) and order[0] != "units"


def is_launcher_of_1_0_0(script: str) -> bool:
    """Return whether the launcher of the bcd program runs release 1.0.0."""
    return FOLDER_OF_1_0_0 in script


def ineffective_reboots(reasons: Mapping[str, str]) -> list[str]:
    """Return the units whose reason for a reboot says that the last one had no effect."""
    return [unit for unit, reason in reasons.items() if HAD_NO_EFFECT.search(str(reason))]
