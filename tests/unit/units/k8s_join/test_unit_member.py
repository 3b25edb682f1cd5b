# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Upkeep of a member of the stand-in cluster: labels, taints, kubelet, certificate and Node."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import RunContext
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import Taint
from tests.cluster.control_plane import Cluster
from tests.cluster.worker import CERTIFICATE, FLAGS
from tests.gpu.model import Machine
from tests.unit.fakes import promises
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.member_host import MEMBER, member, record, verbs

DAY = 86_400
GPU = Taint("nvidia.com/gpu", "present", "NoSchedule")
OLD = Taint("old", "", "NoExecute")


@pytest.fixture(scope="module")
def served() -> Iterator[Cluster]:
    with Cluster() as cluster:
        yield cluster


@pytest.fixture
def cluster(served: Cluster) -> Cluster:
    """As new: nothing of an earlier test is left."""
    served.start()
    served.faults.__init__()  # type: ignore[misc]
    served.certificates_until = None
    return served


def converge_member(host: KubeHost, **given: Any) -> Outcome:
    return promises.converge_unit(MEMBER, host, host.settings(**given))


def quiet(host: KubeHost, **given: Any) -> Outcome:
    return promises.second_pass_is_quiet(MEMBER, host, host.settings(**given))


def said(outcome: Outcome) -> str:
    """All that it waits for and what failed, in one text."""
    failed = [outcome.failure.message] if outcome.failure else []
    return "; ".join([*failed, *(wait.message for wait in outcome.pending)])


# -- labels


def test_labels_are_maintained_with_the_kubelet_credentials(cluster: Cluster) -> None:
    host = member(cluster, labels={"pool": "a"})
    assert converge_member(host, labels={"pool": "a"}).changed is False
    cluster.admin("kubectl label node gpu-01 pool=b admins=x bcd.dev/stale=y")
    cluster.requests.clear()
    after = converge_member(host, labels={"pool": "a"})
    assert after.state == "converged"
    assert after.changed is True
    assert cluster.labels("gpu-01") == {"pool": "a", "admins": "x"}
    assert {request.split()[0] for request in cluster.requests if "/api/v1/nodes/gpu-01" in request} == {"GET", "PATCH"}
    assert quiet(host, labels={"pool": "a"}).conditions == ()


def test_only_managed_labels_are_removed(cluster: Cluster) -> None:
    host = member(cluster, labels={"pool": "a", "rack": "7"})
    cluster.admin("kubectl label node gpu-01 admins=x")
    assert converge_member(host, labels={"pool": "b"}).state == "converged"
    assert cluster.labels("gpu-01") == {"pool": "b", "admins": "x"}
    assert record(host).labels == {"pool": "b"}
    quiet(host, labels={"pool": "b"})


@pytest.mark.parametrize("labels", [{"pool": "b", "zone": "1"}, {}])
def test_check_mode_predicts_label_changes(cluster: Cluster, labels: dict[str, str]) -> None:
    settings = member(cluster).settings(labels=labels)
    real = promises.check_is_truthful(MEMBER, lambda: member(cluster, labels={"pool": "a", "rack": "7"}), settings)
    assert real.state == "converged"


def test_a_pass_that_dies_leaves_no_label_behind(cluster: Cluster) -> None:
    settings = member(cluster).settings(labels={"pool": "b", "zone": "1"})
    changes = promises.a_kill_loses_nothing(
        MEMBER,
        lambda: member(cluster, labels={"pool": "a", "rack": "7"}),
        settings,
        lambda host: (cluster.labels("gpu-01"), record(host)),  # type: ignore[arg-type]
    )
    assert changes >= 3  # a record, the labels, the record


def test_a_label_set_by_a_killed_pass_is_removed_when_unwanted(cluster: Cluster) -> None:
    host = member(cluster)
    host.kill_at = 3  # the record of applied units, our record; then the request
    with pytest.raises(BaseException, match="PATCH"):
        converge_member(host, labels={"pool": "a"})
    host.kill_at = 0
    cluster.admin("kubectl label node gpu-01 pool=a")  # as the request that went on without us
    assert converge_member(host).state == "converged"
    assert cluster.labels("gpu-01") == {}
    assert record(host).labels == {}


def test_machine_labels_are_set_and_kept_while_unknown(cluster: Cluster) -> None:
    machine = Machine.from_products(["H100-80GB"] * 2, "550.163.01")
    host = member(cluster, machine=machine)
    goal = Goal(MEMBER, host.settings(), RunContext(node_id="node 7", site="fra"))
    assert converge(goal, host, StateFiles(host)).state == "converged"
    ours = {
        "bcd.dev/node-id": "node-7",
        "bcd.dev/site": "fra",
        "bcd.dev/gpu.count": "2",
        "bcd.dev/gpu.product": "NVIDIA-H100-80GB-HBM3",
        "bcd.dev/gpu.driver": "550.163.01",
    }
    assert cluster.labels("gpu-01") == ours
    quiet(host)  # a run that was told neither the node's id nor its site
    assert cluster.labels("gpu-01") == ours
    assert not any(asked[0] == "nvidia-smi" for asked in host.asked)


# -- taints


def test_taint_drift_is_reported_and_the_printed_command_fixes_it(cluster: Cluster) -> None:
    host = member(cluster, taints=(OLD,))
    wanted = ["nvidia.com/gpu=present:NoSchedule"]
    assert converge_member(host, taints=["old:NoExecute"]).conditions == ()
    outcome = converge_member(host, taints=wanted)
    assert outcome.state == "progressing"
    assert outcome.changed is False
    (condition,) = outcome.conditions
    assert condition.type == "KubernetesTaintsDrift"
    assert condition.status == "true"
    assert condition.reason == "NodeRestriction"
    assert quiet(host, taints=wanted).conditions == (condition,)
    assert cluster.admin(said(outcome).partition(" run: ")[2]) == "node/gpu-01 tainted"
    assert cluster.taints("gpu-01") == wanted
    after = converge_member(host, taints=wanted)
    assert after.state == "converged"
    assert after.conditions == ()
    assert record(host).taints == (GPU,)
    quiet(host, taints=wanted)


def test_a_taint_removed_from_the_settings_is_reported(cluster: Cluster) -> None:
    host = member(cluster, taints=(GPU, OLD))
    outcome = converge_member(host, taints=["nvidia.com/gpu=present:NoSchedule"])
    (condition,) = outcome.conditions
    command = "kubectl taint node gpu-01 nvidia.com/gpu=present:NoSchedule old:NoExecute- --overwrite"
    assert condition.message.endswith(f" run: {command}")
    (last,) = converge_member(host).conditions
    command = "kubectl taint node gpu-01 nvidia.com/gpu:NoSchedule- old:NoExecute- --overwrite"
    assert last.message.endswith(f" run: {command}")
    assert cluster.admin(command) == "node/gpu-01 untainted"
    assert converge_member(host).conditions == ()
    assert cluster.taints("gpu-01") == []


def test_taints_of_the_controllers_are_no_drift(cluster: Cluster) -> None:
    cluster.faults.not_ready = True
    host = member(cluster)
    outcome = converge_member(host)
    assert outcome.state == "converged"
    assert outcome.changed is False
    assert outcome.conditions == ()
    assert "Node gpu-01 is not Ready yet" in outcome.notes[0]


# -- the kubelet


def test_a_kubelet_that_was_stopped_or_disabled_runs_again_and_at_boot(cluster: Cluster) -> None:
    host = member(cluster)
    host.stop_kubelet()
    host.programs["systemctl"](host, ("systemctl", "disable", "kubelet.service"))
    outcome = converge_member(host)
    assert outcome.state == "converged"
    assert outcome.changed is True
    assert promises.lines(outcome) == ["Enable kubelet.service", "Start kubelet.service"]
    assert host.kubelet == "active"
    assert host.worker.is_enabled() is True
    quiet(host)


@pytest.mark.slow
def test_check_mode_predicts_kubelet_changes(cluster: Cluster) -> None:
    def stopped() -> KubeHost:
        host = member(cluster)
        host.stop_kubelet()
        return host

    settings = member(cluster).settings(labels={"pool": "a"})
    assert promises.check_is_truthful(MEMBER, stopped, settings).state == "converged"
    promises.a_kill_loses_nothing(MEMBER, stopped, settings, lambda _host: cluster.labels("gpu-01"))


@pytest.mark.slow
def test_a_crashing_kubelet_is_reported_with_its_last_error(cluster: Cluster) -> None:
    host = member(cluster)
    flags = host.text(FLAGS) or ""
    host.put(FLAGS, 'KUBELET_KUBEADM_ARGS="--node-labels=node-role.kubernetes.io/gpu="\n')
    host.stop_kubelet()
    for _pass in range(2):
        outcome = converge_member(host, labels={"pool": "a"})
        assert outcome.state == "progressing"
        assert outcome.failure is None
        assert "unknown 'kubernetes.io' or 'k8s.io' labels specified" in said(outcome)
        assert cluster.labels("gpu-01") == {"pool": "a"}  # its Node is kept all the same
    quiet(host, labels={"pool": "a"})
    host.put(FLAGS, flags)
    host.tick()  # systemd starts it again and again
    assert converge_member(host, labels={"pool": "a"}).state == "converged"


# -- its certificate


@pytest.mark.parametrize("text", [None, ""])
def test_an_expired_or_missing_certificate_is_reported_without_rejoining(cluster: Cluster, text: str | None) -> None:
    host = member(cluster)
    host.links.pop(CERTIFICATE)
    if text is None:
        host.put(CERTIFICATE, cluster.issue("gpu-01", host.unix - 5 * DAY))
    host.stop_kubelet()
    calls = len(host.calls)
    asked = len(host.asked)
    outcome = converge_member(host, labels={"pool": "a"})
    assert outcome.state == "failed"
    assert outcome.changed is False
    assert outcome.failure is not None
    assert outcome.failure.retryable is False
    assert ("expired 5 days ago" if text is None else "is missing") in outcome.failure.message
    assert "state: absent" in outcome.failure.message
    assert [call for call in host.calls[calls:] if "applied.json" not in call] == []
    assert not any(argv[0] == "GET" for argv in host.asked[asked:])
    assert host.kubelet == "inactive"
    host.put(CERTIFICATE, cluster.issue("gpu-01"))  # an admin has put another one there
    assert converge_member(host, labels={"pool": "a"}).state == "converged"


def test_a_certificate_that_is_not_renewed_is_a_note(cluster: Cluster) -> None:
    host = member(cluster)
    host.links.pop(CERTIFICATE)
    host.put(CERTIFICATE, cluster.issue("gpu-01", host.unix + 3 * DAY + 60))
    outcome = converge_member(host)
    assert outcome.state == "converged"
    assert outcome.changed is False
    assert "expires in 3 days and has not been renewed" in outcome.notes[0]


# -- its Node


def test_a_removed_label_is_removed_again_after_the_kubelet_sets_it_at_startup(cluster: Cluster) -> None:
    zone, region = "topology.kubernetes.io/zone", "topology.kubernetes.io/region"
    host = member(cluster, labels={zone: "a", "pool": "a"})

    def labels() -> dict[str, str]:
        found: dict[str, str] = cluster.nodes["gpu-01"]["metadata"]["labels"]
        return found

    assert converge_member(host).state == "converged"
    assert zone not in labels()
    labels()[region] = "theirs"
    host.boot()
    assert labels()[zone] == "a"
    again = converge_member(host)
    assert again.state == "converged"
    assert again.changed is True
    assert zone not in labels()
    assert labels()[region] == "theirs"
    quiet(host)
    labels()[zone] = "b"  # no value of the join's: somebody else's
    quiet(host)


def test_a_zone_label_from_a_foreign_join_stays(cluster: Cluster) -> None:
    host = member(cluster, ours=False, labels={"topology.kubernetes.io/zone": "a"})
    assert converge_member(host).changed is False
    assert cluster.nodes["gpu-01"]["metadata"]["labels"]["topology.kubernetes.io/zone"] == "a"


def test_a_node_that_an_admin_deleted_is_registered_again(cluster: Cluster) -> None:
    host = member(cluster, labels={"pool": "a"})
    cluster.delete_node("gpu-01")
    outcome = converge_member(host, labels={"pool": "b"})
    assert outcome.state == "converged"
    assert outcome.changed is True
    assert cluster.labels("gpu-01") == {"pool": "b"}
    quiet(host, labels={"pool": "b"})


def test_check_mode_reports_labels_as_unknown_before_the_node_exists(cluster: Cluster) -> None:
    def alone() -> KubeHost:
        host = member(cluster)
        cluster.delete_node("gpu-01")
        return host

    settings = member(cluster).settings(labels={"pool": "a"})
    assert promises.check_is_truthful(MEMBER, alone, settings).state == "converged"


def test_an_unregistered_node_is_awaited_and_the_kubelet_restarted_once_per_boot(
    cluster: Cluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    host = member(cluster)
    monkeypatch.setattr(host, "sleep", lambda seconds: KubeHost.sleep(host, 10 * seconds))
    cluster.delete_node("gpu-01")
    cluster.faults.no_registration = True
    restarts = "systemctl restart kubelet.service"
    for _pass in range(3):
        outcome = converge_member(host, labels={"pool": "a"})
        assert outcome.state == "progressing"
        assert "has no Node gpu-01, although kubelet.service was restarted" in said(outcome)
    assert host.calls.count(restarts) == 1
    cluster.faults.no_registration = False
    host.tick()
    assert converge_member(host, labels={"pool": "a"}).state == "converged"
    assert cluster.labels("gpu-01") == {"pool": "a"}


@pytest.mark.parametrize("fault", ["away", "status", "unknown"])
def test_an_unresponsive_api_server_blocks_only_the_labels(cluster: Cluster, fault: str) -> None:
    host = member(cluster)
    host.stop_kubelet()
    if fault == "away":
        cluster.stop()
    elif fault == "status":
        cluster.faults.status = 500
    else:
        cluster.faults.status = 403
    outcome = converge_member(host, labels={"pool": "a"})
    assert outcome.state == "progressing"
    assert outcome.failure is None
    assert [wait.reason for wait in outcome.pending] == ["NotReady"]
    assert {"away": "Connection refused", "status": "500", "unknown": "403"}[fault] in said(outcome)
    assert host.kubelet == "active"
    assert verbs(host) == []
    cluster.faults.status = 0
    cluster.start()
    assert converge_member(host, labels={"pool": "a"}).state == "converged"


def test_a_member_joined_by_others_is_maintained_without_a_record(cluster: Cluster) -> None:
    host = member(cluster, ours=False)
    outcome = converge_member(host, labels={"pool": "a"})
    assert outcome.state == "converged"
    assert host.text("/var/lib/bcd-hostconfig/k8s-join.json") is None
    quiet(host, labels={"pool": "a"})
