# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Short walks on three Kubernetes control nodes, and on a Slurm cluster whose head runs the timer."""

from __future__ import annotations

import pytest

from tests.unit.life.walk import Walk, run

WALKS = [
    "head: publish; timer; next; next",
    "trio wide: publish; load long; timer; load idle 2; days 14; timer",
    pytest.param("trio wide: drain 2; publish; patch-by-hand first; resume; next", marks=pytest.mark.matrix),
    pytest.param("head: set 595; rollout; next", marks=pytest.mark.matrix),
]


@pytest.mark.slow
@pytest.mark.parametrize("walk", WALKS)
def test_the_properties_hold(walk):
    run(Walk.parse(walk))
