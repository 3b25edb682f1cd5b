# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""On every route, a worker whose pods were not evicted is reset only by force."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import RunContext
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli import converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli import main as cli
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.helper_client import client as through_helper
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import section_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.unit_module import module_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import KUBELET_CONF
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join import unit as k8s_join
from tests.cluster.control_plane import Cluster
from tests.cluster.worker import CERTIFICATE
from tests.unit.entry.helper import helped
from tests.unit.fakes import promises
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.kube_passes import NODE, passed, waits
from tests.unit.fakes.params import SECTION_OPTIONS


@pytest.fixture
def host():
    with Cluster() as cluster:
        cluster.token()
        member = KubeHost(cluster)
        assert passed(member).state == "converged"
        member.run_pod("db")
        yield member


def leave(host, force=False):
    return promises.converge_unit(k8s_join.UNIT, host, None, given=RunContext(force_leave=force))


def is_intact(host):
    return host.exists(KUBELET_CONF) and host.runs_pods() and host.kubelet == "active"


def refuse_eviction(host, status=429):
    """Refuse every eviction. Each wait takes a minute, so that a drain needs few requests to time out."""
    host.cluster.faults.eviction = status
    host.sleep = lambda seconds: KubeHost.sleep(host, max(seconds, 60))


def deny_eviction(host):
    refuse_eviction(host, 403)


def deny_cordon(host):
    host.cluster.faults.webhook = True


def stop_api_server(host):
    host.cluster.stop()


def expire_certificate(host):
    host.links.pop(CERTIFICATE)
    host.put(CERTIFICATE, host.cluster.issue(NODE, host.unix - 86_400))


def fail_pod_list(host):
    get = host.get
    host.get = lambda url, *more, **options: Answer(500, "", "etcd") if "/pods" in url else get(url, *more, **options)


def terminate_slowly(host):
    refuse_eviction(host)
    host.cluster.pods["default", "db"]["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"


@pytest.mark.parametrize(
    ("obstacle", "named"),
    [
        (refuse_eviction, "default/db"),
        (deny_eviction, "403"),
        (deny_cordon, "admission webhook"),
        (stop_api_server, "Connection refused"),
        (expire_certificate, "client certificate"),
        (fail_pod_list, "500"),
        (terminate_slowly, "default/db"),
    ],
)
def test_a_failed_eviction_blocks_the_reset_until_it_is_forced(host, obstacle, named):
    obstacle(host)
    for outcome in (leave(host), leave(host)):
        [wait] = waits(outcome)
        assert outcome.state == "progressing"
        assert outcome.failure is None
        assert is_intact(host) is True
        assert wait.startswith("Busy: ")
        assert named in wait
        assert "force_leave" in wait
    forced = leave(host, force=True)
    assert forced.failure is None
    assert not host.exists(KUBELET_CONF)
    assert host.runs_pods() is False
    assert any("kubeadm reset" in line and named in line for line in promises.lines(forced))


def test_running_pods_block_the_reset_of_a_worker_that_lost_its_kubeconfig(host):
    host.worker.remove(KUBELET_CONF)
    assert KUBELET_CONF in waits(leave(host))[0]
    assert host.runs_pods()
    assert leave(host, force=True).state == "converged"
    assert host.runs_pods() is False


@pytest.mark.slow
def test_a_dead_kubelet_cannot_confirm_an_accepted_eviction(host):
    terminate_slowly(host)
    host.stop_kubelet()
    assert leave(host).state == "converged"
    assert host.runs_pods() is False


@pytest.mark.slow
def test_the_worker_leaves_once_the_eviction_is_allowed(host):
    refuse_eviction(host)
    assert leave(host).state == "progressing"
    host.cluster.faults.eviction = 0
    outcome = leave(host)
    assert outcome.state == "converged"
    assert outcome.changed is True
    assert not host.exists(KUBELET_CONF)


@pytest.mark.slow
def test_later_drains_are_shorter_than_the_wait_for_the_lock_and_change_nothing(host):
    refuse_eviction(host)
    for is_changed, seconds in ((True, 300), (False, 60), (False, 60)):
        before = host.clock()
        assert leave(host).changed == is_changed
        assert host.clock() - before == seconds


@pytest.mark.slow
def test_a_blocked_worker_that_is_wanted_again_is_uncordoned(host):
    refuse_eviction(host)
    leave(host)
    assert host.cluster.nodes[NODE]["spec"]["unschedulable"]
    assert passed(host).state == "converged"
    assert not host.cluster.nodes[NODE]["spec"].get("unschedulable")


def test_force_does_not_override_a_mounted_volume(host):
    refuse_eviction(host)
    host.mount("/var/lib/kubelet/pods/1f/volumes/kubernetes.io~nfs/data", stuck=True)
    assert "default/db" in waits(leave(host))[0]
    assert "still mounted" in leave(host, force=True).failure.message
    assert is_intact(host)


def test_settings_for_another_cluster_never_reset_the_worker(host):
    settings = host.settings(apiServer="https://other.example.com:6443", caCertSha256="f" * 64)
    host.put(helped.CONFIG, f'[kubernetes]\nallowed_clusters = "https://other.example.com:6443#sha256:{"f" * 64}"\n')
    outcome = promises.converge_unit(k8s_join.UNIT, host, settings, given=RunContext(force_leave=True))
    assert outcome.failure.reason == "Refused"
    assert is_intact(host) is True


def by_module(force):
    params = {"state": "absent", "signed_spec": None, "max_disruption": "gpu", "force_leave": force}
    module_result("k8s-join", registry.unit, params, False)


def by_section(force):
    section_result({**SECTION_OPTIONS, "units": {"k8s-join": "absent"}, "force_leave": force}, False)


def by_command(force):
    cli.main(["converge", "--spec", "/spec.json", *["--force-leave"] * force])


@pytest.mark.slow
@pytest.mark.parametrize("through", ["root", "helper"])
@pytest.mark.parametrize("route", [by_module, by_section, by_command])
def test_every_route_waits_and_can_force(host, route, through, monkeypatch):
    helped.stand_in(monkeypatch, host)
    monkeypatch.setattr(converge, "machine", helped.session.machine)
    host.put("/spec.json", '{"host": {}}')
    requests = []

    def send(request, *_token):
        requests.append(request)
        host.user = 0
        return helped.ask(json.loads(json.dumps(request)))

    monkeypatch.setattr(through_helper, "_call", send)
    host.put("/run/bcd/helper.sock", "")
    refuse_eviction(host)
    for force in (False, True):
        host.user = 0 if through == "root" else 1000
        route(force)
        assert host.exists(KUBELET_CONF) is not force
    assert [request["force_leave"] for request in requests] == ([False, True] if through == "helper" else [])


@pytest.mark.slow
def test_the_agent_does_not_inherit_force(host, monkeypatch):
    helped.stand_in(monkeypatch, host)
    refuse_eviction(host)
    kubeadm = host.programs.pop("kubeadm")
    section_result({**SECTION_OPTIONS, "units": {"k8s-join": "absent"}, "force_leave": True}, False)
    host.programs["kubeadm"] = kubeadm
    lines = []
    agent.run(lines.append)
    assert "default/db" in lines[-1]
    assert is_intact(host)
