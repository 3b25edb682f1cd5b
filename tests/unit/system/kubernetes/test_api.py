# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The API client against the stand-in control plane. tests/real/kubernetes holds both to the real API server."""

from __future__ import annotations

import base64
import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import https
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.cached_host import CachedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import api
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import probe as kube_join
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import KUBELET_CONF
from tests.cluster.control_plane import Cluster
from tests.cluster.proxy import Proxy
from tests.unit.fakes.kube_host import KubeHost

CURRENT = "/var/lib/kubelet/pki/kubelet-client-current.pem"
NAMES = [f"pod-{number:03}" for number in range(230)]


@pytest.fixture
def cluster():
    with Cluster(always_tls=True) as cluster:
        yield cluster


@pytest.fixture
def host(cluster):
    host = KubeHost(cluster)
    assert host.join_by_hand().rc == 0
    for name in NAMES:
        cluster.pod(name, "gpu-01")
    return host


def pods_url(cluster):
    return f"{cluster.url}/api/v1/pods?fieldSelector=spec.nodeName%3Dgpu-01"


def listed(host):
    return [pod["metadata"]["name"] for pod in api.list_items(host, pods_url(host.cluster))]


def edit(host, old, new):
    assert old in host.text(KUBELET_CONF)
    host.put(KUBELET_CONF, host.text(KUBELET_CONF).replace(old, new))


@pytest.mark.slow
def test_pages_shrink_until_they_fit(host, monkeypatch):
    monkeypatch.setattr(https, "LIMIT", 20_000)
    assert listed(host) == NAMES
    monkeypatch.setattr(https, "LIMIT", 100)
    with pytest.raises(StepFailed, match="larger than 100 bytes"):
        listed(host)


@pytest.mark.slow
def test_an_expired_continue_token_restarts_the_list(host, cluster):
    get = host.get

    def get_then_compact(*args):
        host.get = get
        answer = get(*args)
        del cluster.pods["default", NAMES[0]]
        cluster.compactions += 1
        return answer

    host.get = get_then_compact
    pods = api.list_items(CachedHost(host), pods_url(cluster))  # CachedHost caches answers, as in a pass
    assert [pod["metadata"]["name"] for pod in pods] == NAMES[1:]


@pytest.mark.slow
def test_a_throttled_request_is_repeated(host, cluster):
    cluster.faults.throttled, cluster.faults.retry_after = 3, 0
    assert listed(host) == NAMES


@pytest.mark.slow
@pytest.mark.parametrize(
    ("page", "message"),
    [({"items": [], "metadata": {"continue": "x"}}, "did not end"), ({}, "no list"), ({"items": 1}, "no list")],
)
def test_a_partial_list_is_an_error(host, page, message):
    host.get = lambda *_args, **_options: Answer(200, json.dumps(page))
    with pytest.raises(StepFailed, match=message):
        listed(host)


@pytest.mark.slow
@pytest.mark.parametrize("inline", [False, True])
def test_a_separate_key_is_used(host, inline):
    certificate, end, key = host.read(CURRENT).partition("-----END CERTIFICATE-----\n")
    for field, pem in (("client-certificate", certificate + end), ("client-key", key)):
        host.put(f"/etc/kubernetes/{field}.pem", pem)
        line = f"{field}-data: {base64.b64encode(pem.encode()).decode()}" if inline else f"{field}: {field}.pem"
        edit(host, f"{field}: {CURRENT}", f"{line}  # moved")
    assert kube_join.query_node(host, kube_join.read_joined(host)).name == "gpu-01"


@pytest.mark.slow
def test_the_proxy_and_the_server_name_are_used(host, cluster):
    with Proxy() as proxy:
        server = f"api.invalid:{cluster.port}"
        edit(
            host,
            cluster.url,
            f"https://{server}\n    tls-server-name: 127.0.0.1\n    proxy-url: http://{proxy.address}",
        )
        assert kube_join.query_node(host, kube_join.read_joined(host)).name == "gpu-01"
    assert proxy.targets == [server]


@pytest.mark.slow
def test_a_missing_ca_file_does_not_mean_the_trust_store(host):
    edit(host, "certificate-authority-data: ", "certificate-authority: gone.crt # ")
    with pytest.raises(StepFailed, match=r"/etc/kubernetes/gone\.crt .* is missing"):
        listed(host)
