# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When a rollout's marks end, and the soak of a resumed run."""

from __future__ import annotations

import pytest

from tests.unit.maintenance.support.clock import Killed
from tests.unit.maintenance.support.fleet import NEW_DRIVER, SYSCTL, Fleet, at, kill
from tests.unit.maintenance.support.machine import OLD, XID


def kill_when(is_time):
    def hook(_operation, perform):
        if is_time():
            raise Killed
        return perform()

    return hook


def test_a_run_beside_an_unfinished_canary_removes_no_mark(tmp_path):
    fleet = Fleet(tmp_path, 3)
    fleet.run(hook=kill_when(lambda: fleet["a0"].phase == "applying"))
    fleet.let_leases_expire()
    assert list(fleet.run(limit=["a1", "a2"]).stats["left_out"]) == ["a1", "a2"]
    assert fleet.having(is_marked=True) == ["a0", "a1", "a2"]


def test_hosts_outside_the_limit_are_marked_for_as_long_as_the_canary_is_unfinished(tmp_path):
    fleet = Fleet(tmp_path, {"a": 2, "b": 2})
    fleet.run(limit=["a0"], hook=kill_when(lambda: fleet["a0"].phase == "applying"))
    assert fleet.run(limit=["b0"]).stats["changed"] == ["b0"]
    assert fleet.having(is_marked=True) == ["a0", "a1"]


@pytest.mark.slow
def test_a_run_that_was_killed_after_its_canary_soaks_when_it_is_resumed(tmp_path):
    fleet = Fleet(tmp_path, 2)
    fleet.run(hook=kill_when(lambda: fleet["a0"].phase == "done"))
    fleet.let_leases_expire()
    started = fleet.clock.now
    assert fleet.run(soak=300).stats["changed"] == ["a1"]
    assert fleet.clock.now - started >= 300


@pytest.mark.safeguard
@pytest.mark.parametrize("fields", [{"findings": [XID]}, {"is_ready": False}, {"facts": {"gpus": []}}])
@pytest.mark.parametrize("kills", [1, 2])
def test_a_canary_that_has_failed_since_a_killed_run_stops_the_resumed_one(tmp_path, fields, kills):
    fleet = Fleet(tmp_path, 4)
    for host in ("a0", "a1")[:kills]:
        fleet.run(hook=kill_when(lambda host=host: fleet[host].phase == "done"))
    vars(fleet["a0"]).update(fields)
    run = fleet.run(max_unavailable="2")
    assert list(run.stats["failed"]) == ["a0"]
    assert run.stats["changed"] == []
    assert "has failed since its change" in run.text
    assert "bcd_rollout_rollback=true" in run.text
    assert fleet.having(phase="failed", is_marked=True, takes_work=False) == ["a0"]
    vars(fleet["a0"]).update(findings=[], is_ready=True, facts={})
    assert fleet.run(rollback=True).stats["rolled_back"] == ["a0"]
    assert fleet["a0"].loaded == OLD


@pytest.mark.slow
def test_a_resumed_run_accepts_a_symptom_from_before_the_rollout(tmp_path):
    fleet = Fleet(tmp_path, findings=[XID])
    fleet.run(hook=kill_when(lambda: fleet["a0"].phase == "done"), section=SYSCTL)
    run = fleet.run(section=SYSCTL)
    assert run.stats["changed"] == ["a1"]
    assert run.by_host["a0"][-1] == "probe"


@pytest.mark.slow
def test_a_resumed_run_does_not_judge_the_hosts_of_a_finished_rollout(tmp_path):
    fleet = Fleet(tmp_path)
    fleet.run(section=SYSCTL, limit=["a0"])
    fleet.run(section=SYSCTL, hook=at("pass", kill, "a1"))
    fleet["a0"].findings = [XID]
    assert fleet.run(section=SYSCTL).stats["failed"] == {}
    assert fleet.having(phase="done") == ["a0", "a1"]


def test_a_failed_canary_outside_the_limit_stops_the_resumed_run_and_is_left_alone(tmp_path):
    fleet = Fleet(tmp_path)
    fleet.run(hook=kill_when(lambda: fleet["a0"].phase == "done"))
    fleet["a0"].findings = [XID]
    assert "a0 stopped the pool: The host has failed since" in fleet.run(limit=["a1"]).stats["failed"]["a1"]
    assert fleet["a1"].is_changed is False
    assert fleet.having(phase="done", takes_work=True) == ["a0"]


@pytest.mark.slow
@pytest.mark.parametrize("forks", [1, 3])
@pytest.mark.parametrize("findings", [[], [XID]])
def test_a_canary_with_drift_is_probed_before_the_resumed_run_changes_any_host(tmp_path, forks, findings):
    fleet, section = Fleet(tmp_path, 3), {**NEW_DRIVER, **SYSCTL}
    fleet.run(section=section, hook=kill_when(lambda: fleet["a0"].phase == "done"))
    del fleet["a0"].applied["sysctl"]
    fleet["a0"].findings = findings
    run = fleet.run(section=section, max_unavailable="2", forks=forks)
    assert list(run.stats["failed"]) == (["a0"] if findings else [])
    assert sorted(run.stats["changed"]) == ([] if findings else ["a0", "a1", "a2"])


def test_a_run_beside_a_canary_that_no_longer_answers_removes_no_mark(tmp_path):
    def lose_canary(operation, perform):
        return {"unreachable": True, "msg": "No route."} if operation.machine.name == "a0" else perform()

    fleet = Fleet(tmp_path, 2)
    fleet.run(hook=kill_when(lambda: fleet["a0"].phase == "applying"))
    fleet.let_leases_expire()
    assert list(fleet.run(limit=["a1"], hook=lose_canary).stats["left_out"]) == ["a1"]
    assert fleet["a1"].is_marked
