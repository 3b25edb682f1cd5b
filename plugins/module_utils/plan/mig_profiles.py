# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The MIG profiles of known products, for drivers before 550, which list none while MIG mode is off.

They let a layout be checked before the mode is enabled. The driver's own list decides afterwards. Blackwell is not
here because it needs a newer driver.
"""

from __future__ import annotations

import re

from .mig import known
from .mig_placement import Kind

# Each profile's name, starts, size and maximum count. {0} to {3} are the sizes in GB that PRODUCTS gives.
FOUR_SLICES = (
    ("1g.{0}gb", (0, 1, 2, 3), 1, 4),
    ("1g.{0}gb+me", (0, 1, 2, 3), 1, 1),
    ("2g.{1}gb", (0, 2), 2, 2),
    ("2g.{1}gb+me", (0, 2), 2, 1),
    ("4g.{2}gb", (0,), 4, 1),
)
SEVEN_SLICES = (
    ("1g.{0}gb", (0, 1, 2, 3, 4, 5, 6), 1, 7),
    ("1g.{0}gb+me", (0, 1, 2, 3, 4, 5, 6), 1, 1),
    ("1g.{1}gb", (0, 2, 4, 6), 2, 4),
    ("2g.{1}gb", (0, 2, 4), 2, 3),
    ("3g.{2}gb", (0, 4), 4, 2),
    ("4g.{2}gb", (0,), 4, 1),
    ("7g.{3}gb", (0,), 8, 1),
)
# A name that covers several memory sizes, such as "H20", is left out: a wrong entry would refuse a valid layout.
PRODUCTS = (
    (r"A30", FOUR_SLICES, (6, 12, 24)),
    (r"A[18]00\b.*\b40GB", SEVEN_SLICES, (5, 10, 20, 40)),
    (r"[AH][18]00\b.*\b80GB|H[18]00 PCIe", SEVEN_SLICES, (10, 20, 40, 80)),
    (r"H[18]00 NVL", SEVEN_SLICES, (12, 24, 47, 94)),
    (r"H200", SEVEN_SLICES, (18, 35, 71, 141)),
    (r"GH200 144G", SEVEN_SLICES, (18, 36, 72, 144)),
)


def known_profiles(product: str) -> tuple[Kind, ...]:
    """Return the profiles of a product, named as by nvidia-smi, or () if it is unknown."""
    for pattern, profiles, sizes in PRODUCTS:
        if re.search(rf"\b(?:{pattern})\b", product):
            return tuple(
                Kind(name.format(*sizes), known(name.format(*sizes)), starts, size, count)
                for name, starts, size, count in profiles
            )
    return ()
