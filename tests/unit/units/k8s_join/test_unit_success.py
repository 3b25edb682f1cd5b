# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A run with no option fails unless the worker has its settings, and tasks add to each other's settings."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import run_section
from tests.cluster.control_plane import TOKEN, Cluster
from tests.unit.converge.test_root_lists import run_agent
from tests.unit.entry.helper import helped
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.kube_passes import NODE, REFERENCE

pytestmark = pytest.mark.slow
KUBELET_CONF = "/etc/kubernetes/kubelet.conf"
MEMBERSHIP = "/var/lib/bcd-hostconfig/k8s-join.json"
TAINT = "node.cilium.io/agent-not-ready=true:NoExecute"


@pytest.fixture
def host(monkeypatch):
    with Cluster() as cluster:
        cluster.token()
        yield helped.stand_in(monkeypatch, KubeHost(cluster))


def converge(settings, token=TOKEN, **options):
    secrets = {REFERENCE: token} if token else None
    return run_section(SectionOptions(units={"k8s-join": settings}, secrets=secrets, **options), False)


def state(result):
    assert not result.get("msg")
    return result["section"]["state"]


@pytest.mark.quick
def test_a_join_without_a_token_fails(host):
    assert "which was not given" in converge(host.settings(), token="")["msg"]
    assert state(converge(host.settings())) == "CONVERGED"
    assert state(converge(host.settings(), token="")) == "CONVERGED"


@pytest.mark.parametrize("is_joined_by_bcd", [True, False])
def test_a_new_address_fails_until_the_kubelet_has_it(host, is_joined_by_bcd):
    cluster = host.cluster
    converge(host.settings())
    if not is_joined_by_bcd:
        del host.files[MEMBERSHIP]
    moved = cluster.url.replace("127.0.0.1", "localhost")
    host.put(helped.CONFIG, f'[kubernetes]\nallowed_clusters = "{moved}#sha256:{cluster.pin}"\n')

    for _run in range(2):
        assert f"Set server: {moved} in {KUBELET_CONF}" in converge(host.settings(apiServer=moved))["msg"]

    host.put(KUBELET_CONF, host.text(KUBELET_CONF).replace(cluster.url, moved))
    assert state(converge(host.settings(apiServer=moved))) == "CONVERGED"


def test_a_new_taint_fails_until_an_admin_sets_it(host):
    converge(host.settings())
    message = converge(host.settings(taints=[TAINT]))["msg"]
    command = f"kubectl taint node {NODE} {TAINT} --overwrite"
    assert command in message
    host.cluster.admin(command)
    assert state(converge(host.settings(taints=[TAINT]))) == "CONVERGED"


def test_a_taint_that_the_network_plugin_removes_fails_nothing(host):
    converge(host.settings(taints=[TAINT]))
    host.cluster.admin(f"kubectl taint node {NODE} node.cilium.io/agent-not-ready:NoExecute-")
    assert state(converge(host.settings(taints=[TAINT]))) == "CONVERGED"


def test_a_nodespec_and_its_agent_only_report_a_new_taint(host):
    converge(host.settings(), complete=True, generation=1)
    result = converge(host.settings(taints=[TAINT]), complete=True, generation=2)
    assert state(result) == "CONVERGED"
    assert result["units"][0]["conditions"][0]["type"] == "KubernetesTaintsDrift"
    assert "host CONVERGED" in str(run_agent(host))


def test_a_second_task_keeps_the_settings_of_the_first(host):
    converge(host.settings(labels={"pool": "a"}, taints=[TAINT]), node_id="node-7")
    assert state(converge({"labels": {"rack": "7"}})) == "CONVERGED"
    assert host.cluster.labels(NODE).items() >= {"pool": "a", "rack": "7", "bcd.dev/node-id": "node-7"}.items()
