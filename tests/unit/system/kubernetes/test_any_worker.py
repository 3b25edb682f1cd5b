# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Workers that another distribution joined: their credentials, and what happens when those are not found."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Hung
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.host_checks import (
    HOST_CHECKS,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.probe import probe_cluster
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.info import (
    AVAILABILITY,
    inventory,
    kubelet_facts,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import cordon, health_cordon
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join import unit as k8s_join
from tests.cluster.control_plane import Cluster
from tests.unit.fakes import promises
from tests.unit.fakes.kube_host import POD_PROCESSES, KubeHost
from tests.unit.fakes.member_host import member
from tests.unit.system.kubernetes.test_kubelet import EKS, KUBEADM, RKE2, process

NODE = "ip-10-0-0-7.ec2.internal"
TOKEN = "k8s-aws-v1.s3cret"
VERSION = "client.authentication.k8s.io/v1beta1"
PLUGIN = {"apiVersion": VERSION, "command": "login", "args": ["token"], "env": [{"name": "KEY", "value": "s3cret"}]}


@pytest.fixture(scope="module")
def shared_cluster():
    with Cluster() as cluster:
        cluster.node_tokens[TOKEN] = NODE
        yield cluster


@pytest.fixture
def cluster(shared_cluster):
    shared_cluster.nodes.clear()
    shared_cluster.pods.clear()
    shared_cluster.node(NODE)
    return shared_cluster


def credential(**status):
    return Answer(0, json.dumps({"kind": "ExecCredential", "apiVersion": VERSION, "status": status}))


def worker(cluster, user=None, answer=None, path=EKS, name=NODE):
    config = {
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "k", "user": "u"}}],
        "clusters": [{"name": "k", "cluster": {"server": cluster.url, "certificate-authority": "/ca.crt"}}],
        "users": [{"name": "u", "user": user or {"exec": PLUGIN}}],
    }
    running = process(f"kubelet --kubeconfig={path} --hostname-override={name}")
    host = KubeHost(cluster, installed=False, files={path: json.dumps(config), "/ca.crt": cluster.ca, **running})
    host.programs["login"] = lambda _host, _argv: answer or credential(token=TOKEN)
    return host


def drain(host):
    return promises.converge_unit(cordon.UNIT, host, {"state": "drained", "timeout": 5})


def doctor(host, name):
    snapshot = type("Snapshot", (), {"cluster": probe_cluster(host), "time": host.time()})
    return [result.level for result in HOST_CHECKS[name](snapshot)]


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["token", "exec token", "exec certificate"])
def test_a_worker_without_a_certificate_file_is_drained(cluster, kind):
    pair = cluster.issue(NODE)
    answer = credential(clientCertificateData=pair, clientKeyData=pair) if kind == "exec certificate" else None
    host = worker(cluster, {"token": TOKEN} if kind == "token" else None, answer)
    cluster.pod("web", NODE)
    planned = drain(PredictedHost(host))
    assert len(cluster.pods) == 1
    assert host.calls == []
    done = drain(host)
    assert done.state == "converged"
    assert cluster.pods == {}
    assert promises.lines(done) == promises.lines(planned)
    facts, errors = kubelet_facts(host)
    assert facts["distribution"] == "eks"
    assert facts["node"] == NODE
    assert facts["certificate_expires"] is None
    assert errors == ()
    assert facts["joined"] is True
    assert facts["active"] is True
    assert facts["installed"] is True
    assert doctor(host, "kubelet") == ["ok"]
    assert doctor(host, "kubelet-certificate") == []
    assert host.holds("s3cret") == [EKS]
    assert "s3cret" not in repr((done, facts, cordon.probe(host, None)))


@pytest.mark.slow
def test_the_plugin_gets_its_variables_and_the_request(cluster):
    host = worker(cluster)
    assert promises.converge_unit(health_cordon.UNIT, host, {"sick": True}).changed
    request = {"kind": "ExecCredential", "apiVersion": VERSION, "spec": {"interactive": False}}
    assert host.variables["KEY"] == "s3cret"
    assert json.loads(host.variables["KUBERNETES_EXEC_INFO"]) == request
    assert cluster.nodes[NODE]["spec"]["unschedulable"]


@pytest.mark.parametrize(
    "answer",
    [
        Answer(1, TOKEN, TOKEN),
        Answer(0, TOKEN),
        Answer(0, f'["{TOKEN}"]'),
        Answer(0, credential(token=TOKEN).out.replace("v1beta1", "v2")),
        credential(token=[TOKEN]),
        credential(clientKeyData=TOKEN),
        Hung(f"login {TOKEN} did not end"),
    ],
)
def test_a_broken_plugin_is_named_and_never_quoted(cluster, answer):
    def login(_host, _argv):
        if isinstance(answer, Hung):
            raise answer
        return answer

    host = worker(cluster)
    host.programs["login"] = login
    outcome = drain(host)
    assert f"credential plugin login in {EKS}" in outcome.pending[0].message
    assert "s3cret" not in repr(outcome)
    assert host.calls == []


def test_a_plugin_in_a_file_that_others_can_write_is_not_run(cluster):
    host = worker(cluster)
    host.files[EKS] = File(host.text(EKS), 0o664)
    assert "only root can write" in drain(host).pending[0].message
    assert ("login", "token") not in host.asked


@pytest.mark.parametrize(
    ("seen", "setting"), [("kubelet", "kubeconfig"), ("pods", "kubeconfig"), ("no Node", "node_name")]
)
def test_a_worker_that_cannot_be_drained_fails_before_any_change(cluster, seen, setting):
    files = {POD_PROCESSES: "populated 1\n"} if seen == "pods" else process("kubelet --kubeconfig=/gone")
    host = worker(cluster) if seen == "no Node" else KubeHost(cluster, installed=False, files=files)
    cluster.nodes.clear()
    for outcome in (drain(host), promises.converge_unit(health_cordon.UNIT, host, {"sick": True})):
        assert outcome.state == "failed"
        assert host.calls == []
        assert f"bcd_config_kubelet_{setting}" in outcome.failure.message
    facts = inventory(host, StateFiles(host), {"node": AVAILABILITY["node"]})
    assert facts["node"] is None
    assert f"bcd_config_kubelet_{setting}" in facts["unreadable"][0]
    assert seen == "no Node" or doctor(host, "kubelet") == ["failure"]


def test_a_cordon_is_not_forgotten_while_only_the_dead_kubelet_knew_its_kubeconfig(cluster):
    host = worker(cluster, path="/opt/site/kubeconfig")
    assert drain(host).state == "converged"
    host.worker.remove("/proc/700")
    outcome = promises.converge_unit(cordon.UNIT, host, {"state": "schedulable", "timeout": 5})
    assert outcome.state == "progressing"
    assert host.exists(cordon.RECORD)


@pytest.mark.parametrize("trace", ["/etc/kubernetes/kubelet.env", "/var/lib/rancher/k3s/agent/old"])
def test_k8s_join_keeps_a_worker_that_kubeadm_joined_for_someone_else(cluster, trace):
    host = member(cluster, ours=False)
    host.put(trace, "")
    assert promises.converge_unit(k8s_join.UNIT, host, host.settings()).state == "converged"
    assert promises.converge_unit(k8s_join.UNIT, host, None).state == "converged"
    assert host.exists(KUBEADM)


@pytest.mark.parametrize("kind", ["eks", "rke2 after bcd's join"])
def test_k8s_join_never_changes_a_worker_of_another_distribution(cluster, kind):
    host = worker(cluster) if kind == "eks" else member(cluster, ours=True)
    for path, text in process(f"kubelet --kubeconfig={RKE2}").items() if kind != "eks" else ():
        host.put(path, text)
    refused = promises.converge_unit(k8s_join.UNIT, host, host.settings())
    assert refused.failure.reason == "Refused"
    assert "another Kubernetes distribution" in refused.failure.message
    removed = promises.converge_unit(k8s_join.UNIT, host, None)
    assert removed.state == "converged"
    assert removed.steps == ()
    assert host.exists(KUBEADM) == (kind != "eks")
