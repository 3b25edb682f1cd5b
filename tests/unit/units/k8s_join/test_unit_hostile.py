# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""k8s-join with malformed files and API responses, and places where a token could leak."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import run
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import (
    BOOTSTRAP_CONF,
    CLEAN_JOIN,
    JOIN_FILE,
    KUBELET_CONF,
    RECORD,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join import leave
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.unit import UNIT
from tests.cluster.control_plane import TOKEN, Cluster
from tests.cluster.kubeadm import kubeadm
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.kube_passes import NODE, given, joins, message, passed, waits
from tests.unit.fakes.promises import check_is_truthful, converge_unit

SECRET = TOKEN.partition(".")[2]
OWN_FAULT = "This is a bug"
WHOLE: dict[str, Any] = {"kind": "Node", "metadata": {"name": NODE}, "spec": {}, "status": {}}


def member(cluster: Cluster) -> KubeHost:
    host = KubeHost(cluster)
    assert passed(host).state == "converged"
    return host


def changes(host: KubeHost, since: int) -> list[str]:
    """What was done to the machine, but for our own records."""
    return [call for call in host.calls[since:] if "/var/lib/bcd-hostconfig/" not in call]


class Forgetful(KubeHost):
    """The pass dies before it records the membership; its clock runs away while it waits."""

    dies = True

    def write(self, path: str, text: str, mode: int) -> None:
        if path == RECORD and self.dies:
            raise Killed(path)
        super().write(path, text, mode)

    def sleep(self, seconds: float) -> None:
        super().sleep(seconds * 20)


# -- the token


@pytest.mark.parametrize("path", [JOIN_FILE, BOOTSTRAP_CONF])
@pytest.mark.parametrize("wanted", [True, False])
@pytest.mark.parametrize("check", [True, False])
def test_a_file_left_by_a_killed_join_is_in_no_diff(cluster: Cluster, path: str, wanted: bool, check: bool) -> None:
    host = KubeHost(cluster)
    StateFiles(host).add_follow_ups(UNIT.name, (CLEAN_JOIN,))
    host.put(path, f"token: {TOKEN}\n")
    done = converge_unit(UNIT, host, host.settings() if wanted else None, check=check)
    assert any(path in line.action for line in done.steps)
    assert (path in host.files) is check
    assert SECRET not in repr(done)


def test_a_token_in_the_place_of_its_reference_is_refused_and_shown_nowhere(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    done = passed(host, "", joinTokenRef=TOKEN)
    assert done.failure is not None
    assert done.failure.reason == "Refused"
    assert host.calls == []
    assert joins(host) == 0
    assert "joinTokenRef" in message(done)
    assert SECRET not in repr(done)
    assert host.holds(SECRET) == []


# -- who answers


HOSTILE = [
    "[" * 200_000,
    "<html>",
    "",
    "null",
    json.dumps({**WHOLE, "metadata": {"name": "other-01"}}),
    json.dumps({**WHOLE, "metadata": {"name": [NODE]}}),
    json.dumps({**WHOLE, "spec": [1]}),
]
ODD = [
    json.dumps({**WHOLE, "status": {"conditions": [{"type": ["Ready"], "status": "True"}]}}),
    json.dumps({**WHOLE, "status": {"conditions": [{"type": "Ready", "status": ["True"]}, 1]}}),
    json.dumps({**WHOLE, "spec": {"taints": [{"key": ["x"], "effect": {}}, None]}}),
]


@pytest.mark.parametrize("text", [*HOSTILE, *ODD], ids=lambda text: text[:40])
@pytest.mark.slow
def test_a_malformed_node_response_is_waited_out(cluster: Cluster, text: str) -> None:
    host = member(cluster)
    host.sites[f"{cluster.url}/api/v1/nodes/{NODE}"] = Answer(200, text, "OK")
    calls = len(host.calls)
    done = passed(host, "", labels={"a": "b"}, taints=["x=y:NoSchedule"])
    assert OWN_FAULT not in repr(done)
    assert "other-01" not in repr(host.calls[calls:])
    if text in HOSTILE:
        assert done.state == "progressing"
        assert done.failure is None
        assert changes(host, calls) == []
        assert any("did not return this machine's Node" in wait for wait in waits(done))
    assert OWN_FAULT not in repr(converge_unit(UNIT, host, None))


@pytest.mark.safeguard
@pytest.mark.parametrize(
    "answer",
    [
        Answer(404, "<html>404 Not Found</html>", "Not Found"),
        Answer(404, "404 page not found\n", "Not Found"),
        Answer(404, json.dumps({"kind": "Status", "reason": "NotFound", "details": {}, "code": 404}), "Not Found"),
        Answer(404, "[" * 200_000, "Not Found"),
        Answer(429, "[" * 200_000, "Too Many Requests"),
        Answer(401, "", "Unauthorized"),
        Answer(500, "<html>", ""),
    ],
    ids=lambda answer: f"{answer.rc} {answer.out[:20]}",
)
def test_only_the_api_server_can_confirm_that_a_node_is_gone(cluster: Cluster, answer: Answer) -> None:
    host = member(cluster)
    host.sites[f"{cluster.url}/api/v1/nodes/{NODE}"] = answer
    calls = len(host.calls)
    done = passed(host, "")
    assert done.state == "progressing"
    assert done.failure is None
    assert host.calls[calls:] == []
    assert any(f"returned {answer.rc}" in wait for wait in waits(done))
    leaves = converge_unit(
        UNIT, host, None
    )  # no pod has a process, so the reset goes ahead and says why it did not evict
    assert any("could not be evicted" in line.action for line in leaves.steps)


@pytest.mark.parametrize(
    ("text", "lists_a_pod"),
    [
        ("[" * 200_000, False),
        ('{"items": [{"metadata": {"annotations": 5}}]}', False),
        ('{"items": [{"metadata": {"ownerReferences": [{"kind": [1]}]}}]}', True),
        ('{"items": [{"metadata": {}, "status": "x"}]}', False),
        ('{"items": [{"metadata": {"name": ["x"]}, "status": {"phase": "Running"}}]}', True),
    ],
    ids=lambda value: str(value)[:40],
)
@pytest.mark.slow
def test_a_malformed_pod_list_delays_a_removal_only_if_it_lists_a_pod(cluster, monkeypatch, text, lists_a_pod):
    """No pod has a process here, so a list that cannot be read does not keep the worker."""
    monkeypatch.setitem(leave.GRACE, leave.DRAIN, 10)  # the drain polls the API server until then
    host = member(cluster)
    host.sites[f"{cluster.url}/api/v1/pods?fieldSelector=spec.nodeName%3D{NODE}&limit=100"] = Answer(200, text, "OK")
    done = converge_unit(UNIT, host, None)
    assert OWN_FAULT not in repr(done)
    assert [wait.reason for wait in done.pending] == (["Busy"] if lists_a_pod else [])
    assert (KUBELET_CONF in host.files) == lists_a_pod


# -- whose it is


def test_a_manual_membership_is_not_mistaken_for_a_killed_join(cluster: Cluster) -> None:
    with Cluster() as other:
        host = KubeHost(cluster)
        host.dies_at = "kubelet-start"
        with pytest.raises(Killed):
            passed(host)
        kubeadm(host.worker, ("kubeadm", "reset", "--force"))
        assert host.join_by_hand(other).rc == 0
        before = host.text(KUBELET_CONF)
        done = converge_unit(UNIT, host, None)
        assert done.failure is not None
        assert done.failure.retryable is False
        assert host.text(KUBELET_CONF) == before
        assert host.kubelet == "active"
        assert [
            word for word in (other.url, other.pin, cluster.pin, "kubeadm reset") if word not in message(done)
        ] == []
        assert not other.nodes[NODE].get("spec", {}).get("unschedulable")


@pytest.mark.slow
def test_the_remaining_node_is_named_as_it_joined(cluster: Cluster) -> None:
    host = KubeHost(cluster, name="GPU_01")
    assert passed(host).state == "converged"
    said = " ".join(converge_unit(UNIT, host, None).notes)
    assert f"kubectl delete node {NODE} (or the name that this machine had" in said
    cluster.nodes.clear()
    assert passed(host).state == "converged"
    host.put("/proc/sys/kernel/hostname", "gpu-77\n")
    assert any(f"is no longer node {NODE}" in line.action for line in converge_unit(UNIT, host, None).steps)


@pytest.mark.parametrize("stage", ["preflight", "kubelet-start", "kubelet-wait-bootstrap", "done"])
@pytest.mark.parametrize("boots", [False, True])
@pytest.mark.parametrize("wanted", [True, False])
@pytest.mark.slow
def test_check_mode_predicts_the_steps_after_a_killed_join(
    cluster: Cluster, stage: str, boots: bool, wanted: bool
) -> None:
    def machine() -> KubeHost:
        cluster.nodes.clear()
        host = KubeHost(cluster)
        host.swap_on()
        host.dies_at = stage
        with pytest.raises(Killed):
            passed(host)
        if boots:
            host.boot()
        host.calls.clear()
        return host

    settings = machine().settings() if wanted else None
    assert check_is_truthful(UNIT, machine, settings, given()).state == "converged"


@pytest.mark.slow
@pytest.mark.parametrize("waits", [False, True])
def test_registered_labels_stay_managed_if_the_settings_change_first(cluster: Cluster, waits: bool) -> None:
    host = Forgetful(cluster)
    cluster.faults.no_registration = waits
    before: dict[str, Any] = {"labels": {"old": "x", "kept": "1"}, "taints": ["old=x:NoSchedule"]}
    after: dict[str, Any] = {"labels": {"kept": "2"}, "taints": ["new=x:NoSchedule"]}
    if waits:
        assert passed(host, **before).state == "progressing"
    else:
        with pytest.raises(Killed):
            passed(host, **before)
    host.dies = cluster.faults.no_registration = False
    done = passed(host, "", **after)
    assert done.state == "progressing"  # for the taints
    assert "old" not in cluster.labels(NODE)
    assert cluster.labels(NODE)["kept"] == "2"
    (drift,) = done.conditions
    assert cluster.admin(drift.message[drift.message.index("kubectl taint node") :])
    assert cluster.taints(NODE) == ["new=x:NoSchedule"]
    assert passed(host, "", **after).state == "converged"


# -- what keeps a kubelet from starting


@pytest.mark.slow
def test_a_masked_kubelet_is_reported_before_the_join(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    host.links["/etc/systemd/system/kubelet.service"] = "/dev/null"
    done = passed(host)
    assert joins(host) == 0
    assert "systemctl unmask kubelet.service" in message(done)
    del host.links["/etc/systemd/system/kubelet.service"]
    assert passed(host).state == "converged"


def test_an_expired_certificate_message_mentions_the_clock(cluster: Cluster) -> None:
    host = member(cluster)
    real = host.time()
    host.time = lambda: real + 20 * 366 * 86_400  # type: ignore[method-assign]
    assert "clock" in message(passed(host, ""))


# -- the real door


@pytest.mark.slow
def test_truncated_output_starts_with_a_whole_word() -> None:
    """The word that is cut could be a token, and half a token is not masked."""
    for blanks in range(570, 600):
        script = f"printf 'said %s %0{blanks}d' \"$(cat)\" 0; exit 1"
        with pytest.raises(StepFailed) as fault:
            Host().apply(run(("sh", "-c", script), "say it", stdin=TOKEN))
        assert fault.value.message.endswith("0" * 500 + ".")
        said = fault.value.message.replace(TOKEN, "")
        assert not any(SECRET[at:] in said for at in range(len(SECRET) - 3))
