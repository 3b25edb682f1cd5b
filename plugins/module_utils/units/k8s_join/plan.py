# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan k8s-join: make the machine a Kubernetes worker, keep it one, or remove it from its cluster.

Refusals come first, before anything is written. The prerequisites follow in order: packages, kernel, swap and
containerd. A machine that is not a member then joins, unless a prerequisite failed or is pending. On a member each
prerequisite is its own step group, followed by the upkeep of the kubelet and the Node.

A cluster is identified by the pin of its CA, never by an address. The shared types are in
system/kubernetes/model.py.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, NamedTuple

from ...engine.plan import History, Plan, PlanBuilder
from ...engine.predicted_host import is_known
from ...engine.unit_names import K8S_JOIN as UNIT
from ...errors import NotKnownYet, Refused, StepFailed
from ...system.kubernetes.address import node_name
from ...system.kubernetes.model import CLEAN_JOIN, CONTROL_PLANE, KUBELET_CONF, Joined, Settings
from ...trust.allowed_clusters import require_allowed_cluster
from . import containerd, join, kernel, leave, member
from .join_errors import remove_token_file
from .kernel import KEYS, refuse_conflicts
from .packages import plan as packages
from .packages.install import RUNTIME_INSTALLED
from .swap import plan as swap

RESET_ADVICE = "reset it by hand (kubeadm reset)"


class Prerequisites(NamedTuple):
    """The state of each prerequisite. One that could not be probed is a value that raises when it is used."""

    software: Any
    kernel: Any
    swap: Any
    containerd: Any


class State(NamedTuple):
    """The state of a machine that is to be a worker.

    `allowed` is allowed_clusters from root's configuration. `token_files` are files in which a killed pass left the
    token. `swap_allowed` and `cgroupfs` reflect a member's kubelet configuration. `member` is set for a member;
    `non_member` for any other machine.
    """

    allowed: Any
    host_name: str
    control_plane: bool
    parts: Prerequisites
    swap_allowed: bool = False
    cgroupfs: bool = False
    token_files: tuple[str, ...] = ()
    joined: Joined | None = None
    member: Any = None
    non_member: Any = None
    other_distributions: tuple[str, ...] = ()
    cgroupfs_pods: bool = False


class RemovalState(NamedTuple):
    """The state of a machine that is to be removed from its cluster."""

    leaving: Any
    parts: Prerequisites
    token_files: tuple[str, ...] = ()


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Plan the prerequisites, then the join or the upkeep of an existing membership."""
    _refuse_unsuitable(settings, observed, history)
    refuse_conflicts(history, observed.parts.kernel.needed if is_known(observed.parts.kernel) else KEYS)
    builder = PlanBuilder()
    _remove_token_files(builder, observed.token_files)
    parts = _prerequisite_planners(settings, observed, history)
    if observed.joined is None:
        if _plan_before_join(builder, parts):
            join.plan(builder, settings, node_name(observed.host_name), observed.non_member, history)
    else:
        for part, planner in parts.items():
            with builder.group(part):
                planner(builder)
        _plan_member(builder, settings, observed, history)
    return builder.plan()


def _refuse_unsuitable(settings: Settings, observed: State, history: History) -> None:
    """Raise Refused if this machine must not join, or stay in, the requested cluster."""
    require_allowed_cluster(settings, observed.allowed)
    if observed.control_plane:
        raise Refused(
            f"{UNIT}: This machine is a control plane node ({CONTROL_PLANE}), and bcd manages only workers. "
            "Set k8s-join: absent for this host."
        )
    name = node_name(observed.host_name)
    if observed.other_distributions:
        raise Refused(
            f"{UNIT}: This machine is or was a node of another Kubernetes distribution "
            f"({', '.join(observed.other_distributions)}). Set k8s-join: absent for this host, or "
            "uninstall it and remove those paths."
        )
    if observed.joined is not None:
        _refuse_other_membership(settings, observed.joined, name)
    elif (
        CLEAN_JOIN not in history.follow_ups and observed.non_member.leftovers
    ):  # a standalone kubelet may have them too
        whose = "an earlier cluster membership" if observed.non_member.record else "a join that bcd did not perform"
        raise Refused(
            f"{UNIT}: Found files left by {whose}: {', '.join(observed.non_member.leftovers)}. If they are not "
            "needed, run kubeadm reset."
        )


def _refuse_other_membership(settings: Settings, joined: Joined, name: str) -> None:
    """Refuse a member of another cluster, or a renamed one. Compare CA pins: a cluster can have many addresses."""
    if settings.pin not in joined.pins:
        pins = " and ".join(f"sha256:{pin}" for pin in joined.pins) or "none"
        raise Refused(
            f"{UNIT}: This machine is a member of another cluster: {KUBELET_CONF} names {joined.server}, whose CA "
            f"has {pins}, but caCertSha256 is sha256:{settings.pin}. Correct caCertSha256, or {RESET_ADVICE} to "
            "move it."
        )
    if joined.node and joined.node != name:
        raise Refused(
            f"{UNIT}: This machine joined as Node {joined.node}, but its host name now gives {name}. Restore the "
            f"host name (hostnamectl set-hostname), or {RESET_ADVICE} first."
        )


def _remove_token_files(builder: PlanBuilder, paths: tuple[str, ...]) -> None:
    """Remove leftover token files in a step group of their own, so that no other failure prevents it."""
    if paths:
        with builder.group("token"):
            builder.add(*map(remove_token_file, paths))


def _prerequisite_planners(
    settings: Settings, observed: State, history: History
) -> dict[str, Callable[[PlanBuilder], Any]]:
    """Return the planner of each prerequisite, in order."""

    return {
        "packages": lambda builder: packages.plan(builder, settings, observed.parts.software, history),
        "kernel": lambda builder: kernel.plan(builder, observed.parts.kernel, history),
        "swap": lambda builder: swap.plan(builder, observed.parts.swap, observed.swap_allowed, history),
        "containerd": lambda builder: _plan_containerd(builder, observed, history),
    }


def _plan_before_join(builder: PlanBuilder, parts: Mapping[str, Callable[[PlanBuilder], Any]]) -> bool:
    """Plan the prerequisites outside any step group, so that a failure stops the join. Return whether to join.

    In check mode, a value that is not known yet ends only the prerequisite that needs it.
    """
    for part, planner in parts.items():
        part_builder = PlanBuilder()
        with part_builder.group(part):
            planner(part_builder)
        part_plan = part_builder.plan()
        builder.add(*(step if step.kind == "later" else step._replace(group="") for step in part_plan.steps))
        for wait in part_plan.pending:
            if wait.by_site:
                builder.wait_for_site(wait.message, wait.reason, in_spec=wait.in_spec)
            else:
                builder.wait(wait.reason, wait.message, in_spec=wait.in_spec)
        for condition in part_plan.conditions:
            builder.condition(condition.type, condition.reason, condition.message)
        builder.note(*part_plan.notes)
        builder.warn(*part_plan.warnings)
        if part_plan.pending or any(step.kind == "fail" for step in part_plan.steps):
            return False
    return True


def _plan_containerd(builder: PlanBuilder, observed: State, history: History) -> None:
    """Plan containerd's configuration, which cannot be probed until containerd is installed."""
    if not observed.parts.software.has_containerd:
        raise NotKnownYet(RUNTIME_INSTALLED)

    containerd.plan(builder, observed.parts.containerd, history, observed.cgroupfs, observed.cgroupfs_pods)


def _plan_member(builder: PlanBuilder, settings: Settings, observed: State, history: History) -> None:
    """Record a join by bcd once its Node appears. Otherwise plan the upkeep of the membership."""

    is_unrecorded = CLEAN_JOIN in history.follow_ups and observed.member.record is None
    if is_unrecorded and join.record_membership(builder, settings, observed.member, history):
        return
    member.plan(builder, settings, observed.member, history)


def absent(observed: RemovalState, history: History) -> Plan:
    """Leave the cluster, then undo the prerequisites."""
    builder = PlanBuilder()
    _remove_token_files(builder, observed.token_files)
    if not leave.plan(builder, observed.leaving, history):
        return builder.plan()
    parts: dict[str, Callable[[], Any]] = {
        "packages": lambda: packages.absent(builder, observed.parts.software, history),
        "containerd": lambda: containerd.absent(builder, observed.parts.containerd, history),
        "kernel": lambda: kernel.absent(builder, observed.parts.kernel, history),
        "swap": lambda: swap.restore(builder, observed.parts.swap, history),
    }
    if leave.is_joined_by_others(
        observed.leaving, history
    ):  # swap or another cgroup driver would kill the running kubelet
        parts = {"packages": parts["packages"]}
    for part, planner in parts.items():
        with builder.group(part):
            try:
                planner()
            except Refused as error:  # fail this group only, so that the other parts are still removed
                raise StepFailed(error.message, retryable=False) from None
    return builder.plan()
