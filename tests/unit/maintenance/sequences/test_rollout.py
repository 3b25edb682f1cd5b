# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host's rollout: whom it leaves alone, when it fails, and what it leaves on the host."""

from __future__ import annotations

import base64

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.rollout_record import read_record
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind, unreadable
from tests.manual import FILES
from tests.unit.maintenance.support.fleet import FAILURE, NEW_DRIVER, SYSCTL, TASKS, Fleet, at, both, change, kill
from tests.unit.maintenance.support.machine import (
    CONTAINER,
    GUEST,
    HOLD,
    JOB,
    KUBERNETES_HOLD,
    NEW,
    OLD,
    POD,
    PROCESS,
    UUID,
    XID,
)
from tests.unit.maintenance.support.results import planned, unit

UNLISTED = unreadable(Kind.UNLISTED, "the compute processes", "nvidia-smi failed")
CPU = {"cpu": {"isolated": "2-3"}}


def is_untouched(machine):
    return not (machine.is_changed or machine.is_unavailable or machine.phase)


def test_a_driver_change_drains_reboots_verifies_and_returns_the_host(tmp_path):
    run = Fleet(tmp_path, 1, tenants=[POD, JOB]).run(**TASKS)
    assert run.by_host["a0"][5:] == [
        *("probe", "plan", "check_driver", "rollout_state draining", "save_unverified"),
        *("slurm_node drained", "kube_node cordoned", "kube_node cordoned", "probe", "kube_node drained", "drain.yml"),
        *("save_baseline", "probe", "rollout_state applying", "pass", "probe", "reboot", "probe"),
        *("probe", "pass", "gpu_verify", "probe", "save_unverified", "verify.yml", "probe", "find_losses"),
        *("resume.yml", "kube_node schedulable", "slurm_node resumed", "save_return", "rollout_state done"),
    ]
    assert f"a0: Changing nvidia-driver: {OLD} to {NEW}." in run.said
    assert len(run.said) == len(set(run.said))  # although the sequence is replayed after each task file


def test_a_harmless_change_is_made_in_service(tmp_path):
    fleet = Fleet(tmp_path, 1, tenants=[POD, JOB, HOLD])
    run = fleet.run(section=SYSCTL, resume_tasks="resume.yml")
    assert run.stats["changed"] == ["a0"]
    assert fleet.most_unavailable == 0
    assert fleet["a0"].tenants == [POD, JOB, HOLD]
    assert [it.options for it in run.log if it.name == "gpu_verify"] == [
        {"dcgm_level": 0, "fail_on": "failed", "skip": ["health"]}
    ]
    assert "resume.yml" not in run.by_host["a0"]
    assert "a0: Changing sysctl: Change sysctl." in run.said


def test_a_kubernetes_hold_is_kept_and_must_be_allocatable_before_the_uncordon(tmp_path):
    fleet = Fleet(tmp_path, 1, tenants=[KUBERNETES_HOLD, POD])
    unusable = at("reboot", change(facts={"unusable": {UUID: "Pods cannot use it."}}))
    run = fleet.run(hook=unusable)
    assert run.stats["failed"] == {
        "a0": "The GPUs are not usable: Pods cannot use it. To go on without it, set bcd_rollout_ignore_lost: "
        "[holds] for this host."
    }
    assert fleet["a0"].takes_work is False
    run = fleet.run(retry=True, hook=at("gpu_verify", change(facts={})))
    assert run.stats["changed"] == ["a0"]
    assert fleet["a0"].tenants == [KUBERNETES_HOLD]


@pytest.mark.parametrize(
    ("traits", "reason", "is_drained"),
    [
        ({"tenants": [HOLD]}, "Allocations hold the host's devices: team_a", False),
        ({"tenants": [GUEST]}, "guest vm1", False),
        ({"tenants": [KUBERNETES_HOLD], "has_node": False}, "Allocations hold", False),
        ({"tenants": [PROCESS]}, "bcd_rollout_ignore_processes=true", True),
        ({"tenants": [UNLISTED]}, "cannot be determined", False),
        ({"tenants": [POD], "has_disruption_budget": True}, "did not leave", True),
        ({"tenants": [JOB], "jobs_end_at": 10**6}, "still has jobs after 40 seconds (42)", True),
        ({"facts": {"going_down": "a reboot is scheduled"}}, "already shutting down", False),
    ],
)
def test_a_host_in_use_is_skipped_and_left_as_it_was(tmp_path, traits, reason, is_drained):
    fleet = Fleet(tmp_path, 1, **traits)
    run = fleet.run()
    assert reason in run.stats["left_out"]["a0"]
    assert run.stats["failed"] == {}
    assert is_untouched(fleet["a0"]) is True
    assert bool(fleet.most_unavailable) == is_drained


@pytest.mark.parametrize("playbook", ["rollout", "reboot", "reset"])
@pytest.mark.parametrize("owner", [HOLD, GUEST], ids=["hold", "guest"])
def test_no_pod_is_evicted_once_an_owner_has_arrived(tmp_path, playbook, owner):
    traits = {"rollout": {}, "reboot": {"reboot_reasons": {"cpu": "Reboot."}}, "reset": {"findings": [XID]}}[playbook]
    fleet = Fleet(tmp_path, 1, tenants=[POD], **traits)
    run = fleet.run(playbook, hook=at("kube_node cordoned", change(tenants=[POD, owner])))
    assert list(run.stats["left_out"]) == ["a0"]
    assert fleet["a0"].tenants == [POD, owner]
    assert is_untouched(fleet["a0"]) is True


def test_the_drain_tasks_may_move_a_guest(tmp_path):
    run = Fleet(tmp_path, 1, tenants=[GUEST]).run(**TASKS, hook=at("drain.yml", change(tenants=[])))
    assert run.stats["changed"] == ["a0"]


def test_processes_can_be_ignored(tmp_path):
    assert Fleet(tmp_path, 1, tenants=[PROCESS]).run(ignore_processes=True).stats["changed"] == ["a0"]


def test_an_escalation_waits_for_processes_that_cannot_be_listed_and_says_what_it_changed(tmp_path):
    run = Fleet(tmp_path, 1, tenants=[UNLISTED], hides_a_restart=True).run(section=SYSCTL)
    assert "cannot be determined" in run.stats["left_out"]["a0"]
    assert "It has the part of the change that needs no drain." in run.text
    assert "No host needs" not in run.text


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({"cordoned_by": None}, "Someone uncordoned Node a0"),
        ({"drained_by": None}, "Someone resumed Slurm node a0"),
        ({"tenants": [JOB]}, "Someone resumed Slurm node a0"),
        ({"facts": {"node": None, "unreadable": ["node: Refused."]}}, "Cannot query the host's Node: Refused."),
        ({"facts": {"slurm_node": {}}}, "Cannot query the host's Slurm node: It is gone."),
    ],
)
@pytest.mark.parametrize("operation", ["kube_node cordoned", "kube_node drained", "pass", "reboot"])
def test_a_host_that_may_be_back_in_service_is_disrupted_no_further(tmp_path, operation, fields, reason):
    fleet = Fleet(tmp_path, 1)
    fleet.reopened.add("a0")
    run = fleet.run(hook=at(operation, change(**fields), after=True))
    is_changed = operation in ("pass", "reboot")
    assert reason in run.stats["failed" if is_changed else "left_out"]["a0"]
    later = run.by_host["a0"][run.by_host["a0"].index(operation) + 1 :]
    assert {"kube_node drained", "pass", "reboot"}.isdisjoint(later)
    assert fleet["a0"].takes_work is not is_changed


def test_a_short_outage_of_the_api_server_after_the_reboot_is_waited_for(tmp_path):
    def hook(operation, perform):
        is_out = operation.machine.boots and operation.time < 5
        operation.machine.facts = {"node": None, "unreadable": ["node: Refused."]} if is_out else {}
        return perform()

    assert Fleet(tmp_path, 1).run(hook=hook).stats["changed"] == ["a0"]


def test_a_kernel_without_the_module_is_not_booted(tmp_path):
    fleet = Fleet(tmp_path, 1, facts={"next_kernel": {"release": "6.9", "nvidia_module": False}})
    assert "has no NVIDIA module" in fleet.run().stats["failed"]["a0"]
    assert fleet["a0"].boots == 0


@pytest.mark.parametrize(("jobs_end_at", "outcome"), [(25, "changed"), (10**6, "left_out")])
def test_a_drain_can_wait_for_kubernetes_jobs(tmp_path, jobs_end_at, outcome):
    run = Fleet(tmp_path, 1, tenants=[POD], jobs_end_at=jobs_end_at).run(wait_for_jobs=True)
    assert list(run.stats[outcome]) == ["a0"]
    assert all(it.time >= jobs_end_at for it in run.log if it.name == "kube_node drained")


def test_the_readmes_inventory_spares_a_kubernetes_job(tmp_path):
    variables = yaml.safe_load(FILES["gpus.yml"])["all"]["vars"]
    settings = {name: value for name, value in variables.items() if name.startswith("bcd_maintenance_")}

    run = Fleet(tmp_path, 1, tenants=[POD], jobs_end_at=10**6).run(**settings)

    assert "kube_node drained" not in run.by_host["a0"]
    assert run.stats["reasons"] == {"a0": "JobsRunning"}


def test_pods_that_cannot_be_listed_count_as_jobs(tmp_path):
    def hook(operation, perform):
        return {**perform(), "jobs": None} if operation.name == "kube_node cordoned" else perform()

    assert "cannot be listed" in Fleet(tmp_path, 1).run(wait_for_jobs=True, hook=hook).stats["left_out"]["a0"]


@pytest.mark.parametrize(
    ("operation", "event", "outcome", "reason"),
    [
        ("check_driver", lambda _machine: FAILURE, "failed", "broke down"),
        ("rollout_state draining", lambda _machine: FAILURE, "failed", "Cannot record the rollout"),
        ("save_unverified", lambda _machine: FAILURE, "failed", "Cannot record the work"),
        ("slurm_node drained", change(drained_by="others"), "left_out", "drained by someone else"),
        ("kube_node cordoned", change(cordoned_by="others"), "left_out", "cordoned by someone else"),
        ("kube_node cordoned", change(has_node=False), "failed", "no longer has a Node"),
        ("kube_node drained", lambda _machine: FAILURE, "failed", "broke down"),
        ("drain.yml", lambda _machine: FAILURE, "left_out", "broke down"),
    ],
)
def test_an_error_before_the_change_does_not_stop_the_pool(tmp_path, operation, event, outcome, reason):
    fleet = Fleet(tmp_path)
    run = fleet.run(**TASKS, max_unavailable="2", hook=at(operation, event, nth=1 + (operation == "check_driver")))
    assert reason in run.stats[outcome]["a0"]
    assert run.stats["changed"] == ["a1"]
    assert fleet["a0"].is_changed is False


def test_the_resume_tasks_run_after_a_failed_drain_task(tmp_path):
    fleet = Fleet(tmp_path, 1)
    run = fleet.run(**TASKS, hook=at("drain.yml", lambda _machine: FAILURE))
    assert [name for name in run.by_host["a0"] if name in TASKS.values()] == ["drain.yml", "resume.yml"]
    assert list(run.stats["left_out"]) == ["a0"]
    assert is_untouched(fleet["a0"]) is True


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("operation", "event", "reason"),
    [
        ("reboot", lambda _machine: FAILURE, "broke down"),
        ("reboot", lambda _machine: {"rebooted": True}, "did not reboot"),
        ("reboot", change(findings=[XID]), "Xid 119"),
        ("reboot", change(facts={"findings": None, "unreadable": ["findings: No log."]}), "cannot be checked: No log"),
        ("reboot", change(installed=OLD), "did not converge"),
        ("reboot", change(is_ready=False), "not back in service"),
        ("verify.yml", lambda _machine: FAILURE, "broke down"),
        ("resume.yml", lambda _machine: FAILURE, "broke down"),
    ],
)
def test_an_error_after_the_change_keeps_the_host_out_and_stops_the_pool(tmp_path, operation, event, reason):
    fleet = Fleet(tmp_path)
    run = fleet.run(**TASKS, max_unavailable="2", hook=at(operation, event))
    assert reason in run.stats["failed"]["a0"]
    assert fleet["a0"].phase == "failed"
    assert fleet["a0"].takes_work is False
    assert fleet["a1"].is_changed is False
    assert fleet.run(max_unavailable="2").stats["waves"] == []


def test_a_failed_pass_in_service_fails_the_host(tmp_path):
    run = Fleet(tmp_path, 1).run(section=SYSCTL, hook=at("pass", lambda _machine: FAILURE))
    assert "did not converge" in run.stats["failed"]["a0"]


@pytest.mark.slow
def test_a_finding_from_before_the_change_is_not_its_failure_but_one_from_before_a_kill_is(tmp_path):
    assert Fleet(tmp_path, 1, findings=[XID]).run(hook=at("gpu_verify", change(unchecked=set()))).stats["changed"]
    fleet = Fleet(tmp_path, 1)
    fleet.run(hook=both(at("reboot", change(findings=[XID])), at("gpu_verify", kill)))
    fleet.run(hook=at("gpu_verify", kill))
    assert "Xid 119" in fleet.run().stats["failed"]["a0"]


def test_a_host_that_a_health_check_keeps_out_uses_the_budget(tmp_path):
    run = Fleet(tmp_path, is_health_cordoned=True).run()
    assert run.stats["changed"] == ["a0"]
    assert "is used up by a0" in run.stats["left_out"]["a1"]
    assert "Out of service (1): a0" in run.text
    assert "for a0, resolve the cause of the drain or cordon" in run.end["lines"][-1]


@pytest.mark.parametrize("traits", [{"tenants": [POD], "has_disruption_budget": True}, {"tenants": [HOLD]}])
def test_a_later_run_that_skips_a_half_changed_host_keeps_it_out(tmp_path, traits):
    fleet = Fleet(tmp_path, 1)
    fleet.run(hook=at("gpu_verify", kill))
    vars(fleet["a0"]).update(traits)
    assert list(fleet.run().stats["left_out"]) == ["a0"]
    assert fleet["a0"].takes_work is False


def test_a_later_run_that_skips_an_unchanged_host_returns_it(tmp_path):
    fleet = Fleet(tmp_path, 1)
    fleet.run(hook=at("kube_node drained", kill))
    fleet["a0"].tenants = [HOLD]
    assert list(fleet.run().stats["left_out"]) == ["a0"]
    assert is_untouched(fleet["a0"]) is True


@pytest.mark.parametrize(("remove_units", "kept"), [(False, {**NEW_DRIVER, **CPU}), (True, NEW_DRIVER)])
def test_a_unit_that_is_applied_during_the_drain_is_kept(tmp_path, remove_units, kept):
    fleet = Fleet(tmp_path, 1)
    run = fleet.run(remove_units=remove_units, hook=at("kube_node drained", lambda it: it.applied.update(CPU)))
    assert fleet["a0"].applied == kept
    assert {bool(it.options.get("keep_units")) for it in run.log if it.name == "pass"} == {not remove_units}


def test_only_the_selected_units_are_applied(tmp_path):
    fleet = Fleet(tmp_path, 1)
    fleet.run(section={**NEW_DRIVER, **SYSCTL}, bcd_converge_only=["sysctl"])
    assert fleet["a0"].installed == OLD
    assert "sysctl" in fleet["a0"].applied


@pytest.mark.parametrize("remove_units", [False, True])
def test_a_rollback_names_what_stays_in_force(tmp_path, remove_units):
    fleet = Fleet(tmp_path, bad_driver=NEW)
    run = fleet.run(section={**NEW_DRIVER, **CPU}, rollback=True, remove_units=remove_units)
    assert run.stats["rolled_back"] == ["a0"]
    assert fleet.having(loaded=OLD, is_unavailable=False) == ["a0", "a1"]
    assert ("What the rollout set with cpu stays in force" in run.text) is not remove_units


@pytest.mark.parametrize("cure", ["rollback at once", "rollback", "retry"])
def test_a_change_that_failed_in_service_is_undone_beside_an_idle_container(tmp_path, cure):
    fleet = Fleet(tmp_path, 1, tenants=[CONTAINER])
    fails = at("gpu_verify", lambda _machine: FAILURE)
    run = fleet.run(section=SYSCTL, rollback=cure == "rollback at once", hook=fails)
    if cure != "rollback at once":
        run = fleet.run(section=SYSCTL, **{cure: True})
    assert run.stats["changed" if cure == "retry" else "rolled_back"] == ["a0"]
    assert fleet["a0"].takes_work is True


@pytest.mark.parametrize("cure", ["rollback", "retry"])
def test_a_failed_driver_is_not_replaced_under_an_idle_container(tmp_path, cure):
    fleet = Fleet(tmp_path, 1, bad_driver=NEW)
    fleet.run()
    fleet["a0"].tenants = [CONTAINER]
    run = fleet.run(section={"nvidia-driver": {"version": OLD}}, **{cure: True})
    assert CONTAINER.name in run.text
    assert fleet["a0"].installed == NEW


@pytest.mark.slow
def test_a_later_run_can_roll_back_and_only_a_retry_clears_the_failure(tmp_path):
    fleet = Fleet(tmp_path, bad_driver=NEW)
    fleet.run()
    assert fleet.run(rollback=True).stats["rolled_back"] == ["a0"]
    assert fleet["a0"].loaded == OLD
    assert "failed and was rolled back" in fleet.run().stats["failed"]["a0"]
    assert not fleet["a1"].is_changed


@pytest.mark.parametrize(("missing", "rollback"), [(NEW, False), (OLD, True)])
def test_a_driver_that_no_source_offers_fails_before_any_drain(tmp_path, missing, rollback):
    fleet = Fleet(tmp_path, missing_driver=missing)
    assert f"No source offers driver {missing}" in fleet.run(rollback=rollback).error
    assert all(map(is_untouched, fleet.machines.values()))


def test_a_rollback_that_fails_is_recorded_and_keeps_the_host_out(tmp_path):
    fleet = Fleet(tmp_path, 1, bad_driver=NEW)
    run = fleet.run(rollback=True, hook=at("reboot", change(bad_driver=OLD), nth=2))
    assert "The rollback failed too" in run.stats["failed"]["a0"]
    assert run.stats["rolled_back"] == []
    assert fleet["a0"].phase == "failed"
    assert fleet["a0"].takes_work is False


def test_a_host_that_is_lost_in_its_reboot_is_not_rolled_back_and_may_have_the_change(tmp_path):
    run = Fleet(tmp_path, 1).run(rollback=True, hook=at("reboot", change(is_down=True), after=True))
    assert run.stats["failed"] == {"a0": "Cannot probe the host after the reboot: No route to host."}
    assert "It may have the change, and does not answer." in run.text


@pytest.mark.parametrize("operation", ["kube_node cordoned", "kube_node drained"])
def test_a_host_without_schedulers_that_cannot_be_probed_after_its_drain_is_not_changed(tmp_path, operation):
    def hook(it, perform):
        return FAILURE if it.name == "probe" and operation in fleet.runs[0].by_host["a0"] else perform()

    fleet = Fleet(tmp_path, 1)
    assert fleet.run(hook=hook).stats["left_out"] == {"a0": "Cannot probe the host: The module broke down."}


@pytest.mark.parametrize(
    ("fields", "outcome", "reason"),
    [
        ({"tenants": [HOLD]}, "left_out", "Allocations hold"),
        ({"installed": NEW, "loaded": NEW, "applied": NEW_DRIVER}, "left_out", "no longer needs a change"),
        ({"is_down": True}, "failed", "Cannot probe the host: No route to host."),
    ],
)
def test_a_change_is_decided_again_at_the_hosts_start(tmp_path, fields, outcome, reason):
    run = Fleet(tmp_path, 1).run(hook=at("rollout_state planned", change(**fields), after=True))
    assert reason in run.stats[outcome]["a0"]
    assert "rollout_state draining" not in run.by_host["a0"]
    assert "--limit" not in run.stats[outcome]["a0"]


@pytest.mark.parametrize("playbook", ["rollout", "reset"])
@pytest.mark.parametrize(
    ("facts", "given"),
    [
        ({"node": None, "unreadable": ["node: Refused."]}, {"kubernetes": "ignore"}),
        ({"slurm_node": None, "unreadable": ["slurm_node: Refused."]}, {"slurm": False}),
    ],
)
def test_a_scheduler_that_cannot_be_queried_keeps_the_host_up_unless_it_is_ignored(tmp_path, playbook, facts, given):
    has = {"has_node": "node" not in facts, "has_slurm": "node" in facts}
    fleet = Fleet(tmp_path, 1, facts=facts, findings=[XID] * (playbook == "reset"), **has)
    stats = fleet.run(playbook).stats
    assert "Refused." in {**stats["left_out"], **stats["failed"]}["a0"]
    assert fleet["a0"].is_changed is False
    assert ("a0" in stats["failed"] or playbook == "reset") is True
    fleet.run(playbook, **given)
    assert fleet["a0"].is_changed


def test_a_host_without_a_section_is_not_planned(tmp_path):
    only_devices = base64.b64encode(b'{"devices":[],"generation":1,"node_id":"a0"}').decode()
    run = Fleet(tmp_path, 1).run(section=None, bcd_converge_signed_spec={"body": only_devices})
    assert run.by_host["a0"] == ["probe"]
    assert run.stats["failed"] == {}


def test_a_slurm_drain_that_someone_else_takes_over_is_not_reported_as_a_timeout(tmp_path):
    run = Fleet(tmp_path, 1, tenants=[JOB]).run(hook=at("slurm_node drained", change(drained_by="others")))
    assert "drained by someone else" in run.stats["left_out"]["a0"]


def test_an_escalation_is_recorded_before_its_drain(tmp_path):
    fleet = Fleet(tmp_path, 1, hides_a_restart=True)
    fleet.run(section=SYSCTL, hook=at("slurm_node drained", kill))
    assert read_record(fleet["a0"].disk).drained


@pytest.mark.parametrize(
    ("operation", "traits", "phase"),
    [
        ("save_unverified", {}, ""),
        ("drain.yml", {"is_health_cordoned": True}, ""),
        ("resume.yml", {"tenants": [PROCESS]}, "draining"),
    ],
)
def test_the_record_of_a_skipped_host_stays_only_if_it_could_not_be_returned(tmp_path, operation, traits, phase):
    fleet = Fleet(tmp_path, 1, **traits)
    fleet.run(**TASKS, hook=at(operation, lambda _machine: FAILURE))
    assert fleet["a0"].phase == phase


def test_an_ignored_slurm_node_is_neither_drained_nor_awaited(tmp_path):
    fleet = Fleet(tmp_path, 1)
    fleet.reopened.add("a0")
    run = fleet.run(slurm=False)
    assert run.stats["changed"] == ["a0"]
    assert [name for name in run.by_host["a0"] if "slurm" in name] == []


def test_a_driver_that_is_reinstalled_at_its_version_is_not_called_an_upgrade(tmp_path):
    assert (
        Fleet(tmp_path, 1, facts={"driver": {"loaded": NEW}})
        .run(dry_run=True)
        .plan["lines"][0]
        .endswith("nvidia-driver: Change nvidia-driver.")
    )


def test_a_return_to_service_that_cannot_be_recorded_is_a_failure(tmp_path):
    run = Fleet(tmp_path, 1).run(hook=at("save_return", lambda _machine: FAILURE))
    assert "Cannot record the host's return" in run.stats["failed"]["a0"]


def test_a_missing_driver_is_named_although_the_earlier_one_is_offered(tmp_path):
    assert f"offers driver {NEW}" in Fleet(tmp_path, 1, missing_driver=NEW).run(rollback=True).error


def test_a_refused_setting_on_one_host_stops_the_run_before_any_drain(tmp_path):
    fleet = Fleet(tmp_path)
    refused = planned(unit(state="failed", reason="Refused", msg="Invalid branch."))
    run = fleet.run(hook=at("plan", lambda _machine: refused, host="a1"))
    assert "Invalid branch." in run.error
    assert all(map(is_untouched, fleet.machines.values()))


def test_a_host_that_is_lost_before_its_change_stops_the_pool(tmp_path):
    hook = at("rollout_state planned", change(is_down=True), after=True)
    run = Fleet(tmp_path).run(max_unavailable="2", hook=hook)
    assert run.stats["reasons"] == {"a0": "Unreachable", "a1": "PoolStopped"}


def test_a_host_that_is_lost_before_its_rollback_fails(tmp_path):
    fleet = Fleet(tmp_path, 1, bad_driver=NEW)
    fleet.run()
    run = fleet.run(rollback=True, hook=at("probe", change(is_down=True), nth=2))
    assert run.stats["reasons"] == {"a0": "Unreachable"}
    assert run.stats["rolled_back"] == []
