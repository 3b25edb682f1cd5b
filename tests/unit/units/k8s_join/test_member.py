# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The plan for a member's kubelet and Node."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, Plan, PlanBuilder
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import Unknown
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import RunContext
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import NotReady
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import probe as kube_membership
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.labels import Gpus
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import (
    Joined,
    Membership,
    Node,
    Settings,
    Taint,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.systemd.model import Service
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.member import (
    LABELS_GROUP,
    REGISTER,
    START,
    UNCORDON,
    MemberState,
    plan,
)

PIN = "0" * 64
SERVER = "https://10.77.0.1:6443"  # as kubelet.conf has it; the settings name another
WANT = Settings("https://k8s.example.com:443", "k8s.example.com:443", PIN, labels={"pool": "a"})
JOINED = Joined(SERVER, (PIN,), "/var/lib/kubelet/pki/kubelet-client-current.pem", "gpu-01", 1_800_000_000)
NODE = Node("gpu-01", {"kubernetes.io/os": "linux", "pool": "a"}, ready=True)
RECORD = Membership(WANT.api_server, PIN, "gpu-01", {"pool": "a"})
RUNNING = Service("loaded", "active", "enabled")
KEPT = MemberState(JOINED, NODE, RECORD, RUNNING)
PATCH = f"PATCH {JOINED.server}/api/v1/nodes/gpu-01"


def label(changes: dict[str, str | None]) -> str:
    """A merge patch removes a key with null."""
    return f"{PATCH} {json.dumps({'metadata': {'labels': changes}}, sort_keys=True)}"


def planned(now: MemberState = KEPT, want: Settings = WANT, history: History = History()) -> Plan:  # noqa: B008 - a value
    todo = PlanBuilder()
    plan(todo, want, now, history)
    return todo.plan()


def lines(found: Plan) -> list[str]:
    """The command lines, and what is written, in order."""
    return [" ".join(step.argv) or f"{step.kind} {step.path}" for step in found.steps]


def shows(**fields: Any) -> MemberState:
    return KEPT._replace(node=NODE._replace(**fields))


def test_a_converged_member_needs_no_steps() -> None:
    assert planned() == Plan()


# -- labels


def test_a_missing_label_is_recorded_before_it_is_set() -> None:
    found = planned(want=WANT._replace(labels={"pool": "b", "rack": "7"}))
    assert lines(found) == ["write /var/lib/bcd-hostconfig/k8s-join.json", label({"pool": "b", "rack": "7"})]
    assert kube_membership.MEMBERSHIP_FILE.parse(found.steps[0].text).labels == {"pool": "b", "rack": "7"}
    assert {step.group for step in found.steps} == {LABELS_GROUP}
    assert {step.disruption for step in found.steps} == {"none"}


def test_a_changed_label_is_restored_without_a_record_update() -> None:
    assert lines(planned(shows(labels={"pool": "else"}))) == [label({"pool": "a"})]


def test_a_removed_label_stays_recorded_until_the_node_drops_it() -> None:
    found = planned(want=WANT._replace(labels={"rack": "7"}))
    assert lines(found) == [
        "write /var/lib/bcd-hostconfig/k8s-join.json",
        label({"rack": "7", "pool": None}),
        "write /var/lib/bcd-hostconfig/k8s-join.json",
    ]
    first, _label, last = found.steps
    assert kube_membership.MEMBERSHIP_FILE.parse(first.text).labels == {"rack": "7", "pool": "a"}
    assert kube_membership.MEMBERSHIP_FILE.parse(last.text).labels == {"rack": "7"}


def test_only_recorded_labels_and_those_in_the_bcd_domain_are_removed() -> None:
    labels = {"pool": "a", "admins": "x", "bcd.dev/old": "y", "nvidia.com/gpu.count": "8", "bcd.device/x": "z"}
    assert lines(planned(shows(labels=labels))) == [label({"bcd.dev/old": None})]


def test_labels_of_a_machine_that_others_joined_are_kept_without_a_record() -> None:
    found = planned(KEPT._replace(record=None), WANT._replace(labels={"rack": "7"}))
    assert lines(found) == [label({"rack": "7"})]
    assert "was not joined by bcd" in found.notes[0]
    assert planned(KEPT._replace(record=None)) == Plan()


def test_a_record_of_another_cluster_is_ignored_and_kept() -> None:
    old = RECORD._replace(pin="f" * 64, labels={"rack": "7"}, taints=(Taint("old", "", "NoExecute"),))
    found = planned(KEPT._replace(record=old, node=NODE._replace(labels={"pool": "a", "rack": "7"})))
    assert found.steps == ()
    assert found.conditions == ()


def test_another_pin_of_the_same_ca_bundle_is_recorded() -> None:
    both = JOINED._replace(pins=("f" * 64, PIN))
    found = planned(KEPT._replace(joined=both, record=RECORD._replace(pin="f" * 64)))
    assert kube_membership.MEMBERSHIP_FILE.parse(found.steps[0].text) == RECORD


def test_machine_properties_become_labels() -> None:
    now = KEPT._replace(gpus=Gpus(2, ("NVIDIA L4", "NVIDIA L4"), "570.124.06"))
    found = planned(now, history=History(given=RunContext(node_id="n1", site="fra")))
    assert lines(found)[1] == (
        label(
            {
                "bcd.dev/gpu.count": "2",
                "bcd.dev/gpu.driver": "570.124.06",
                "bcd.dev/gpu.product": "NVIDIA-L4",
                "bcd.dev/node-id": "n1",
                "bcd.dev/site": "fra",
            }
        )
    )


def test_unresponsive_gpus_keep_their_labels() -> None:
    ours = {"bcd.dev/gpu.count": "2", "bcd.dev/node-id": "n1"}
    now = KEPT._replace(gpus=None, node=NODE._replace(labels={"pool": "a", **ours}))
    now = now._replace(record=RECORD._replace(labels={"pool": "a", **ours}))
    assert planned(now) == Plan()
    gone = planned(now._replace(gpus=Gpus()))
    assert lines(gone)[0] == label({"bcd.dev/gpu.count": None})  # what was not said stays


def test_another_address_of_the_same_cluster_is_recorded() -> None:
    found = planned(KEPT._replace(record=RECORD._replace(api_server="https://10.0.0.9:6443")))
    assert kube_membership.MEMBERSHIP_FILE.parse(found.steps[0].text) == RECORD


@pytest.mark.parametrize("node", [NODE, Unknown(NotReady("No answer."))], ids=["reachable", "unreachable"])
def test_a_new_address_waits_while_the_kubelet_uses_the_old_one(node: Any) -> None:
    found = planned(KEPT._replace(node=node, record=RECORD._replace(api_server=SERVER)))
    assert found.steps == ()  # so the next pass waits too
    wait = found.pending[0]
    assert wait.by_site
    assert f"still uses {SERVER}" in wait.message
    assert wait.in_spec == "failed"
    assert f"server: {WANT.api_server} in /etc/kubernetes/kubelet.conf" in wait.message


def test_the_new_address_is_recorded_once_the_kubelet_has_it() -> None:
    moved = JOINED._replace(server=WANT.api_server)
    found = planned(KEPT._replace(joined=moved, record=RECORD._replace(api_server=SERVER)))
    assert found.pending == ()
    assert kube_membership.MEMBERSHIP_FILE.parse(found.steps[0].text) == RECORD


# -- taints


GPU = Taint("nvidia.com/gpu", "present", "NoSchedule")
OLD = Taint("old", "", "NoExecute")


def test_taint_drift_is_a_condition_with_a_command_and_a_wait() -> None:
    found = planned(
        KEPT._replace(record=RECORD._replace(taints=(OLD,)), node=NODE._replace(taints=(OLD,))),
        WANT._replace(taints=(GPU,)),
    )
    (condition,) = found.conditions
    assert condition.type == "KubernetesTaintsDrift"
    assert condition.status == "true"
    assert condition.reason == "NodeRestriction"
    assert condition.message.endswith(
        "kubectl taint node gpu-01 nvidia.com/gpu=present:NoSchedule old:NoExecute- --overwrite"
    )
    assert found.steps == ()
    (wait,) = found.pending
    assert wait.message.endswith(
        "kubectl taint node gpu-01 nvidia.com/gpu=present:NoSchedule old:NoExecute- --overwrite"
    )


def test_the_record_follows_taints_that_an_admin_has_changed() -> None:
    now = KEPT._replace(record=RECORD._replace(taints=(OLD,)), node=NODE._replace(taints=(GPU,)))
    found = planned(now, WANT._replace(taints=(GPU,)))
    assert found.conditions == ()
    assert kube_membership.MEMBERSHIP_FILE.parse(found.steps[0].text).taints == (GPU,)


def test_taints_of_controllers_are_ignored() -> None:
    assert planned(shows(taints=(Taint("node.kubernetes.io/not-ready", "", "NoExecute"),))) == Plan()


# -- the Node


def test_a_node_that_is_not_ready_is_a_note() -> None:
    found = planned(shows(ready=False))
    assert found.steps == ()
    assert found.pending == ()
    assert "Node gpu-01 is not Ready yet" in found.notes[0]


def test_a_missing_node_is_registered_again_by_one_restart() -> None:
    gone = KEPT._replace(node=None)
    (step,) = planned(gone).steps
    assert step.argv == ("systemctl", "restart", "kubelet.service")
    assert step.tries == REGISTER
    assert step.barrier is True
    assert step.disruption == "service"
    found = planned(gone, history=History(tried={REGISTER: ""}))
    assert found.steps == ()
    assert found.pending[0].reason == "NotReady"
    assert found.pending[0].group == LABELS_GROUP
    assert "has no Node gpu-01" in found.pending[0].message


def test_an_unresponsive_api_server_blocks_only_the_labels() -> None:
    away: Any = Unknown(NotReady("it is away"))
    found = planned(KEPT._replace(node=away, kubelet=RUNNING._replace(active="inactive", enabled="disabled")))
    assert lines(found) == [
        "systemctl enable --no-reload kubelet.service",
        "systemctl start kubelet.service",
    ]
    assert [(wait.reason, wait.message, wait.group) for wait in found.pending] == [
        ("NotReady", "it is away", LABELS_GROUP)
    ]


def test_an_unfinished_removal_is_reverted() -> None:
    found = planned(shows(unschedulable=True), history=History(follow_ups=frozenset((UNCORDON,))))
    assert lines(found) == [PATCH + ' {"spec": {"unschedulable": null}}']
    assert UNCORDON in found.steps[0].completes
    by_kubectl = shows(unschedulable=True, cordoner="kubectl")
    assert planned(by_kubectl, history=History(follow_ups=frozenset((UNCORDON,)))).steps == ()
    released = History(follow_ups=frozenset(("uncordon the node",)))  # as 1.0.0 stored it
    assert planned(by_kubectl, history=released).steps[0].action == found.steps[0].action
    admins = planned(shows(unschedulable=True))
    assert admins.steps == ()
    assert admins.pending == ()
    assert "is cordoned" in admins.notes[0]


# -- the kubelet


@pytest.mark.parametrize("active", ["inactive", "failed"])
def test_a_kubelet_that_does_not_run_is_started(active: str) -> None:
    (step,) = planned(KEPT._replace(kubelet=RUNNING._replace(active=active))).steps
    assert step.argv == ("systemctl", "start", "kubelet.service")
    assert step.disruption == "none"
    assert step.group == "kubelet"
    again = planned(KEPT._replace(kubelet=RUNNING._replace(active=active)), history=History(tried={START: ""}))
    assert again.steps[0].retry


@pytest.mark.parametrize(("active", "vain"), [("activating", ()), ("failed", (START,))])
def test_a_crashing_kubelet_is_reported_with_its_last_error(active: str, vain: tuple[str, ...]) -> None:
    now = KEPT._replace(kubelet=RUNNING._replace(active=active), kubelet_error='E1130 "failed to run Kubelet"')
    found = planned(now, history=History(failed_attempts=frozenset(vain)))
    assert found.steps == ()
    assert found.pending[0].reason == "NotReady"
    assert 'Last error: E1130 "failed to run Kubelet"' in found.pending[0].message


def test_a_kubelet_that_cannot_be_started_is_reported() -> None:
    (step,) = planned(KEPT._replace(kubelet=RUNNING._replace(active="inactive", enabled="masked"))).steps
    assert step.kind == "fail"
    assert "systemctl unmask kubelet.service" in step.text
    assert "Install kubelet" in planned(KEPT._replace(kubelet=Service())).pending[0].message


@pytest.mark.parametrize(
    ("expires", "days_left", "what"),
    [
        (1_700_000_000, -4, "expired 3 days ago"),
        (1_700_000_000, -2, "expired a day ago"),
        (1_700_000_000, -1, "expired less than a day ago"),
        (0, -20_000, "is missing"),
    ],
)
def test_an_expired_certificate_is_reported_without_rejoining(expires: int, days_left: int, what: str) -> None:
    joined, kubelet = JOINED._replace(expires=expires), RUNNING._replace(active="failed")
    now = KEPT._replace(joined=joined, days_left=days_left, node=None, kubelet=kubelet)
    (step,) = planned(now).steps
    assert step.kind == "fail"
    assert step.retry is False
    assert what in step.text
    assert "state: absent" in step.text
    assert "delete the Node gpu-01" in step.text
    assert planned(now).pending == ()


def test_an_unrenewed_certificate_is_noted() -> None:
    found = planned(KEPT._replace(days_left=5))
    assert found.steps == ()
    assert "expires in 5 days and has not been renewed" in found.warnings[0]
