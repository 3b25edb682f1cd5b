# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Drains under real disruption budgets, with the kubelet's credentials. The tests run in their order."""

from __future__ import annotations

import json
import re
import shlex
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.real.container import wait_until

pytestmark = pytest.mark.matrix


@pytest.fixture(scope="module")
def worker(shared_worker):
    """A worker with one pod of `app` and two of `db`. Their replacements cannot run elsewhere."""
    assert shared_worker.join()["state"] == "converged"
    shared_worker.deploy("Deployment", "app", shared_worker.pod_spec())
    shared_worker.deploy("Deployment", "db", shared_worker.pod_spec(), replicas=2)
    shared_worker.wait_for_pod("app")
    return shared_worker


def kubectl(worker, *arguments):
    return worker.cluster.kubectl(f"--namespace={worker.name}", *arguments)


def protect_db(worker, allowed, name="db"):
    spec = {"minAvailable": 2 - allowed, "selector": {"matchLabels": {"app": "db"}}}
    worker.create("policy/v1", "PodDisruptionBudget", name, spec=spec)
    for field, value in (("currentHealthy", 2), ("disruptionsAllowed", allowed)):
        kubectl(worker, "wait", "--timeout=300s", f"--for=jsonpath={{.status.{field}}}={value}", f"pdb/{name}")


def running(worker, app):
    pods = [pod["metadata"] for pod in worker.pods(app) if pod["status"]["phase"] == "Running"]
    return {pod["name"] for pod in pods if "deletionTimestamp" not in pod}


def test_a_blocked_drain_evicts_nothing_and_names_the_protected_pods(worker):
    protect_db(worker, allowed=0)
    app, db = running(worker, "app"), running(worker, "db")
    [wait] = worker.task("kube_node", state="drained", timeout=2)["pending"]
    assert running(worker, "app") == app
    assert running(worker, "db") == db
    assert {name for name in app | db if name in wait["message"]} == db
    assert "(The disruption budget db needs 2 healthy pods and has 2 currently)" in wait["message"]


def test_a_pod_under_two_budgets_fails_the_drain_before_any_eviction(worker):
    protect_db(worker, allowed=1)
    protect_db(worker, allowed=1, name="second")
    app = running(worker, "app")
    result = worker.task("kube_node", state="drained", timeout=2)
    kubectl(worker, "delete", "pdb/second")
    assert "500 This pod has more than one PodDisruptionBudget" in result["msg"]
    assert running(worker, "app") == app


def test_other_pods_stay_if_only_one_of_two_replicas_may_go(worker):
    protect_db(worker, allowed=1)
    app, db = running(worker, "app"), running(worker, "db")
    [wait] = worker.task("kube_node", state="drained", timeout=2)["pending"]
    [protected] = db & running(worker, "db")
    assert wait["message"].startswith(f"{worker.name}/{protected} did not leave")
    assert running(worker, "app") == app


def test_the_drain_finishes_once_the_first_replica_is_replaced(worker):
    protect_db(worker, allowed=1)
    with ThreadPoolExecutor(1) as pool:
        drain = pool.submit(worker.task, "kube_node", state="drained", timeout=120)
        wait_until(lambda: len(running(worker, "db")) == 1, "the first eviction", 120)
        assert running(worker, "app")
        # There is no other worker, so the replacement has to tolerate the cordon.
        [replacement] = wait_until(
            lambda: [pod for pod in worker.pods("db") if "nodeName" not in pod["spec"]], "the replacement"
        )
        patch = [{"op": "add", "path": "/spec/tolerations/-", "value": {"operator": "Exists"}}]
        kubectl(worker, "patch", "pod", replacement["metadata"]["name"], "--type=json", "--patch", json.dumps(patch))
        assert drain.result()["state"] == "converged"
    assert not running(worker, "app")


def test_a_declared_server_is_evicted_and_another_endless_pod_stays(worker):
    worker.task("kube_node", state="schedulable")
    spec = worker.pod_spec(restartPolicy="Never")
    for app, labels in (("machine", {}), ("share", {"bcd.dev/workload": "server"})):
        metadata = {"name": f"{app}-wn5v4", "generateName": f"{app}-", "labels": {"app": app, **labels}}
        worker.create("v1", "Pod", app, metadata={**metadata, "namespace": worker.name}, spec=spec)
        worker.wait_for_pod(app)
    kubectl(worker, "delete", "pdb", "--all")

    result = worker.task("kube_node", state="drained", servers=["*"], timeout=2)
    assert result["possible_servers"] == [f"{worker.name}/machine-?????"]
    assert running(worker, "machine")
    assert not running(worker, "share")

    result = worker.task("kube_node", state="drained", servers=result["possible_servers"])
    assert result["state"] == "converged"
    assert not running(worker, "machine")


@pytest.mark.parametrize("spec", [{"minAvailable": 2}, {"maxUnavailable": 1}], ids=lambda spec: next(iter(spec)))
def test_the_printed_command_lets_the_only_node_drain(worker, spec):
    worker.task("kube_node", state="schedulable")
    name = next(iter(spec)).lower()
    worker.deploy("Deployment", name, worker.pod_spec(), replicas=2)
    worker.create("policy/v1", "PodDisruptionBudget", name, spec={**spec, "selector": {"matchLabels": {"app": name}}})
    kubectl(worker, "wait", "--timeout=300s", "--for=jsonpath={.status.currentHealthy}=2", f"pdb/{name}")
    [wait] = worker.task("kube_node", state="drained", timeout=2, keep_cordon=True)["pending"]
    assert worker.task("kube_node", state="drained", timeout=2, keep_cordon=True, evict_at_once=True)["pending"]

    worker.cluster.kubectl(*shlex.split(re.search("`kubectl (.+)`", wait["message"])[1]))

    assert worker.task("kube_node", state="drained", timeout=120)["state"] == "converged"
    assert not running(worker, name)
