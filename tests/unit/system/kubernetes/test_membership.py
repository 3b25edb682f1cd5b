# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probing cluster membership: kubelet.conf, the Node over HTTPS, and the leftovers of a join."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotReady, Refused, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import probe as kube_join
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import (
    BOOTSTRAP_CONF,
    CLEAN_JOIN,
    JOIN_FILE,
    KUBELET_CONF,
    RECORD,
    Joined,
    Taint,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join import probe as kube_entry
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.join_errors import CA
from tests.cluster.control_plane import Cluster
from tests.cluster.wire import kubelet_conf
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.kube_host import KubeHost

CURRENT = "/var/lib/kubelet/pki/kubelet-client-current.pem"
SERVER = "https://10.0.0.1:6443"
URL = f"{SERVER}/api/v1/nodes/gpu-01"
MEMBER = Joined(SERVER, ("ab" * 32,), CURRENT, "gpu-01", 2_000_000_000)
OWED = History(follow_ups=frozenset((CLEAN_JOIN,)))


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster() as made:
        yield made


@pytest.fixture
def member(cluster: Cluster) -> KubeHost:
    """A machine that somebody has joined."""
    cluster.nodes.clear()
    host = KubeHost(cluster)
    assert host.join_by_hand().rc == 0
    return host


def test_membership_is_read_from_files(cluster: Cluster, member: KubeHost) -> None:
    found = kube_join.read_joined(member)
    assert found is not None
    assert found.server == cluster.url
    assert found.pins == (cluster.pin,)
    assert found.node == "gpu-01"
    assert found.certificate == CURRENT
    assert found.expires > member.time()


@pytest.mark.slow
def test_a_bundle_has_the_pins_of_all_its_certificates(cluster: Cluster) -> None:
    with Cluster() as other:
        cluster.nodes.clear()
        cluster.bundle = other.ca + cluster.ca
        try:
            host = KubeHost(cluster)
            assert host.join_by_hand().rc == 0
        finally:
            cluster.bundle = cluster.ca
        found = kube_join.read_joined(host)
        assert found is not None
        assert set(found.pins) == {cluster.pin, other.pin}


def test_no_kubelet_conf_means_no_membership() -> None:
    assert kube_join.read_joined(FakeHost()) is None


def test_a_separate_ca_file_is_read(cluster: Cluster, member: KubeHost) -> None:
    text = member.text(KUBELET_CONF) or ""
    line = next(line for line in text.splitlines() if "certificate-authority-data" in line)
    indent = line[: len(line) - len(line.lstrip())]
    member.put(KUBELET_CONF, text.replace(line, f"{indent}certificate-authority: {CA}"))
    found = kube_join.read_joined(member)
    assert found is not None
    assert found.pins == (cluster.pin,)


def test_a_missing_certificate_gives_no_name_or_expiry(member: KubeHost) -> None:
    member.links.pop(CURRENT)
    found = kube_join.read_joined(member)
    assert found is not None
    assert found.node == ""
    assert found.expires == 0
    member.put(CURRENT, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
    again = kube_join.read_joined(member)
    assert again is not None
    assert again.node == ""
    assert again.expires == 0


def test_an_invalid_ca_is_refused(member: KubeHost) -> None:
    text = member.text(KUBELET_CONF) or ""
    line = next(line for line in text.splitlines() if "certificate-authority-data" in line)
    indent = line[: len(line) - len(line.lstrip())]
    member.put("/ca", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
    member.put(KUBELET_CONF, text.replace(line, f"{indent}certificate-authority: /ca"))
    with pytest.raises(Refused, match=r"Cannot read the CA in /etc/kubernetes/kubelet.conf"):
        kube_join.read_joined(member)


# The kubelet writes kubelet.conf when it starts, and has its certificate only when it is signed.
def test_a_managed_join_without_a_certificate_is_incomplete(member: KubeHost) -> None:
    assert kube_join.read_completed_join(member, OWED) is not None
    member.links.pop(CURRENT)
    assert kube_join.read_completed_join(member, OWED) is None
    assert kube_join.read_completed_join(member, History()) is not None  # another's is not judged
    assert KUBELET_CONF in kube_entry.probe_non_member(member, OWED).leftovers
    member.put(RECORD, "{}")
    assert kube_join.read_completed_join(member, OWED) is not None


# -- the Node


def site(answer: Answer) -> FakeHost:
    host = FakeHost()
    host.put(KUBELET_CONF, kubelet_conf(SERVER, "PEM", CURRENT))
    host.sites[URL] = answer
    return host


def test_the_node_is_queried_with_the_kubelets_credentials(cluster: Cluster, member: KubeHost) -> None:
    cluster.node("gpu-01", {"tier": "gpu"})
    cluster.admin("kubectl taint node gpu-01 a=b:NoSchedule")
    found = kube_join.read_joined(member)
    assert found is not None
    seen = kube_join.query_node(member, found)
    assert seen is not None
    assert seen.name == "gpu-01"
    assert dict(seen.labels) == {"tier": "gpu"}
    assert seen.taints == (Taint("a", "b", "NoSchedule"),)
    assert seen.ready is True
    cluster.delete_node("gpu-01")
    assert kube_join.query_node(member, found) is None


def test_a_server_signed_by_another_ca_is_not_trusted(cluster: Cluster, member: KubeHost) -> None:
    found = kube_join.read_joined(member)
    assert found is not None
    with Cluster() as other, pytest.raises(NotReady, match="certificate"):
        kube_join.query_node(member, found._replace(server=other.url))


@pytest.mark.parametrize("rc", [401, 403, 500, 503])
def test_an_error_response_is_not_ready(rc: int) -> None:
    status = json.dumps({"kind": "Status", "message": 'nodes "gpu-01" is forbidden'})
    with pytest.raises(NotReady, match=f'returned {rc} nodes "gpu-01" is forbidden'):
        kube_join.query_node(site(Answer(rc, status, "Forbidden")), MEMBER)
    with pytest.raises(NotReady, match=f"returned {rc} Forbidden"):
        kube_join.query_node(site(Answer(rc, "<html>", "Forbidden")), MEMBER)


@pytest.mark.parametrize("text", ["", "[]", "{}", "<html>", '{"metadata": {}}', '{"metadata": {"name": 5}}'])
def test_an_invalid_node_is_not_ready(text: str) -> None:
    with pytest.raises(NotReady, match="did not return this machine's Node"):
        kube_join.query_node(site(Answer(200, text, "OK")), MEMBER)


def test_an_unreachable_server_is_not_ready() -> None:
    with pytest.raises(NotReady, match="failed: Connection refused"):
        kube_join.query_node(site(Answer(200, "")), MEMBER._replace(node="other"))


def test_no_request_is_sent_without_a_node_name() -> None:
    host = FakeHost()
    with pytest.raises(NotReady, match="has no kubelet client certificate"):
        kube_join.query_node(host, MEMBER._replace(node="", expires=0))
    assert host.asked == []


# -- records and leftovers


def test_a_damaged_record_is_reported() -> None:
    host = FakeHost({RECORD: "{}"})
    with pytest.raises(StepFailed, match=RECORD):
        kube_join.read_membership(host)
    assert kube_join.read_membership(FakeHost()) is None


def test_token_files_of_an_interrupted_join_are_found() -> None:
    host = FakeHost({JOIN_FILE: "token", BOOTSTRAP_CONF: "token"})
    assert kube_join.token_files(host, False, History()) == (JOIN_FILE,)
    assert kube_join.token_files(host, True, History()) == (JOIN_FILE,)
    assert kube_join.token_files(host, True, OWED) == (JOIN_FILE, BOOTSTRAP_CONF)
    assert kube_join.token_files(FakeHost(), True, OWED) == ()


def test_client_keys_count_as_join_leftovers_but_server_keys_do_not() -> None:
    pki = "/var/lib/kubelet/pki"
    names = ("kubelet.crt", "kubelet.key", "kubelet-client-current.pem", "kubelet-client.key.tmp")
    host = FakeHost({f"{pki}/{name}": "" for name in names})
    assert kube_entry.find_leftovers(host) == (f"{pki}/kubelet-client-current.pem", f"{pki}/kubelet-client.key.tmp")


@pytest.mark.parametrize(
    ("line", "joins"),
    [
        ("kubeadm\0join\0--config\0x\0", True),
        ("/usr/bin/kubeadm\0join\0", True),
        ("kubeadm\0reset\0", False),
        ("vi\0kubeadm\0join\0", False),
        ("", False),
    ],
)
def test_a_running_kubeadm_is_detected_only_after_a_managed_join(line: str, joins: bool) -> None:
    host = FakeHost({"/proc/42/cmdline": line, "/proc/self/cmdline": "kubeadm\0join\0"})
    assert kube_entry.probe_non_member(host, OWED).running is joins
    assert kube_entry.probe_non_member(host, History()).running is False
