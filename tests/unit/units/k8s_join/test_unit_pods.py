# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Joining and leaving with pods on the worker. tests/real/kubernetes shows the main cases on a real cluster."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.kubernetes_releases import pod_users
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import cordon, health_cordon
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import (
    FORMER_NODE_RECORD,
    KUBELET_CONF,
    RECORD,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join import unit as k8s_join
from tests.cluster.control_plane import Cluster, status
from tests.cluster.worker import FORWARD_IPV6
from tests.kubelet import pods as kubelet_files
from tests.unit.fakes import promises
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.kube_passes import NODE, actions, given, message, passed

GPU = "GPU-5f1c2a90-0000-4000-8000-000000000001"
SYSCTL_FILE = "/etc/sysctl.d/90-bcd-k8s.conf"


@pytest.fixture
def cluster():
    with Cluster() as running:
        running.token()
        yield running


@pytest.fixture
def host(cluster):
    member = KubeHost(cluster)
    assert passed(member).state == "converged"
    return member


def leave(host):
    return promises.converge_unit(k8s_join.UNIT, host, None)


def is_cordoned(cluster):
    return bool(cluster.nodes[NODE]["spec"].get("unschedulable"))


def miss_heartbeats(cluster):
    cluster.put({**cluster.nodes[NODE], "status": status(False)})


@pytest.mark.parametrize("is_listed", [True, False], ids=["before 1.34", "from 1.34"])
@pytest.mark.parametrize(("phase", "is_held"), [("Pending", True), ("Succeeded", False), ("Failed", False)])
def test_a_pod_in_a_terminal_phase_holds_no_device(host, cluster, is_listed, phase, is_held):
    cluster.pod("train", NODE, "team-a", "Job")
    cluster.pods["team-a", "train"]["status"]["phase"] = phase
    pod = kubelet_files.Pod("pod-train", "train", (kubelet_files.Container(devices=(GPU,)),))
    host.put("/var/lib/kubelet/device-plugins/kubelet_internal_checkpoint", kubelet_files.checkpoint([pod]))
    host.put("/var/lib/kubelet/pods/pod-train/etc-hosts", "")
    host.unary = lambda *_, **__: kubelet_files.listed([pod] if is_listed else [])
    assert bool(pod_users(host, (GPU,))[GPU]) is is_held
    cluster.stop()
    assert pod_users(host, (GPU,))[GPU], "a phase that is not known is not terminal"


@pytest.mark.slow
def test_leaving_starts_containerd_to_stop_the_pods(host):
    host.run_pod("agent", owner="DaemonSet")
    host.services.stop("containerd.service")
    planned = promises.converge_unit(k8s_join.UNIT, host, None, check=True)
    outcome = leave(host)
    assert outcome.state == "converged"
    assert host.runs_pods() is False
    assert actions(planned)[:6] == actions(outcome)[:6]


@pytest.mark.slow
@pytest.mark.parametrize("has_pods", [True, False])
def test_a_containerd_that_does_not_start_blocks_leaving_only_with_pods(host, has_pods):
    if has_pods:
        host.run_pod("agent", owner="DaemonSet")
    host.services.stop("containerd.service")
    systemctl = host.programs["systemctl"]
    host.programs["systemctl"] = lambda here, argv: Answer(1, "") if "start" in argv else systemctl(here, argv)
    assert leave(host).state == ("progressing" if has_pods else "converged")
    assert host.exists(KUBELET_CONF) is has_pods


def test_pods_that_survive_the_reset_fail_the_pass_until_a_reset_stops_them(host):
    host.run_pod("agent", owner="DaemonSet")
    host.worker.remove_pods = lambda: None
    assert "Stop the pods still running in /sys/fs/cgroup/kubepods.slice" in message(leave(host))
    del host.worker.remove_pods
    assert leave(host).state == "converged"
    assert host.runs_pods() is False
    assert not host.exists(RECORD)


@pytest.mark.slow
def test_pods_started_after_a_manual_reset_are_left_alone(host):
    host.programs["kubeadm"](host, ("kubeadm", "reset", "--force"))
    host.run_pod("of-another-distribution")
    assert leave(host).state == "converged"
    assert host.runs_pods() is True


@pytest.mark.slow
def test_a_pass_that_drained_and_was_then_refused_has_changed_something(host):
    host.run_pod("db")
    host.mount("/var/lib/kubelet/pods/1f/volumes/kubernetes.io~nfs/data", stuck=True)
    assert [(outcome.state, outcome.changed) for outcome in (leave(host), leave(host))] == [
        ("failed", True),
        ("failed", False),
    ]


@pytest.mark.slow
@pytest.mark.parametrize(("cordoned_by", "stays"), [("leaving", False), ("kube_node", False), ("admin", True)])
def test_joining_again_lifts_only_the_cordon_by_bcd(host, cluster, cordoned_by, stays):
    if cordoned_by == "kube_node":
        promises.converge_unit(cordon.UNIT, host, {"state": "drained", "timeout": 30})
    elif cordoned_by == "admin":
        cluster.admin(f"kubectl cordon {NODE}")
    leave(host)
    assert passed(host).failure.retryable
    miss_heartbeats(cluster)
    assert passed(host).state == "converged"
    assert is_cordoned(cluster) == stays
    assert not host.exists(FORMER_NODE_RECORD)


@pytest.mark.slow
@pytest.mark.parametrize("cordoned_by", ["leaving", "kube_node"])
def test_an_administrators_cordon_in_the_place_of_ours_outlasts_joining_again(host, cluster, cordoned_by):
    if cordoned_by == "kube_node":
        promises.converge_unit(cordon.UNIT, host, {"state": "cordoned", "timeout": 30})
    leave(host)
    cluster.admin(f"kubectl uncordon {NODE}")
    cluster.admin(f"kubectl cordon {NODE}")
    miss_heartbeats(cluster)
    assert passed(host).state == "converged"
    assert is_cordoned(cluster) is True


@pytest.mark.slow
def test_a_sick_node_stays_cordoned_after_joining_again_until_it_is_healthy(host, cluster):
    promises.converge_unit(cordon.UNIT, host, {"state": "cordoned", "timeout": 30})
    promises.converge_unit(health_cordon.UNIT, host, {"sick": True})
    leave(host)
    miss_heartbeats(cluster)
    assert passed(host).state == "converged"
    assert is_cordoned(cluster) is True
    promises.converge_unit(health_cordon.UNIT, host, {"sick": False})
    assert not is_cordoned(cluster)


@pytest.mark.slow
@pytest.mark.parametrize("has_pod", [False, True])
def test_a_refused_cordon_does_not_claim_a_later_one(host, cluster, has_pod):
    if has_pod:
        host.run_pod("web")
        cluster.pod("web", NODE)
    cluster.faults.webhook = True
    leave(host)
    assert host.exists(FORMER_NODE_RECORD) != has_pod
    cluster.faults.webhook = False
    cluster.admin(f"kubectl cordon {NODE}")
    miss_heartbeats(cluster)
    assert passed(host).state == "converged"
    assert is_cordoned(cluster) is True


@pytest.mark.slow
def test_a_new_node_of_the_same_name_keeps_its_cordon(host, cluster):
    leave(host)
    cluster.delete_node(NODE)
    cluster.node(NODE, ready=False)
    cluster.admin(f"kubectl cordon {NODE}")
    assert passed(host).state == "converged"
    assert is_cordoned(cluster) is True


@pytest.mark.slow
def test_joining_after_a_reset_by_hand_can_be_retried(host):
    host.programs["kubeadm"](host, ("kubeadm", "reset", "--force"))
    assert [passed(host).failure.retryable for _unused in range(2)] == [True, True]


def with_ipv6_address(host):
    """Return settings with an IPv6 address for the cluster. The stand-in does not listen there."""
    url = "https://[::1]:6443"
    host.put("/etc/bcd/config.toml", f'[kubernetes]\nallowed_clusters = "{url}#sha256:{host.cluster.pin}"\n')
    return host.settings(apiServer=url)


def test_a_join_over_ipv6_gets_ipv6_forwarding(cluster):
    host = KubeHost(cluster)
    promises.converge_unit(k8s_join.UNIT, host, with_ipv6_address(host), given=given(""))
    assert host.text(FORWARD_IPV6).strip() == "1"
    assert "net.ipv6.conf.default.forwarding = 1" in host.text(SYSCTL_FILE)


def test_an_ipv6_member_without_forwarding_keeps_its_file(host):
    before = host.text(SYSCTL_FILE)
    [wait] = promises.converge_unit(k8s_join.UNIT, host, with_ipv6_address(host)).pending
    assert "the kubelet still uses" in wait.message
    assert host.text(SYSCTL_FILE) == before
    assert host.text(FORWARD_IPV6) == "0\n"


def test_a_missing_address_is_noted_and_a_missing_resolver_file_waited_for(cluster):
    cluster.kubelet_config["resolvConf"] = "/run/systemd/resolve/resolv.conf"
    host = KubeHost(cluster)
    host.worker.address = ""
    outcome = passed(host)
    [resolver] = outcome.pending
    [address] = outcome.notes
    assert "/run/systemd/resolve/resolv.conf" in resolver.message
    assert "has no IP address" in address
    host.worker.address = "10.0.0.11"
    host.put("/run/systemd/resolve/resolv.conf", "")
    outcome = passed(host)
    assert outcome.state == "converged"
    assert outcome.notes == ()


@pytest.mark.slow
def test_an_earlier_drain_does_not_exempt_later_pods_from_eviction(host, cluster):
    host.run_pod("db")
    host.mount("/var/lib/kubelet/pods/1f/volumes/kubernetes.io~nfs/data", stuck=True)
    assert leave(host).state == "failed"
    cluster.admin(f"kubectl uncordon {NODE}")
    host.run_pod("web")
    cluster.admin(f"kubectl cordon {NODE}")
    assert any("Drain node" in action for action in actions(leave(host)))
    assert not cluster.pods
