# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A Node's role, its Job, and its administrator's cordon. The tests share one Node, and run in their order."""

from __future__ import annotations

import json

import pytest

from tests.real.container import run_playbook, run_with_reboots, wait_until
from tests.real.kubernetes.members import joined_member
from tests.real.patching import is_patched, patch, probe, publish_update
from tests.real.systemd.host_state import STATE

FACTS, PROGRAMS = "control_node.control_facts", "control_node.working_programs"
DRAINED = "other_nodes.drained_by_others"
HEALTHY = {"scheduler": "Kubernetes", "stopped": []}


@pytest.fixture(scope="module")
def member(control_plane):
    """A worker on which an application has an etcd of its own."""
    with joined_member("patched", control_plane) as running:  # pylint: disable=contextmanager-generator-missing-cleanup
        running.deploy("Deployment", "store", running.etcd_spec())
        wait_until(running.runs_etcd, "the application's etcd")
        yield running


@pytest.mark.parametrize(("role", "facts"), [("control-plane", HEALTHY), ("etcd", HEALTHY), ("worker", {})])
def test_the_role_makes_a_control_node_and_an_applications_etcd_does_not_count(member, role, facts):
    member.label(f"{role}=true")
    found = probe(member, FACTS), probe(member, PROGRAMS)
    member.label(f"{role}-")
    assert found == (facts, [])


@pytest.mark.matrix
def test_a_kubelet_that_may_list_nodes_names_only_the_cordons_of_others(member):
    kubectl = member.cluster.kubectl
    member.cluster.apply(*({"apiVersion": "v1", "kind": "Node", "metadata": {"name": it}} for it in ("swap", "dead")))
    kubectl("cordon", "swap")
    assert member.task("kube_node", state="cordoned")["changed"]
    assert probe(member, DRAINED) == []

    kubectl("create", "clusterrole", "list-nodes", "--verb=list", "--resource=nodes")
    kubectl("create", "clusterrolebinding", "list-nodes", "--clusterrole=list-nodes", "--user=system:node:patched")
    listed = wait_until(lambda: probe(member, DRAINED), "the right to take effect", 30)
    kubectl("delete", "clusterrolebinding/list-nodes", "clusterrole/list-nodes", "node/swap", "node/dead")
    member.task("kube_node", state="schedulable")
    assert {"swap", "dead", member.name}.intersection(listed) == {"swap"}


@pytest.mark.matrix
def test_a_cordoned_worker_is_emptied_and_patched_and_the_cordon_stays(member):
    publish_update(member)
    member.cluster.kubectl("cordon", member.name)
    assert "bcd_patch_skip_drained=false" in patch(member).output
    assert member.runs_etcd()

    run = patch(member, bcd_patch_skip_drained=False)

    assert run.rc == 0
    assert "Still drained (1)" in run.output
    assert is_patched(member)
    assert [pod["spec"].get("nodeName") for pod in member.live_pods("store")] == [None]
    assert patch(member).outages == []
    assert member.task("kube_node", state="schedulable")["cordoned_by"] == "others"
    assert member.node()["spec"]["unschedulable"]
    member.cluster.kubectl("uncordon", member.name)


@pytest.mark.matrix
def test_the_only_control_node_waits_for_its_api_server_and_not_for_an_evicted_etcd(member, monkeypatch):
    wait_until(member.runs_etcd, "the application's etcd")
    member.label("control-plane=")
    monkeypatch.setattr(member, "serves_api", True)
    publish_update(member)

    run = patch(member)

    member.label("control-plane-")
    assert run.rc == 0
    assert is_patched(member)
    assert not member.node()["spec"].get("unschedulable")


@pytest.mark.matrix
def test_a_plain_reboot_fails_beside_a_job_and_finishes_after_it(member):
    def boot_id():
        return member.read("/proc/sys/kernel/random/boot_id").strip()

    def reboot(**timeouts):
        variables = {"bcd_converge_units": {}, **timeouts}
        done = run_with_reboots(
            lambda: run_playbook("bettercompute.bcd.reboot", member, variables=variables, check=False), member
        )
        return done.returncode, " ".join(done.stdout.split())

    main = {
        "command": ["/bin/sh", "-c", "until [ -e /srv/done ]; do sleep 1; done"],
        "volumeMounts": [{"name": "srv", "mountPath": "/srv"}],
    }
    folder = {"path": "/opt/job", "type": "DirectoryOrCreate"}  # /srv is a mount that fstab lacks
    spec = member.pod_spec(main, restartPolicy="Never", volumes=[{"name": "srv", "hostPath": folder}])
    member.deploy("Job", "train", spec, backoffLimit=0)
    job, store = (member.wait_for_pod(app)["metadata"] for app in ("train", "store"))
    publish_update(member)  # for its shutdown command
    before = boot_id()
    record = {"version": 1, "boot_id": before, "units": {"cpu": "cpu: reboot the node"}}
    member.write(f"{STATE}/reboot.json", json.dumps(record), 0o600)

    rc, output = reboot(bcd_maintenance_job_timeout=1)

    assert rc == 2, output
    assert "Skipped (1)" in output
    assert f"still has jobs after 1 seconds ({member.name}/{job['name']})" in output, output
    assert boot_id() == before
    assert not member.node()["spec"].get("unschedulable")
    assert [pod["metadata"]["uid"] for pod in member.live_pods("store")] == [store["uid"]]

    member.write("/opt/job/done", "")
    assert member.wait_for_pod("train", "Succeeded")["metadata"]["uid"] == job["uid"]
    rc, output = reboot()

    assert rc == 0, output
    assert "Rebooted and verified (1)" in output
    assert boot_id() != before
    assert member.wait_for_pod("store")["metadata"]["uid"] != store["uid"]


def test_a_static_etcd_counts_until_it_stops(member):
    member.cluster.kubectl("delete", f"--namespace={member.name}", "--cascade=foreground", "deployment/store")
    member.start_static_etcd()
    assert probe(member, FACTS) == HEALTHY

    member.run("systemctl stop kubelet; kill $(pidof etcd)")
    wait_until(lambda: not member.runs_etcd(), "etcd to end")
    assert probe(member, FACTS) == {"scheduler": "Kubernetes", "stopped": ["etcd"]}
