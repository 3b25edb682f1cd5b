# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A member of the stand-in cluster: kubelet restarts and kubeadm reset."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

import pytest

from tests.cluster import worker as at
from tests.cluster.control_plane import Cluster
from tests.cluster.kubeadm import Answer, kubeadm
from tests.unit.fakes.kube_host import KubeHost

ETCD = "/var/lib/etcd/somebody-elses"
CNI = "/etc/cni/net.d/87-podman.conflist"
RESET = "kubeadm reset --force --cri-socket unix:///run/containerd/containerd.sock"
KEEP_ETCD = "--skip-phases=remove-etcd-member"


@pytest.fixture
def member() -> Iterator[KubeHost]:
    """gpu-01, joined by hand with a label and a taint."""
    with Cluster("1.31.14") as cluster:
        yield joined(KubeHost(cluster))


def joined(host: KubeHost) -> KubeHost:
    taints = [{"key": "dedicated", "value": "ml", "effect": "NoSchedule"}]
    arguments = [{"name": "node-labels", "value": "team=ml"}]
    assert host.join_by_hand(taints=taints, kubeletExtraArgs=arguments).rc == 0
    return host


def run(host: KubeHost, line: str, stdin: str = "") -> Answer:
    words = tuple(shlex.split(line))
    return kubeadm(host.worker, words, stdin)


# -- the kubelet


def test_labels_and_taints_are_set_only_at_first_registration(member: KubeHost) -> None:
    cluster = member.cluster
    cluster.admin("kubectl taint node gpu-01 dedicated-")
    cluster.admin("kubectl label node gpu-01 team=other")
    member.start_kubelet()
    assert cluster.labels("gpu-01") == {"team": "other"}
    assert cluster.taints("gpu-01") == []


@pytest.mark.parametrize(
    ("key", "synced"),
    [("kubernetes.io/hostname", True), ("kubernetes.io/os", True), ("kubernetes.io/arch", True), ("team", False)],
)
def test_a_starting_kubelet_restores_only_its_own_labels(member: KubeHost, key: str, synced: bool) -> None:
    labels = member.cluster.nodes["gpu-01"]["metadata"]["labels"]
    value, labels[key] = labels[key], "changed"
    member.start_kubelet()
    assert member.cluster.nodes["gpu-01"]["metadata"]["labels"][key] == (value if synced else "changed")


def test_a_deleted_node_registers_again_with_the_kubelet_arguments(member: KubeHost) -> None:
    member.cluster.delete_node("gpu-01")
    member.start_kubelet()
    assert member.cluster.labels("gpu-01") == {"team": "ml"}
    assert member.cluster.taints("gpu-01") == ["dedicated=ml:NoSchedule"]


def test_the_kubelet_needs_a_valid_certificate_or_a_token(member: KubeHost) -> None:
    member.put(member.links[at.CERTIFICATE], member.cluster.issue("gpu-01", member.time() - 60))
    member.start_kubelet()
    assert member.kubelet == "activating"
    assert f"stat {at.BOOTSTRAP_CONF}: no such file or directory" in member.journal[-1]


def test_a_kubelet_with_another_hostname_is_refused(member: KubeHost) -> None:
    member.put("/proc/sys/kernel/hostname", "renamed\n")
    member.start_kubelet()
    assert "renamed" not in member.cluster.nodes
    assert 'node "gpu-01" is not allowed to modify node "renamed"' in member.journal[-1].replace("\\", "")


def test_a_reboot_starts_the_kubelet_only_if_it_is_enabled(member: KubeHost) -> None:
    member.boot()
    assert member.kubelet == "inactive"
    member.programs["systemctl"](member, ("systemctl", "enable", "--no-reload", "kubelet.service"))
    member.boot()
    assert member.kubelet == "active"


def test_a_kubelet_without_a_configuration_keeps_restarting() -> None:
    with Cluster() as cluster:
        host = KubeHost(cluster)
        host.start_kubelet()
        assert host.kubelet == "activating"
        assert f"open {at.CONFIG}: no such file or directory" in host.journal[-1]
        answer = host.programs["systemctl"](host, ("systemctl", "is-active", "kubelet.service"))
        assert answer.rc == 3
        assert answer.out == "activating\n"


# -- kubeadm reset


@pytest.mark.parametrize("version", ["1.28.15", "1.31.14", "1.36.2"])
def test_reset_removes_the_membership_and_keeps_unrelated_files(version: str) -> None:
    with Cluster(version) as cluster:
        member = KubeHost(cluster, version=version)
        assert member.join_by_hand().rc == 0
        member.put(f"{at.KUBELET}/pods/1/x", "")
        member.programs["systemctl"](member, ("systemctl", "enable", "--no-reload", "kubelet.service"))
        assert run(member, f"{RESET} {KEEP_ETCD}").rc == 0
        mine = (at.KUBERNETES + "/", at.KUBELET + "/")
        assert [path for path in {*member.files, *member.links} if path.startswith(mine)] == []
        assert member.text(ETCD) == "data"
        assert member.text(CNI) == "{}"
        assert member.kubelet == "inactive"
        assert member.removed_pods == 1
        assert member.services.enabled("kubelet.service")
        assert "gpu-01" in cluster.nodes


def test_reset_empties_the_data_directory_of_an_unrelated_etcd(member: KubeHost) -> None:
    assert run(member, RESET).rc == 0
    assert member.text(ETCD) is None


def test_reset_asks_for_confirmation(member: KubeHost) -> None:
    before = dict(member.files)
    said = run(member, RESET.replace(" --force", ""))
    assert said.rc == 1
    assert member.files == before
    assert member.kubelet == "active"


@pytest.mark.parametrize(("version", "survives"), [("1.28.15", False), ("1.31.14", True), ("1.36.2", True)])
def test_old_kubeadm_deletes_files_under_a_mount_that_it_cannot_unmount(version: str, survives: bool) -> None:
    with Cluster(version) as cluster:
        member = KubeHost(cluster, version=version)
        assert member.join_by_hand().rc == 0
        place = f"{at.KUBELET}/pods/1/volumes/nfs"
        member.put(f"{place}/precious", "data")
        member.mount(place, stuck=True)
        said = run(member, f"{RESET} {KEEP_ETCD}")
        assert (said.rc == 1) is survives
        assert (member.text(f"{place}/precious") == "data") is survives
        assert (at.KUBELET_CONF in member.files) is survives


def test_after_a_reset_the_machine_joins_again(member: KubeHost) -> None:
    run(member, f"{RESET} {KEEP_ETCD}")
    taken = member.join_by_hand()
    assert 'a Node with name "gpu-01" and status "Ready" already exists' in taken.err
    run(member, f"{RESET} {KEEP_ETCD}")
    member.cluster.delete_node("gpu-01")
    assert joined(member).cluster.labels("gpu-01") == {"team": "ml"}
