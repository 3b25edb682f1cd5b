# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The hosts of a pool together: the canary, the budget, the soak, the lease and the marks."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lease
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.outcome import DROPPED
from tests.unit.maintenance.support.fleet import FAILURE, SYSCTL, TASKS, UNREACHABLE, Fleet, Run, at, both, change, kill
from tests.unit.maintenance.support.machine import HOLD, JOB, NEW, OLD, POD, REBOOT_REASON, XID

DUE = {"reboot_reasons": {"cpu": REBOOT_REASON}}
WIDE = {"max_unavailable": "2", "forks": 5}


def test_a_bad_driver_stops_at_the_canary_and_the_others_stay_marked(tmp_path):
    fleet = Fleet(tmp_path, 4, bad_driver=NEW)
    run = fleet.run(**WIDE)
    assert fleet.having(loaded=NEW) == ["a0"]
    assert fleet.having(is_marked=True) == ["a0", "a1", "a2", "a3"]
    assert run.by_host["a1"][-1] == "rollout_state planned"
    assert "No host needs" not in run.text
    assert f"stays out of service. Its driver is {NEW}, and was {OLD}." in run.text
    assert "Skipped (3): a1, a2, a3: a0 stopped the pool." in run.text


def test_a_failure_marks_and_blocks_the_hosts_outside_the_run(tmp_path):
    fleet = Fleet(tmp_path, {"a": 2, "b": 1}, bad_driver=NEW)
    assert sum("Failed" in line for line in fleet.run(limit=["a0"]).said) == 1
    assert fleet.having(is_marked=True) == ["a0", "a1"]
    assert "a0 stopped the pool" in fleet.run(limit=["a1"], **WIDE).stats["left_out"]["a1"]


@pytest.mark.slow
def test_a_skipped_canary_is_replaced_by_one_host_and_not_by_a_wave(tmp_path):
    fleet = Fleet(tmp_path, 4, bad_driver=NEW)
    vars(fleet["a0"]).update(tenants=[POD], has_disruption_budget=True)
    fleet.run(**WIDE)
    assert fleet.having(loaded=NEW) == ["a1"]


@pytest.mark.slow
def test_a_run_without_a_failure_leaves_no_lease_and_marks_only_the_skipped_host(tmp_path):
    fleet = Fleet(tmp_path, 3)
    fleet["a1"].tenants = [HOLD]
    assert fleet.run().stats["changed"] == ["a0", "a2"]
    assert not any(it.disk.exists(lease.PATH) for it in fleet.machines.values())
    assert fleet.having(is_marked=True) == ["a1"]


def test_a_dry_run_changes_nothing_not_even_a_mark(tmp_path):
    fleet = Fleet(tmp_path)
    fleet.run(hook=at("rollout_state draining", kill))
    before = [machine.state() for machine in fleet.machines.values()]
    fleet.let_leases_expire()
    assert "this was a dry run" in fleet.run(dry_run=True).text
    assert [machine.state() for machine in fleet.machines.values()] == before


def test_no_host_is_changed_if_one_cannot_be_marked(tmp_path):
    fleet = Fleet(tmp_path)
    run = fleet.run(hook=at("rollout_state planned", lambda _machine: FAILURE, "a1"))
    assert "Cannot mark the host" in run.stats["failed"]["a1"]
    assert fleet.having(is_changed=True) == []


def test_no_host_is_changed_without_the_lease(tmp_path):
    fleet = Fleet(tmp_path)
    run = fleet.run(hook=at("lease", lambda _machine: FAILURE, "a1"))
    assert "Cannot take the pool's lease" in run.stats["failed"]["a1"]
    assert fleet.having(is_changed=False, is_marked=False) == ["a0", "a1"]


@pytest.mark.safeguard
@pytest.mark.parametrize("playbook", ["rollout", "reboot"])
@pytest.mark.parametrize("delay", [0, 30, 170])
def test_a_second_run_leaves_the_pool_of_a_live_run_alone(tmp_path, playbook, delay):
    fleet = Fleet(tmp_path, {"a": 3, "b": 1}, tenants=[JOB], jobs_end_at=200, **DUE)
    first = Run(fleet, limit=["a1"], slurm_timeout=300)
    second = Run(fleet, playbook, limit=["a2", "b0"], delay=delay, slurm_timeout=300, forks=2)
    fleet.run_together(first, second)
    assert first.stats["changed"] == ["a1"]
    assert fleet.having(is_changed=True) == ["a1", "b0"]
    assert "Another run is working on pool a: rollout by AWX job run-0" in second.stats["failed"]["a2"]
    assert second.end["errors"]["a2"].endswith("Run again when it has ended.")


def test_of_two_runs_that_have_both_planned_only_one_goes_on(tmp_path):
    fleet = Fleet(tmp_path, 3, tenants=[JOB], jobs_end_at=30)
    slow = Run(fleet, limit=["a2"], hook=at("lease", lambda _machine: fleet.clock.sleep(5)))
    fast, _slow = fleet.run_together(Run(fleet, limit=["a1"], delay=1), slow)
    assert fast.stats["changed"] == ["a1"]
    assert "Another run is working" in slow.stats["failed"]["a2"]
    assert "a2" in fleet.having(is_changed=False, is_marked=False)


def test_a_plan_that_another_run_has_outdated_is_not_carried_out(tmp_path):
    fleet = Fleet(tmp_path, bad_driver=NEW)
    slow = Run(fleet, hook=at("lease", lambda _machine: fleet.clock.sleep(30)))
    fleet.run_together(slow, Run(fleet, delay=1))
    assert "Another run has changed the host" in slow.stats["failed"]["a0"]
    assert fleet["a1"].loaded == OLD


@pytest.mark.slow
def test_a_dead_run_is_resumed_once_its_lease_has_expired(tmp_path):
    fleet = Fleet(tmp_path)
    fleet.run(hook=at("pass", kill))
    run = fleet.run()
    assert run.stats["changed"] == ["a0", "a1"]
    assert run.time_of("a0", "pass") >= lease.SECONDS


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"findings": [XID]}, "Xid 119"),
        ({"is_down": True}, "No route"),
        ({"is_ready": False}, "Node a0 is no longer ready"),
        ({"facts": {"gpus": []}}, "GPU 0000:17:00.0 is no longer ready"),
    ],
)
def test_a_canary_that_fails_after_its_wave_stops_the_pool(tmp_path, fields, reason):
    fleet = Fleet(tmp_path, 3)
    run = fleet.run(**WIDE, hook=at("rollout_state done", change(**fields), after=True))
    assert reason in run.stats["failed"]["a0"]
    assert fleet.having(is_changed=True) == ["a0"]
    if not fleet["a0"].is_down:
        assert fleet.having(phase="failed", is_marked=True, takes_work=False) == ["a0"]


def test_a_changed_host_that_someone_has_cordoned_since_uses_the_budget(tmp_path):
    run = Fleet(tmp_path).run(hook=at("rollout_state done", change(cordoned_by="others"), after=True))
    assert "is used up by a0" in run.stats["left_out"]["a1"]


@pytest.mark.slow
def test_each_wave_soaks_and_is_probed_afterwards(tmp_path):
    run = Fleet(tmp_path, 4).run(
        **WIDE, soak=5, hook=at("slurm_node drained", change(tenants=[JOB], jobs_end_at=25), "a2")
    )
    begun, ended = (
        [run.time_of(f"a{it}", f"rollout_state {phase}") for it in range(4)] for phase in ("draining", "done")
    )
    assert begun[0] == 0
    assert min(begun[1:3]) >= ended[0] + 5
    assert begun[3] >= max(ended[1:3]) + 5
    assert [it.time for it in run.log if it.machine.name == "a0"][-1] >= max(ended[1:3]) + 5
    assert "a1: Soaking for 5 seconds before wave 2 of pool a" in run.said


def test_a_broken_host_uses_up_only_its_own_pools_budget(tmp_path):
    def lose_gpu(operation, perform):
        result = perform()
        if (operation.machine.name, operation.name) == ("b0", "plan"):
            result["units"][0].update(reason="StepFailed", msg="A GPU has fallen off the bus.", state="failed")
        return result

    run = Fleet(tmp_path, {"a": 2, "b": 2}).run(section=SYSCTL, hook=lose_gpu)
    assert run.stats["changed"] == ["a0", "a1"]
    assert list(run.stats["failed"]) == ["b0"]
    assert "is used up by b0 (it is broken)" in run.stats["left_out"]["b1"]


@pytest.mark.slow
def test_while_one_host_drains_the_others_finish_and_fill_the_free_place_at_once(tmp_path):
    fleet = Fleet(tmp_path, 5)
    run = fleet.run(**WIDE, hook=at("slurm_node drained", change(tenants=[JOB], jobs_end_at=35), "a1"))
    assert run.stats["changed"] == ["a0", "a1", "a2", "a3", "a4"]
    assert fleet.most_unavailable == 2
    assert run.time_of("a4", "rollout_state done") < 35 <= run.time_of("a1", "pass")
    assert run.time_of("a3", "rollout_state draining") - run.time_of("a2", "rollout_state done") < 1


@pytest.mark.parametrize(
    ("playbook", "slow", "given"),
    [
        ("rollout", {"tenants": [JOB], "jobs_end_at": 999}, {"slurm_timeout": 2000}),
        ("rollout", {"tenants": [POD], "jobs_end_at": 999}, {"job_timeout": 2000, "wait_for_jobs": True}),
        ("rollout", {}, {}),
        ("reboot", {}, {}),
    ],
)
def test_a_host_that_is_draining_when_its_pool_stops_returns_unchanged(tmp_path, playbook, slow, given):
    fleet = Fleet(tmp_path, **DUE)
    vars(fleet["a1"]).update(slow)
    hook = both(at("reboot", change(findings=[XID])), at("kube_node drained", lambda _it: fleet.clock.sleep(5), "a1"))
    run = fleet.run(playbook, **WIDE, **given, bcd_rollout_canary=2, hook=hook)
    assert "a0 stopped the pool" in run.stats["left_out"]["a1"]
    assert fleet["a1"].is_changed is False
    assert fleet["a1"].is_unavailable is False
    assert fleet.clock.now < 60
    assert fleet["a1"].tenants == slow.get("tenants", [])


def test_the_pool_stops_before_a_rollback_begins(tmp_path):
    fleet = Fleet(tmp_path, bad_driver=NEW)
    fleet.boot_seconds = 4
    run = fleet.run(
        **WIDE, canary=2, rollback=True, hook=at("kube_node drained", lambda _it: fleet.clock.sleep(6), "a1")
    )
    assert run.stats["rolled_back"] == ["a0"]
    assert fleet["a1"].is_changed is False


@pytest.mark.slow
def test_a_stopped_pool_returns_the_hosts_that_a_killed_run_had_only_drained(tmp_path):
    fleet = Fleet(tmp_path, tenants=[JOB], jobs_end_at=15, bad_driver=NEW)
    fleet.run(**WIDE, canary=2, hook=at("kube_node cordoned", kill))
    assert fleet.having(is_unavailable=True) == ["a0", "a1"]
    fleet.let_leases_expire()
    run = fleet.run(max_unavailable="2")
    assert "a0 stopped the pool" in run.stats["left_out"]["a1"]
    assert fleet.having(is_unavailable=True) == ["a0"]


@pytest.mark.parametrize("forks", [1, 3])
def test_a_host_that_ansible_drops_fails_and_stops_its_pool(tmp_path, forks):
    fleet = Fleet(tmp_path, 3)
    run = fleet.run(**TASKS, max_unavailable="2", forks=forks, hook=at("verify.yml", lambda _machine: UNREACHABLE))
    assert run.stats["failed"] == {"a0": DROPPED.message}
    assert fleet.having(is_changed=True) == ["a0"]
    assert "a0" not in run.last_hosts
    assert "No host needs" not in run.text


def test_a_used_up_budget_ends_with_a_summary(tmp_path):
    fleet = Fleet(tmp_path)
    fleet["a1"].cordoned_by = "others"
    run = fleet.run(limit=["a0"])
    assert run.end["lines"][0].startswith("Skipped (1): a0: The disruption budget")
    assert "Skipped (1): a0: The disruption budget of pool a (1 host) is used up by a1" in run.text
    assert run.last_hosts == ["a0"]  # the play that prints it needs a host


@pytest.mark.parametrize("operation", ["kube_node drained", "reboot"])
def test_a_host_whose_lease_another_run_has_taken_is_not_even_cleaned_up(tmp_path, operation):
    def take(machine):
        machine.disk.remove(lease.PATH)
        machine.maintenance(False, lease="hold", run="other", holder="someone")

    fleet = Fleet(tmp_path)
    run = fleet.run(hook=at(operation, take, after=True))
    assert "Another run is working on the host: someone" in run.stats["failed"]["a0"]
    assert run.by_host["a0"][-2:] in ([operation, "probe"], [operation, "save_baseline"])
    assert not fleet["a1"].is_changed


@pytest.mark.parametrize("forks", [1, 2])
def test_a_run_that_loses_the_pool_leaves_even_its_unfinished_hosts_alone(tmp_path, forks):
    fleet = Fleet(tmp_path, 3, bad_driver=NEW)
    fleet.run(limit=["a1"])
    other = at("lease", lambda it: it.maintenance(False, lease="hold", run="other", holder="someone") and None)
    run = fleet.run(rollback=True, forks=forks, hook=other)
    assert "Another run is working" in run.text
    assert fleet["a1"].phase == "failed"
    assert set(run.by_host["a1"] + run.by_host["a2"]) == {"probe", "plan", "check_driver", "rollout_state draining"}


def test_a_run_goes_on_without_the_lease_or_the_mark_of_a_host_that_it_does_not_change(tmp_path):
    fleet = Fleet(tmp_path)
    fleet["a0"].tenants = [HOLD]
    hook = both(at("lease", lambda _machine: FAILURE), at("rollout_state planned", lambda _machine: FAILURE))
    assert fleet.run(hook=hook).stats["changed"] == ["a1"]


def test_a_lease_host_whose_lease_failed_keeps_one_in_its_maintenance(tmp_path):
    assert Fleet(tmp_path).run(hook=at("lease", lambda _machine: FAILURE)).stats["changed"] == ["a0", "a1"]


@pytest.mark.slow
def test_every_failed_host_is_rolled_back_although_the_first_stops_the_pool(tmp_path):
    fleet = Fleet(tmp_path, bad_driver=NEW)
    fleet.run(**WIDE, canary=2, hook=lambda it, perform: fleet.clock.sleep(1) or perform())
    assert fleet.run(max_unavailable="2", rollback=True).stats["rolled_back"] == ["a0", "a1"]


@pytest.mark.slow
def test_a_host_of_a_stopped_pool_that_cannot_be_returned_fails(tmp_path):
    fleet = Fleet(tmp_path, tenants=[JOB], jobs_end_at=15, bad_driver=NEW)
    fleet.run(**WIDE, canary=2, hook=at("kube_node cordoned", kill))
    fleet["a1"].is_ready = False
    assert "not back in service" in fleet.run(max_unavailable="2").stats["failed"]["a1"]


def test_a_run_that_loses_the_pool_does_not_return_the_hosts_that_the_other_has_drained(tmp_path):
    fleet = Fleet(tmp_path)
    fleet.run(limit=["a1"], hook=at("kube_node drained", kill, "a1"))
    other = at("lease", lambda it: it.maintenance(False, lease="hold", run="other", holder="someone") and None)
    assert fleet.run(hook=other).by_host["a1"][-1] == "check_driver"
    assert fleet["a1"].takes_work is False


@pytest.mark.parametrize(
    ("operation", "fields"), [("check_driver", {"is_down": True}), ("probe", {"cordoned_by": "others"})]
)
def test_a_host_that_turns_out_to_be_unavailable_in_its_maintenance_uses_the_budget(tmp_path, operation, fields):
    run = Fleet(tmp_path).run(hook=at(operation, change(**fields), nth=2))
    assert "is used up by a0" in run.stats["left_out"]["a1"]


def test_a_host_that_a_killed_run_had_drained_is_only_returned_if_the_budget_is_used_up(tmp_path):
    fleet = Fleet(tmp_path)
    fleet.run(hook=at("kube_node drained", kill))
    fleet["a1"].cordoned_by = "others"
    assert fleet.run().stats["changed"] == []
    assert fleet.having(is_unavailable=False, is_changed=False) == ["a0"]


def test_a_node_that_became_ready_only_at_its_return_must_stay_ready(tmp_path):
    late = both(at("reboot", change(is_ready=False)), at("kube_node schedulable", change(is_ready=True)))
    run = Fleet(tmp_path).run(hook=both(late, at("rollout_state done", change(is_ready=False))))
    assert "Node a0 is no longer ready" in run.stats["failed"]["a0"]


def test_a_warning_of_the_verification_is_printed_and_fails_nothing(tmp_path):
    def warn(machine):
        checks = [{"check": "acs", "status": "warning", "message": "ACS redirects."}]
        return {**machine.gpu_verify(False), "checks": checks}

    run = Fleet(tmp_path).run(hook=at("gpu_verify", warn))
    assert {"a0: Warning from the check acs: ACS redirects.", "a0: Back in service"} <= set(run.said)


@pytest.mark.slow
def test_each_host_prints_its_end_and_each_wait_prints_one_line(tmp_path):
    run = Fleet(tmp_path, 3).run(**WIDE, soak=5, hook=at("gpu_verify", lambda _machine: FAILURE, "a1"))
    assert len(run.said) == len(set(run.said))
    assert "a0: Back in service" in run.said
    assert not any(line.endswith(": ") for line in run.said)
    run = Fleet(tmp_path, 3, bad_driver=NEW).run(**WIDE)
    assert {line.partition(":")[0] for line in run.said} == {"a0"}  # nothing follows a failure but the summary


@pytest.mark.slow
def test_the_lease_of_a_host_ends_with_its_maintenance_unless_it_is_a_lease_host(tmp_path):
    fleet, leased = Fleet(tmp_path, 3), []
    fleet.boot_seconds = 15
    fleet.run(
        hook=at("pass", lambda _it: leased.extend(map(lease.read_lease, (fleet["a0"].disk, fleet["a1"].disk))), "a2", 2)
    )
    assert [bool(it) for it in leased] == [True, False]


def test_a_failed_reboot_marks_no_host_outside_the_run(tmp_path):
    run = Fleet(tmp_path, **DUE).run("reboot", limit=["a0"], hook=at("reboot", change(findings=[XID])))
    assert list(run.stats["failed"]) == ["a0"]
    assert run.by_host["a1"] == ["probe"]


def test_a_host_that_ansible_drops_before_its_start_stops_the_pool(tmp_path):
    fleet = Fleet(tmp_path, 3)
    run = Run(fleet, hook=at("rollout_state done", lambda _machine: run.in_play.remove("a1")))
    fleet.run_together(run)
    assert run.stats["failed"] == {"a1": DROPPED.message}
    assert fleet.having(is_changed=True) == ["a0"]


@pytest.mark.slow
def test_a_host_that_waits_for_a_running_one_stays_in_its_task(tmp_path):
    fleet = Fleet(tmp_path, tenants=[JOB], jobs_end_at=35)
    calls = []

    def count_calls(_machine):
        calls.append(fleet.runs[0].ledger.read("progress", "a1"))

    fleet.run(**WIDE, hook=at("rollout_state done", count_calls))
    assert calls == [None]  # each return to the playbook costs tasks and lines of output


@pytest.mark.slow
def test_a_dropped_host_fails_even_if_another_has_stopped_the_pool(tmp_path):
    fleet = Fleet(tmp_path, 3)
    hook = both(at("verify.yml", lambda _machine: UNREACHABLE, "a1"), at("verify.yml", lambda _machine: FAILURE))
    run = fleet.run(**TASKS, **WIDE, canary=2, hook=hook)
    assert list(run.stats["failed"]) == ["a0", "a1"]
    assert list(run.stats["left_out"]) == ["a2"]


@pytest.mark.slow
def test_a_host_that_is_dropped_in_its_rollback_does_not_keep_the_others_from_theirs(tmp_path):
    fleet = Fleet(tmp_path, bad_driver=NEW)
    fleet.run(**WIDE, canary=2, hook=lambda it, perform: fleet.clock.sleep(1) or perform())
    run = fleet.run(**TASKS, max_unavailable="2", rollback=True, hook=at("drain.yml", lambda _machine: UNREACHABLE))
    assert run.stats["failed"]["a0"] == DROPPED.message
    assert run.stats["rolled_back"] == ["a1"]


@pytest.mark.slow
@pytest.mark.parametrize("rollback", [False, True])
def test_a_retry_with_the_earlier_section_gives_a_failed_rollout_up(tmp_path, rollback):
    fleet = Fleet(tmp_path, 3, bad_driver=NEW)
    fleet.run(rollback=rollback)
    run = fleet.run(section={"nvidia-driver": {"version": OLD}}, retry=True, rollback=True)
    assert run.stats["failed"] == {}
    assert run.stats["changed"] == ["a0"]
    assert fleet.having(loaded=OLD, is_unavailable=False, is_marked=False) == ["a0", "a1", "a2"]
    assert fleet.run(section=SYSCTL).stats["changed"] == ["a0", "a1", "a2"]


@pytest.mark.slow
def test_a_rollback_leaves_the_hosts_that_passed_on_the_new_driver(tmp_path):
    fleet = Fleet(tmp_path, 3)
    fleet["a1"].bad_driver = NEW
    assert fleet.run(rollback=True).stats["rolled_back"] == ["a1"]
    assert fleet.having(loaded=NEW) == ["a0"]


@pytest.mark.slow
def test_a_finding_that_outlasts_the_rollback_fails_it_until_it_is_cleared(tmp_path):
    fleet = Fleet(tmp_path)
    fleet.run(hook=at("reboot", change(findings=[XID])))
    assert "The rollback failed too" in fleet.run(rollback=True).stats["failed"]["a0"]
    fleet["a0"].findings = []
    assert fleet.run(rollback=True).stats["rolled_back"] == ["a0"]
    assert fleet["a0"].takes_work is True
