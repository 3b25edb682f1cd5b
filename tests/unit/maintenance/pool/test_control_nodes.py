# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A whole cluster in one inventory keeps its control plane."""

from __future__ import annotations

from math import inf

import pytest

from tests.unit.maintenance.support.fleet import SYSCTL, Fleet, at, change, kill
from tests.unit.maintenance.support.machine import POD, XID

pytestmark = pytest.mark.quick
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


def test_the_preview_names_the_control_nodes(tmp_path):
    lines = cluster(tmp_path).run("reboot", check=True, **PATCH).plan["lines"]

    assert any(line.startswith("Control node (3): a0, a1, a2: It goes while no other host") for line in lines)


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
    assert not run.end["errors"]


def test_a_peer_in_another_pool_does_not_count(tmp_path):
    fleet = cluster(tmp_path)
    change(cordoned_by="others", pool="retired")(fleet["a0"])

    assert fleet.run("reboot", **PATCH).stats["reasons"] == {"a0": "TakenOutByOthers"}


@pytest.mark.parametrize("control", [["a0"], ["a0", "a1", "a2"]])
def test_a_dead_worker_keeps_no_control_node_back(tmp_path, control):
    fleet = cluster(tmp_path, control=control)
    fleet["a5"].is_down = True

    assert fleet.run("reboot", unattended=True, **PATCH).stats["reasons"] == {"a5": "Unreachable"}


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


def test_a_change_without_a_drain_ignores_the_peers(tmp_path):
    fleet = cluster(tmp_path)
    fleet["a0"].cordoned_by = "others"

    run = fleet.run("rollout", section=SYSCTL, max_unavailable=2)

    assert run.stats["reasons"] == {"a0": "TakenOutByOthers"}


def test_two_cordoned_control_nodes_do_not_wait_for_each_other(tmp_path):
    fleet = cluster(tmp_path)
    fleet["a1"].cordoned_by = fleet["a2"].cordoned_by = "us"

    run = fleet.run("reboot", **PATCH)

    assert run.stats["reasons"] == {}
    assert run.stats["waves"][:2] == [["a1"], ["a2"]]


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


def test_the_override_lasts_for_a_cordoned_peer_but_only_while_it_is_up(tmp_path):
    fleet = cluster(tmp_path, 3)
    fleet["a0"].cordoned_by = "others"
    assert "-e bcd_reboot_ignore_failed=a0" in fleet.run("reboot", **PATCH).text
    fleet.run("reboot", ignore_failed="a0", limit=["a1"], **PATCH)

    fleet["a0"].is_down = True
    assert fleet.run("reboot", **PATCH).stats["reasons"]["a2"] == SKIPPED
    fleet["a0"].is_down = False
    fleet.run("reboot", **PATCH)

    assert fleet.having(boots=1) == ["a1", "a2"]


def test_busy_control_nodes_only_wait_for_each_other(tmp_path):
    fleet = cluster(tmp_path, 3, tenants=[POD], jobs_end_at=inf)

    for _hour in range(2):
        run = fleet.run("reboot", unattended=True, **PATCH)
        assert run.stats["reasons"] == {"a0": "JobsRunning", "a1": "Queued", "a2": "Queued"}


def test_the_preview_warns_of_control_nodes_in_several_pools(tmp_path):
    fleet = cluster(tmp_path, {"a": 1, "b": 2}, control=["a0", "b0", "b1"])

    assert "the same bcd_pool" in " ".join(fleet.run("reboot", check=True, **PATCH).plan["lines"])
