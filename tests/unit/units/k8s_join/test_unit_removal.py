# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Removal of a member from the stand-in cluster: obstacles, what is removed, what stays, and killed passes."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import (
    CONTROL_PLANE,
    KUBELET_CONF,
    RECORD,
)
from tests.cluster.control_plane import Cluster
from tests.cluster.worker import CA, CERTIFICATE
from tests.unit.fakes import promises
from tests.unit.fakes.fake_host import FakeHost, Killed
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.member_host import MEMBER, member, verbs

VOLUME = "/var/lib/kubelet/pods/1f2e/volumes/kubernetes.io~nfs/data"
FILES_OF_THE_JOIN = (KUBELET_CONF, CA, "/var/lib/kubelet/config.yaml", "/var/lib/kubelet/kubeadm-flags.env", RECORD)
FILES_OF_OTHER_SOFTWARE = ["/var/lib/etcd/somebody-elses", "/etc/cni/net.d/87-podman.conflist"]


@pytest.fixture(scope="module")
def served() -> Iterator[Cluster]:
    with Cluster() as cluster:
        yield cluster


@pytest.fixture
def cluster(served: Cluster) -> Cluster:
    """As new: nothing of an earlier test is left."""
    served.start()
    served.faults.__init__()  # type: ignore[misc]
    return served


def leave(host: KubeHost) -> Outcome:
    return promises.converge_unit(MEMBER, host, None)


def existing_files(host: KubeHost) -> list[str]:
    return [path for path in (*FILES_OF_THE_JOIN, *FILES_OF_OTHER_SOFTWARE) if host.exists(path)]


def is_cordoned(host: KubeHost) -> bool:
    return bool(host.cluster.nodes["gpu-01"]["spec"].get("unschedulable"))


def snapshot(host: FakeHost) -> dict[str, object]:
    """Return the state that a removal changes."""
    assert isinstance(host, KubeHost)
    return {
        "files": existing_files(host),
        "kubelet": host.kubelet,
        "is_enabled": host.worker.is_enabled(),
        "is_cordoned": is_cordoned(host),
    }


def assert_left_cluster(host: KubeHost) -> None:
    assert existing_files(host) == FILES_OF_OTHER_SOFTWARE
    assert host.kubelet == "inactive"
    assert not host.worker.is_enabled()


# -- all goes well


def test_only_the_join_by_bcd_is_undone(cluster: Cluster) -> None:
    host = member(cluster)
    promises.converge_unit(MEMBER, host, host.settings())
    cluster.pod("db", "gpu-01", owner="StatefulSet")
    cluster.pod("bare", "gpu-01", owner="")
    cluster.pod("proxy", "gpu-01", "kube-system", "DaemonSet")
    outcome = leave(host)
    assert outcome.state == "converged"
    assert outcome.changed is True
    assert outcome.failure is None
    assert outcome.pending == ()
    assert_left_cluster(host)
    assert is_cordoned(host)
    assert verbs(host) == ["API cordon", "API evict", "API evict", "kubeadm reset"]
    assert list(cluster.pods) == [("kube-system", "proxy")]
    assert "gpu-01" in cluster.nodes  # which no node may delete
    assert "kubectl delete node gpu-01" in outcome.notes[0]
    assert cluster.admin("kubectl delete node gpu-01") == 'node "gpu-01" deleted'
    again = promises.second_pass_is_quiet(MEMBER, host, None)
    assert again.state == "converged"
    assert again.notes == ()


@pytest.mark.parametrize("pods", [(), ("db",)])
def test_check_mode_predicts_the_removal(cluster: Cluster, pods: tuple[str, ...]) -> None:
    def machine() -> KubeHost:
        host = member(cluster)
        for name in pods:
            cluster.pod(name, "gpu-01")
        return host

    assert promises.check_is_truthful(MEMBER, machine, None).state == "converged"


@pytest.mark.slow
def test_the_next_pass_finishes_a_killed_removal(cluster: Cluster) -> None:
    def machine() -> KubeHost:
        host = member(cluster)
        cluster.pod("db", "gpu-01")
        return host

    changes = promises.a_kill_loses_nothing(MEMBER, machine, None, snapshot)
    assert changes >= 4  # evicted, reset, disabled, forgotten
    host = machine()
    leave(host)
    assert_left_cluster(host)
    assert is_cordoned(host)


def half_reset(host: KubeHost) -> None:
    """As a reset leaves it that lost power after it had begun to delete."""
    host.stop_kubelet()
    for path in (KUBELET_CONF, "/var/lib/kubelet/config.yaml"):
        host.worker.remove(path)


def reset_by_hand(host: KubeHost) -> None:
    argv = ("kubeadm", "reset", "--force", "--skip-phases=remove-etcd-member")
    assert host.programs["kubeadm"](host, argv).rc == 0
    host.typed.clear()


@pytest.mark.parametrize(("before", "ran"), [(half_reset, ["kubeadm reset"]), (reset_by_hand, [])])
def test_a_partial_removal_is_completed(cluster: Cluster, before: Callable[[KubeHost], None], ran: list[str]) -> None:
    host = member(cluster)
    before(host)
    assert leave(host).state == "converged"
    assert verbs(host) == ran
    assert_left_cluster(host)


def test_a_reset_that_changes_nothing_is_no_success(cluster: Cluster) -> None:
    host = member(cluster)
    host.programs["kubeadm"] = lambda _host, _argv: Answer(0, "")
    outcome = leave(host)
    assert outcome.failure is not None
    assert "had no effect" in outcome.failure.message
    assert host.text(RECORD) is not None


# -- what is not ours


def test_a_membership_made_by_others_stays(cluster: Cluster) -> None:
    host = member(cluster, ours=False)
    before = snapshot(host)
    outcome = leave(host)
    assert outcome.state == "converged"
    assert outcome.changed is False
    assert "was not joined by bcd, so it is not reset" in outcome.notes[0]
    assert snapshot(host) == before
    assert verbs(host) == []


def test_a_machine_that_has_joined_another_cluster_since_is_refused(cluster: Cluster) -> None:
    host = member(cluster)
    record = json.loads(host.text(RECORD) or "")
    host.put(RECORD, json.dumps({**record, "ca_cert_sha256": "f" * 64}))
    refused(host, f"sha256:{cluster.pin}")


def test_a_control_plane_is_refused(cluster: Cluster) -> None:
    host = member(cluster)
    host.put(CONTROL_PLANE, "kind: Pod\n")
    refused(host, "runs a control plane")


def refused(host: KubeHost, why: str) -> None:
    files, calls = dict(host.files), list(host.calls)
    outcome = leave(host)
    assert outcome.state == "failed"
    assert (outcome.failure and outcome.failure.reason) == "Refused"
    assert outcome.failure is not None
    assert why in outcome.failure.message
    assert host.files == files
    assert host.calls == calls
    assert verbs(host) == []


# -- what is in the way


SPEC = {
    "cdiVersion": "0.6.0",
    "kind": "bcd.dev/gpu",
    "devices": [{"name": "GPU-1", "annotations": {"bcd.dev/device-id": "GPU-5f1c2a90-0000-4000-8000-000000000001"}}],
}
RELEASES = {"version": 1, "releases": {"alloc_2": {"devices": [{"id": "GPU-5f1c2a90-0000-4000-8000-000000000001"}]}}}


@pytest.mark.parametrize(
    ("path", "content", "who"),
    [
        ("/etc/cdi/bcd-alloc_1.json", SPEC, "allocation alloc_1 holds GPU-5f1c2a90"),
        ("/var/lib/bcd-hostconfig/releasing.json", RELEASES, "allocation alloc_2 holds GPU-5f1c2a90"),
    ],
)
def test_allocations_block_the_removal_until_they_are_released(
    cluster: Cluster, path: str, content: object, who: str
) -> None:
    host = member(cluster)
    host.put(path, json.dumps(content))
    before = snapshot(host)
    outcome = leave(host)
    assert outcome.state == "progressing"
    assert outcome.changed is False
    assert [wait.reason for wait in outcome.pending] == ["Busy"]
    assert who in outcome.pending[0].message
    assert snapshot(host) == before
    assert verbs(host) == []
    del host.files[path]
    assert leave(host).state == "converged"
    assert_left_cluster(host)
    assert is_cordoned(host)


def test_a_data_mount_blocks_the_reset(cluster: Cluster) -> None:
    host = member(cluster)
    host.mount("/var/lib/kubelet/pods/1f2e/volumes/kubernetes.io~projected/token", "tmpfs")
    host.mount(VOLUME, "nfs4", stuck=True)
    host.put(f"{VOLUME}/precious", "data")
    for _pass in range(2):
        outcome = leave(host)
        assert outcome.failure is not None
        assert outcome.failure.retryable is False
        assert f"{VOLUME} (nfs4) is still mounted" in outcome.failure.message
        assert "projected" not in outcome.failure.message
        assert "kubeadm reset" not in verbs(host)
        assert host.text(f"{VOLUME}/precious") == "data"
    host.stuck.clear()
    assert host.worker.unmount(VOLUME)
    assert leave(host).state == "converged"
    assert_left_cluster(host)
    assert is_cordoned(host)


def test_a_mount_that_ends_with_its_pod_does_not_block(cluster: Cluster) -> None:
    def machine() -> KubeHost:
        host = member(cluster)
        cluster.pod("db", "gpu-01")
        host.mount(VOLUME, "nfs4")
        send = host.send

        def evicts(method: str, *more: Any, **options: str) -> Answer:
            if method == "POST":
                host.worker.unmount(VOLUME)  # as the kubelet does with the volumes of a pod that is gone
            return send(method, *more, **options)

        host.send = evicts
        return host

    host = machine()
    assert leave(host).state == "converged"
    assert_left_cluster(host)
    assert is_cordoned(host)
    promises.check_is_truthful(MEMBER, machine, None)


def test_a_failed_drain_does_not_block_a_worker_without_pods(cluster: Cluster) -> None:
    host = member(cluster)
    host.send = lambda *_request, **_options: Answer(403, "", "Forbidden")
    assert leave(host).failure is None
    assert verbs(host) == ["kubeadm reset"]
    assert_left_cluster(host)
    assert leave(host).state == "converged"


# -- a cluster that is away, a kubelet that is dead


def test_an_unreachable_cluster_does_not_block_a_worker_without_pods(cluster: Cluster) -> None:
    host = member(cluster)
    cluster.stop()
    outcome = leave(host)
    assert outcome.state == "converged"
    assert outcome.failure is None
    assert verbs(host) == ["kubeadm reset"]
    assert_left_cluster(host)
    assert "Connection refused" in promises.lines(outcome)[0]


def test_a_member_with_an_expired_certificate_is_removed(cluster: Cluster) -> None:
    host = member(cluster)
    host.links.pop(CERTIFICATE)
    host.put(CERTIFICATE, cluster.issue("gpu-01", host.unix - 86_400))
    host.stop_kubelet()
    assert leave(host).state == "converged"
    assert verbs(host) == ["kubeadm reset"]
    assert_left_cluster(host)


# -- and back


def test_an_unfinished_removal_is_reverted_if_the_unit_returns(cluster: Cluster) -> None:
    host = member(cluster)
    host.kill_at = 3  # the debts, the eviction, then the reset
    with pytest.raises(Killed):
        leave(host)
    host.kill_at = 0
    if not cluster.nodes["gpu-01"]["spec"].get("unschedulable"):
        raise AssertionError(host.calls)
    assert promises.converge_unit(MEMBER, host, host.settings()).state == "converged"
    assert not cluster.nodes["gpu-01"]["spec"].get("unschedulable")
    promises.second_pass_is_quiet(MEMBER, host, host.settings())
