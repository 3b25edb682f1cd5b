# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""k8s-join refuses unsuitable machines and disallowed clusters before it writes anything."""

from __future__ import annotations

from typing import Any, Callable

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import (
    BOOTSTRAP_CONF,
    CONTROL_PLANE,
    KUBELET_CONF,
    KUBELET_CONFIG,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.join_errors import (
    CA,
    CLIENT_PREFIX,
    KUBELET_PKI,
)
from tests.cluster.control_plane import Cluster
from tests.unit.fakes.kube_host import KubeHost, allowed
from tests.unit.fakes.kube_passes import NODE, joins, message, passed

OTHER_DISTRIBUTIONS = (
    "/var/lib/rancher/k3s/agent",
    "/var/lib/rancher/rke2/agent",
    "/var/lib/k0s/pki",
    "/var/snap/microk8s/current/credentials",
    "/var/lib/kubelet/kubeconfig",
)
NEEDED = "joining a Kubernetes cluster needs [kubernetes] allowed_clusters in bcd's config"


def refused(host: KubeHost, **more: Any) -> str:
    """The message of a refusal that wrote nothing, in check mode too."""
    files = dict(host.files)
    said = [_refused(host, files, check, more) for check in (True, False)]
    assert said[0] == said[1]
    return said[0]


def _refused(host: KubeHost, files: dict[str, File], check: bool, more: dict[str, Any]) -> str:
    done = passed(host, check=check, **more)
    assert done.failure is not None
    assert done.failure.reason == "Refused"
    assert done.failure.retryable is False
    assert done.state == "failed"
    assert done.steps == ()
    assert host.calls == []
    assert host.files == files
    return message(done)


def hostname(name: str) -> Callable[[KubeHost], None]:
    return lambda host: host.put("/proc/sys/kernel/hostname", f"{name}\n")


def has(path: str) -> Callable[[KubeHost], None]:
    return lambda host: host.put(path, "")


@pytest.mark.parametrize(
    ("wrong", "words"),
    [
        (has(CONTROL_PLANE), ("control plane", CONTROL_PLANE)),
        *((has(f"{path}/x"), ("another Kubernetes distribution", path)) for path in OTHER_DISTRIBUTIONS[:-1]),
        (has(OTHER_DISTRIBUTIONS[-1]), ("another Kubernetes distribution", OTHER_DISTRIBUTIONS[-1])),
        (has(CA), ("did not perform", CA, "kubeadm reset")),
        (has(BOOTSTRAP_CONF), ("did not perform", BOOTSTRAP_CONF)),
        (
            has(KUBELET_CONFIG),
            ("did not perform", KUBELET_CONFIG, "kubeadm reset"),
        ),  # as of a kubelet without a cluster
        (has(f"{KUBELET_PKI}/{CLIENT_PREFIX}-current.pem"), ("did not perform", CLIENT_PREFIX)),
        (hostname("gpu@01"), ("gpu@01", "hostnamectl")),
        (hostname("x" * 64), ("64 characters", "at most 63")),
        (
            has("/etc/bcd/config.toml"),
            (NEEDED,),
        ),
    ],
)
def test_an_unsuitable_machine_is_refused(
    cluster: Cluster, wrong: Callable[[KubeHost], None], words: tuple[str, ...]
) -> None:
    host = KubeHost(cluster)
    wrong(host)
    said = refused(host)
    assert [word for word in words if word not in said] == []


def test_nothing_is_joined_without_config_toml(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    del host.files["/etc/bcd/config.toml"]
    assert NEEDED in refused(host)


def test_a_malformed_entry_stops_a_member_too(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    assert passed(host).state == "converged"
    text = host.text("/etc/bcd/config.toml") or ""
    host.put("/etc/bcd/config.toml", text.replace('"https', '"http://x,https'))
    assert "'http://x'" in message(passed(host, ""))


def test_labels_and_taints_are_validated_before_any_write(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    assert "node-role.kubernetes.io/worker" in refused(host, labels={"node-role.kubernetes.io/worker": ""})
    assert "Bogus" in refused(host, taints=["a:Bogus"])


def test_a_cluster_that_root_does_not_allow_is_not_joined(cluster: Cluster) -> None:
    with Cluster() as other:
        host = KubeHost(cluster, files=allowed(other))
        said = refused(host)
    assert f"{cluster.url}#sha256:{cluster.pin}" in said


def test_a_member_of_another_cluster_is_never_reset(cluster: Cluster) -> None:
    with Cluster() as other:
        host = KubeHost(cluster)
        assert host.join_by_hand(other).rc == 0
        before = host.text(KUBELET_CONF)
        said = refused(host)
        assert [word for word in (other.url, other.pin, cluster.pin, "kubeadm reset") if word not in said] == []
    assert host.text(KUBELET_CONF) == before
    assert joins(host) == 0


def test_a_renamed_member_is_refused_with_both_names(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    assert passed(host).state == "converged"
    hostname("gpu-02")(host)
    done = passed(host, "")
    assert done.failure is not None
    assert done.failure.reason == "Refused"
    assert joins(host) == 1
    assert [word for word in (NODE, "gpu-02", "hostnamectl") if word not in message(done)] == []


def test_leftovers_of_an_old_membership_are_identified(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    assert passed(host).state == "converged"
    del host.files[KUBELET_CONF]  # by hand, and pods may run all the same
    before = dict(host.files)
    done = passed(host)
    assert done.failure is not None
    assert done.failure.reason == "Refused"
    assert joins(host) == 1
    assert host.files == before
    assert [
        word for word in ("did not perform", "earlier cluster membership", CA, "kubeadm reset") if word in message(done)
    ] == [
        "earlier cluster membership",
        CA,
        "kubeadm reset",
    ]


def test_capitals_and_underscores_are_normalized_in_the_node_name(cluster: Cluster) -> None:
    host = KubeHost(cluster, name="GPU_01")
    assert passed(host).state == "converged"
    assert NODE in cluster.nodes
    assert passed(host, "").changed is False


def test_an_unreadable_kubelet_conf_is_not_replaced(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    host.put(KUBELET_CONF, "")
    assert KUBELET_CONF in refused(host)


def test_conflicts_with_other_units_are_reported(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    host.put(
        "/var/lib/bcd-hostconfig/applied.json",
        '{"version": 1, "units": {"sysctl": {"net.ipv4.ip_forward": 0}}}',
    )
    assert "net.ipv4.ip_forward" in refused(host)
