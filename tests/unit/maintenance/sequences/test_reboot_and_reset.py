# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""One host's reboot, and one host's GPU reset."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.options import Options
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.outcome import WORK
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.parse_facts import parse_facts
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.pool.waves import plan_waves
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.run.assessment import (
    Identity,
    passive_entry,
)
from tests.unit.maintenance.support.fleet import FAILURE, Fleet, at, both, change, kill
from tests.unit.maintenance.support.machine import (
    CONTAINER,
    GUEST,
    HOLD,
    JOB,
    KUBERNETES_HOLD,
    POD,
    PROCESS,
    REBOOT_REASON,
    XID,
)
from tests.unit.maintenance.support.probes import probe_result

DUE = {"reboot_reasons": {"cpu": REBOOT_REASON}}
CPU = {"applied": {"cpu": {"isolated": "2-3"}}}


@pytest.mark.parametrize(("playbook", "traits"), [("reboot", DUE), ("reset", {"findings": [XID]})])
def test_a_kubernetes_hold_is_no_obstacle_once_its_pods_have_left(tmp_path, playbook, traits):
    fleet = Fleet(tmp_path, 1, tenants=[KUBERNETES_HOLD, POD], **traits)
    assert fleet.run(playbook, bcd_reset_kubernetes="cordon", bcd_reboot_drain=False).stats["left_out"]
    assert fleet["a0"].is_changed is False
    assert fleet["a0"].is_unavailable is False
    fleet.run(playbook)
    assert fleet["a0"].is_changed is True
    assert fleet["a0"].tenants == [KUBERNETES_HOLD]


def test_a_pod_that_outlasts_the_drain_on_a_kubernetes_hold_prevents_the_reboot(tmp_path):
    fleet = Fleet(tmp_path, 1, tenants=[KUBERNETES_HOLD], **DUE)
    run = fleet.run("reboot", hook=at("save_unverified", change(tenants=[KUBERNETES_HOLD, POD])))
    assert list(run.stats["left_out"]) == ["a0"]
    assert fleet["a0"].boots == 0


@pytest.mark.parametrize("operation", ["lease", "save_unverified"])
def test_a_host_that_no_longer_needs_its_reboot_stays_up(tmp_path, operation):
    fleet = Fleet(tmp_path, 1, **DUE)
    run = fleet.run("reboot", hook=at(operation, change(reboot_reasons={})))
    assert "no longer needs a reboot" in run.stats["left_out"]["a0"]
    assert fleet["a0"].boots == 0
    assert fleet.most_unavailable == (operation == "save_unverified")
    assert fleet["a0"].is_unavailable is False


def test_a_slurm_node_that_was_emptied_by_hand_is_rebooted_only_on_request_and_stays_drained(tmp_path):
    fleet = Fleet(tmp_path, 1, drained_by="others", **DUE)
    assert fleet.run("reboot").stats["reasons"] == {"a0": "TakenOutByOthers"}
    assert fleet["a0"].boots == 0
    assert fleet.run("reboot", skip_drained=False).stats["rebooted"] == ["a0"]
    assert fleet["a0"].drained_by == "others"
    fleet = Fleet(tmp_path, 1, drained_by="others", **DUE)
    run = fleet.run("reboot", skip_drained=False, hook=at("kube_node cordoned", change(drained_by="us")))
    assert "no longer drained and empty" in run.stats["left_out"]["a0"]


@pytest.mark.parametrize("playbook", ["reboot", "rollout", "reset"])
@pytest.mark.parametrize(
    "obstacle", [{"tenants": [HOLD]}, {"tenants": [JOB], "jobs_end_at": 10**6}], ids=["hold", "job"]
)
def test_a_host_that_failed_its_verification_is_not_returned_by_a_run_that_skips_it(tmp_path, playbook, obstacle):
    fleet = Fleet(tmp_path, 1, ignores_reboots=True, **DUE, **CPU)
    assert "still needs a reboot" in fleet.run("reboot").stats["failed"]["a0"]
    vars(fleet["a0"]).update(obstacle, findings=[XID], **DUE)
    assert list(fleet.run(playbook).stats["left_out"]) == ["a0"]
    assert fleet["a0"].takes_work is False


def test_a_reboot_is_verified_for_a_tasks_unit_that_the_section_lacks(tmp_path):
    fleet = Fleet(tmp_path, 1, **DUE, **CPU)
    unit = {"unit": "iommu", "pending": [{"reason": "RebootRequired", "message": "The IOMMU is off."}]}
    fleet["a0"].reapply = lambda _units: {"changed": False, "units": [unit], "not_ready": []}
    assert "still needs a reboot: The IOMMU is off." in fleet.run("reboot").stats["failed"]["a0"]


def test_again_reboots_a_host_whose_reboot_had_no_effect(tmp_path):
    fleet = Fleet(tmp_path, 1, ignores_reboots=True, **DUE, **CPU)
    fleet.run("reboot")
    assert list(fleet.run("reboot").stats["failed"]) == ["a0"]
    assert fleet["a0"].boots == 1
    run = fleet.run("reboot", again=True, hook=at("reboot", change(ignores_reboots=False)))
    assert run.stats["rebooted"] == ["a0"]
    assert fleet["a0"].boots == 2
    assert fleet["a0"].is_unavailable is False
    assert fleet.run("reboot", again=True).stats["proved"] == ["a0"]
    assert fleet["a0"].boots == 2


def test_a_rebooted_host_that_someone_else_has_cordoned_is_really_verified(tmp_path):
    fleet = Fleet(tmp_path, 1, **DUE)
    fleet.run("reboot", hook=at("restore", kill))
    fleet["a0"].cordoned_by = "others"
    assert fleet.run("reboot").stats["proved"] == ["a0"]
    assert fleet["a0"].cordoned_by == "others"


@pytest.mark.slow
def test_a_host_that_needs_another_reboot_by_its_start_is_not_reported_as_verified(tmp_path):
    fleet = Fleet(tmp_path, 1, **DUE)
    fleet.run("reboot", hook=at("restore", kill))
    run = fleet.run("reboot", hook=at("lease", change(**DUE)))
    assert run.stats["proved"] == []
    assert list(run.stats["left_out"]) == ["a0"]
    assert fleet["a0"].takes_work is False


@pytest.mark.parametrize(
    ("operation", "result", "reason"),
    [
        ("restore", {**FAILURE, "not_ready": []}, "Cannot apply the units"),
        ("plan", FAILURE, "Cannot verify the reboot"),
        ("plan", {"section": {"state": "FAILED", "message": "Bad.", "conditions": []}, "units": []}, "reboot: Bad."),
    ],
)
def test_a_failed_verification_stops_the_pool_and_undoes_an_uncordon(tmp_path, operation, result, reason):
    fleet = Fleet(tmp_path, **DUE)
    fleet.reopened.add("a0")
    hook = both(at("reboot", change(cordoned_by=None), after=True), at(operation, lambda _machine: result))
    run = fleet.run("reboot", max_unavailable="2", hook=hook)
    assert reason in run.stats["failed"]["a0"]
    assert fleet["a0"].takes_work is False
    assert fleet["a1"].boots == 0


def test_a_failed_reboot_without_a_cordon_sets_none(tmp_path):
    fleet = Fleet(tmp_path, 1, ignores_reboots=True, **DUE, **CPU)
    assert list(fleet.run("reboot", cordon=False, drain=False).stats["failed"]) == ["a0"]
    assert fleet["a0"].cordoned_by is None


def test_a_node_that_does_not_come_back_stops_the_pool(tmp_path):
    run = Fleet(tmp_path, **DUE).run("reboot", max_unavailable="2", hook=at("reboot", change(is_ready=False)))
    assert run.stats["reasons"] == {"a0": "NotBackInService", "a1": "PoolStopped"}
    assert list(run.stats["failed"]) == ["a0"]


def test_pods_that_the_kubelet_rejects_after_the_boot_fail_the_host(tmp_path):
    def hook(operation, perform):
        return {**perform(), "rejected_pods": ["old", *["new"] * operation.machine.boots]}

    assert "failed new with Unexpected" in Fleet(tmp_path, 1, **DUE).run("reboot", hook=hook).stats["failed"]["a0"]


@pytest.mark.parametrize(("user", "is_drained"), [(HOLD, False), (GUEST, False), (CONTAINER, False), (PROCESS, True)])
def test_a_gpu_in_use_is_not_reset(tmp_path, user, is_drained):
    fleet = Fleet(tmp_path, 1, findings=[XID], tenants=[user])
    assert user.name in fleet.run("reset").stats["left_out"]["a0"]
    assert fleet["a0"].resets == 0
    assert fleet["a0"].is_unavailable is False
    assert fleet.most_unavailable == is_drained


@pytest.mark.parametrize(("mode", "skipped"), [("mps", ["a0"]), ("timeslice", [])])
def test_a_gpu_is_not_reset_if_a_slot_of_another_would_prevent_its_test(tmp_path, mode, skipped):
    gpus = [
        {"index": index, "uuid": uuid, "pci": pci, "name": "L40S", "sharing": {"mode": mode}}
        for index, (uuid, pci) in enumerate([(XID["uuid"], XID["pci"]), ("GPU-b", "0000:18:00.0")])
    ]
    fleet = Fleet(tmp_path, 1, findings=[XID], tenants=[HOLD._replace(devices=("GPU-b/s0",))], facts={"gpus": gpus})
    assert list(fleet.run("reset", dry_run=True).stats["left_out"]) == skipped


@pytest.mark.parametrize("fields", [{"findings": []}, {"tenants": [HOLD]}])
def test_a_reset_is_decided_again_at_the_hosts_start(tmp_path, fields):
    fleet = Fleet(tmp_path, 1, findings=[XID])
    run = fleet.run("reset", hook=at("lease", change(**fields)))
    assert list(run.stats["left_out"]) == ["a0"]
    assert fleet.most_unavailable == 0


def test_a_reset_that_is_held_back_returns_the_host(tmp_path):
    fleet = Fleet(tmp_path, 1, findings=[XID])
    assert "holds the reset back" in fleet.run("reset", bcd_converge_max_disruption="none").stats["failed"]["a0"]
    assert not fleet["a0"].is_unavailable


def test_a_gpu_that_stays_sick_keeps_its_host_out_whatever_runs_next(tmp_path):
    fleet = Fleet(tmp_path, findings=[XID])
    fleet["a0"].stays_sick = True
    run = fleet.run("reset", max_unavailable="2")
    assert "Xid 119" in run.stats["failed"]["a0"]
    assert run.stats["reset"] == ["a1"]
    vars(fleet["a0"]).update(DUE, tenants=[PROCESS])
    for playbook in ("reset", "reboot", "rollout"):
        reason = fleet.run(playbook, limit=["a0"]).stats["left_out"]["a0"]
        assert ("still in use" if playbook == "reset" else "Run the reset playbook") in reason
        assert fleet["a0"].takes_work is False
        assert fleet["a0"].boots == 0


def test_unreadable_health_is_not_taken_for_a_healthy_gpu(tmp_path):
    fleet = Fleet(tmp_path, 1, facts={"findings": None, "unreadable": ["findings: No log."]})
    assert "Cannot check the GPUs' health" in fleet.run("reset").stats["failed"]["a0"]


@pytest.mark.parametrize("playbook", ["reboot", "reset"])
def test_a_failed_rollout_is_left_to_the_rollout(tmp_path, playbook):
    fleet = Fleet(tmp_path, 1)
    fleet.run(hook=at("gpu_verify", lambda _machine: FAILURE))
    vars(fleet["a0"]).update(DUE)
    assert "Run the rollout playbook" in fleet.run(playbook, bcd_reset_gpus="all").stats["left_out"]["a0"]


@pytest.mark.parametrize(("playbook", "traits"), [("reboot", DUE), ("reset", {"findings": [XID]})])
@pytest.mark.parametrize("operation", ["probe", "lease"])
def test_a_host_that_is_lost_before_its_start_uses_the_budget_and_stops_nothing(tmp_path, playbook, traits, operation):
    fleet = Fleet(tmp_path, **traits)
    stats = fleet.run(playbook, max_unavailable="2", hook=at(operation, change(is_down=True))).stats
    assert {**stats["left_out"], **stats["failed"]} == {"a0": "Cannot probe the host: No route to host."}
    assert fleet.having(is_changed=True) == ["a1"]


def test_a_unit_that_stays_not_ready_fails_the_reboot(tmp_path):
    def hook(operation, perform):
        return {**perform(), "not_ready": ["Fabric Manager has not started."]}

    assert "Fabric Manager has not" in Fleet(tmp_path, 1, **DUE).run("reboot", hook=hook).stats["failed"]["a0"]


def test_a_reboot_is_not_verified_without_the_applied_units(tmp_path):
    run = Fleet(tmp_path, 1, **DUE).run("reboot", hook=at("read_applied", lambda _machine: FAILURE))
    assert run.stats["failed"]["a0"].startswith("Cannot verify the reboot: The module broke down.")


def test_again_does_not_repeat_a_reboot_that_someone_made_during_the_drain(tmp_path):
    fleet = Fleet(tmp_path, 1, has_slurm=False, **DUE)
    by_hand = change(boots=1, reboot_reasons={}, rebooted_for=DUE["reboot_reasons"])
    run = fleet.run("reboot", again=True, hook=at("kube_node cordoned", by_hand))
    assert "no longer needs a reboot" in run.stats["left_out"]["a0"]
    assert fleet["a0"].boots == 1


def test_a_host_that_a_rollout_has_taken_by_its_start_is_not_returned(tmp_path):
    fleet = Fleet(tmp_path, 1, **DUE)
    fleet.run("reboot", hook=at("restore", kill))
    run = fleet.run("reboot", hook=at("lease", lambda it: it.rollout_state(False, state="draining") and None))
    assert run.end["lines"][-1] == "Next: for a0, run the rollout playbook"
    assert not fleet["a0"].takes_work


@pytest.mark.slow
def test_a_host_that_is_shutting_down_by_its_start_stays_cordoned(tmp_path):
    fleet = Fleet(tmp_path, 1, **DUE)
    fleet.run("reboot", hook=at("kube_node drained", kill))
    fleet.run("reboot", hook=at("lease", change(facts={"going_down": "a reboot is scheduled"})))
    assert fleet["a0"].boots == 0
    assert fleet["a0"].takes_work is False


@pytest.mark.parametrize("playbook", ["reboot", "reset"])
def test_a_host_whose_rollout_record_is_unreadable_is_left_alone(tmp_path, playbook):
    fleet = Fleet(tmp_path, 1, findings=[XID], facts={"rollout": None, "unreadable": ["rollout: Damaged."]}, **DUE)
    assert fleet.run(playbook).stats["left_out"] == {"a0": "Damaged."}


@pytest.mark.parametrize(
    ("gpus", "facts", "reason"),
    [("0", {}, ""), ("7", {}, "bcd_reset_gpus"), ("0", {"gpus": None, "unreadable": ["gpus: No."]}, "Cannot list")],
)
def test_named_gpus_are_reset_whatever_their_health(tmp_path, gpus, facts, reason):
    fleet = Fleet(tmp_path, 1, facts=facts)
    assert reason in fleet.run("reset", gpus=gpus).stats["failed"].get("a0", "")
    assert fleet["a0"].resets == (not reason)


def test_a_reset_does_not_begin_on_a_host_whose_record_has_become_unreadable(tmp_path):
    damaged = change(facts={"unverified": None, "unreadable": ["unverified: Damaged."]})
    assert Fleet(tmp_path, 1, findings=[XID]).run("reset", hook=at("lease", damaged)).stats["failed"] == {
        "a0": "Damaged."
    }


@pytest.mark.parametrize(("playbook", "traits"), [("reboot", DUE), ("reset", {"findings": [XID]})])
def test_a_drain_that_times_out_does_not_return_an_unverified_host(tmp_path, playbook, traits):
    fleet = Fleet(tmp_path, 1, ignores_reboots=True, stays_sick=True, **CPU, **traits)
    fleet.run(playbook)
    vars(fleet["a0"]).update(traits, tenants=[POD], has_disruption_budget=True)
    assert list(fleet.run(playbook).stats["left_out"]) == ["a0"]
    assert fleet["a0"].takes_work is False


def test_a_host_that_is_skipped_before_its_drain_is_only_probed(tmp_path):
    run = Fleet(tmp_path, 1, **DUE).run("reboot", hook=at("lease", change(tenants=[HOLD])))
    assert set(run.by_host["a0"]) == {"probe", "lease"}


def test_a_cordoned_host_whose_reason_to_reboot_has_gone_is_verified_before_it_returns(tmp_path):
    fleet = Fleet(tmp_path, 1, **DUE)
    fleet.run("reboot", hook=at("kube_node drained", kill))
    fleet["a0"].reboot_reasons = {}
    assert "plan" in fleet.run("reboot").by_host["a0"]
    assert fleet["a0"].is_unavailable is False


def test_again_keeps_a_newer_reason_to_reboot(tmp_path):
    fleet = Fleet(tmp_path, 1, ignores_reboots=True, rebooted_for={"iommu": "Earlier."}, **CPU, **DUE)
    assert REBOOT_REASON in fleet.run("reboot", again=True, dry_run=True).plan["lines"][0]


@pytest.mark.slow
@pytest.mark.parametrize("without", ["has_node", "has_slurm"])
def test_a_reset_finishes_a_sick_host_that_a_reboot_left_unverified(tmp_path, without):
    fleet = Fleet(tmp_path, 1, **{without: False}, **DUE)
    fleet.run("reboot", hook=at("restore", kill))
    fleet["a0"].findings = [XID]
    run = fleet.run("reset")
    assert run.stats["reset"] == ["a0"]
    assert [it.options["arguments"]["rebooted_for"] for it in run.log if it.name == "restore"] == [["cpu"]]
    assert fleet["a0"].takes_work


def test_a_reset_that_ignores_kubernetes_ignores_a_cordon_but_not_a_lost_host(tmp_path):
    fleet = Fleet(tmp_path, cordoned_by="others", findings=[XID])
    fleet["a1"].is_down = True
    run = fleet.run("reset", kubernetes="ignore", max_unavailable="2")
    assert run.stats["reset"] == ["a0"]
    assert run.stats["failed"] == {"a1": "Cannot probe the host: No route to host."}
    assert [it.options["gpus"] for it in run.log if it.name == "gpu_reset"] == [["00000000:17:00.0"]]


def test_again_does_not_reboot_a_host_that_has_never_been_rebooted(tmp_path):
    assert Fleet(tmp_path, 1, ignores_reboots=True, **CPU).run("reboot", again=True).by_host["a0"] == ["probe"]


def test_rejected_pods_do_not_fail_a_host_that_was_not_rebooted(tmp_path):
    fleet = Fleet(tmp_path, 1, cordoned_by="us")
    run = fleet.run("reboot", hook=lambda _operation, perform: {**perform(), "rejected_pods": ["old"]})
    assert run.stats["failed"] == {}
    assert fleet["a0"].is_unavailable is False


def test_a_reboot_is_verified_after_a_kill_even_if_the_agent_has_converged_since(tmp_path):
    fleet = Fleet(tmp_path, 1, has_node=False, has_slurm=False, **DUE)
    fleet.run("reboot", hook=at("restore", kill))
    fleet["a0"].rebooted_for = {}
    assert fleet.run("reboot").stats["proved"] == ["a0"]


def test_a_rollout_finishes_a_host_that_a_reboot_left_unverified(tmp_path):
    fleet = Fleet(tmp_path, 1, **DUE)
    fleet.run("reboot", hook=at("restore", kill))
    run = fleet.run(section={"nvidia-driver": {"version": fleet["a0"].loaded}})
    assert run.stats["changed"] == ["a0"]
    assert "a0: Finish an earlier run." in run.said


def test_a_failed_reboot_is_followed_by_the_same_command(tmp_path):
    run = Fleet(tmp_path, 1, **DUE).run("reboot", hook=at("gpu_verify", lambda _machine: FAILURE))
    assert run.end["lines"][-1] == "Next: resolve the reasons above, then run the same command again"


def test_a_host_that_has_only_the_record_of_a_cordon_is_not_verified(tmp_path):
    node = {"name": "a0", "ready": True, "cordoned_by": None, "remembered": True}
    run = Fleet(tmp_path, 1, facts={"node": node}).run("reboot")
    assert "kube_node schedulable" in run.by_host["a0"]
    assert "plan" not in run.by_host["a0"]


def test_a_host_that_no_longer_looks_rebooted_by_its_start_is_verified_all_the_same(tmp_path):
    fleet = Fleet(tmp_path, 1, rebooted_for=DUE["reboot_reasons"])
    assert "plan" in fleet.run("reboot", hook=at("lease", change(rebooted_for={}))).by_host["a0"]


def test_finishing_the_reset_of_a_host_in_service_uses_the_budget():
    record = {"playbook": "reset", "boot_id": "one", "subjects": [], "known": []}
    probed = probe_result(unverified=record, findings=[], tenants=[])
    member = passive_entry(Identity("a0"), parse_facts(probed), Options(playbook="reset")).member
    assert plan_waves([member], "reset").operations == {"a0": WORK}
