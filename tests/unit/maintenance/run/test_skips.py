# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When a skipped host fails a run: at once by hand, and under a timer once it is overdue."""

from __future__ import annotations

import pytest

from tests.unit.maintenance.support.fleet import Fleet, at, change
from tests.unit.maintenance.support.machine import HOLD
from tests.unit.maintenance.support.timer import Timer

pytestmark = pytest.mark.safeguard

WORK = {
    "rollout": {},
    "patch": {"bcd_patch_update_system": False, "bcd_patch_tasks": "patch.yml"},
    "reboot": {"request": "2027-01"},
    "reset": {"gpus": ["0"]},
}
TIMERS = {**WORK, "reboot": {}}  # with a request, it has the deadline of a patch
WAITS_FOR_REBOOT = {"iommu": "a kernel argument"}
each_playbook = pytest.mark.parametrize("playbook", WORK)


def by_hand(fleet, playbook, **given):
    return fleet.run(playbook, **WORK[playbook], **given)


def by_timer(pool, playbook, after_days=0, **given):
    """Return the errors of a run."""
    pool.wait(after_days)
    pool.let_leases_expire()
    for machine in pool.machines.values() if playbook == "reboot" else ():
        machine.reboot_reasons = dict(WAITS_FOR_REBOOT)
    return pool.run(playbook, bcd_maintenance_unattended=True, **TIMERS[playbook], **given).end["errors"]


@each_playbook
def test_a_skip_fails_a_run_by_hand(tmp_path, playbook):
    fleet = Fleet(tmp_path)
    fleet["a0"].tenants = [HOLD]

    errors = by_hand(fleet, playbook).end["errors"]

    assert list(errors) == ["a0"]
    assert errors["a0"].endswith(f"To let such a run pass, set bcd_{playbook}_fail_on_skipped: false.")
    for override in ({f"bcd_{playbook}_fail_on_skipped": False}, {"check": True}, {"dry_run": True}):
        assert not by_hand(fleet, playbook, **override).end["errors"]
    fleet["a0"].tenants = []
    assert not by_hand(fleet, playbook).end["errors"]


@each_playbook
@pytest.mark.parametrize("field", ["drained_by", "cordoned_by"])
def test_an_administrators_drain_fails_a_run_only_on_request(tmp_path, playbook, field):
    fleet = Fleet(tmp_path, has_slurm=field == "drained_by", has_node=field == "cordoned_by")
    setattr(fleet["a0"], field, "others")

    run = by_hand(fleet, playbook, max_unavailable=2)

    assert run.stats["reasons"] == {"a0": "TakenOutByOthers"}
    assert not run.end["errors"]
    assert list(by_hand(fleet, playbook, max_unavailable=2, fail_on_skipped=True).end["errors"]) == ["a0"]


@pytest.mark.parametrize(
    ("event", "code"), [(change(cordoned_by="others"), "TakenOutByOthers"), (change(reboot_reasons={}), "NoLongerDue")]
)
def test_a_host_that_is_cordoned_or_rebooted_during_the_run_passes(tmp_path, event, code):
    fleet = Fleet(tmp_path, reboot_reasons=WAITS_FOR_REBOOT)

    run = fleet.run("reboot", hook=at("probe", event, host="a1", nth=2))

    assert run.stats["reasons"] == {"a1": code}
    assert not run.end["errors"]


def test_a_node_that_slurm_has_set_down_is_not_parked(tmp_path):
    node = {"name": "a0", "state": ["DOWN"], "reason": "Node unexpectedly rebooted", "drained_by": "others"}
    fleet = Fleet(tmp_path, 1, facts={"slurm_node": node})

    assert "Node unexpectedly rebooted" in by_hand(fleet, "reboot").end["errors"]["a0"]


@each_playbook
def test_a_parked_node_fails_a_timer_only_for_its_overdue_patch(tmp_path, playbook):
    pool = Timer(tmp_path, 2)
    pool["a0"].drained_by = "others"
    assert not by_timer(pool, playbook, max_unavailable=2)
    assert not by_timer(pool, playbook, 44, max_unavailable=2)
    assert list(by_timer(pool, playbook, 1, max_unavailable=2)) == (["a0"] if playbook == "patch" else [])

    for is_down in (False, True):
        pool["a0"].is_down = is_down
        assert not by_timer(pool, playbook, 100, max_unavailable=2, bcd_patch_overdue_days=0)


@each_playbook
def test_the_hosts_behind_a_parked_node_become_overdue(tmp_path, playbook):
    pool = Timer(tmp_path, 2)
    pool["a0"].drained_by = "others"
    assert list(by_hand(pool, playbook).end["errors"]) == ["a1"]
    assert not by_timer(pool, playbook)
    assert not by_timer(pool, playbook, 44)

    errors = by_timer(pool, playbook, 1)

    assert f"set bcd_{playbook}_max_unavailable: 2 for the pool" in errors["a1"]
    assert "a1" not in by_timer(pool, playbook, max_unavailable=2)


@pytest.mark.parametrize("playbook", ["rollout", "reboot", "reset"])
@pytest.mark.parametrize(("field", "blocked"), [("tenants", [HOLD]), ("is_down", True)])
def test_a_timer_skips_a_host_for_45_days(tmp_path, playbook, field, blocked):
    pool = Timer(tmp_path, 2)
    setattr(pool["a0"], field, blocked)
    assert not by_timer(pool, playbook, max_unavailable=2)
    assert not by_timer(pool, playbook, 44, max_unavailable=2)

    errors = by_timer(pool, playbook, 1, max_unavailable=2)

    assert list(errors) == ["a0"]
    assert errors["a0"].startswith("a0 is overdue: It has been skipped since 1970-01-02, and the limit is 45 days.")
    for override in ({"bcd_reboot_overdue_days": 46}, {"bcd_reboot_overdue_days": 0}, {"fail_on_skipped": False}):
        assert not by_timer(pool, playbook, max_unavailable=2, **override)


def test_only_the_timers_own_work_restarts_its_days(tmp_path):
    pool = Timer(tmp_path, 1)
    pool["a0"].tenants = [HOLD]
    by_timer(pool, "reset")
    pool.run("rollout", section={}, unattended=True)
    assert by_timer(pool, "reset", 45)

    pool["a0"].tenants = []
    assert not by_timer(pool, "reset")
    pool["a0"].tenants = [HOLD]
    assert not by_timer(pool, "reset")
