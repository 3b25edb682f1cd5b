# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Cordoning, draining and uncordoning a worker around a reboot."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance import kube_node
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.info import (
    AVAILABILITY,
    inventory,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import health_cordon
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.cordon import (
    HEALTH_RECORD,
    RECORD,
    UNIT,
)
from tests.cluster.control_plane import Cluster, Faults, status
from tests.unit.entry.helper import helped
from tests.unit.fakes import promises
from tests.unit.fakes.fake_host import FakeHost, Killed
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.member_host import member, verbs

NODE = "gpu-01"


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster() as found:
        yield found


@pytest.fixture
def host(cluster: Cluster) -> Iterator[KubeHost]:
    cluster.start()
    found = member(cluster)
    found.start_kubelet()
    found.typed.clear()
    yield found
    cluster.start()
    cluster.faults = Faults()
    cluster.budgets.clear()


def set_node_state(host: KubeHost, state: str, timeout: int = 30, **more: Any) -> Outcome:
    return promises.converge_unit(UNIT, host, {"state": state, "timeout": timeout}, **more)


def is_cordoned(cluster: Cluster) -> bool:
    return bool(cluster.nodes[NODE]["spec"].get("unschedulable"))


def cordon(cluster: Cluster) -> None:
    cluster.admin(f"kubectl cordon {NODE}")


def facts(host: KubeHost) -> dict[str, Any]:
    return inventory(host, StateFiles(host), AVAILABILITY)


# -- managed cordons


def test_a_node_is_cordoned_and_uncordoned(host: KubeHost, cluster: Cluster) -> None:
    done = set_node_state(host, "cordoned")
    assert done.state == "converged"
    assert done.changed is True
    assert done.pending == ()
    assert dict(done.extra_results) == {"node": NODE, "cordoned_by": "us"}
    assert is_cordoned(cluster)
    assert json.loads(host.text(RECORD) or "") == {
        "version": 1,
        "node": NODE,
        "uid": cluster.nodes[NODE]["metadata"]["uid"],
        "cordoner": "bcd",
    }
    assert host.files[RECORD].mode == 0o600
    assert facts(host)["node"] == {"name": NODE, "ready": True, "cordoned_by": "us", "remembered": True}
    again = set_node_state(host, "cordoned")
    assert again.state == "converged"
    assert again.changed is False
    assert again.steps == ()
    freed = set_node_state(host, "schedulable")
    assert freed.state == "converged"
    assert freed.changed is True
    assert dict(freed.extra_results) == {"node": NODE, "cordoned_by": None}
    assert facts(host)["node"] == {"name": NODE, "ready": True, "cordoned_by": None, "remembered": False}
    assert not is_cordoned(cluster)
    assert host.text(RECORD) is None
    assert verbs(host) == ["API cordon", "API uncordon"]


def test_the_cordon_stays_managed_after_a_reboot(host: KubeHost, cluster: Cluster) -> None:
    set_node_state(host, "cordoned")
    host.boot()
    assert set_node_state(host, "schedulable").state == "converged"
    assert not is_cordoned(cluster)


@pytest.mark.parametrize("at", [1, 2, 3])
@pytest.mark.parametrize("state", ["cordoned", "drained"])
def test_the_next_run_undoes_a_killed_run(host: KubeHost, cluster: Cluster, state: str, at: int) -> None:
    cluster.pod("web", NODE)
    host.calls.clear()
    host.kill_at = at
    try:
        set_node_state(host, state)
    except Killed:
        host.kill_at = 0
    host.kill_at = 0
    if is_cordoned(cluster):
        assert facts(host)["node"]["cordoned_by"] == "us"
    assert set_node_state(host, "schedulable").state == "converged"
    assert is_cordoned(cluster) is False
    assert host.text(RECORD) is None


def test_check_mode_predicts_the_real_steps(cluster: Cluster) -> None:
    def machine() -> KubeHost:
        found = member(cluster)
        found.start_kubelet()
        cluster.pod("web", NODE)
        return found

    real = promises.check_is_truthful(UNIT, machine, {"state": "drained", "timeout": 30})
    assert promises.lines(real) == [
        f"Record that bcd cordoned node {NODE}",
        f"Cordon node {NODE}",
        f"Drain node {NODE} (evicts 1 pod)",
    ]


# -- foreign cordons


def test_a_foreign_cordon_stays_and_is_reported(host: KubeHost, cluster: Cluster) -> None:
    cordon(cluster)
    found = set_node_state(host, "drained")
    assert found.state == "progressing"
    assert found.changed is False
    [wait] = found.pending
    assert wait.reason == "Busy"
    assert wait.message == (
        f"Node {NODE} was cordoned by someone else, so bcd leaves it unchanged. Have them run kubectl "
        f"uncordon {NODE}, and run again."
    )
    assert dict(found.extra_results) == {"node": NODE, "cordoned_by": "others"}
    freed = set_node_state(host, "schedulable")
    assert freed.state == "converged"
    assert freed.changed is False
    assert host.typed == []
    assert freed.notes == (f"Node {NODE} was cordoned by someone else, so bcd leaves it unchanged.",)
    assert is_cordoned(cluster)
    assert facts(host)["node"]["cordoned_by"] == "others"


def test_a_cordon_on_a_recreated_node_is_foreign(host: KubeHost, cluster: Cluster) -> None:
    set_node_state(host, "cordoned")
    cluster.admin(f"kubectl delete node {NODE}")
    cluster.node(NODE)
    cordon(cluster)
    assert set_node_state(host, "cordoned").extra_results["cordoned_by"] == "others"
    set_node_state(host, "schedulable")
    assert is_cordoned(cluster)
    assert host.text(RECORD) is None


def test_an_administrators_uncordon_is_not_overruled(host: KubeHost, cluster: Cluster) -> None:
    set_node_state(host, "cordoned")
    cluster.admin(f"kubectl uncordon {NODE}")
    assert facts(host)["node"] == {"name": NODE, "ready": True, "cordoned_by": None, "remembered": True}
    assert set_node_state(host, "schedulable").state == "converged"
    assert verbs(host) == ["API cordon"]
    cordon(cluster)
    assert set_node_state(host, "cordoned").extra_results["cordoned_by"] == "others"


@pytest.mark.parametrize(("unit", "cordoned", "lifted"), [
    (UNIT, {"state": "cordoned", "timeout": 30}, {"state": "schedulable", "timeout": 30}),
    (health_cordon.UNIT, {"sick": True}, {"sick": False}),
])  # fmt: skip
def test_a_record_that_outlived_its_cordon_does_not_claim_the_next_one(host, cluster, unit, cordoned, lifted):
    promises.converge_unit(unit, host, cordoned)
    cluster.admin(f"kubectl uncordon {NODE}")
    cordon(cluster)
    assert facts(host)["node"]["cordoned_by"] == "others"
    promises.converge_unit(unit, host, lifted)
    assert is_cordoned(cluster)


def test_the_cordon_that_a_release_set_with_kubectl_is_shared_and_lifted(host, cluster):
    cordon(cluster)
    host.put(RECORD, json.dumps({"version": 1, "node": NODE, "uid": cluster.nodes[NODE]["metadata"]["uid"]}))
    promises.converge_unit(health_cordon.UNIT, host, {"sick": True})
    assert set_node_state(host, "schedulable").extra_results["cordoned_by"] == "health"
    promises.converge_unit(health_cordon.UNIT, host, {"sick": False})
    assert not is_cordoned(cluster)


# -- pods


def test_servers_are_evicted_and_daemonset_pods_stay(host: KubeHost, cluster: Cluster) -> None:
    cluster.pod("web", NODE)
    cluster.pod("db", NODE, owner="StatefulSet")
    cluster.pod("agent", NODE, namespace="kube-system", owner="DaemonSet")
    done = set_node_state(host, "drained")
    assert done.state == "converged"
    assert done.pending == ()
    assert sorted(cluster.pods) == [("kube-system", "agent")]
    assert is_cordoned(cluster)
    assert [step.disruption for step in done.steps] == ["none", "none", "service"]


def test_a_pod_that_comes_back_is_reported_and_not_waited_for(host, cluster):
    cluster.pod("web", NODE, tolerant=True)
    before = host.clock()
    done = set_node_state(host, "drained")
    assert done.state == "converged"
    assert done.extra_results["cordoned_by"] == "us"
    assert host.clock() == before
    assert "default/web-next" in done.notes[0]
    assert set_node_state(host, "drained").steps == ()
    set_node_state(host, "schedulable")
    set_node_state(host, "drained")
    assert list(cluster.pods) == [("default", "web-next-next")]


def test_a_drain_that_gave_up_does_not_hide_later_pods(host, cluster):
    cluster.pod("db", NODE)
    cluster.faults.eviction = 429
    assert set_node_state(host, "drained").state == "progressing"
    cluster.faults.eviction = 0
    cluster.pods.clear()
    cluster.pod("web", NODE)
    assert set_node_state(host, "drained").state == "converged"
    assert not cluster.pods


def test_a_failed_drain_uncordons_the_node(host: KubeHost, cluster: Cluster) -> None:
    cluster.pod("web", NODE)
    cluster.faults.eviction = 429
    before = host.clock()
    found = set_node_state(host, "drained", timeout=40)
    assert 40 <= host.clock() - before < 100
    assert [wait.reason for wait in found.pending] == ["Busy"]
    assert found.pending[0].message.startswith(
        f"default/web did not leave node {NODE} within 40 seconds (Cannot evict pod as it would violate the pod's "
        "disruption budget), so it is uncordoned. "
    )
    assert found.state == "progressing"
    assert found.extra_results["cordoned_by"] is None
    assert is_cordoned(cluster) is False
    assert host.text(RECORD) is None
    assert ("default", "web") in cluster.pods
    cluster.faults.eviction = 0
    assert set_node_state(host, "drained").state == "converged"  # the same boot


def test_a_denied_eviction_fails_and_uncordons_the_node(host, cluster):
    cluster.pod("web", NODE)
    cluster.faults.eviction = 403
    found = set_node_state(host, "drained", timeout=2)
    assert "bcd_config_kubelet_kubeconfig" in found.failure.message
    assert is_cordoned(cluster) is False
    assert host.text(RECORD) is None
    assert len(cluster.pods) == 1


def test_a_refused_eviction_is_repeated_until_the_budget_allows_it(host, cluster):
    cluster.pod("web", NODE)
    cluster.faults.eviction = 429
    sleep, start = host.sleep, host.clock()

    def relent(seconds):
        sleep(seconds)
        cluster.faults.eviction = 429 if host.clock() < start + 10 else 0

    host.sleep = relent
    assert set_node_state(host, "drained").state == "converged"
    assert cluster.pods == {}
    assert is_cordoned(cluster) is True


def test_unlistable_pods_fail_before_any_change(host: KubeHost, cluster: Cluster) -> None:
    get = host.get
    host.get = lambda url, *more, **named: (  # type: ignore[method-assign]
        Answer(500, "", "Internal Server Error") if "pods" in url else get(url, *more, **named)
    )
    found = set_node_state(host, "drained")
    assert found.failure is not None
    assert "returned 500" in found.failure.message
    assert found.steps == ()
    assert is_cordoned(cluster) is False


# -- protected pods


def pod_names(cluster):
    return sorted(name for _namespace, name in cluster.pods)


@pytest.fixture
def budget(host, cluster):
    """A budget that blocks two replicas, on a Node with another pod."""
    cluster.pod("app", NODE)
    for name in ("db-0", "db-1"):
        cluster.pod(name, NODE)
        cluster.pods["default", name]["metadata"]["ownerReferences"][0]["name"] = "db"
    cluster.requests.clear()
    return cluster.budget("db", "db-0", "db-1")


@pytest.mark.usefixtures("budget")
def test_other_pods_stay_while_a_budget_blocks(host, cluster):
    [wait] = set_node_state(host, "drained").pending
    assert pod_names(cluster) == ["app", "db-0", "db-1"]
    assert wait.message.startswith(f"default/db-0, default/db-1 did not leave node {NODE}")
    assert "disruption budget db needs" in wait.message


@pytest.mark.usefixtures("budget")
def test_a_refused_pod_gets_real_requests_and_the_others_one_dry_run(host, cluster):
    set_node_state(host, "drained")
    assert cluster.requests.count("POST /api/v1/namespaces/default/pods/db-0/eviction") > 1
    assert sum("/app/eviction" in request for request in cluster.requests) == 1


def test_other_pods_stay_if_a_budget_allows_only_one_of_two_replicas(host, cluster, budget, monkeypatch):
    helped.stand_in(monkeypatch, host)
    budget.allowed = 1
    set_node_state(host, "cordoned")
    result = kube_node.node_result({"state": "drained", "timeout": 30, "keep_cordon": True}, False)
    assert pod_names(cluster) == ["app", "db-1"]
    assert result["changed"]


def test_a_drain_finishes_under_a_budget_that_allows_one_pod_at_a_time(host, cluster, budget, monkeypatch):
    during_the_wait(host, monkeypatch, lambda: setattr(budget, "allowed", 1))
    assert set_node_state(host, "drained").state == "converged"
    assert not cluster.pods


@pytest.mark.slow
@pytest.mark.usefixtures("budget")
def test_the_printed_override_evicts_the_other_pods(task, cluster):
    assert "evict_at_once" in task("drained")["pending"][0]["message"]
    assert "app" in pod_names(cluster)
    task("drained", evict_at_once=True)
    assert "app" not in pod_names(cluster)


def test_a_drain_without_refusals_needs_no_time(host, budget):
    budget.allowed = 2
    assert set_node_state(host, "drained", timeout=0).state == "converged"


def test_a_webhook_that_rejects_dry_runs_does_not_block(host, budget):
    budget.allowed = 2
    send = host.send
    host.send = lambda method, url, *more, **named: (
        Answer(400, "", "Bad Request") if "dryRun" in url else send(method, url, *more, **named)
    )
    assert set_node_state(host, "drained").state == "converged"


def test_a_volume_server_does_not_hold_back_the_pods_that_it_waits_for(host, cluster, monkeypatch):
    cluster.pod("app", NODE)
    cluster.pod("longhorn", NODE, owner="InstanceManager")
    cluster.pods["default", "longhorn"]["spec"]["restartPolicy"] = "Never"
    budget = cluster.budget("longhorn", "longhorn")
    during_the_wait(host, monkeypatch, lambda: setattr(budget, "allowed", int("app" not in pod_names(cluster))))
    assert promises.converge_unit(UNIT, host, {"state": "drained", "timeout": 30}).state == "converged"


# -- what does not answer


def test_a_refused_cordon_leaves_no_record_and_evicts_nothing(host, cluster):
    cluster.pod("web", NODE)
    cluster.faults.webhook = True
    for outcome in (set_node_state(host, "drained"), promises.converge_unit(health_cordon.UNIT, host, {"sick": True})):
        assert "admission webhook" in outcome.failure.message
    assert host.text(RECORD) is None
    assert host.text(HEALTH_RECORD) is None
    assert len(cluster.pods) == 1


def test_a_refused_uncordon_fails_and_is_retried(host: KubeHost, cluster: Cluster) -> None:
    set_node_state(host, "cordoned")
    cluster.faults.webhook = True
    found = set_node_state(host, "schedulable")
    assert found.failure is not None
    assert 'admission webhook "nodes" denied the request' in found.failure.message
    assert found.extra_results["cordoned_by"] == "us"
    assert host.text(RECORD) is not None
    cluster.faults.webhook = False
    assert set_node_state(host, "schedulable").state == "converged"


def test_an_unreachable_server_waits_without_changes(host: KubeHost, cluster: Cluster) -> None:
    cluster.stop()
    for state in ("cordoned", "schedulable"):
        found = set_node_state(host, state)
        assert found.state == "progressing"
        assert [wait.reason for wait in found.pending] == ["NotReady"]
        assert cluster.url in found.pending[0].message
    assert host.typed == []
    assert facts(host)["node"] is None
    [line] = facts(host)["unreadable"]
    assert line.startswith("node: ")


def test_a_node_that_is_not_ready_is_uncordoned_and_awaited(host: KubeHost, cluster: Cluster) -> None:
    set_node_state(host, "cordoned")
    host.stop_kubelet()
    cluster.put({**cluster.nodes[NODE], "status": status(False)})
    found = set_node_state(host, "schedulable")
    assert [wait.message for wait in found.pending] == [
        f"Node {NODE} is not Ready in this boot. Check the kubelet's log on this machine."
    ]
    assert not is_cordoned(cluster)
    assert facts(host)["node"]["ready"] is False


@pytest.mark.parametrize("reboots", [True, False])
def test_a_node_is_not_ready_until_its_kubelet_runs_and_reports_in_this_boot(host, cluster, reboots):
    set_node_state(host, "cordoned")
    host.stop_kubelet()
    host.tick = lambda: None  # the kubelet has not reported yet
    if reboots:
        host.reboot()
        host.services.state["kubelet.service"] = "active"
    assert cluster.nodes[NODE]["status"]["conditions"][0]["status"] == "True"
    assert [wait.reason for wait in set_node_state(host, "schedulable").pending] == ["NotReady"]
    assert facts(host)["node"]["ready"] is False
    del host.tick
    host.start_kubelet()
    assert set_node_state(host, "schedulable").state == "converged"


def test_a_machine_in_no_cluster_has_nothing_to_cordon(cluster: Cluster) -> None:
    bare = KubeHost(cluster)
    found = set_node_state(bare, "drained")
    assert found.state == "converged"
    assert found.changed is False
    assert dict(found.extra_results) == {"node": None, "cordoned_by": None}
    assert found.notes == ("This machine is not in a cluster, so there is nothing to cordon.",)
    assert facts(bare)["node"] == {}


def test_a_damaged_record_is_reported(host: KubeHost, cluster: Cluster) -> None:
    host.put(RECORD, "garbage")
    found = set_node_state(host, "cordoned")
    assert found.failure is not None
    assert found.failure.message.startswith(
        f"{RECORD} is not a valid state file of version 1. Inspect it, then move it away"
    )
    assert not is_cordoned(cluster)


# -- going down


@pytest.mark.parametrize(
    ("path", "text", "said"),
    [
        ("/run/systemd/shutdown/scheduled", "USEC=1\nWARN_WALL=1\nMODE=reboot\n", "a reboot is scheduled (/run/sys"),
        ("/run/systemd/shutdown/scheduled", "USEC=1\nMODE=dry-poweroff\n", ""),
        (
            "/run/nologin",
            "System is going down. Unprivileged users are not permitted to log in anymore.\n",
            "/run/nolo",
        ),
        ("/run/nologin", "System is booting up. Unprivileged users are not permitted to log in yet.\n", ""),
    ],
)
def test_a_host_that_is_shutting_down_is_detected(path: str, text: str, said: str) -> None:
    found = inventory(FakeHost({path: text}), StateFiles(FakeHost()), AVAILABILITY)
    assert found["going_down"].startswith(said)
    assert bool(found["going_down"]) is bool(said)


@pytest.mark.parametrize(("state", "said"), [("stopping", "systemd is shutting down"), ("degraded", "")])
def test_a_stopping_systemd_is_detected(state: str, said: str) -> None:
    answers = {"systemctl": lambda _host, _argv: Answer(0 if state == "running" else 1, f"{state}\n")}
    host = FakeHost({"/run/systemd/system/.there": ""}, programs=answers)
    assert inventory(host, StateFiles(host), AVAILABILITY)["going_down"] == said


@pytest.mark.parametrize(
    ("status", "waits", "rejected"),
    [
        ({"containerStatuses": [{"state": {"running": {"startedAt": "2027-01-15T07:59:00Z"}}}]}, True, []),
        ({"containerStatuses": [{"state": {"terminated": {"exitCode": 255}}}]}, True, []),
        ({}, True, []),
        ({"containerStatuses": [{"state": {"running": {"startedAt": "2027-01-15T08:01:00Z"}}}]}, False, []),
        ({"containerStatuses": [{"state": {"waiting": {"reason": "CrashLoopBackOff"}}}]}, False, []),
        ({"phase": "Failed", "reason": "UnexpectedAdmissionError"}, False, ["default/train"]),
    ],
)
def test_an_uncordon_waits_until_the_kubelet_has_decided_on_each_gpu_pod(
    host: KubeHost, cluster: Cluster, monkeypatch: pytest.MonkeyPatch, status: dict, waits: bool, rejected: list
) -> None:
    helped.stand_in(monkeypatch, host)
    host.put("/proc/stat", "btime 1800000000\n")  # 2027-01-15T08:00:00Z
    for name in ("web", "train"):
        cluster.pod(name, NODE)
    cluster.pods["default", "train"]["spec"]["containers"][0]["resources"] = {"limits": {"nvidia.com/gpu": "1"}}
    cluster.pods["default", "train"]["status"].update(status)
    result = kube_node.node_result({"state": "schedulable", "timeout": 5}, False)
    assert [it["reason"] for it in result["pending"]] == ["NotReady"] * waits
    assert result["rejected_pods"] == rejected


# -- jobs

JOBS = ["default/bare", "default/batch", "default/torch"]


@pytest.fixture
def task(host: KubeHost, cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Any:
    """The module, on a Node with one pod of each kind."""
    helped.stand_in(monkeypatch, host)
    owners = {
        "web": "ReplicaSet",
        "agent": "DaemonSet",
        "bare": "",
        "batch": "Job",
        "done": "Job",
        "torch": "PyTorchJob",
    }
    for name, owner in owners.items():
        cluster.pod(name, NODE, owner=owner)
    cluster.pods["default", "torch"]["spec"]["restartPolicy"] = "OnFailure"
    cluster.pods["default", "done"]["status"]["phase"] = "Succeeded"
    return lambda state, check=False, **more: kube_node.node_result({"state": state, "timeout": 30, **more}, check)


def during_the_wait(host: KubeHost, monkeypatch: pytest.MonkeyPatch, event: Any) -> None:
    sleep = host.sleep
    monkeypatch.setattr(host, "sleep", lambda seconds: (event(), sleep(seconds)))


def finish_jobs(cluster: Cluster) -> None:
    for name in JOBS:
        cluster.pods["default", name.partition("/")[2]]["status"]["phase"] = "Succeeded"


@pytest.mark.parametrize(("state", "check"), [("cordoned", False), ("drained", True), ("schedulable", False)])
def test_every_result_lists_the_jobs_and_the_pods_to_drain(task: Any, state: str, check: bool) -> None:
    result = task(state, check)
    assert result["jobs"] == JOBS
    assert result["pods"] == [*JOBS, "default/web"]


def test_a_drain_evicts_jobs_only_with_the_printed_option(task: Any, cluster: Cluster) -> None:
    cluster.pod("queue", NODE, owner="StatefulSet")
    cluster.pods["default", "queue"]["metadata"]["labels"] = {"bcd.dev/workload": "job"}
    assert "wait_for_jobs: false in kube_node" in task("drained")["msg"]
    assert sorted(name for _namespace, name in cluster.pods) == ["agent", "bare", "batch", "done", "queue", "torch"]

    assert task("drained", wait_for_jobs=False)["pods"] == []
    assert sorted(name for _namespace, name in cluster.pods) == ["agent", "done"]


def test_a_job_that_outlasts_the_timeout_is_not_evicted(task: Any, cluster: Cluster) -> None:
    result = task("drained")
    assert result["jobs"] == JOBS
    assert result["pods"] == JOBS
    assert is_cordoned(cluster) is False
    assert [(it["reason"], "did not finish" in it["message"]) for it in result["pending"]] == [("Busy", True)]


def test_drained_fails_until_a_protected_pod_may_leave(task, cluster):
    finish_jobs(cluster)
    cluster.faults.eviction = 429
    assert "msg" not in task("drained", True)
    assert "have the pods' owners allow the eviction" in task("drained")["msg"]
    cluster.faults = Faults()
    assert "msg" not in task("drained")


def test_drained_fails_under_an_administrators_cordon_only_while_pods_remain(task, cluster):
    cordon(cluster)
    assert "msg" not in task("cordoned")
    assert "msg" not in task("drained", True)
    assert "default/web" in task("drained")["msg"]
    for name in (*JOBS, "default/web"):
        del cluster.pods["default", name.partition("/")[2]]
    assert "msg" not in task("drained")


def test_drained_fails_if_the_api_server_does_not_answer(task, cluster):
    cluster.stop()
    assert cluster.url in task("drained")["msg"]


@pytest.mark.parametrize("status", [429, 403])
def test_keep_cordon_outlasts_a_drain_that_times_out_or_is_denied(task, cluster, status):
    cluster.faults.eviction = status
    result = task("drained", keep_cordon=True)
    assert result["state"] != "converged"
    assert result["cordoned_by"] == "us"
    assert is_cordoned(cluster) is True
    assert "uncordoned" not in str(result)


def test_a_drain_ends_when_the_jobs_do(
    task: Any, host: KubeHost, cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    during_the_wait(host, monkeypatch, lambda: finish_jobs(cluster))
    result = task("drained")
    assert result["state"] == "converged"
    assert result["pods"] == []
    assert is_cordoned(cluster) is True
    assert result["steps"][-1]["action"] == f"Drain node {NODE} (evicts 1 pod, waits for 3 jobs)"


def test_a_job_that_starts_despite_the_cordon_is_waited_for(
    task: Any, host: KubeHost, cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    during_the_wait(host, monkeypatch, lambda: (finish_jobs(cluster), cluster.pod("late", NODE, owner="Job")))
    result = task("drained")
    assert result["state"] == "progressing"
    assert result["jobs"] == ["default/late"]


def test_a_replacement_that_an_earlier_drain_accepted_is_not_listed(task: Any, cluster: Cluster) -> None:
    finish_jobs(cluster)
    cluster.pod("tolerant", NODE, tolerant=True)
    assert task("drained")["pods"] == []
    assert ("default", "tolerant-next") in cluster.pods


def test_pods_that_cannot_be_listed_are_null(task: Any, cluster: Cluster) -> None:
    cluster.stop()
    result = task("cordoned")
    assert result["jobs"] is None
    assert result["pods"] is None


def test_a_declared_server_may_answer_429_until_it_has_migrated(host, cluster, monkeypatch):
    cluster.pod("virt-launcher-web", NODE, owner="VirtualMachineInstance")
    pod = cluster.pods["default", "virt-launcher-web"]
    pod["spec"]["restartPolicy"] = "Never"
    cluster.faults.eviction = 429
    settings = {"state": "drained", "timeout": 5, "servers": ["*/virt-launcher-*"]}

    [wait] = promises.converge_unit(UNIT, host, settings).pending
    assert "virt-launcher-web did not leave" in wait.message

    during_the_wait(host, monkeypatch, lambda: pod["status"].update(phase="Succeeded"))
    assert promises.converge_unit(UNIT, host, settings).state == "converged"


def test_only_undeclared_pods_outside_a_job_may_be_servers(task, cluster):
    cluster.pod("lab", NODE, owner="Notebook")
    cluster.pods["default", "lab"]["spec"]["restartPolicy"] = "Never"
    cluster.pod("nightly", NODE, owner="Job")
    possible = task("cordoned")["possible_servers"]
    assert "default/lab" in possible
    assert "default/nightly" not in possible

    cluster.pods["default", "lab"]["metadata"]["labels"] = {"bcd.dev/workload": "server"}
    assert "default/lab" not in task("cordoned")["jobs"]


def test_a_drain_spares_a_listed_job(task):
    assert "default/web" in task("drained", jobs=["default/web"])["pods"]
