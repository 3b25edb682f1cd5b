# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Health checks cordon only a part of a pool. tests/real/slurm has three nodes that check at once."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent.service import reapply
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.assessment import findings_against_holds
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.health import check as checks
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.health.quarantine import has_marks
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.health.text import health_warnings
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.metrics.families import SOURCES
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.health_cordon import LABEL
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.cordons import PREDICTION, capped_hosts
from tests.cluster.control_plane import Cluster
from tests.unit.entry.helper import helped
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.kube_passes import NODE, passed
from tests.unit.fakes.sick_host import check, configure, log
from tests.unit.fakes.slurm_host import SlurmHost

CORDON = "[health]\ncordon = true\n"
GPUS = {"capacity": {"nvidia.com/gpu": "8"}}
SICK = {"drain": True, "reason": "bcd: health (GpuUnhealthy)"}
WELL = {"drain": False, "reason": ""}


def sicken(monkeypatch, host):
    configure(helped.stand_in(monkeypatch, host), CORDON)
    log(host, "NVRM: Xid (PCI:0000:17:00): 79, GPU has fallen off the bus.")
    return host


@pytest.fixture
def cluster():
    with Cluster() as running:
        running.token()
        running.faults.lists_nodes = True
        yield running


@pytest.fixture
def worker(cluster, monkeypatch):
    """A sick worker between two healthy ones, and beside Nodes without GPUs."""
    member = KubeHost(cluster)
    assert passed(member).state == "converged"
    cluster.nodes[NODE]["status"].update(GPUS)
    for name in ("a", "z", "cpu-1", "cpu-2", "cpu-3"):
        peer(cluster, name)
    return sicken(monkeypatch, member)


def peer(cluster, name, cordoned=False, labelled=True):
    metadata = {"name": name, "labels": {LABEL: "true"} if cordoned and labelled else {}}
    status = {} if name.startswith("cpu") else GPUS
    cluster.nodes[name] = {"metadata": metadata, "spec": {"unschedulable": cordoned}, "status": status}


def marks(cluster):
    node = cluster.nodes[NODE]
    return bool(node["spec"].get("unschedulable")), LABEL in node["metadata"]["labels"]


def metric(host):
    [family] = (family for family in SOURCES["health"](host) if family[0] == "bcd_health_cordon_capped")
    return family[2][0][1]


@pytest.mark.slow
def test_a_capped_host_says_so_and_takes_the_next_free_place(worker, cluster):
    peer(cluster, "a", cordoned=True)
    result = check()
    assert result["cordon_state"] == "capped"
    assert result["changed"] is False
    assert marks(cluster) == (False, False)
    assert result["report"][0] == "sick (reboot), left in service"
    assert "1 of 3 in the cluster's GPU Nodes (a), and max_cordons is 50%" in result["capped"]
    assert result["capped"] in health_warnings(checks.current_health(PredictedHost(worker)))
    assert metric(worker) == 1
    assert findings_against_holds(worker)

    peer(cluster, "a")
    assert check(check_mode=True)["cordon_state"] == "due"
    assert check()["cordon_state"] == "cordoned"
    assert marks(cluster) == (True, True)
    assert metric(worker) == 0
    peer(cluster, "a", cordoned=True)
    assert check()["changed"] is False
    assert marks(cluster) == (True, True)
    assert check("all")["cordon_state"] == "none"
    assert marks(cluster) == (False, False)
    assert has_marks(worker) is False


@pytest.mark.slow
def test_other_cordons_do_not_keep_the_only_sick_host_in_service(worker, cluster):
    for name in ("a", "z"):
        peer(cluster, name, cordoned=True, labelled=False)
    assert check()["cordon_state"] == "cordoned"


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cap", "state"), [("2", "capped"), ("3", "cordoned"), ('"99%"', "capped"), ('"100%"', "cordoned")]
)
def test_the_cap_is_a_setting(worker, cluster, cap, state):
    configure(worker, f"{CORDON}max_cordons = {cap}\n")
    for name in ("a", "z"):
        peer(cluster, name, cordoned=True)
    assert check()["cordon_state"] == state


@pytest.mark.parametrize("cap", ["0", '"0%"', '"101%"', "true", '"half"'])
def test_an_invalid_cap_is_refused(worker, cap):
    configure(worker, f"{CORDON}max_cordons = {cap}\n")
    assert "max_cordons must be" in check()["msg"]


@pytest.mark.slow
def test_a_kubelet_that_cannot_list_nodes_cordons_without_a_cap(worker, cluster):
    cluster.faults.lists_nodes = False
    peer(cluster, "a", cordoned=True)
    assert "cannot check max_cordons" in check()["notes"][0]
    assert marks(cluster) == (True, False)
    cluster.faults.lists_nodes = True
    assert check()["cordon_state"] == "cordoned"
    assert marks(cluster) == (True, True)


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("rival", "withdraws", "state"), [("a", True, "capped"), ("z", True, "cordoned"), ("z", False, "capped")]
)
def test_of_two_hosts_that_cordon_at_once_one_withdraws(worker, cluster, monkeypatch, rival, withdraws, state):
    send, sleep = worker.send, worker.sleep

    def send_beside_the_rival(*arguments, **options):
        if not marks(cluster)[0]:
            peer(cluster, rival, cordoned=True)
        return send(*arguments, **options)

    monkeypatch.setattr(worker, "send", send_beside_the_rival)
    monkeypatch.setattr(worker, "sleep", lambda seconds: (peer(cluster, rival, not withdraws), sleep(seconds)))
    assert check()["cordon_state"] == state
    assert marks(cluster) == (state == "cordoned",) * 2


@pytest.mark.slow
def test_the_agent_keeps_the_controllers_decision_until_the_next_one(worker, cluster):
    assert checks.health_result(False, may_cordon=False)["cordon_state"] == "capped"
    reapply(worker, StateFiles(worker), lambda _line: None)
    assert marks(cluster)[0] is False
    assert metric(worker) == 1
    assert checks.health_result(False, may_cordon=True)["cordon_state"] == "cordoned"
    assert checks.health_result(False, may_cordon=False)["cordon_state"] == "cordoned"


@pytest.mark.slow
def test_the_controllers_decision_ends_with_the_fault(worker, cluster):
    checks.health_result(False, may_cordon=False)
    assert check("all")["cordon_state"] == "none"
    assert has_marks(worker) is False
    assert metric(worker) == 0


def test_through_the_helper_the_decision_changes_nothing(worker, cluster, monkeypatch):
    def helper(_request, check):
        monkeypatch.setattr(checks, "needs_helper", lambda: False)
        return checks.health_result(check)

    monkeypatch.setattr(checks, "needs_helper", lambda: True)
    monkeypatch.setattr(checks, "call_helper", helper)
    result = checks.health_result(False, may_cordon=False)
    assert result["report"][0] == "sick (reboot), left in service"
    assert result["changed"] is False
    assert marks(cluster)[0] is False
    assert has_marks(worker) is False


@pytest.mark.parametrize(
    ("peers", "drained"),
    [
        ([], True),
        ([SICK, WELL], False),
        ([SICK, WELL, WELL], True),
        ([SICK, *[{**WELL, "gres": ""}] * 4], False),
        ([{**SICK, "partitions": "other"}], True),
        ([{**SICK, "partitions": "main,small"}, WELL, WELL, WELL], False),
        ([{**SICK, "reason": "bcd: maintenance"}, {**SICK, "reason": "bad fan"}], True),
    ],
)
def test_a_slurm_node_counts_the_gpu_nodes_of_each_partition(tmp_path, monkeypatch, peers, drained):
    peers = [{"name": f"peer-{number}", "partitions": "main", **it} for number, it in enumerate(peers)]
    host = sicken(monkeypatch, SlurmHost(tmp_path, gres="gpu:8", partitions="main,small", peers=peers))
    assert check()["cordon_state"] == ("cordoned" if drained else "capped")
    assert host.node["drain"] == drained


def test_the_playbook_gives_each_pools_places_to_the_worst_verdicts():
    def host(pool, state="none", verdict="reset"):
        return {"bcd_pool": pool, PREDICTION: {"cordon_state": state, "verdict": verdict, "max_cordons": "50%"}}

    checked = {
        "a1": host("a", "due"),
        "a2": host("a", "due", "replace"),
        "a3": host("a", "cordoned"),
        "b1": host("b", "due"),
        "c1": host("", "due"),
        "c2": host("", "due"),
        "old": {"bcd_pool": "a", PREDICTION: {"verdict": "reset"}},
    }
    inventory = {**checked, "excluded": {"bcd_pool": "a"}, "c3": {}, "c4": {}}
    assert capped_hosts(checked, inventory, checked) == ["a1", "c2"]
    assert capped_hosts(checked, inventory, inventory) == ["a1"]


def test_a_drain_ends_no_job(tmp_path, monkeypatch):
    host = sicken(monkeypatch, SlurmHost(tmp_path, jobs={"7": None}))
    check()
    assert host.node["drain"] is True
    assert list(host.node["jobs"]) == ["7"]
