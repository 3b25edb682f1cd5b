# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An in-memory member of the stand-in cluster, and the part of k8s-join that maintains or removes a member.

A worker's prerequisites (packages, kernel, swap, containerd) have their own tests and are left out here.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, Plan, PlanBuilder, Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import K8S_JOIN
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import probe as kube_membership_write
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import (
    RECORD,
    Membership,
    Settings,
    Taint,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.probe import read_joined
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join import leave
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join import member as kube_kept
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.probe import probe_leaving, probe_member
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.settings import FIELDS, check
from tests.cluster.control_plane import Cluster
from tests.gpu.model import Machine
from tests.unit.fakes.kube_host import KubeHost


def _look(host: Host, settings: Settings | None, history: History) -> Any:
    if settings is None:
        return probe_leaving(host, history)
    member = read_joined(host)
    assert member is not None, "this machine is no member"
    return probe_member(host, member, settings)


def _plan(settings: Settings, now: Any, history: History) -> Plan:
    todo = PlanBuilder()
    kube_kept.plan(todo, settings, now, history)
    return todo.plan()


def _absent(now: Any, history: History) -> Plan:
    todo = PlanBuilder()
    leave.plan(todo, now, history)
    return todo.plan()


MEMBER = Unit(K8S_JOIN, FIELDS, check, _look, _plan, _absent)


def member(
    cluster: Cluster,
    *,
    ours: bool = True,
    labels: Mapping[str, str] | None = None,
    taints: tuple[Taint, ...] = (),
    machine: Machine | None = None,
) -> KubeHost:
    """A machine that has joined with these labels and taints, us (as our record says) or somebody else."""
    with cluster.lock:
        cluster.nodes.clear()
        cluster.pods.clear()
    host = KubeHost(cluster, machine=machine)
    given = [{"name": "node-labels", "value": ",".join(f"{key}={value}" for key, value in (labels or {}).items())}]
    result = host.join_by_hand(
        kubeletExtraArgs=given if labels else [], taints=[dict(taint._asdict()) for taint in taints]
    )
    assert result.rc == 0, result.err
    host.programs["systemctl"](host, ("systemctl", "enable", "kubelet.service"))
    if ours:
        record = Membership(cluster.url, cluster.pin, "gpu-01", dict(labels or {}), tuple(sorted(taints)))
        host.put(RECORD, kube_membership_write.MEMBERSHIP_FILE.render(record))
    return host


def record(host: KubeHost) -> Membership:
    """What our record says."""
    return kube_membership_write.MEMBERSHIP_FILE.parse(host.text(RECORD) or "")


def verbs(host: KubeHost) -> list[str]:
    """What the API server and kubeadm were asked to do, in order."""
    words = [[word for word in argv[1:] if not word.startswith("-") and "/" not in word] for argv in host.typed]
    return [f"{argv[0]} {rest[0]}" for argv, rest in zip(host.typed, words)]
