# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A pool whose jobs outlast the runs."""

from __future__ import annotations

import pytest

from tests.unit.maintenance.support.fleet import Fleet, at
from tests.unit.maintenance.support.machine import JOB, NEW

BUSY = {"tenants": [JOB], "jobs_end_at": 10**9, "has_node": False}
KEEP = {"keep_draining": True, "max_unavailable": 2, "forks": 4}


@pytest.mark.slow
def test_scheduled_runs_work_through_the_pool_within_its_budget(tmp_path):
    fleet = Fleet(tmp_path, 4, **BUSY)
    assert not fleet.run(**KEEP, fail_on_skipped=True).end["errors"]
    assert fleet.having(drained_by="us") == ["a0", "a1"]
    for emptied, draining in (("a1", ["a0", "a2"]), ("a2", ["a0", "a3"]), ("a0", ["a3"]), ("a3", [])):
        fleet[emptied].tenants = []
        assert fleet.run(**KEEP).stats["changed"] == [emptied]
        assert fleet.having(drained_by="us") == draining
    assert fleet.having(is_marked=True) == []


@pytest.mark.slow
def test_only_one_emptied_host_is_the_canary_and_its_failure_returns_the_other(tmp_path):
    fleet = Fleet(tmp_path, 3, **BUSY, bad_driver=NEW)
    fleet.run(**KEEP)
    fleet["a0"].tenants = []
    fleet["a1"].tenants = []
    fleet.run(**KEEP)
    assert fleet.having(loaded=NEW) == ["a0"]
    assert fleet.having(drained_by="us") == ["a0"]


@pytest.mark.slow
def test_a_host_that_waited_before_the_canary_failed_is_named_and_then_returned(tmp_path):
    fleet = Fleet(tmp_path, 2, **BUSY, bad_driver=NEW)
    fleet["a1"].jobs_end_at = 0
    assert "a0: It stays drained for Slurm job 42. While the pool is stopped" in fleet.run(**KEEP).text
    fleet.run(**KEEP)
    assert fleet.having(drained_by="us") == ["a1"]


def test_a_node_that_is_busy_without_a_listed_job_stays_drained(tmp_path):
    fleet = Fleet(tmp_path, 1, **BUSY)
    fleet.run(**KEEP)
    completing = {"node": "a0", "drained_by": "us", "jobs": [], "pending": [{"message": "It is COMPLETING."}]}
    fleet.run(**KEEP, hook=at("slurm_node drained", lambda _machine: completing))
    assert fleet.having(drained_by="us") == ["a0"]


def test_a_limited_rollout_leaves_no_mark_on_other_hosts(tmp_path):
    fleet = Fleet(tmp_path, 2, **BUSY)
    for _run in range(2):
        fleet.run(**KEEP, limit=["a0"])
    assert fleet.having(is_marked=True) == ["a0"]


def test_nodes_that_an_administrator_drained_use_the_budget_but_need_no_place_in_it(tmp_path):
    fleet = Fleet(tmp_path, 3, has_node=False)
    fleet["a0"].drained_by = "others"
    assert fleet.run(include_drained=True).stats["changed"] == ["a0"]
    fleet["a1"].drained_by = "others"
    assert fleet.run(include_drained=True, dry_run=True).stats["waves"] == [["a1"]]
