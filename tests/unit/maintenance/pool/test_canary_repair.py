# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A canary is switched off for a repair."""

from __future__ import annotations

import pytest

from tests.unit.maintenance.pool.test_canaries import ATTENDED, CLOSED, NEW, NEWER, KernelPool, with_sick_canary
from tests.unit.maintenance.support.machine import XID

BUDGET = {"max_unavailable": 2}


def with_canary(folder):
    pool = KernelPool(folder, **BUDGET)
    pool.patch(limit=["a0"])
    return pool


@pytest.mark.slow
@pytest.mark.parametrize("settings", [{}, ATTENDED], ids=["timer", "attended"])
@pytest.mark.parametrize("is_given_before", [True, False])
def test_one_override_lasts_through_the_repair(tmp_path, settings, is_given_before):
    pool = with_sick_canary(tmp_path, **BUDGET, **settings)
    assert pool.patch().end["errors"]
    pool["a0"].is_down = not is_given_before
    pool.patch(window=CLOSED, ignore_failed="a0")

    pool["a0"].is_down = is_given_before
    pool.patch()

    assert pool.running(NEW) == list(pool.machines)


@pytest.mark.slow
def test_the_override_of_a_failed_patch_lasts_while_the_host_is_off(tmp_path):
    pool = KernelPool(tmp_path, **BUDGET)
    pool.broken = NEW
    assert list(pool.patch().stats["failed"]) == ["a0"]
    pool.patch(limit=["a0"], ignore_failed="a0")

    pool["a0"].is_down = True
    pool.broken = ""

    assert pool.patch().stats["reasons"] == {"a0": "Unreachable"}


@pytest.mark.slow
@pytest.mark.parametrize(("pattern", "patched"), [("a0", 4), ("*", 1)])
def test_only_its_name_covers_a_canary_that_is_still_healthy(tmp_path, pattern, patched):
    pool = with_canary(tmp_path)
    pool.patch(window=CLOSED, ignore_failed=pattern)
    pool["a0"].is_down = True

    pool.patch()

    assert len(pool.running(NEW)) == patched


@pytest.mark.slow
def test_the_override_ends_with_the_next_patch(tmp_path):
    pool = with_canary(tmp_path)
    pool.patch(window=CLOSED, ignore_failed="a0")
    pool.offered = NEWER
    pool.patch("2027-02", limit=["a0"])
    pool["a0"].is_down = True

    assert pool.patch("2027-02").end["errors"]
    assert pool.running(NEWER) == ["a0"]


@pytest.mark.slow
@pytest.mark.parametrize("is_seen", [True, False], ids=["a run sees the drain", "only Slurm knows"])
def test_a_drained_canary_may_be_switched_off(tmp_path, is_seen):
    pool = with_canary(tmp_path)
    pool["a0"].drained_by = "others"
    if is_seen:
        pool.patch(window=CLOSED)
    else:
        pool["a1"].facts["drained_nodes"] = ["a0"]
    pool["a0"].is_down = True

    assert not pool.patch().end["errors"]
    assert pool.running(NEW) == list(pool.machines)


@pytest.mark.slow
def test_a_drain_does_not_hide_a_sick_canary(tmp_path):
    pool = with_canary(tmp_path)
    pool["a0"].findings = [XID]
    pool["a0"].drained_by = "others"
    pool.patch()
    pool["a0"].is_down = True

    assert pool.patch().end["errors"]
    assert pool.running(NEW) == ["a0"]
