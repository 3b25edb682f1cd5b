# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The life of one GPU worker on containerd 2, through the shipped playbook. The tests run in their order."""

from __future__ import annotations

import re
import shlex
import shutil
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.real.container import CHECKOUT
from tests.real.kubernetes import gpus
from tests.real.kubernetes.control_plane import VERSION
from tests.real.kubernetes.worker import KUBELET_CONF, new_worker

TAINT = {"key": "nvidia.com/gpu", "value": "present", "effect": "PreferNoSchedule"}
MANAGED_FILES = (
    "/etc/modules-load.d/90-bcd-k8s.conf",
    "/etc/sysctl.d/90-bcd-k8s.conf",
    "/etc/containerd/conf.d/99-zz-bcd.toml",
    "/var/lib/bcd-hostconfig/k8s-join.json",
)


@pytest.fixture(scope="module")
def worker(control_plane):
    with new_worker(control_plane, containerd_2=True) as running:
        gpus.plug_in(running)
        yield running


@pytest.fixture(scope="module")
def impatient_collection(tmp_path_factory):
    """A copy of the collection that repeats a refused eviction for seconds instead of minutes before a reset."""
    root = tmp_path_factory.mktemp("collections")
    copy = root / "ansible_collections/bettercompute/bcd"
    for name in ("plugins", "roles", "playbooks", "meta"):
        shutil.copytree(CHECKOUT / name, copy / name)
    shutil.copy(CHECKOUT / "galaxy.yml", copy)
    with (copy / "plugins/module_utils/units/k8s_join/leave.py").open("a") as source:
        source.write("GRACE = dict.fromkeys(GRACE, 3)\n")
    return root


@pytest.fixture
def impatient(worker, impatient_collection, monkeypatch):
    # Without the controller's hook, whose cache of built modules belongs to the checkout.
    monkeypatch.setattr(
        worker, "environment", {"ANSIBLE_COLLECTIONS_PATH": str(impatient_collection), "PYTHONPATH": ""}
    )


def converge(worker, units):
    """Run the playbook `converge` and return the result of k8s-join."""
    token = "{{ lookup('env', 'JOIN_TOKEN') }}"
    results = worker.play("bettercompute.bcd.converge", bcd_converge_units=units, bcd_converge_join_token=token)
    # The task that has the token logs nothing; a fact has its result.
    results = [result.get("ansible_facts", {}).get("bcd_converge_status", result) for result in results]
    passes = [result["units"] for result in results if "units" in result]
    [unit] = passes[-1]
    return unit


def join(worker, **changes):
    settings = {
        "apiServer": worker.url,
        "caCertSha256": worker.cluster.pin,
        "joinTokenRef": "test",
        "kubernetesVersion": VERSION,
        "labels": {"example.com/rack": "r1"},
        "taints": ["nvidia.com/gpu=present:PreferNoSchedule"],
    }
    return converge(worker, {"k8s-join": {**settings, **changes}})


def hold(worker, *assignments):
    return worker.task("cdi_holds", assignments=assignments, exclusive=True)


@contextmanager
def disruption_budget(worker, app):
    """Forbid the eviction of an application's only pod, and yield that pod's metadata."""
    pod = worker.wait_for_pod(app)["metadata"]
    spec = {"minAvailable": 1, "selector": {"matchLabels": {"app": app}}}
    worker.create("policy/v1", "PodDisruptionBudget", app, spec=spec)
    try:
        yield pod
    finally:
        worker.cluster.kubectl("delete", f"--namespace={worker.name}", f"poddisruptionbudget/{app}")


def test_join(worker):
    result = join(worker)
    assert result["state"] == "converged"
    assert result["changed"] is True
    node = worker.node()
    assert node["metadata"]["labels"].items() >= {"example.com/rack": "r1", "bcd.dev/gpu.count": "1"}.items()
    assert node["status"]["nodeInfo"]["containerRuntimeVersion"].startswith("containerd://2.")
    assert TAINT in node["spec"]["taints"]
    assert worker.run("systemctl is-enabled kubelet containerd").stdout.split() == ["enabled", "enabled"]
    assert all(map(worker.exists, MANAGED_FILES))
    assert worker.token_traces() == []


def test_a_second_pass_changes_and_restarts_nothing(worker):
    worker.cluster.kubectl("wait", "--timeout=300s", "--for=condition=Ready", f"node/{worker.name}")
    before = worker.start_times()
    result = join(worker)
    assert result["state"] == "converged"
    assert result["changed"] is False
    assert result["steps"] == []
    assert result["notes"] == []
    assert worker.start_times() == before


def test_labels_follow_and_taints_need_an_administrator(worker):
    worker.cluster.kubectl("label", f"node/{worker.name}", "example.com/owner=admin")
    result = join(worker, labels={"example.com/row": "7"}, taints=["dedicated=ml:PreferNoSchedule"])
    labels = {key: value for key, value in worker.node()["metadata"]["labels"].items() if "example.com" in key}
    assert labels == {"example.com/row": "7", "example.com/owner": "admin"}
    [condition] = result["conditions"]
    worker.cluster.run(*shlex.split(re.search(r"kubectl taint node .* --overwrite", condition["message"])[0]))
    assert worker.node()["spec"]["taints"] == [{"key": "dedicated", "value": "ml", "effect": "PreferNoSchedule"}]
    assert not worker.exists("/root/.kube")


def test_a_job_gets_the_held_gpu(worker):
    result = hold(worker, gpus.HOLD)
    assert result["bound"] == ["training"]
    assert result["failures"] == []
    gpus.start_device_plugin(worker)
    script = "test -c /dev/nvidia0 && until test -e /done; do sleep 0.2; done"
    container = {"command": ["/bin/sh", "-c", script], "resources": {"limits": {gpus.RESOURCE: 1}}}
    worker.deploy("Job", "train", worker.pod_spec(container, restartPolicy="Never"), backoffLimit=0)
    worker.wait_for_pod("train")
    worker.run("systemctl disable --now bcd-device-plugin")  # its reaper would evict the job in the next test


def test_the_release_waits_while_the_job_runs(worker):
    result = hold(worker)
    assert result["released"] == []
    assert result["releasing"] == ["training"]
    assert [wait["reason"] for wait in worker.leave("--check")["pending"]] == ["Busy"]


def test_the_release_ends_when_the_job_has_completed(worker):
    worker.cluster.kubectl(
        "exec", f"--namespace={worker.name}", "job/train", "--", "/bin/sh", "-c", "(sleep 1; : >/done) &"
    )
    uid = worker.wait_for_pod("train", "Succeeded")["metadata"]["uid"]
    gpus.assert_only_traces_remain(Path(f"/proc/{worker.pid}/root/var/lib/kubelet"), uid)
    result = hold(worker)
    assert result["released"] == ["training"]
    assert result["releasing"] == []


def test_drain_does_not_wait_for_pods_that_come_back(worker):
    worker.deploy("Deployment", "web", worker.pod_spec())
    worker.deploy("Deployment", "tolerant", worker.pod_spec(tolerations=[{"operator": "Exists"}]))
    evicted = {worker.wait_for_pod(app)["metadata"]["uid"] for app in ("web", "tolerant")}
    result = worker.task("kube_node", state="drained", timeout=60)
    assert result["changed"] is True
    assert result["pending"] == []
    assert result["cordoned_by"] == "us"
    assert not evicted & {pod["metadata"]["uid"] for app in ("web", "tolerant") for pod in worker.live_pods(app)}
    assert [pod["spec"].get("nodeName") for pod in worker.live_pods("web")] == [None]
    assert worker.wait_for_pod("tolerant")["metadata"]["name"] in " ".join(result["notes"])
    assert worker.task("kube_node", state="drained", timeout=60)["changed"] is False


@pytest.mark.usefixtures("impatient")
def test_a_disruption_budget_prevents_the_reset(worker):
    worker.play([{"hosts": "all", "gather_facts": False, "roles": ["bettercompute.bcd.bcd_program"]}])
    with disruption_budget(worker, "tolerant") as pod:
        processes = worker.pod_processes()
        result = converge(worker, {"k8s-join": "absent"})
        [wait] = result["pending"]
        assert result["state"] == "progressing"
        assert wait["reason"] == "Busy"
        assert pod["name"] in wait["message"]
        assert pod["name"] in worker.run("/usr/local/sbin/bcd agent").stdout
        assert worker.exists(KUBELET_CONF)
        assert worker.pod_processes() == processes != []
        assert worker.wait_for_pod("tolerant")["metadata"]["uid"] == pod["uid"]


def test_leave_once_the_budget_is_gone(worker):
    orphan = (f"--namespace={worker.name}", "--all", "--cascade=orphan", "--wait=false")
    worker.cluster.kubectl("delete", "deployments,replicasets", *orphan)  # a new pod could survive the reset
    result = converge(worker, {"k8s-join": "absent"})
    assert result["state"] == "converged"
    assert result["changed"] is True
    assert not [step for step in result["steps"] if "could not be evicted" in step["action"]]
    assert f"kubectl delete node {worker.name}" in " ".join(result["notes"])
    assert worker.pod_processes() == []
    assert not any(map(worker.exists, (KUBELET_CONF, *MANAGED_FILES)))
    assert worker.run("systemctl is-enabled kubelet; systemctl is-active kubelet", check=False).stdout == "disabled\n"
    assert worker.node()["spec"]["unschedulable"]
