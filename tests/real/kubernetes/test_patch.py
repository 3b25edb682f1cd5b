# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A Node's role, and its administrator's cordon. The tests share one Node, and run in their order."""

from __future__ import annotations

import pytest

from tests.real.container import wait_until
from tests.real.kubernetes.members import joined_member
from tests.real.patching import is_patched, patch, probe, publish_update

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


def test_a_static_etcd_counts_until_it_stops(member):
    member.cluster.kubectl("delete", f"--namespace={member.name}", "--cascade=foreground", "deployment/store")
    member.start_static_etcd()
    assert probe(member, FACTS) == HEALTHY

    member.run("systemctl stop kubelet; kill $(pidof etcd)")
    wait_until(lambda: not member.runs_etcd(), "etcd to end")
    assert probe(member, FACTS) == {"scheduler": "Kubernetes", "stopped": ["etcd"]}
