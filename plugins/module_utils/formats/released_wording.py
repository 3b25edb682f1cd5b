# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read what old state files say only by their wording or key order, because they lack a key that was added later.

These patterns match stored text, so they never change. For anything new, add a key instead.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping

HAD_NO_EFFECT = re.compile(r"booted with(out)? the argument|although the kernel booted with |this boot has ")


def is_input_of_0_1_0(keys: Iterable[str]) -> bool:
    """Return whether release 0.1.0 created the asked.json that has these keys.

    Its only trace is their order, which every release keeps: it wrote the options before `units`.
    """
    order = [key for key in keys if key in ("host", "limits", "units")]
    return order not in ([], ["limits"]) and order[0] != "units"


def ineffective_reboots(reasons: Mapping[str, str]) -> list[str]:
    """Return the units whose last reboot had no effect, for a stored record of reboots without `ineffective`."""
    return [unit for unit, reason in reasons.items() if HAD_NO_EFFECT.search(str(reason))]
