# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The ledger on the disk. The runs of fleet.py keep it in memory, and need no lock."""

from __future__ import annotations

import fcntl

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.blocker import (
    GPU_TEST_FAILED,
    Blocker,
    Effect,
)
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.pool.admission import Pool
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run.ledger import Ledger


def test_a_pool_is_edited_under_its_lock_and_saved_for_other_workers(tmp_path):
    ledger = Ledger(tmp_path / "ledger")
    ledger.write("pool", "fra/a", vars(Pool("fra/a", {}, 1, 1)))
    with ledger.editing("fra/a") as pool, ledger.path("lock", "fra/a").open() as lock:
        pool.stop("a0", Blocker(GPU_TEST_FAILED, Effect.STOP_POOL, "CUDA failed."))
        with pytest.raises(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
    assert Ledger(ledger.folder).pool("fra/a").culprit == "a0"
