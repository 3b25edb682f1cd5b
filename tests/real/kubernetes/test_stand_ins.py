# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Contract tests: each runs against the real programs and against the stand-ins of tests/cluster and tests/kubelet."""

from __future__ import annotations

import json
from contextlib import nullcontext

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import probe
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.changes import (
    cordon_step,
    drain_step,
    label_step,
)
from tests.cluster.control_plane import Cluster
from tests.kubelet import kubelet, pods
from tests.real.container import wait_until
from tests.real.kubernetes import gpus
from tests.real.kubernetes.control_plane import IPV6, VERSION
from tests.real.kubernetes.worker import KUBELET_CONF
from tests.unit.fakes.kube_host import KubeHost

pytestmark = pytest.mark.matrix

FORWARDING = "/proc/sys/net/ipv4/ip_forward"


class WorkerFiles(Host):
    """Reads a worker's files, and makes its requests from this process."""

    def __init__(self, worker):
        self.worker = worker

    def read(self, path):
        return self.worker.read(path) if self.worker.exists(path) else None

    def get(self, url, timeout, certificate, **options):
        return super().get(url, timeout, certificate_data=self.read(certificate), **options)

    def send(self, method, url, timeout, **options):
        return self.get(url, timeout, method=method, **options)


class Real:
    def __init__(self, worker):
        self.worker, self.name, self.cluster = worker, worker.name, worker.cluster
        self.token, self.write, self.exists = worker.cluster.token, worker.write, worker.exists
        self.host, self.network = WorkerFiles(worker), worker.cluster.network
        worker.join(token=None)  # configures containerd

    def run(self, *argv):
        done = self.worker.run(*argv, check=False)
        return done.returncode, done.stdout + done.stderr

    def set_forwarding(self, value):
        self.worker.run(f"echo {value} >{FORWARDING}")

    def start_pod(self, name, kind, tolerant=False):
        self.worker.deploy(kind, name, self.worker.pod_spec(tolerations=[{"operator": "Exists"}] if tolerant else []))
        self.worker.wait_for_pod(name)

    def runs_pods(self):
        return bool(self.worker.pod_processes())

    def stop_containerd(self):
        self.worker.run("systemctl stop containerd")


class StandIn:
    def __init__(self, cluster):
        self.cluster, self.token = cluster, cluster.token()
        self.host = KubeHost(cluster, version=VERSION)
        self.name, self.write, self.exists = self.host.worker.hostname, self.host.put, self.host.exists
        self.runs_pods, self.network = self.host.runs_pods, nullcontext

    def run(self, *argv):
        answer = self.host.programs[argv[0]](self.host, argv)
        return answer.rc, answer.out + answer.err

    def set_forwarding(self, value):
        self.host.put(FORWARDING, f"{value}\n")

    def start_pod(self, name, kind, tolerant=False):
        self.host.run_pod(name, owner="ReplicaSet" if kind == "Deployment" else kind, tolerant=tolerant)

    def stop_containerd(self):
        self.host.services.stop("containerd.service")


@pytest.fixture(scope="module", params=["stand-in", "real"])
def machine(request):
    """A machine that has not joined. The tests take it, in their order, into the cluster and out again."""
    if request.param == "real":
        yield Real(request.getfixturevalue("shared_worker"))
    else:
        with Cluster(VERSION) as cluster:
            yield StandIn(cluster)


def join(machine, **changes):
    endpoint = machine.cluster.url.removeprefix("https://")
    discovery = {
        "apiServerEndpoint": endpoint,
        "token": machine.token,
        "caCertHashes": [f"sha256:{machine.cluster.pin}"],
    }
    configuration = {
        "apiVersion": "kubeadm.k8s.io/v1beta4",
        "kind": "JoinConfiguration",
        "discovery": {"bootstrapToken": {**discovery, **changes}},
        "timeouts": {"discovery": "20s"},
    }
    machine.write("/root/join.yaml", json.dumps(configuration))
    return machine.run("kubeadm", "join", "--config", "/root/join.yaml")


def reset(machine):
    return machine.run("kubeadm", "reset", "--force", "--cri-socket", "unix:///run/containerd/containerd.sock")


def call(machine, function, *arguments):
    """Call the collection's API client with the machine's credentials."""
    with machine.network():
        return function(machine.host, probe.read_joined(machine.host), *arguments)


def apply(machine, make_step):
    call(machine, lambda host, joined: host.apply(make_step(joined, probe.own_node(host, joined))))


def pod_uids(machine):
    return {pod.uid for pod in call(machine, probe.pods)}


def test_preflight_wants_forwarding_for_the_address_family_of_the_server(machine):
    machine.set_forwarding(0)
    ipv4, ipv6 = join(machine), join(machine, apiServerEndpoint=f"[{IPV6}]:6443")
    machine.set_forwarding(1)
    assert ipv4[0] == 1
    assert ipv6[0] == 1
    assert "[ERROR FileContent--proc-sys-net-ipv4-ip_forward]" in ipv4[1]
    assert "[ERROR FileContent--proc-sys-net-ipv6-conf-default-forwarding]" in ipv6[1]
    assert "ip_forward" not in ipv6[1]


def test_a_wrong_pin_is_answered_with_the_right_one(machine):
    status, output = join(machine, caCertHashes=[f"sha256:{'0' * 64}"])
    assert status == 1
    assert f'none of the public keys "sha256:{machine.cluster.pin}" are pinned' in output


def test_a_wrong_secret_fails_the_signature(machine):
    status, output = join(machine, token=f"{machine.token[:6]}.{'0' * 16}")
    assert status == 1
    assert "failed to verify JWS signature" in output


def test_a_join_registers_a_node_with_an_address_and_removes_the_token(machine):
    status, output = join(machine)
    assert status == 0, output
    found = wait_until(lambda: call(machine, probe.own_node), "the Node")
    assert found.has_address is True
    assert found.boot_id == machine.host.boot_id()
    assert machine.exists(KUBELET_CONF)
    assert not machine.exists("/etc/kubernetes/bootstrap-kubelet.conf")


def test_a_kubelet_may_not_give_itself_a_role(machine):
    apply(machine, lambda joined, node: label_step(joined, node, {"example.com/rack": "r1"}, "Label"))
    with pytest.raises(StepFailed, match=r"403 .* is not allowed to modify labels: node-role\.kubernetes\.io/gpu"):
        apply(machine, lambda joined, node: label_step(joined, node, {"node-role.kubernetes.io/gpu": ""}, "Label"))


def test_a_drained_pod_that_tolerates_the_cordon_is_replaced_on_the_same_node(machine):
    machine.start_pod("agent", "DaemonSet")
    machine.start_pod("tolerant", "Deployment", tolerant=True)
    before = pod_uids(machine)
    apply(machine, lambda joined, node: cordon_step(joined, node, True, "Cordon"))
    apply(machine, lambda joined, _node: drain_step(joined, (), 120, "drain"))
    # A drain ends when the pod has finished, which can be before its object is deleted.
    wait_until(lambda: len(before & pod_uids(machine)) == 1, "only the DaemonSet's pod to remain")
    assert len(wait_until(lambda: pod_uids(machine) - before, "the replacement")) == 1


def test_a_reset_without_containerd_succeeds_and_leaves_the_pods_running(machine):
    machine.stop_containerd()
    status, output = reset(machine)
    assert status == 0
    assert "[reset] Failed to remove containers" in output
    assert machine.runs_pods()
    assert not machine.exists(KUBELET_CONF)


def test_a_completed_pod_keeps_its_folder_and_checkpoint_entry_but_is_not_listed(tmp_path):
    """test_lifecycle.py checks the same on the real kubelet."""
    with kubelet.Kubelet(tmp_path) as stand_in:
        stand_in.run(pods.Pod("1f", "train", (pods.Container(devices=(gpus.GPU,)),)))
        stand_in.complete("1f")
        gpus.assert_only_traces_remain(tmp_path, "1f")
