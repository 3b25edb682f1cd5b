# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The order of a pool whose drains are kept, and who may end those drains."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import patch_record
from tests.unit.maintenance.support.fleet import FAILURE, at
from tests.unit.maintenance.support.timer import Timer

SCHEDULERS = pytest.mark.parametrize("scheduler", ["slurm", "kubernetes"])


@pytest.mark.slow
def test_a_new_month_begins_with_the_hosts_that_the_last_one_missed(tmp_path):
    pool = Timer(tmp_path, bcd_maintenance_unattended=False, keep_draining=True)
    pool.patch(limit=["a1"])
    pool.patch(limit=["a0"])

    assert pool.patch("2027-02").stats["rebooted"] == ["a2", "a3", "a1", "a0"]


@pytest.mark.slow
def test_records_without_a_date_are_ordered_by_their_request(tmp_path):
    pool = Timer(tmp_path, 3)
    for host, month in {"a0": "2026-12", "a1": "2026-10"}.items():
        patch_record.FILE.save(pool[host].disk, patch_record.from_fields({"finished": [month]}))

    assert pool.patch().stats["rebooted"] == ["a2", "a1", "a0"]


@pytest.mark.slow
@SCHEDULERS
def test_idle_hosts_go_first_but_not_twice(tmp_path, scheduler):
    pool = Timer(tmp_path, 3, scheduler)
    pool.book("a0", "a1")
    assert pool.patch().stats["rebooted"] == ["a2"]

    pool.free("a0")
    run = pool.patch("2027-02")

    assert run.stats["rebooted"] == ["a0"]
    assert run.stats["reasons"] == {"a1": "JobsRunning", "a2": "Queued"}


@pytest.mark.slow
@SCHEDULERS
def test_a_host_that_does_not_empty_gives_its_place_away_after_a_week(tmp_path, scheduler):
    pool = Timer(tmp_path, 3, scheduler)
    pool.book("a0", "a1", "a2")
    pool.patch()
    pool.wait(6)
    pool.patch()
    assert pool.out_of_service == ["a0"]

    pool.wait(1)
    assert pool.patch(check=True).stats["reasons"]["a0"] == "GaveWay"
    assert not pool.patch().end["errors"]
    assert pool.out_of_service == ["a1"]
    assert pool["a0"].tenants

    pool.free("a1")
    pool.patch()
    assert pool.out_of_service == ["a2"]

    pool.free("a2")
    pool.patch()
    pool.wait(8)
    assert pool.patch().stats["reasons"] == {"a0": "JobsRunning"}


@pytest.mark.parametrize("given", [{"max_drain_days": 0}, {"bcd_maintenance_unattended": False, "keep_draining": True}])
def test_without_a_limit_a_drain_keeps_its_place(tmp_path, given):
    pool = Timer(tmp_path, 2, **given)
    pool.book("a0", "a1")
    pool.patch()
    pool.wait(30)

    assert pool.patch().stats["reasons"] == {"a0": "JobsRunning", "a1": "Queued"}


@pytest.mark.slow
def test_a_rollouts_long_drain_ends_too(tmp_path):
    pool = Timer(tmp_path, 2)
    pool.book("a0", "a1")
    pool.run(unattended=True)
    pool.wait(7)
    pool.free("a1")

    assert pool.run(unattended=True).stats["changed"] == ["a1"]
    assert pool.out_of_service == []
    assert pool["a0"].is_marked


@pytest.mark.slow
def test_an_emptied_host_does_not_overtake_a_failed_patch(tmp_path):
    pool = Timer(tmp_path, 2, max_unavailable=2)
    pool.book("a0", "a1")
    pool.patch()
    pool.free("a1")
    pool.patch(limit=["a1"], hook=at("patch.yml", lambda _machine: FAILURE, "a1"))
    pool.free("a0")

    run = pool.patch(hook=at("patch.yml", lambda _machine: FAILURE, "a1"))

    assert "patch.yml" not in run.by_host["a0"]


@pytest.mark.slow
def test_the_monthly_timer_leaves_another_requests_drain_until_it_finishes_the_host(tmp_path):
    pool = Timer(tmp_path, 1)
    pool.patch()
    pool.book("a0")
    pool.patch("firmware")
    assert "bcd_reboot_request=firmware" in pool.patch(argv=["ansible-playbook", "bettercompute.bcd.reboot"]).text
    pool.patch("2027-02")
    assert pool.out_of_service == ["a0"]

    pool.free("a0")
    assert pool.patch("2027-02").stats["rebooted"] == ["a0"]
    assert pool.out_of_service == []


@pytest.mark.slow
@pytest.mark.parametrize(("first", "second"), [("2026-12", "2027-01"), ("urgent", "2027-01")])
def test_a_new_month_takes_over_the_last_months_drain(tmp_path, first, second):
    pool = Timer(tmp_path, 1)
    pool.book("a0")
    pool.patch(first)
    pool.patch(second)
    assert pool.out_of_service == ["a0"]

    pool.free("a0")
    assert pool.patch(second).stats["rebooted"] == ["a0"]
    assert pool.out_of_service == []
