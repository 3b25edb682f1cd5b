# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The kubelet facts before a join, on a member, and without root."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.info import kubelet_facts
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import (
    KUBELET_CONF,
    KUBELET_CONFIG,
)
from tests.cluster.control_plane import Cluster
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.kube_host import KubeHost

CLIENT = "/var/lib/kubelet/pki/kubelet-client-current.pem"
YEAR_2028 = 1830297600
NOTHING = dict.fromkeys(("server", "node", "ca_pins", "certificate_expires"))


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster() as started:
        yield started


def worker(cluster: Cluster, **more: Any) -> KubeHost:
    host = KubeHost(cluster, **more)
    host.programs["kubelet"] = lambda _host, _argv: Answer(0, "Kubernetes v1.31.14\n")
    return host


def member(cluster: Cluster) -> KubeHost:
    cluster.nodes.clear()
    host = worker(cluster)
    said = host.join_by_hand()
    assert said.rc == 0, said.err
    host.links.pop(CLIENT, None)
    host.put(CLIENT, cluster.issue("gpu-01", YEAR_2028))
    return host


def test_a_host_without_kubernetes_has_no_facts_and_runs_nothing(cluster: Cluster) -> None:
    host = FakeHost()
    assert kubelet_facts(host) == ({}, ())
    assert host.asked == []
    bare = KubeHost(cluster, installed=False)
    assert kubelet_facts(bare) == ({}, ())


def test_packages_are_reported_before_a_join(cluster: Cluster) -> None:
    facts = {"installed": True, "version": "1.31.14", "active": False, "enabled": False, "joined": False}
    found, errors = kubelet_facts(worker(cluster))
    assert found.items() >= {**facts, **NOTHING, "swap_allowed": None}.items()
    assert errors == ()


def test_facts_of_a_cluster_member(cluster: Cluster) -> None:
    host = member(cluster)
    facts, unread = kubelet_facts(host)
    (entry,) = yaml.safe_load(host.text(KUBELET_CONF) or "")["clusters"]
    assert unread == ()
    assert {key: facts[key] for key in NOTHING} == {
        "server": entry["cluster"]["server"],
        "node": "gpu-01",
        "ca_pins": [cluster.pin],
        "certificate_expires": "2028-01-01T00:00:00Z",
    }
    assert facts["joined"] is True
    assert facts["active"] is True
    assert facts["swap_allowed"] is False


def test_facts_of_a_cluster_that_allows_swap(cluster: Cluster) -> None:
    host = member(cluster)
    host.put(
        KUBELET_CONFIG, "apiVersion: kubelet.config.k8s.io/v1beta1\nfailSwapOn: false\nkind: KubeletConfiguration\n"
    )
    assert kubelet_facts(host)[0]["swap_allowed"] is True


def test_facts_that_need_root_are_null_and_explained(cluster: Cluster) -> None:
    host = member(cluster)
    host.unreadable |= {KUBELET_CONF, KUBELET_CONFIG}
    facts, unread = kubelet_facts(host)
    assert facts["installed"] is True
    assert facts["joined"] is True
    assert facts["version"] == "1.31.14"
    assert facts["active"] is True
    assert {key: facts[key] for key in (*NOTHING, "swap_allowed")} == {**NOTHING, "swap_allowed": None}
    assert list(unread) == [
        f"kubelet.server: Cannot read {KUBELET_CONF}: Permission denied.",
        f"kubelet.swap_allowed: Cannot read {KUBELET_CONFIG}: Permission denied.",
    ]


def test_a_damaged_kubelet_conf_affects_only_its_own_facts(cluster: Cluster) -> None:
    host = member(cluster)
    host.put(KUBELET_CONF, "not a kubeconfig\n")
    facts, unread = kubelet_facts(host)
    assert facts["joined"] is True
    assert facts["server"] is None
    assert facts["active"] is True
    assert [line.partition(":")[0] for line in unread] == ["kubelet.server"]


def test_a_member_without_a_certificate_has_no_expiry(cluster: Cluster) -> None:
    host = member(cluster)
    del host.files[CLIENT]
    facts, _unread = kubelet_facts(host)
    assert facts["node"] is None
    assert facts["certificate_expires"] is None
    assert facts["ca_pins"] == [cluster.pin]
