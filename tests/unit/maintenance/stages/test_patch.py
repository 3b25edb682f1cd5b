# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Requested reboots and patches, through the shipped action."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.maintenance_status import read_rollout
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import patch_record
from tests.unit.maintenance.support.faults import FAULTS, fail, kill_after, uncordon
from tests.unit.maintenance.support.fleet import FAILURE, Fleet, at, change
from tests.unit.maintenance.support.machine import CONTAINER, HOLD, JOB, NEW, POD, PROCESS, REBOOT_REASON, XID

PATCH = {"request": "2026-12", "patch_tasks": "patch.yml"}
XID_79 = {**XID, "code": "xid-79", "verdict": "reboot", "message": "GPU 0 has fallen off the bus."}
NEW_KERNEL = {"reboot_causes": {"kernel": "Kernel 6.8.0-90 is installed."}}
NO_MODULE = {"next_kernel": {"release": "6.8.0-90", "nvidia_module": False}}
COMMAND = ["ansible-playbook", "bettercompute.bcd.reboot"]
MAIN_FAULTS = [fail, kill_after, uncordon]
SWEEP = [*MAIN_FAULTS, *(pytest.param(fault, marks=pytest.mark.matrix) for fault in FAULTS if fault not in MAIN_FAULTS)]
NO_SCHEDULER = {"has_node": False, "has_slurm": False}


def boots(fleet):
    return [machine.boots for machine in fleet.machines.values()]


def failed_patch(folder, **traits):
    fleet = Fleet(folder, 2, **traits)
    fleet.run("reboot", **PATCH, hook=at("patch.yml", lambda _machine: FAILURE))
    return fleet


@pytest.mark.parametrize("cause", [{"facts": NEW_KERNEL}, {"installed": NEW}, {"findings": [XID_79]}], ids=str)
def test_a_host_is_named_and_the_printed_command_reboots_it_once(tmp_path, cause):
    fleet = Fleet(tmp_path)
    vars(fleet["a0"]).update(cause)
    run = fleet.run("reboot", argv=COMMAND)
    assert ("Reboot needed (1): a0" if "facts" in cause else "Failed (1): a0") in run.text
    assert run.text.endswith("bettercompute.bcd.reboot -e bcd_reboot_if_needed=true --limit a0")
    assert "nothing is left" not in run.text
    assert boots(fleet) == [0, 0]

    run = fleet.run("reboot", if_needed=True, hook=at("reboot", change(facts={}, findings=[])))
    assert run.stats["rebooted"] == ["a0"]
    assert "nothing is left" in fleet.run("reboot", if_needed=True).text
    assert boots(fleet) == [1, 0]


@pytest.mark.slow
@pytest.mark.parametrize(("cause", "expected"), [({"facts": NEW_KERNEL}, [1, 0]), ({"findings": [XID_79]}, [1, 1])])
def test_a_cause_that_outlasts_the_reboot_fails_the_host_without_a_second_reboot(tmp_path, cause, expected):
    fleet = Fleet(tmp_path, **cause)
    for _run in range(2):
        assert "a0" in fleet.run("reboot", if_needed=True, max_unavailable=2).stats["failed"]
        assert boots(fleet) == expected
        assert not fleet["a0"].takes_work


@pytest.mark.slow
def test_each_name_patches_each_host_once(tmp_path):
    fleet = Fleet(tmp_path)
    assert "Not patched (2)" in fleet.run("reboot", patch_tasks="patch.yml").text
    fleet.run("reboot", **PATCH, check=True)
    fleet.run("reboot", **PATCH, limit=["a1"])
    assert boots(fleet) == [0, 1]
    fleet.run("reboot", **PATCH)
    fleet.run("reboot", request="firmware")
    assert "Already finished (2)" in fleet.run("reboot", **PATCH).text
    assert boots(fleet) == [2, 2]


@pytest.mark.parametrize("name", [False, "false", "true", 0, ["a0"], "two words"])
def test_a_request_must_be_a_name(tmp_path, name):
    assert "Invalid bcd_reboot_request" in Fleet(tmp_path, 1).run("reboot", request=name).error


@pytest.mark.parametrize("tenant", [PROCESS._replace(is_permanent=True), CONTAINER])
def test_a_workload_skips_its_host_before_the_drain(tmp_path, tenant):
    fleet = Fleet(tmp_path, 1, tenants=[tenant, POD])
    assert "bcd_reboot_ignore_processes=true" in fleet.run("reboot", request="x1").stats["left_out"]["a0"]
    assert fleet.most_unavailable == 0
    assert fleet.run("reboot", request="x1", ignore_processes=True).stats["rebooted"] == ["a0"]


def test_a_host_that_would_lose_its_mig_devices_is_skipped_before_the_drain(tmp_path):
    fleet = Fleet(tmp_path, 1, facts={"mig_returns": False})
    assert "bcd_reboot_ignore_lost: [devices]" in fleet.run("reboot", **PATCH).stats["left_out"]["a0"]
    assert fleet.most_unavailable == 0
    assert fleet.run("reboot", **PATCH, ignore_lost="devices").stats["rebooted"] == ["a0"]


def test_a_process_that_starts_during_the_drain_prevents_the_patch(tmp_path):
    fleet = Fleet(tmp_path, 1, reboot_reasons={"cpu": REBOOT_REASON})
    run = fleet.run("reboot", **PATCH, hook=at("kube_node drained", change(tenants=[PROCESS])))
    assert "patch.yml" not in run.by_host["a0"]
    assert fleet.having(boots=0, is_unavailable=False) == ["a0"]


def test_a_request_waits_for_jobs_and_evicts_other_pods_by_default(tmp_path):
    fleet = Fleet(tmp_path, 1, tenants=[POD], jobs_end_at=10**10)
    assert "still has jobs" in fleet.run("reboot", request="x1", drain="").stats["left_out"]["a0"]
    fleet["a0"].jobs_end_at = 0
    assert fleet.run("reboot", request="x1", drain="").stats["rebooted"] == ["a0"]


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("damage", "text", "reboots"),
    [
        (lambda _machine: FAILURE, "Your patch tasks failed", 0),
        (change(facts=NO_MODULE), "has no NVIDIA module", 0),
        (change(installed=NEW, facts={"next_boot": {"problems": {"ModuleMismatch": "Too old."}}}), "Too old.", 0),
        (change(installed=NEW, bad_driver=NEW), "CUDA failed", 1),
        (change(is_ready=False), "is not Ready", 1),
    ],
)
def test_a_bad_patch_takes_only_the_canary_however_often_it_runs(tmp_path, damage, text, reboots):
    fleet = Fleet(tmp_path, 3)
    for _run in range(2):
        run = fleet.run("reboot", **PATCH, max_unavailable="100%", forks=3, hook=at("patch.yml", damage))
        assert text in run.stats["failed"]["a0"]
        assert fleet.having(is_unavailable=True) == ["a0"]
        assert boots(fleet) == [reboots, 0, 0]

    repair = at("patch.yml", change(facts={}, bad_driver="", is_ready=True))
    assert fleet.run("reboot", **PATCH, again=True, hook=repair).stats["rebooted"] == ["a0", "a1", "a2"]


@pytest.mark.safeguard
@pytest.mark.parametrize("damage", [{"findings": [XID]}, {"is_down": True}])
def test_a_canary_that_fails_after_its_return_stops_this_run_and_the_next(tmp_path, damage):
    fleet = Fleet(tmp_path)

    def hook(operation, perform):
        if operation.name == "probe" and "lease" not in operation.options and operation.machine.boots:
            vars(operation.machine).update(damage)
        return perform()

    for _run in range(2):
        assert list(fleet.run("reboot", **PATCH, max_unavailable=2, soak=20, hook=hook).stats["failed"]) == ["a0"]
        assert boots(fleet) == [1, 0]
    assert fleet["a0"].phase == ""


@pytest.mark.safeguard
@pytest.mark.parametrize("playbook", ["reboot", "rollout", "reset"])
def test_no_run_without_the_tasks_returns_a_half_patched_host(tmp_path, playbook):
    fleet = failed_patch(tmp_path)
    fleet.run(playbook, bcd_reset_gpus="all")
    assert not fleet["a0"].takes_work
    assert fleet["a0"].is_changed == (playbook == "rollout")  # another driver may repair it


@pytest.mark.parametrize("tenant", [HOLD, PROCESS])
def test_a_half_patched_host_that_is_busy_stops_its_pool(tmp_path, tenant):
    fleet = failed_patch(tmp_path, **NO_SCHEDULER)
    fleet["a0"].tenants = [tenant]
    assert "unfinished" in fleet.run("reboot", **PATCH, max_unavailable=2).stats["failed"]["a0"]
    assert boots(fleet) == [0, 0]


@pytest.mark.slow
def test_the_status_shows_a_patch_until_it_is_verified(tmp_path):
    fleet = failed_patch(tmp_path)
    assert read_rollout(fleet["a0"].disk)["state"] == "failed"
    fleet.run("reboot", **PATCH)
    assert read_rollout(fleet["a0"].disk) is None


@pytest.mark.slow
def test_giving_a_patch_up_takes_only_its_host_and_does_not_finish_the_request(tmp_path):
    fleet = failed_patch(tmp_path)
    assert fleet.run("reboot", patch_tasks="empty.yml").stats["rebooted"] == ["a0"]
    assert fleet.run("reboot", **PATCH).stats["rebooted"] == ["a0", "a1"]


@pytest.mark.slow
def test_a_reboot_by_hand_does_not_finish_a_failed_patch(tmp_path):
    fleet = failed_patch(tmp_path)
    fleet["a0"].boots = 1
    assert "patch.yml" in fleet.run("reboot", **PATCH).by_host["a0"]


@pytest.mark.parametrize("other", [{"request": "2027-01"}, {"if_needed": True}, {}], ids=str)
def test_another_requests_tasks_do_not_finish_a_failed_patch(tmp_path, other):
    fleet = failed_patch(tmp_path)
    (tmp_path / "monthly.yml").write_text("- ansible.builtin.command: apt-get dist-upgrade -y\n")
    run = fleet.run("reboot", **other, patch_tasks="monthly.yml", argv=COMMAND)
    assert "would not finish" in run.stats["failed"]["a0"]
    next_step = run.text.partition("Next:")[2]
    assert f"-e bcd_reboot_request=2026-12 -e bcd_reboot_patch_tasks={tmp_path}/patch.yml" in next_step
    assert boots(fleet) == [0, 0]
    assert not fleet["a0"].takes_work


@pytest.mark.slow
def test_a_failed_attempt_to_give_a_patch_up_keeps_its_request(tmp_path):
    fleet = failed_patch(tmp_path)
    assert fleet.run("reboot", patch_tasks="empty.yml", hook=at("empty.yml", change(facts=NO_MODULE))).stats["failed"]
    assert fleet.run("reboot", **PATCH, hook=at("patch.yml", change(facts={}))).stats["rebooted"] == ["a0", "a1"]


@pytest.mark.slow
def test_the_advice_for_an_unnamed_patch_does_not_finish_the_months_request(tmp_path):
    fleet = Fleet(tmp_path, 1)
    record = patch_record.PatchRecord(patch_record.Attempt(patch_record.PATCHING, tasks=f"{tmp_path}/fix.yml"))
    fleet["a0"].disk.put(patch_record.PATH, patch_record.FILE.render(record))
    run = fleet.run("reboot", **PATCH, argv=[*COMMAND, "-e", "bcd_reboot_request=2026-12"])
    command = run.text.partition("Next:")[2].partition("Then:")[0]
    settings = dict(word.split("=") for word in command.split() if "=" in word)
    assert fleet.run("reboot", **PATCH, **settings).stats["rebooted"] == ["a0"]
    assert "patch.yml" in fleet.run("reboot", **PATCH).by_host["a0"]


def test_the_advice_asks_for_a_task_file_whose_path_it_cannot_print(tmp_path):
    fleet = Fleet(tmp_path, 1)
    record = patch_record.PatchRecord(
        patch_record.Attempt(patch_record.PATCHING, request="upgrade", tasks="/my site/upgrade.yml")
    )
    fleet["a0"].disk.put(patch_record.PATH, patch_record.FILE.render(record))
    run = fleet.run("reboot", **PATCH, argv=COMMAND)
    assert "-e bcd_reboot_patch_tasks=ITS_TASK_FILE" in run.text.partition("Next:")[2]


def test_an_update_of_the_driver_does_not_stand_in_for_failed_tasks(tmp_path):
    fleet = failed_patch(tmp_path)
    run = fleet.run("patch", request="2026-12", update_system=False, update_driver=True)
    assert "would not finish" in run.stats["failed"]["a0"]


@pytest.mark.slow
@pytest.mark.parametrize("given", [{"request": "2027-01"}, {"patch_tasks": "fixed.yml"}], ids=str)
def test_the_same_request_or_the_same_tasks_finish_a_failed_patch(tmp_path, given):
    fleet = failed_patch(tmp_path)
    assert fleet.run("reboot", **PATCH | given).stats["rebooted"] == ["a0", "a1"]


@pytest.mark.slow
def test_a_request_that_changes_during_the_run_keeps_its_first_name(tmp_path):
    """As a template of the date does at a month's end."""
    fleet = Fleet(tmp_path, 2)

    def change_month(operation, perform):
        if operation.name == "reboot":
            fleet.runs[0].variables["bcd_reboot_request"] = "2027-01"
        return perform()

    assert fleet.run("reboot", **PATCH, hook=change_month).stats["rebooted"] == ["a0", "a1"]
    assert fleet.run("reboot", **PATCH | {"request": "2027-01"}).stats["rebooted"] == ["a0", "a1"]


def test_only_patch_tasks_take_a_host_whose_next_kernel_lacks_the_module(tmp_path):
    fleet = Fleet(tmp_path, 1, facts=NO_MODULE)
    assert "has no NVIDIA module" in fleet.run("reboot", request="x1").stats["failed"]["a0"]
    assert fleet.most_unavailable == 0
    assert fleet.run("reboot", **PATCH, hook=at("patch.yml", change(facts={}))).stats["rebooted"] == ["a0"]


@pytest.mark.sampled
@pytest.mark.slow
@pytest.mark.parametrize("fault", SWEEP, ids=lambda fault: fault.__name__)
@pytest.mark.parametrize(
    "given", [PATCH, pytest.param({"request": "x1"}, marks=pytest.mark.matrix)], ids=["patch", "reboot"]
)
def test_after_a_fault_at_any_operation_the_next_run_finishes_with_one_reboot(tmp_path, given, fault):
    operations = Fleet(tmp_path, 1, tenants=[POD, JOB]).run("reboot", **given).by_host["a0"]
    for number, name in enumerate(operations):
        fleet = Fleet(tmp_path, 1, tenants=[POD, JOB])

        def hook(operation, perform, fleet=fleet, number=number):
            def perform_and_mark():
                if operation.name == "patch.yml":
                    operation.machine.unchecked.add("plan")
                return perform()

            if operation.number == number:
                return fault(fleet, operation.machine, perform_and_mark)
            return perform_and_mark()

        fleet.run("reboot", **given, hook=hook)
        fleet.let_leases_expire()
        vars(fleet["a0"]).update(is_down=False, tenants=[], jobs_end_at=0, has_disruption_budget=False)
        run = fleet.run("reboot", **given)
        assert fleet.having(boots=1, is_unavailable=False, unchecked=set()), f"{number} {name}: {run.text}"
        assert "Already finished" in fleet.run("reboot", **given).text


@pytest.mark.parametrize(("paused", "probes"), [([], 1), (["vllm"], 2)])
def test_only_a_pause_calls_for_a_second_probe_before_the_patch(tmp_path, paused, probes):
    fleet = Fleet(tmp_path, 1, **NO_SCHEDULER)
    operations = fleet.run("reboot", **PATCH, pause_services=paused).by_host["a0"]
    before_patch = operations[operations.index("save_baseline") : operations.index("patch.yml")]
    assert before_patch.count("probe") == probes


def test_a_patch_is_recorded_with_the_facts_of_its_verification(tmp_path):
    operations = Fleet(tmp_path, 1, **NO_SCHEDULER).run("reboot", **PATCH).by_host["a0"]
    assert operations[operations.index("gpu_verify") :].count("probe") == 1
