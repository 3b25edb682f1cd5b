# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parsing a Node, its pods and the membership record."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import node
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import probe as record
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import Membership, Node, Taint
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.node import (
    node_url,
    parse_node,
    render,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.probe import MEMBERSHIP_FILE

SHOWN = {
    "kind": "Node",
    "apiVersion": "v1",
    "metadata": {"name": "gpu-01", "labels": {"kubernetes.io/os": "linux", "pool": ""}},
    "spec": {
        "podCIDR": "10.244.1.0/24",
        "unschedulable": True,
        "taints": [
            {"key": "nvidia.com/gpu", "value": "present", "effect": "NoSchedule"},
            {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule", "timeAdded": "2026-11-30T00:00:00Z"},
        ],
    },
    "status": {"conditions": [{"type": "MemoryPressure", "status": "False"}, {"type": "Ready", "status": "True"}]},
}
NODE = Node(
    "gpu-01",
    {"kubernetes.io/os": "linux", "pool": ""},
    (Taint("nvidia.com/gpu", "present", "NoSchedule"), Taint("node.kubernetes.io/unschedulable", "", "NoSchedule")),
    ready=True,
    unschedulable=True,
    has_address=False,
)
FACTS = {
    "boot_id": "",
    "cordoner": "",
    "name": "gpu-01",
    "labels": {"kubernetes.io/os": "linux", "pool": ""},
    "taints": [["nvidia.com/gpu", "present", "NoSchedule"], ["node.kubernetes.io/unschedulable", "", "NoSchedule"]],
    "ready": True,
    "unschedulable": True,
    "uid": "",
    "has_address": False,
}


def pod(name: str, owner: str = "", phase: str = "Running", **annotations: str) -> dict[str, Any]:
    owners = [{"kind": owner, "controller": True}] if owner else []
    metadata = {"namespace": "default", "name": name, "ownerReferences": owners, "annotations": annotations}
    return {"metadata": metadata, "status": {"phase": phase}}


def test_urls_are_built() -> None:
    assert node_url("https://10.0.0.1:6443/", "gpu-01") == "https://10.0.0.1:6443/api/v1/nodes/gpu-01"
    assert node.pods_address("https://[::1]:6443", "gpu-01") == (
        "https://[::1]:6443/api/v1/pods?fieldSelector=spec.nodeName%3Dgpu-01&limit=100"
    )


def test_a_rendered_node_parses_to_the_same_fields() -> None:
    assert parse_node(json.dumps(SHOWN)) == {**FACTS, "allocatable": {}}
    assert parse_node(render(NODE)) == {**FACTS, "allocatable": {}}


def test_a_new_node_with_few_fields_is_parsed() -> None:
    bare = {"name": "gpu-01", "labels": {}, "taints": [], "ready": False, "unschedulable": False, "uid": ""}
    assert parse_node('{"metadata": {"name": "gpu-01"}}') == {
        **bare,
        "has_address": False,
        "allocatable": {},
        "boot_id": "",
        "cordoner": "",
    }
    waiting = {"metadata": {"name": "a"}, "status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}
    assert parse_node(json.dumps(waiting))["ready"] is False


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("", "Expecting value"),
        ("<html>", "Expecting value"),
        ("[]", "it is not an object"),
        ("{}", "it has no metadata"),
        ('{"metadata": {}}', "it has no name"),
        ('{"metadata": {"name": 1}}', "it has no name"),
        ('{"metadata": {"name": "a", "labels": []}, "spec": 1}', "its spec is not an object"),
    ],
)
def test_an_invalid_node_is_rejected(text: str, why: str) -> None:
    with pytest.raises(ValueError, match=why):
        parse_node(text)


def test_evictable_pods_are_selected() -> None:
    items = [
        pod("job", "Job"),
        pod("bare"),
        pod("db", "StatefulSet", "Pending"),
        pod("proxy", "DaemonSet"),
        pod("static", "Node", **{"kubernetes.io/config.mirror": "abc"}),
        pod("done", "Job", "Succeeded"),
        pod("broken", "Job", "Failed"),
    ]
    assert tuple(one.name for one in node.evictable(node.parse_pods(items))) == (
        "default/bare",
        "default/db",
        "default/job",
    )


# -- the record


MEMBERSHIP = Membership("https://10.0.0.1:6443", "0" * 64, "gpu-01", {"pool": "a"}, (Taint("a", "", "NoExecute"),))


def test_the_record_round_trips_and_is_private() -> None:
    step = record.membership_step(MEMBERSHIP)
    assert step.path == "/var/lib/bcd-hostconfig/k8s-join.json"
    assert step.mode == 0o600
    assert MEMBERSHIP_FILE.parse(step.text) == MEMBERSHIP
    assert json.loads(step.text)["version"] == 1


@pytest.mark.parametrize(
    "text",
    [
        "",
        "[]",
        "{}",
        '{"version": 2}',
        json.dumps({**json.loads(MEMBERSHIP_FILE.render(MEMBERSHIP)), "node": ""}),
        json.dumps({**json.loads(MEMBERSHIP_FILE.render(MEMBERSHIP)), "labels": {"a": 1}}),
        json.dumps({**json.loads(MEMBERSHIP_FILE.render(MEMBERSHIP)), "taints": [{"key": "a"}]}),
        json.dumps({**json.loads(MEMBERSHIP_FILE.render(MEMBERSHIP)), "taints": None}),
    ],
)
def test_a_damaged_record_error_names_the_consequence(text: str) -> None:
    with pytest.raises(StepFailed) as fault:
        MEMBERSHIP_FILE.parse(text)
    assert fault.value.retryable is False
    problem = "was written by a newer release" if '"version": 2' in text else "is not a valid state file of version 1"
    assert f"k8s-join.json {problem}" in fault.value.message
    assert "run kubeadm reset" in fault.value.message
