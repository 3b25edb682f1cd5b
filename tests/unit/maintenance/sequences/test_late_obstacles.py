# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An obstacle that appears after a host's maintenance has begun still keeps it from the next harmful step."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import paused
from tests.unit.maintenance.support.fleet import FAILURE, SYSCTL, Fleet, at, both, change, kill
from tests.unit.maintenance.support.machine import GUEST, NEW, POD, PROCESS, REBOOT_REASON, XID
from tests.unit.maintenance.support.timer import DAY, Timer

DUE = {"reboot_reasons": {"cpu": REBOOT_REASON}}
PATCH = {"request": "2026-12", "patch_tasks": "patch.yml"}
NO_MODULE = {"next_kernel": {"release": "6.8.0-90", "nvidia_module": False}}
UNKNOWN_KERNEL = {"unreadable": ["next_kernel: Cannot read grub.cfg."]}
TEN_MINUTES = "00:00-00:10 UTC"


@pytest.mark.safeguard
@pytest.mark.parametrize("tenant", [PROCESS, GUEST], ids=["process", "guest"])
def test_a_workload_that_starts_during_the_patch_prevents_the_reboot(tmp_path, tenant):
    fleet = Fleet(tmp_path, 1)

    run = fleet.run("reboot", **PATCH, hook=at("patch.yml", change(tenants=[tenant])))

    assert fleet["a0"].boots == 0
    assert tenant.name in run.stats["failed"]["a0"]
    fleet["a0"].tenants = []
    assert fleet.run("reboot", **PATCH).stats["rebooted"] == ["a0"]


@pytest.mark.parametrize(
    ("facts", "reason"),
    [
        ({"going_down": "a poweroff is scheduled"}, "ShuttingDown"),
        ({"ineffective_reboots": ["cpu"]}, "RebootIneffective"),
        ({"unreadable": ["patch: Damaged."]}, "StateUnreadable"),
    ],
)
def test_no_pod_is_evicted_for_a_reboot_that_may_no_longer_happen(tmp_path, facts, reason):
    fleet = Fleet(tmp_path, 1, tenants=[POD], **DUE)

    run = fleet.run("reboot", hook=at("kube_node cordoned", change(facts=facts)))

    assert fleet["a0"].tenants == [POD]
    assert fleet["a0"].boots == 0
    assert run.stats["reasons"] == {"a0": reason}


def test_a_slurm_node_that_an_administrator_takes_over_is_not_rebooted(tmp_path):
    fleet = Fleet(tmp_path, 1, **DUE)

    run = fleet.run("reboot", skip_drained=True, hook=at("kube_node cordoned", change(drained_by="others")))

    assert fleet["a0"].boots == 0
    assert run.stats["reasons"] == {"a0": "TakenOutByOthers"}


def test_a_patch_that_leaves_the_next_boot_unknown_stops_the_pool(tmp_path):
    fleet = Fleet(tmp_path)

    run = fleet.run("reboot", **PATCH, max_unavailable=2, hook=at("patch.yml", change(facts=UNKNOWN_KERNEL)))

    assert fleet.having(boots=1) == []
    assert run.stats["reasons"]["a0"] == "NextBootUnknown"


@pytest.mark.parametrize(
    ("facts", "reason"), [({"mig_returns": False}, "would lose its MIG devices"), (NO_MODULE, "has no NVIDIA module")]
)
def test_a_failed_reset_is_not_followed_by_a_reboot_that_would_do_harm(tmp_path, facts, reason):
    fleet = Fleet(tmp_path, 1, findings=[XID], stays_sick=True, facts=facts)

    run = fleet.run("reset", allow_reboot=True)

    assert fleet["a0"].boots == 0
    assert reason in run.stats["failed"]["a0"]


def test_a_host_whose_next_boot_breaks_during_its_drain_is_not_rebooted_for_a_reset(tmp_path):
    fleet = Fleet(tmp_path, 1, findings=[{**XID, "verdict": "reboot"}])

    run = fleet.run("reset", unattended=True, allow_reboot=True, hook=at("kube_node drained", change(facts=NO_MODULE)))

    assert fleet["a0"].boots == 0
    assert fleet["a0"].takes_work
    assert run.stats["reasons"] == {"a0": "NextBootBroken"}


def test_the_next_boot_is_checked_again_after_the_wait_that_follows_a_patch(tmp_path):
    fleet = Fleet(tmp_path, 1)

    run = fleet.run("reboot", **PATCH, hook=at("save_patch", change(facts=NO_MODULE), nth=2))

    assert fleet["a0"].boots == 0
    assert run.stats["reasons"] == {"a0": "NextBootBroken"}


def test_no_drain_begins_if_the_window_closes_while_the_update_is_checked(tmp_path):
    fleet = Fleet(tmp_path, 1)
    fleet.clock.now = 595

    def slow_mirror(_machine):
        fleet.clock.sleep(10)
        return {"changed": False, "updates": {"changes": [], "versions": {"kernel": "6.8.0-90", "driver": ""}}}

    hook = at("read_updates", slow_mirror)
    run = fleet.run(
        "patch", patch_tasks="patch.yml", update_system=False, update_driver=True, window=TEN_MINUTES, hook=hook
    )

    assert fleet.most_unavailable == 0
    assert run.stats["reasons"] == {"a0": "WindowClosed"}


def test_a_drain_that_the_plan_did_not_foresee_waits_for_the_window(tmp_path):
    fleet = Fleet(tmp_path, 1, hides_a_restart=True, tenants=[POD])
    fleet.clock.now = 3600

    run = fleet.run(section=SYSCTL, window=TEN_MINUTES)

    assert fleet["a0"].tenants == [POD]
    assert run.stats["reasons"] == {"a0": "WindowClosed"}


def test_the_rollback_of_a_change_in_service_evicts_nothing_outside_the_window(tmp_path):
    fleet = Fleet(tmp_path, 1, tenants=[POD])
    fleet.clock.now = 3600

    run = fleet.run(section=SYSCTL, window=TEN_MINUTES, rollback=True, hook=at("pass", lambda _machine: FAILURE))

    assert fleet["a0"].tenants == [POD]
    assert "window is closed" in run.stats["failed"]["a0"]


@pytest.mark.safeguard
@pytest.mark.parametrize("operation", ["gpu_reset", "restore"])
def test_a_host_stays_out_if_a_step_of_its_reset_fails(tmp_path, operation):
    fleet = Fleet(tmp_path, 1, **DUE)
    fleet.run("reboot", hook=at("restore", kill))

    run = fleet.run("reset", gpus="0", hook=at(operation, lambda _machine: {**FAILURE, "not_ready": []}))

    assert FAILURE["msg"] in run.stats["failed"]["a0"]
    assert not fleet["a0"].takes_work


@pytest.mark.parametrize(
    ("playbook", "given", "traits", "operation"),
    [
        ("rollout", {"retry": True}, {}, "gpu_verify"),
        ("reboot", PATCH, {}, "patch.yml"),
        ("reboot", {"again": True}, {**DUE, "ignores_reboots": True, "applied": {"cpu": {}}}, "plan"),
        ("reset", {"gpus": "0"}, {}, "gpu_verify"),
    ],
)
def test_an_unverified_host_that_someone_uncordons_during_a_retry_is_cordoned_again(
    tmp_path, playbook, given, traits, operation
):
    fleet = Fleet(tmp_path, 1, **traits)
    fleet.run(playbook, **given, hook=at(operation, lambda _machine: FAILURE))
    fleet.reopened.add("a0")

    run = fleet.run(playbook, **given, hook=at("kube_node drained", change(cordoned_by=None), after=True))

    assert not fleet["a0"].takes_work
    assert "Someone uncordoned" in run.text


def test_a_host_that_someone_uncordons_before_its_change_fails_is_cordoned_again(tmp_path):
    fleet = Fleet(tmp_path, 1, bad_driver=NEW)
    fleet.reopened.add("a0")

    fleet.run(hook=at("gpu_verify", change(cordoned_by=None)))

    assert not fleet["a0"].takes_work


def test_no_pod_is_evicted_while_a_job_outside_kubernetes_keeps_the_host(tmp_path):
    fleet = Fleet(tmp_path, 1, tenants=[POD, PROCESS])

    run = fleet.run()

    assert fleet["a0"].tenants == [POD, PROCESS]
    assert run.stats["reasons"] == {"a0": "GpuInUse"}


def test_no_client_is_paused_for_a_patch_that_a_job_prevents(tmp_path):
    fleet = Fleet(tmp_path, 1, has_clients=True, tenants=[PROCESS])

    run = fleet.run("reboot", **PATCH)

    assert "pause_clients" not in run.by_host["a0"]
    assert run.stats["reasons"] == {"a0": "GpuInUse"}


@pytest.mark.parametrize(("playbook", "given"), [("rollout", {}), ("reboot", PATCH)])
def test_a_host_whose_clients_cannot_be_paused_returns_unchanged(tmp_path, playbook, given):
    fleet = Fleet(tmp_path, 1, has_clients=True)

    run = fleet.run(playbook, **given, hook=at("pause_clients", lambda _machine: {**FAILURE, "retryable": False}))

    assert not fleet["a0"].is_changed
    assert fleet["a0"].takes_work
    assert run.stats["reasons"] == {"a0": "PauseFailed"}


@pytest.mark.parametrize(("started_by", "next_step"), [("patch.yml", "reboot"), ("reboot", "gpu_verify")])
def test_a_client_that_starts_during_the_work_is_paused_again(tmp_path, started_by, next_step):
    running = []

    def start_client(machine):
        del machine.disk.files[paused.PATH]

    hook = both(at(started_by, start_client, after=True), at(next_step, lambda it: running.extend(it.find_clients())))
    run = Fleet(tmp_path, 1, has_clients=True).run("reboot", **PATCH, hook=hook)

    assert running == []
    assert run.stats["rebooted"] == ["a0"]


def test_a_node_that_an_administrator_cordons_during_the_drain_is_not_rebooted(tmp_path):
    fleet = Fleet(tmp_path, 1, **DUE)

    run = fleet.run("reboot", cordon=False, drain=False, hook=at("slurm_node drained", change(cordoned_by="others")))

    assert fleet["a0"].boots == 0
    assert run.stats["reasons"] == {"a0": "TakenOutByOthers"}


def test_a_mirror_that_is_down_does_not_end_a_timers_drain(tmp_path):
    pool = Timer(tmp_path, 1)
    pool.book("a0")
    pool.patch()
    pool.free("a0")

    run = pool.patch(update_system=True, hook=at("read_updates", lambda _machine: FAILURE))

    assert FAILURE["msg"] in run.text
    assert pool.out_of_service == ["a0"]


def test_a_window_that_closes_before_its_start_does_not_end_a_kept_drain(tmp_path):
    pool = Timer(tmp_path, 1)
    pool.book("a0")
    pool.patch()
    pool.free("a0")
    slow_probe = at("probe", lambda _machine: pool.clock.sleep(10), nth=2)
    pool.clock.now = 2 * DAY + 595

    run = pool.run("reboot", request="2027-01", patch_tasks="patch.yml", window=TEN_MINUTES, hook=slow_probe)

    assert run.stats["reasons"] == {"a0": "WindowClosed"}
    assert pool.out_of_service == ["a0"]


def test_a_rollout_stops_if_it_cannot_withdraw_settings_that_the_agent_would_apply(tmp_path):
    def hook(operation, perform):
        if operation.name == "plan":
            return {**perform(), "superseded": ["mig-layout"]}
        return FAILURE if operation.name == "omit_units" else perform()

    fleet = Fleet(tmp_path, 1)

    run = fleet.run(hook=hook)

    assert not fleet["a0"].is_changed
    assert "Cannot replace the host's earlier settings" in run.text
