# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The plan for leaving a cluster: its steps, its blockers, and the state that it leaves alone."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, Plan, PlanBuilder
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import Unknown
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import RunContext
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotReady, Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import Joined, Membership, Node
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.node import Pod
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.systemd.model import Service
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.model import Kind, Tenant
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.leave import (
    DRAIN,
    RESET,
    LeavingState,
    plan,
)

PIN, OTHER = "0" * 64, "f" * 64
CONF = "/etc/kubernetes/kubelet.conf"
RUNNING = Service("loaded", "active", "enabled")
JOINED = Joined("https://10.77.0.1:6443", (PIN,), "/var/lib/kubelet/pki/kubelet-client-current.pem", "gpu-01", 2)
NODE = Node("gpu-01", ready=True)
RECORD = Membership("https://k8s.example.com:443", PIN, "gpu-01")
EMPTIED = NODE._replace(unschedulable=True)
DB = Pod("default/db", "db-uid")
NOW = LeavingState(JOINED, RECORD, RUNNING, "gpu-01", (CONF,), node=NODE, pods=(DB,))
DRAINED = NOW._replace(node=EMPTIED, pods=())
APPLIED = History(applied={"k8s-join": {}})
JOINING = History(follow_ups=frozenset(("clean join",)))
RESETS = "kubeadm reset --force --cri-socket unix:///run/containerd/containerd.sock --skip-phases=remove-etcd-member"
DISABLES = "systemctl disable --no-reload kubelet.service"
FORGETS = ("write /var/lib/bcd-hostconfig/k8s-left.json", "remove /var/lib/bcd-hostconfig/k8s-join.json")
CORDONS = 'PATCH https://10.77.0.1:6443/api/v1/nodes/gpu-01 {"spec": {"unschedulable": true}}'
DRAINS = "DRAIN gpu-01"


def planned(now: LeavingState, history: History = History()) -> tuple[Plan, bool]:  # noqa: B008 - a value
    todo = PlanBuilder()
    follows = plan(todo, now, history)
    return todo.plan(), follows


def lines(now: LeavingState, history: History = History()) -> list[str]:  # noqa: B008 - a value
    return [" ".join(step.argv) or f"{step.kind} {step.path}" for step in planned(now, history)[0].steps]


def refusal(now: LeavingState) -> str:
    with pytest.raises(Refused) as fault:
        planned(now)
    return fault.value.message


def test_a_worker_is_drained_reset_and_disabled() -> None:
    found, follows = planned(NOW)
    assert lines(NOW) == [CORDONS, DRAINS, RESETS, DISABLES, *FORGETS]
    assert [step.disruption for step in found.steps[:2]] == ["service", "service"]
    assert follows


def test_leftovers_are_noted() -> None:
    for notes in (planned(NOW)[0].notes, planned(LeavingState(name="gpu-01"), APPLIED)[0].notes):
        assert "kubectl delete node gpu-01" in notes[0]
        assert "/etc/cni/net.d" in notes[1]


def test_a_machine_that_bcd_never_joined_is_left_alone() -> None:
    assert planned(LeavingState(name="gpu-01")) == (Plan(), True)
    found, follows = planned(NOW._replace(record=None))
    assert found.steps == ()
    assert follows is True
    assert "was not joined by bcd, so it is not reset" in found.notes[0]


def test_an_unrecorded_join_by_bcd_is_undone_too() -> None:
    ours = JOINING._replace(applied={"k8s-join": {"caCertSha256": f"sha256:{PIN}".upper().replace("SHA", "sha")}})
    assert lines(NOW._replace(record=None), ours) == [CORDONS, DRAINS, RESETS, DISABLES]


def test_a_membership_of_an_unrequested_cluster_is_refused() -> None:
    for applied in ({"k8s-join": {"apiServer": "https://10.0.0.9", "caCertSha256": OTHER}}, {}):
        with pytest.raises(Refused, match="bcd does not manage this membership"):
            planned(NOW._replace(record=None), JOINING._replace(applied=applied))


# -- a reset that did not end, or was made by hand


def test_a_killed_reset_is_repeated() -> None:
    half = LeavingState(None, RECORD, Service("loaded", "inactive", "enabled"), "gpu-01")
    assert lines(half, History(follow_ups=frozenset((RESET,)))) == [RESETS, DISABLES, *FORGETS]
    assert lines(half._replace(files=("/etc/kubernetes/pki/ca.crt",))) == [RESETS, DISABLES, *FORGETS]


@pytest.mark.parametrize(
    ("kubelet", "steps"),
    [
        (Service("loaded", "inactive", "enabled"), [DISABLES]),
        (Service("loaded", "activating", "disabled"), ["systemctl stop kubelet.service"]),
        (Service("loaded", "active", "enabled"), [DISABLES, "systemctl stop kubelet.service"]),
        (Service("loaded", "inactive", "disabled"), []),
        (Service(), []),
    ],
)
def test_a_machine_that_was_reset_by_hand_is_not_reset_again(kubelet: Service, steps: list[str]) -> None:
    now = LeavingState(None, RECORD, kubelet, "gpu-01")
    assert lines(now) == [*steps, *FORGETS]
    assert planned(now)[1]


def test_a_failed_join_is_undone_without_a_reset() -> None:
    left = ("/etc/kubernetes/bootstrap-kubelet.conf", "/var/lib/kubelet/config.yaml")
    now = LeavingState(None, None, Service("loaded", "activating", "enabled"), "gpu-01", left)
    assert lines(now, JOINING) == [
        DISABLES,
        "systemctl stop kubelet.service",
        f"rm -f -- {' '.join(left)} /var/lib/bcd-hostconfig/k8s-join.yaml",
    ]
    found, follows = planned(now._replace(is_joining=True), JOINING)
    assert found.steps == ()
    assert found.pending[0].reason == "NotReady"
    assert follows is False


def test_a_kubelet_that_never_joined_is_disabled() -> None:
    idle = LeavingState(None, None, Service("loaded", "activating", "enabled"), "gpu-01")
    assert lines(idle, APPLIED) == [DISABLES, "systemctl stop kubelet.service"]
    assert lines(idle) == []  # the unit was never here
    assert lines(idle._replace(kubelet=RUNNING), APPLIED) == []  # somebody's, without a cluster of kubeadm's


# -- what is in the way


def test_a_control_plane_is_never_reset() -> None:
    assert "/etc/kubernetes/manifests/kube-apiserver.yaml exists" in refusal(NOW._replace(is_control_plane=True))


def test_a_membership_of_another_cluster_is_not_reset() -> None:
    said = refusal(NOW._replace(joined=JOINED._replace(pins=(OTHER,))))
    assert f"sha256:{OTHER}" in said
    assert f"sha256:{PIN}" in said


HOLDS = tuple(Tenant(Kind.HOLD, f"a{at}", ("G",), f"allocation a{at} holds G") for at in range(5))


def test_devices_that_are_held_keep_the_machine_in_its_cluster() -> None:
    found, follows = planned(NOW._replace(tenants=HOLDS))
    assert found.steps == ()
    assert follows is False
    assert found.pending[0].reason == "Busy"
    assert "a2 holds G and 2 more. " in found.pending[0].message


def test_devices_are_not_checked_once_the_membership_is_gone() -> None:
    left = LeavingState(None, RECORD, Service("loaded", "inactive", "disabled"), tenants=HOLDS)
    assert planned(left) == (planned(left)[0], True)
    assert planned(left)[0].pending == ()


def test_mounts_that_hold_data_are_refused_once_the_pods_are_gone() -> None:
    mounted = ("/var/lib/kubelet/pods/1/volumes/nfs (nfs4)",)
    found, follows = planned(NOW._replace(mounts=mounted))
    assert [step.kind for step in found.steps] == ["run", "run", "later"]
    assert found.steps[2].action == "kubeadm reset: known after the pods of node gpu-01 are evicted"
    assert not follows
    assert "volumes/nfs (nfs4) is still mounted" in refusal(DRAINED._replace(mounts=mounted))
    assert "b (ext4) are still mounted" in refusal(DRAINED._replace(mounts=("a (nfs)", "b (ext4)")))


def test_a_machine_without_kubeadm_is_not_reset() -> None:
    found, follows = planned(DRAINED._replace(has_kubeadm=False))
    assert found.steps[0].kind == "fail"
    assert len(found.steps) == 1
    assert follows is False
    assert "kubeadm is not installed" in found.steps[0].text


# -- pods


def test_pods_are_evicted_while_any_remain_or_may_be_scheduled() -> None:
    assert lines(DRAINED) == [RESETS, DISABLES, *FORGETS]
    assert lines(DRAINED._replace(pods=(DB,)))[0] == DRAINS
    assert planned(DRAINED._replace(pods=(DB,)))[0].steps[0].schedules == ()  # an admin cordoned it
    assert lines(NOW._replace(pods=()))[:2] == [CORDONS, RESETS]


def test_a_forced_reset_names_the_pods_that_were_not_evicted() -> None:
    history = History(failed_attempts=frozenset((DRAIN,)), tried={DRAIN: "Cannot evict pod: disruption budget"})
    assert lines(NOW, history) == []
    history = history._replace(given=RunContext(force_leave=True))
    found, follows = planned(NOW, history)
    assert lines(NOW, history) == [RESETS, DISABLES, *FORGETS]
    reset = "Remove this machine from its cluster https://k8s.example.com:443 (kubeadm reset)"
    assert found.steps[0].action == (
        f"{reset}, although default/db could not be evicted: Cannot evict pod: disruption budget"
    )
    assert follows
    assert planned(DRAINED, history)[0].steps[0].action == reset


def test_a_failed_cordon_is_reported_and_does_not_block() -> None:
    history = History(failed_attempts=frozenset((DRAIN,)), tried={DRAIN: "a webhook denied it"})
    found, _follows = planned(NOW._replace(pods=()), history)
    assert found.steps[0].action.endswith(", although it could not be cordoned: a webhook denied it")


def test_an_unreachable_api_server_does_not_block_a_worker_without_pod_processes() -> None:
    away: Any = Unknown(NotReady("it is away"))
    found, follows = planned(NOW._replace(node=away, pods=()))
    assert lines(NOW._replace(node=away, pods=())) == [RESETS, DISABLES, *FORGETS]
    assert found.steps[0].action.endswith(", although its pods could not be evicted: it is away")
    assert follows
    assert lines(NOW._replace(node=None, pods=())) == [RESETS, DISABLES, *FORGETS]  # an admin has deleted it


def test_unknown_pods_are_still_evicted_and_the_reset_reports_it() -> None:
    away: Any = Unknown(NotReady("it is away"))
    unseen = NOW._replace(node=EMPTIED, pods=away)
    assert lines(unseen) == [DRAINS, RESETS, DISABLES, *FORGETS]
    tried = History(failed_attempts=frozenset((DRAIN,)), tried={DRAIN: ""})
    assert lines(unseen, tried) == [RESETS, DISABLES, *FORGETS]
    assert planned(unseen, tried)[0].steps[0].action.endswith(", although its pods could not be listed: it is away")


def test_the_kubelet_is_not_stopped_twice() -> None:
    """kubeadm reset stops it, and check mode knows."""
    (reset,) = (step for step in planned(DRAINED)[0].steps if step.argv[:1] == ("kubeadm",))
    assert ("fails", "systemctl is-active kubelet.service", "inactive\n") in [tuple(one) for one in reset.effects]
