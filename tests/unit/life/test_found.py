# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Short walks that once failed, by their fault."""

from __future__ import annotations

import pytest

from tests.unit.life.walk import Walk, run

pytestmark = pytest.mark.slow
WALKS = {
    "the agent leaves a mismatch": "kubernetes: set 580; converge; drain; agent",
    "MPS that waits cordons the Node": "kubernetes cordons: set mps; converge",
    "a rollout starts MPS that waits": "slurm: set mps; converge; remove gpu-sharing; set 595; rollout",
    "a patch starts MPS that waits": "slurm: set mps; converge; patch",
    "a failed reset advises itself": "slurm: xid 119; reset xid79@gpu_reset",
    "a held container gets no new driver": "docker: hold; converge; set 580; rollout",
    "the preview omits a busy unit": "slurm: set mps; set swap-1; rollout",
    "the preview omits a unit behind a mismatch": "docker pauses: update; set mps; rollout",
}


@pytest.mark.parametrize("fault", WALKS)
def test_the_fault_stays_fixed(fault):
    run(Walk.parse(WALKS[fault]))
