# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A whole cluster in one inventory keeps its control plane."""

from __future__ import annotations

from math import inf

import pytest

from tests.unit.maintenance.support.fleet import SYSCTL, Fleet, at, change, kill
from tests.unit.maintenance.support.machine import POD, XID
from tests.unit.maintenance.support.timer import Timer

PATCH = {"request": "2027-01", "patch_tasks": "patch.yml", "max_unavailable": 3, "forks": 6}
SKIPPED = "ControlNodeUnavailable"


def cluster(folder, pools=6, control=("a0", "a1", "a2"), scheduler="Kubernetes", **traits):
    fleet = Fleet(folder, pools, has_slurm=False, **traits)
    fleet.clock.sleep(1)
    for host in control:
        fleet[host].facts = {"control": {"scheduler": scheduler}}
    return fleet


def watch(fleet, moments):
    def hook(operation, perform):
        if operation.name == "gpu_reset":
            fleet.clock.sleep(1)
        moments.append(set(fleet.having(is_unavailable=True)))
        return perform()

    return hook


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("playbook", "given", "traits"),
    [("reboot", PATCH, {}), ("rollout", {}, {}), ("reset", {}, {"findings": [XID]})],
)
def test_a_control_node_is_alone_whatever_the_pools_and_budgets(tmp_path, playbook, given, traits):
    control = {"a0", "a1", "a2", "c0"}
    fleet = cluster(tmp_path, {"c": 1, "a": 6, "b": 3}, control, **traits)
    moments = []

    run = fleet.run(playbook, hook=watch(fleet, moments), **{"max_unavailable": 3, "forks": 6, **given})

    assert run.stats["reasons"] == {}
    assert fleet.having(is_changed=False) == []
    assert [out for out in moments if out & control and len(out) > 1] == []
    assert max(map(len, moments)) > 2
    assert run.stats["waves"][-4:] == [["c0"], ["a0"], ["a1"], ["a2"]]


@pytest.mark.slow
def test_the_preview_names_the_control_nodes(tmp_path):
    lines = cluster(tmp_path).run("reboot", check=True, **PATCH).plan["lines"]

    assert any(line.startswith("Control node (3): a0, a1, a2: It goes while no other host") for line in lines)


@pytest.mark.safeguard
@pytest.mark.parametrize(
    "fault",
    [
        {"is_down": True},
        {"is_ready": False},
        {"cordoned_by": "others"},
        {"facts": {"control": {"scheduler": "Kubernetes", "stopped": ["etcd"]}}},
    ],
    ids=lambda fault: next(iter(fault)),
)
@pytest.mark.parametrize("is_late", [False, True])
def test_an_unavailable_peer_keeps_only_the_control_nodes_back(tmp_path, fault, is_late):
    fleet = cluster(tmp_path)
    if not is_late:
        change(**fault)(fleet["a0"])
    hook = at("reboot", lambda _worker: change(**fault)(fleet["a0"]), host="a3")

    run = fleet.run("reboot", limit=list(fleet.machines)[1:], hook=hook, **PATCH)

    assert run.stats["reasons"] == {"a1": SKIPPED, "a2": SKIPPED}
    assert fleet.having(boots=1) == ["a3", "a4", "a5"]
    assert list(run.end["errors"]) == ["a1", "a2"]


@pytest.mark.slow
def test_a_peer_in_another_pool_does_not_count(tmp_path):
    fleet = cluster(tmp_path)
    change(cordoned_by="others", pool="retired")(fleet["a0"])

    assert fleet.run("reboot", **PATCH).stats["reasons"] == {"a0": "TakenOutByOthers"}


@pytest.mark.slow
@pytest.mark.parametrize("control", [["a0"], ["a0", "a1", "a2"]])
def test_a_dead_worker_keeps_no_control_node_back(tmp_path, control):
    fleet = cluster(tmp_path, control=control)
    fleet["a5"].is_down = True

    assert fleet.run("reboot", unattended=True, **PATCH).stats["reasons"] == {"a5": "Unreachable"}


@pytest.mark.safeguard
@pytest.mark.parametrize(("scheduler", "dead", "skipped"), [("Slurm", "a0", {"a1": SKIPPED}), ("Kubernetes", "a5", {})])
def test_a_timer_remembers_the_role_of_a_dead_host(tmp_path, scheduler, dead, skipped):
    fleet = cluster(tmp_path, control=["a0", "a1"], scheduler=scheduler)
    fleet.run("reboot", unattended=True)
    fleet[dead].is_down = True

    assert fleet.run("reboot", unattended=True, **PATCH).stats["reasons"] == {dead: "Unreachable", **skipped}


def test_a_run_by_hand_remembers_it_too_so_that_no_override_reboots_the_last_controller(tmp_path):
    fleet = cluster(tmp_path, control=["a0", "a1"], scheduler="Slurm")
    fleet.run("reboot", **PATCH)
    fleet["a0"].is_down = True

    run = fleet.run("reboot", ignore_failed="a0", **{**PATCH, "request": "2027-02"})

    assert run.stats["reasons"]["a1"] == SKIPPED


@pytest.mark.slow
def test_a_change_without_a_drain_ignores_the_peers(tmp_path):
    fleet = cluster(tmp_path)
    fleet["a0"].cordoned_by = "others"

    run = fleet.run("rollout", section=SYSCTL, max_unavailable=2)

    assert run.stats["reasons"] == {"a0": "TakenOutByOthers"}


@pytest.mark.slow
def test_two_cordoned_control_nodes_do_not_wait_for_each_other(tmp_path):
    fleet = cluster(tmp_path)
    fleet["a1"].cordoned_by = fleet["a2"].cordoned_by = "us"

    run = fleet.run("reboot", **PATCH)

    assert run.stats["reasons"] == {}
    assert run.stats["waves"][:2] == [["a1"], ["a2"]]


@pytest.mark.slow
def test_a_killed_run_finishes_its_control_node_first(tmp_path):
    fleet = cluster(tmp_path)
    fleet.run("reboot", hook=at("reboot", kill, host="a1", after=True), **PATCH)
    fleet.let_leases_expire()

    run = fleet.run("reboot", **PATCH)

    assert run.stats["waves"] == [["a1"], ["a2"]]
    assert fleet.having(boots=1, is_unavailable=False) == list(fleet.machines)


def test_a_ready_node_without_its_etcd_stops_the_pool(tmp_path):
    fleet = cluster(tmp_path)
    without_etcd = fleet["a0"].abilities
    fleet["a0"].abilities = without_etcd._replace(control=["etcd"])

    run = fleet.run("reboot", hook=at("reboot", change(abilities=without_etcd)), **PATCH)

    assert "etcd ran on this control node before" in run.stats["failed"]["a0"]
    assert fleet.having(boots=0) == ["a1", "a2"]


def test_a_node_that_is_not_ready_may_still_be_needed_for_the_quorum(tmp_path):
    fleet = cluster(tmp_path, 3)
    fleet["a0"].is_down = True
    fleet["a1"].is_ready = False

    fleet.run("reboot", unattended=True, **PATCH)

    assert fleet.having(boots=1) == []


@pytest.mark.slow
def test_the_override_lasts_for_a_cordoned_peer_but_only_while_it_is_up(tmp_path):
    fleet = cluster(tmp_path, 3)
    fleet["a0"].cordoned_by = "others"
    assert "variable bcd_reboot_ignore_failed=a0" in fleet.run("reboot", **PATCH).text
    fleet.run("reboot", ignore_failed="a0", limit=["a1"], **PATCH)

    fleet["a0"].is_down = True
    assert fleet.run("reboot", **PATCH).stats["reasons"]["a2"] == SKIPPED
    fleet["a0"].is_down = False
    fleet.run("reboot", **PATCH)

    assert fleet.having(boots=1) == ["a1", "a2"]


@pytest.mark.slow
def test_busy_control_nodes_only_wait_for_each_other(tmp_path):
    fleet = cluster(tmp_path, 3, tenants=[POD], jobs_end_at=inf)

    for _hour in range(2):
        run = fleet.run("reboot", unattended=True, **PATCH)
        assert run.stats["reasons"] == {"a0": "JobsRunning", "a1": "Queued", "a2": "Queued"}


def test_the_preview_warns_of_control_nodes_in_several_pools(tmp_path):
    fleet = cluster(tmp_path, {"a": 1, "b": 2}, control=["a0", "b0", "b1"])

    assert "the same bcd_pool" in " ".join(fleet.run("reboot", check=True, **PATCH).plan["lines"])


def timer(folder, size, control, scheduler="slurm", **settings):
    pool = Timer(folder, size, scheduler, **settings)
    for host in control:
        pool[host].facts = {"control": {"scheduler": scheduler.title()}}
    return pool


@pytest.mark.slow
@pytest.mark.parametrize("is_unattended", [False, True])
def test_it_goes_last_in_a_downtime(tmp_path, is_unattended):
    pool = timer(tmp_path, 3, ["a0"], bcd_maintenance_unattended=is_unattended)
    pool["a1"].drained_by = pool["a2"].drained_by = "others"

    assert pool.patch(skip_drained=False).stats["rebooted"] == ["a1", "a2", "a0"]


def test_it_goes_last_if_only_its_own_node_is_drained(tmp_path):
    pool = timer(tmp_path, 2, ["a0"])
    pool["a0"].drained_by = "others"

    assert pool.run("rollout", include_drained=True, max_unavailable=2).stats["changed"] == ["a1", "a0"]


def test_a_sick_gpu_does_not_make_it_the_canary(tmp_path):
    pool = timer(tmp_path, 2, ["a0"])
    pool["a0"].findings = [XID]

    assert pool.patch(check=True).stats["waves"] == [["a1"], ["a0"]]


@pytest.mark.slow
def test_after_a_missed_round_it_follows_only_the_canary(tmp_path):
    pool = timer(tmp_path, 3, ["a0"])
    pool.patch(limit=["a1", "a2"])
    pool.wait(30)
    pool.book("a2")
    assert pool.patch("2027-02", limit=["a0", "a1"], check=True).stats["waves"] == [["a1"], ["a0"]]

    pool.patch("2027-02", limit=["a1"])

    assert pool.patch("2027-02").stats["rebooted"] == ["a0"]


@pytest.mark.slow
def test_it_waits_for_a_canary_that_is_draining(tmp_path):
    pool = timer(tmp_path, 3, ["a0"], max_unavailable=3)
    pool.book("a1", "a2")
    run = pool.patch()
    assert run.stats["left_out"]["a0"] == "It is a control node, and follows a1, which is draining."

    pool.free("a1")

    assert pool.patch().stats["rebooted"] == ["a1", "a0"]


@pytest.mark.slow
@pytest.mark.parametrize("budget", [1, 3])
def test_workers_that_never_empty_do_not_keep_it_unpatched(tmp_path, budget):
    pool = timer(tmp_path, 3, ["a0"], max_unavailable=budget)
    pool.book("a1", "a2")
    pool.patch(limit=["a1"])

    for _day in range(15):
        pool.wait(1)
        pool.patch()

    assert pool.having(boots=1) == ["a0"]


@pytest.mark.slow
def test_a_run_by_hand_takes_it_after_a_worker_that_once_ended_its_drain(tmp_path):
    pool = timer(tmp_path, 2, ["a0"])
    pool.book("a1")
    pool.patch()
    pool.wait(7)
    pool.patch()

    assert pool.patch("2027-02", bcd_maintenance_unattended=False, check=True).stats["waves"] == [["a1"], ["a0"]]


@pytest.mark.safeguard
@pytest.mark.parametrize("budget", [2, 1])
@pytest.mark.parametrize("scheduler", ["kubernetes", "slurm"])
def test_its_long_drain_ends_for_its_peers(tmp_path, scheduler, budget):
    pool = timer(tmp_path, 3, ["a0", "a1", "a2"], scheduler, max_unavailable=budget)
    pool.book("a0", "a1", "a2")
    pool.patch()
    pool.free("a1", "a2")
    pool.wait(6)
    assert pool.patch().stats["rebooted"] == []

    pool.wait(1)
    run = pool.patch()

    assert run.stats["reasons"] == {"a0": "GaveWay"}
    assert run.stats["rebooted"] == ["a1", "a2"]
    assert pool.out_of_service == []


@pytest.mark.slow
def test_a_worker_keeps_its_long_drain_if_the_waiting_host_could_not_use_its_place(tmp_path):
    pool = timer(tmp_path, 4, ["a0", "a1"], max_unavailable=2)
    pool.book("a0", "a1", "a2")
    pool.patch(limit=["a2", "a3"])
    pool.wait(3)
    pool.patch()
    pool.wait(4)

    assert pool.patch().stats["reasons"] == {"a0": "JobsRunning", "a1": "Queued", "a2": "JobsRunning"}


@pytest.mark.slow
def test_a_sick_one_is_reset_before_the_next_peer_is_drained(tmp_path):
    pool = timer(tmp_path, 3, ["a0", "a1", "a2"], max_unavailable=3)
    pool.book("a1", "a2")
    pool.patch()
    pool["a0"].findings = [XID]
    pool.let_leases_expire()
    assert pool.run("reset", unattended=True, max_unavailable=3).stats["reasons"]["a0"] == "Queued"

    pool.free("a1")
    assert pool.patch().stats["reasons"] == {"a2": "Queued"}

    assert pool.run("reset", unattended=True, max_unavailable=3).stats["reset"] == ["a0"]
    assert pool.patch().stats["reasons"] == {"a2": "JobsRunning"}
