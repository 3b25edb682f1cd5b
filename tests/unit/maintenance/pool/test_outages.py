# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Unattended runs on a pool with hosts that are down or that someone else has taken out."""

from __future__ import annotations

from functools import partial

import pytest

from tests.unit.maintenance.support.fleet import FAILURE, Run, at, change, kill
from tests.unit.maintenance.support.machine import OLD
from tests.unit.maintenance.support.timer import Timer


@pytest.mark.slow
def test_a_host_that_was_down_only_uses_budget(tmp_path):
    pool = Timer(tmp_path, 3)
    pool["a0"].is_down = True
    full = pool.patch()
    assert full.stats["reasons"] == {"a0": "Unreachable", "a1": "BudgetUsedUp", "a2": "BudgetUsedUp"}
    assert not full.end["errors"]

    wider = pool.patch(max_unavailable=2)
    assert wider.stats["rebooted"] == ["a1", "a2"]
    assert not wider.end["errors"]
    assert not pool.patch(limit=["a0"]).end["errors"]


@pytest.mark.parametrize("given", [{"bcd_maintenance_unattended": False}, {"skip_unreachable": False}])
def test_otherwise_it_stops_its_pool(tmp_path, given):
    pool = Timer(tmp_path, 2, max_unavailable=2)
    pool["a0"].is_down = True

    assert pool.patch(**given).stats["reasons"] == {"a0": "Unreachable", "a1": "PoolBlocked"}


def die_with_the_controller(machine):
    machine.is_down = True
    kill(machine)


@pytest.mark.safeguard
@pytest.mark.parametrize("event", [change(is_down=True), die_with_the_controller])
@pytest.mark.parametrize("is_unattended", [True, False])
def test_a_host_that_did_not_boot_stops_later_runs_until_it_is_back(tmp_path, event, is_unattended):
    pool = Timer(tmp_path, 2, max_unavailable=2)
    pool.patch("2026-12")
    pool.patch(hook=at("reboot", event, after=True), bcd_maintenance_unattended=is_unattended)

    for month in ("2027-01", "2027-02"):
        run = pool.patch(month)
        assert run.stats["reasons"] == {"a0": "LostInMaintenance", "a1": "PoolBlocked"}
        assert list(run.end["errors"]) == ["a0"]

    pool["a0"].is_down = False
    assert pool.patch("2027-02").stats["rebooted"] == ["a0", "a1"]

    pool["a0"].is_down = True
    assert pool.patch("2027-03").stats["rebooted"] == ["a1"]


def test_a_failed_host_that_is_switched_off_stops_its_pool_until_it_is_ignored(tmp_path):
    pool = Timer(tmp_path, 2, max_unavailable=2)
    pool.patch(hook=at("patch.yml", lambda _machine: FAILURE))
    pool.run("reset", unattended=True)
    pool["a0"].is_down = True

    assert pool.patch().stats["reasons"]["a1"] == "PoolBlocked"
    assert pool.patch(limit=["a1"]).stats["reasons"] == {"a1": "CanaryFailed"}
    assert pool.patch(limit=["a1"], ignore_failed="a0").stats["rebooted"] == ["a1"]
    assert not pool.patch().stats["failed"]


@pytest.mark.slow
def test_a_bad_update_that_was_undone_goes_to_the_same_host_again(tmp_path):
    pool = Timer(tmp_path, 2, max_unavailable=2)
    bad_update = partial(at, "patch.yml", change(bad_driver=OLD))
    for _hour in range(2):
        assert list(pool.patch(hook=bad_update()).end["errors"]) == ["a0"]
    assert pool["a0"].boots == 1

    pool["a0"].bad_driver = ""
    pool.wait(1)
    assert list(pool.patch(hook=bad_update()).end["errors"]) == ["a0"]
    assert pool["a1"].boots == 0

    pool["a0"].bad_driver = ""
    pool.wait(1)
    assert pool.patch().stats["rebooted"] == ["a0", "a1"]


@pytest.mark.slow
def test_a_host_that_dies_while_it_waits_for_its_jobs_was_not_changed(tmp_path):
    pool = Timer(tmp_path, 2, max_unavailable=2)
    pool.book("a0", "a1")
    pool.patch()
    pool["a0"].is_down = True
    pool.free("a1")

    assert pool.patch().stats["rebooted"] == ["a1"]


def test_a_pool_of_which_no_host_answers_fails(tmp_path):
    pool = Timer(tmp_path, 2)
    pool["a0"].is_down = pool["a1"].is_down = True

    assert list(pool.patch().end["errors"]) == ["a0", "a1"]


@pytest.mark.parametrize(("full_disks", "rebooted"), [({"a0"}, ["a0", "a1"]), ({"a0", "a1"}, [])])
def test_no_host_begins_unless_the_notes_are_saved(tmp_path, full_disks, rebooted):
    def hook(operation, perform):
        return FAILURE if operation.name == "save_pool_notes" and operation.machine.name in full_disks else perform()

    assert Timer(tmp_path, 2).patch(hook=hook).stats["rebooted"] == rebooted


def test_an_administrators_drain_is_left_alone_until_the_printed_override(tmp_path):
    pool = Timer(tmp_path, 2, max_unavailable=2)
    pool["a0"].drained_by = "others"
    run = pool.patch()
    assert run.stats["rebooted"] == ["a1"]
    assert not run.end["errors"]
    assert "bcd_reboot_skip_drained=false" in run.stats["left_out"]["a0"]

    assert pool.patch(skip_drained=False).stats["rebooted"] == ["a0"]


@pytest.mark.slow
def test_a_run_that_may_take_it_does_so_last_and_says_that_it_is_still_drained(tmp_path):
    pool = Timer(tmp_path, 2, max_unavailable=2, bcd_maintenance_unattended=False, skip_drained=False)
    pool["a0"].drained_by = "others"

    run = pool.patch()

    assert run.stats["waves"] == [["a1"], ["a0"]]
    assert "a0: Back in service" not in run.said
    assert "Still drained (1): a0" in run.text


def attended_patch(pool, **given):
    return pool.run("patch", patch_tasks="patch.yml", update_system=False, **given)


@pytest.mark.slow
def test_patch_spares_an_administrators_drain_and_counts_it_against_the_budget(tmp_path):
    pool = Timer(tmp_path, 3)
    pool["a0"].drained_by = "others"

    run = attended_patch(pool)
    assert run.stats["reasons"] == {"a0": "TakenOutByOthers", "a1": "BudgetUsedUp", "a2": "BudgetUsedUp"}
    assert "set bcd_patch_max_unavailable: 2" in run.stats["left_out"]["a1"]
    assert attended_patch(pool, limit=["a1"]).stats["reasons"] == {"a1": "BudgetUsedUp"}

    assert attended_patch(pool, max_unavailable=2).stats["rebooted"] == ["a1", "a2"]
    assert pool["a0"].boots == 0


@pytest.mark.slow
@pytest.mark.parametrize("limit", [["a1"], ["a0", "a1", "a2"]], ids=",".join)
def test_patch_takes_a_pool_that_was_drained_for_it_with_the_printed_override(tmp_path, limit):
    pool = Timer(tmp_path, 3)
    for machine in pool.machines.values():
        machine.drained_by = "others"

    run = attended_patch(pool, limit=limit, max_unavailable=3)
    assert run.stats["rebooted"] == []
    assert "bcd_patch_skip_drained=false" in run.stats["left_out"]["a1"]

    assert attended_patch(pool, limit=limit, skip_drained=False).stats["rebooted"] == limit
    assert pool.having(drained_by="others") == ["a0", "a1", "a2"]


def test_a_stopped_patch_is_not_called_a_rollout(tmp_path):
    run = attended_patch(Timer(tmp_path, 2), hook=at("reboot", change(is_down=True)))

    assert run.stats["left_out"]["a1"].startswith("a0 stopped the pool: ")


@pytest.mark.safeguard
@pytest.mark.parametrize("delay", [0, 30])
def test_a_second_timer_waits_for_the_first(tmp_path, delay):
    def slowly(_operation, perform):
        pool.clock.sleep(0.1)
        return perform()

    pool = Timer(tmp_path, 2)
    pool.boot_seconds = 100
    runs = [Run(pool, "reboot", request="2027-01", delay=it, hook=slowly, **pool.settings) for it in (0, delay)]

    first, second = pool.run_together(*runs)

    assert first.stats["rebooted"] == ["a0", "a1"]
    assert set(second.stats["reasons"].values()) == {"PoolLeased"}
    assert not second.end["errors"]
