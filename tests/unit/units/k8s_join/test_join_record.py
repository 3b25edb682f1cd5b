# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A join is recorded from the Node, because an existing Node keeps its own labels and taints."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, PlanBuilder
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import (
    CLEAN_JOIN,
    RECORD,
    Joined,
    Membership,
    Node,
    Settings,
    Taint,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.probe import MEMBERSHIP_FILE
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.systemd.model import Service
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.join import record_membership
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.member import MemberState

SERVER, PIN, NODE = "https://10.0.0.1:6443", "ab" * 32, "gpu-01"
OURS, OTHERS = Taint("gpu", "yes", "NoSchedule"), Taint("node.kubernetes.io/not-ready", "", "NoSchedule")
MISSING = Taint("gpu", "yes", "NoExecute")
WANT = Settings(SERVER, "10.0.0.1:6443", PIN, labels={"team": "ml", "pool": "a"}, taints=(OURS, MISSING))


def settled(node: Node | None) -> tuple[Membership, ...]:
    """What is recorded of a machine whose Node is this one."""
    joined = Joined("https://10.77.0.1:6443", (PIN,), node=NODE, expires=2_000_000_000)
    todo = PlanBuilder()
    assert record_membership(
        todo, WANT, MemberState(joined, node, None, Service("loaded", "active", "enabled")), History()
    ) is (node is not None)
    records = [step for step in todo.plan().steps if step.path == RECORD]
    assert [step.completes for step in records] == [(CLEAN_JOIN,)] * len(records)
    found = tuple(MEMBERSHIP_FILE.parse(step.text) for step in records)
    assert [membership.uid for membership in found] == [node.uid for membership in found if node]
    return tuple(membership._replace(uid="") for membership in found)


def test_requested_labels_and_taints_on_the_node_are_recorded() -> None:
    node = Node(NODE, {"team": "ml", "pool": "a", "kubernetes.io/os": "linux"}, (OURS, MISSING, OTHERS), uid="1f2e")
    assert settled(node) == (Membership(SERVER, PIN, NODE, {"team": "ml", "pool": "a"}, (MISSING, OURS)),)


def test_earlier_labels_and_taints_are_not_recorded() -> None:
    node = Node(NODE, {"team": "theirs", "pool": "a"}, (OURS, OTHERS))
    assert settled(node) == (Membership(SERVER, PIN, NODE, {"pool": "a"}, (OURS,)),)


def test_without_a_node_nothing_is_recorded() -> None:
    assert settled(None) == ()
