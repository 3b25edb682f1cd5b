# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A seeded walk on each kind of host. `make walks` runs hundreds from new seeds."""

from __future__ import annotations

import pytest

from tests.unit.life.hosts import KINDS
from tests.unit.life.machine import draw
from tests.unit.life.walk import run


@pytest.mark.sampled
@pytest.mark.slow
@pytest.mark.parametrize("seed", [42, 1, 2, 21, 4, 35])
def test_the_properties_hold(seed):
    walk = draw(seed, list(KINDS))
    print(f"make walks WALK='{walk}'")
    run(walk)
