# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Remove a machine from its cluster: drain the Node, then reset the machine. Only a join by bcd is undone.

`kubeadm reset` removes every pod in the container runtime and empties the kubelet's directory, so GPU users and data
mounts are checked first. It is told to skip etcd: this machine has no control plane, so any etcd is someone else's.
"""

from __future__ import annotations

from typing import NamedTuple

from ...engine.plan import History, PlanBuilder, follow_up
from ...engine.predicted_host import is_known, require_known
from ...engine.step import Effect, fail, remove, run, unknown_step
from ...engine.unit_names import K8S_JOIN as UNIT
from ...errors import NotReady, Refused, StepFailed
from ...system.containerd.model import CRI_VERSION_CALL, UNIT_FILE, Daemon
from ...system.kubernetes import cordon
from ...system.kubernetes import node as node_api
from ...system.kubernetes.changes import cordon_step, drain_step
from ...system.kubernetes.model import (
    CLEAN_JOIN,
    CONTROL_PLANE,
    KUBELET_CONF,
    RECORD,
    SERVICE,
    SOCKET,
    FormerNode,
    Joined,
    Membership,
    Node,
)
from ...system.kubernetes.node import Pod
from ...system.kubernetes.probe import record_former
from ...system.systemd.model import ACTIVE_STATES, Service
from ...system.systemd.steps import control
from ...tenants.model import Tenant, describe
from ...tenants.table import Action, blockers, is_drainable
from ...tenants.waivers import Waivers
from .join_errors import LEFTOVERS, plan_cleanup
from .member import UNCORDON, UNCORDON_KUBECTLS, own_cordoners

RESET = follow_up("reset", "kubeadm")
VERIFY = follow_up("verify", "reset")  # check that no pod still runs
START = follow_up("start", UNIT_FILE)  # names both the attempt and its step group
DRAIN = "drain the node"  # an attempt key
DRAIN_AGAIN = "drain the node again"  # after DRAIN has failed in this boot
DRAIN_GROUP = "pods"
# Seconds for pods to end. The agent repeats a blocked drain under the host's lock, for which other runs wait.
GRACE = {DRAIN: 300, DRAIN_AGAIN: 60}
POD_EXIT_SECONDS = 10.0  # seconds for the processes of pods to be gone after a reset
KUBELET_DIRECTORY = "/var/lib/kubelet"
MOUNTS = "/proc/self/mountinfo"
MEMBERSHIP_FILES = (KUBELET_CONF, *LEFTOVERS)  # a reset removes all of them
ENABLED = ("enabled", "enabled-runtime")
RESET_COMMAND = ("kubeadm", "reset", "--force", "--cri-socket", SOCKET, "--skip-phases=remove-etcd-member")
REMOVAL_NOTE = (
    "Packages, container images and the network plugin's /etc/cni/net.d, links and packet filter rules are kept: "
    "other programs may use them."
)


class LeavingState(NamedTuple):
    """The state of a machine that is to leave its cluster.

    `name` is the Node's name. `files` are the existing files of a membership or a failed join. `is_joining` means
    that the join of a killed pass is still running. `node` and `pods` raise NotReady if the API server does not
    respond. `mounts` are the data mounts below the kubelet's directory.
    """

    joined: Joined | None = None
    record: Membership | None = None
    kubelet: Service = Service()
    name: str = ""
    files: tuple[str, ...] = ()
    is_control_plane: bool = False
    is_joining: bool = False
    node: Node | None = None
    pods: tuple[Pod, ...] = ()
    tenants: tuple[Tenant, ...] = ()
    mounts: tuple[str, ...] = ()
    has_kubeadm: bool = True
    containerd: Daemon = Daemon("loaded", "active", "enabled")
    pod_cgroups: tuple[str, ...] = ()  # those that have processes
    cordon: cordon.CordonRecord | None = None  # the record of the module kube_node
    former: FormerNode | None = None
    foreign: str = ""  # describes the kubelet of another distribution


class DrainResult(NamedTuple):
    """What a drain left undone, as a clause, and whether a reset would therefore kill a workload."""

    problem: str = ""
    blocks: bool = False


def is_joined_by_bcd(observed: LeavingState, history: History) -> bool:
    """Return whether bcd joined this machine: there is a membership record, or a join that is not yet recorded."""
    return observed.record is not None or CLEAN_JOIN in history.follow_ups


def is_joined_by_others(observed: LeavingState, history: History) -> bool:
    """Return whether someone else joined this machine. Its kubelet and prerequisites must then be left alone."""
    return bool(observed.foreign) or (observed.joined is not None and not is_joined_by_bcd(observed, history))


def plan(builder: PlanBuilder, observed: LeavingState, history: History) -> bool:
    """Undo a join by bcd, and return whether the prerequisites may be removed in the same plan.

    Raises Refused, before anything is written, for a machine that must never be reset.
    """
    if observed.foreign:
        builder.advise(
            f"This machine is a node of another Kubernetes distribution ({observed.foreign}), so it is not reset, and "
            "its kubelet, kernel parameters, swap and containerd are left unchanged."
        )
        return True
    if not is_joined_by_bcd(observed, history):
        _plan_without_reset(builder, observed, history)
        return True
    if observed.record is None and observed.joined is None:
        return _undo_join(builder, observed)
    pods_survived = VERIFY in history.follow_ups and bool(observed.pod_cgroups)
    is_due = observed.joined is not None or bool(observed.files) or RESET in history.follow_ups or pods_survived
    if is_due:
        _refuse_reset(observed, history)
        if _is_busy(builder, observed, pods_survived and observed.joined is None):
            return False
        _start_containerd(builder, observed, history)
        ignored_problem = _plan_eviction(builder, observed, history)
        if ignored_problem is None or not _reset(builder, observed, ignored_problem):
            return False
    _disable_kubelet(builder, observed.kubelet, is_due)
    if observed.record is not None:
        _replace_records(builder, observed, observed.record, history)
    _note_remains(builder, observed.name)
    return True


def _plan_without_reset(builder: PlanBuilder, observed: LeavingState, history: History) -> None:
    """Handle a machine that bcd did not join. Its membership and a running kubelet are left alone."""
    if observed.joined is not None:
        builder.advise(
            f"This machine is a member of {observed.joined.server} but was not joined by bcd, so it is not reset, "
            "and the kernel parameters, swap and containerd stay configured for its kubelet. To revert them, run "
            "kubeadm reset, then converge with state: absent."
        )
    elif UNIT in history.applied:
        if not observed.kubelet.runs and not observed.files:
            _disable_kubelet(builder, observed.kubelet, is_reset=False)
        _note_remains(builder, f"{observed.name} (or the name that this machine had when it joined)")


def _undo_join(builder: PlanBuilder, observed: LeavingState) -> bool:
    """Remove the leftovers of a failed join by bcd, and nothing else."""
    if observed.is_joining:
        builder.wait(
            "NotReady", "kubeadm join is still running from an interrupted pass. Wait for it to exit, and run again."
        )
        return False
    _disable_kubelet(
        builder, observed.kubelet, is_reset=bool(observed.files)
    )  # with files, the cleanup stops the kubelet
    plan_cleanup(builder, observed.files, observed.kubelet)
    return True


def _refuse_reset(observed: LeavingState, history: History) -> None:
    if observed.is_control_plane:
        raise Refused(
            f"{UNIT}: This machine runs a control plane ({CONTROL_PLANE} exists), which bcd never resets. Remove "
            "it from its cluster manually (kubeadm reset)."
        )
    api_server, joined_pin = _joined_cluster(observed, history)
    if observed.joined is not None and joined_pin not in observed.joined.pins:
        pins = ", ".join(f"sha256:{pin}" for pin in observed.joined.pins) or "none"
        raise Refused(
            f"{UNIT}: {KUBELET_CONF} belongs to a cluster at {observed.joined.server} with CA pin {pins}, but bcd "
            f"joined {api_server} with sha256:{joined_pin}. bcd does not manage this membership: reset it "
            "manually (kubeadm reset)."
        )


def _joined_cluster(observed: LeavingState, history: History) -> tuple[str, str]:
    """Return the API server and CA pin of the joined cluster, from the record or else from the applied settings."""
    if observed.record is not None:
        return observed.record.api_server, observed.record.pin
    wanted = history.applied.get(UNIT, {})
    return str(wanted.get("apiServer", "unknown")), str(wanted.get("caCertSha256", "unknown")).lower()[-64:]


def _is_busy(builder: PlanBuilder, observed: LeavingState, was_reset: bool) -> bool:
    """Wait, and return True, if allocations or pods use this machine's GPUs.

    The first reset waited for the kubelet's records, and removed them. Only open GPUs show a pod that survived it.
    """
    waivers = Waivers.KUBELET_RECORDS if was_reset else Waivers.NONE
    users = blockers(observed.tenants, Action.LEAVE, waivers=waivers)
    if users:
        fix = "end those processes, which no kubelet manages any more" if was_reset else "delete the pods"
        builder.wait(
            "Busy",
            f"This machine cannot leave its cluster while its devices are in use: {describe(users, 3)}. Release the "
            f"allocations or {fix}, and run again.",
            drainable=not was_reset and is_drainable(users, observed.tenants),
        )
    return bool(users)


def _start_containerd(builder: PlanBuilder, observed: LeavingState, history: History) -> None:
    """Without containerd no evicted pod ends, and kubeadm reset only warns that it could not stop the others."""
    if observed.containerd.active in ACTIVE_STATES:
        return
    action = "Start containerd to stop the pods"
    start = control("start", UNIT_FILE, action, barrier=True, effects=(Effect("answers", CRI_VERSION_CALL),))
    if observed.pod_cgroups:
        builder.add(start)
    elif observed.containerd.load == "loaded" and START not in history.failed_attempts:
        # Nothing runs, so a failure is no obstacle.
        builder.add(start._replace(action="Try to start containerd", ok=(0, 1), group=START, tries=START))


def _plan_eviction(builder: PlanBuilder, observed: LeavingState, history: History) -> str | None:
    """Plan the eviction. Return a problem that the reset will ignore ("" for none), or None if the reset must wait."""
    drain = _drain(builder, observed, history)
    if drain is not None and drain.blocks and not history.given.force_leave:
        builder.wait(
            "Busy",
            f"{UNIT}: {observed.name} was not reset because {drain.problem.rstrip('.')}. Fix this and run again, "
            "or set force_leave: true (role: bcd_converge_force_leave=true, command: --force-leave) to kill the pods.",
        )
        return None
    if not observed.mounts:
        return drain.problem if drain else ""
    if drain is None:
        builder.add(unknown_step("kubeadm reset", f"the pods of node {observed.name} are evicted"))
        return None
    raise Refused(
        f"{UNIT}: {', '.join(observed.mounts)} {'is' if len(observed.mounts) == 1 else 'are'} still mounted, and "
        "a reset could delete the data. Delete the pods that use it, or unmount it, and run again."
    )


def _drain(builder: PlanBuilder, observed: LeavingState, history: History) -> DrainResult | None:
    """Return how the drain ended, or plan it and return None.

    Without the API server only the kernel knows whether pods run. If none does, a reset costs no workload.
    """
    if observed.joined is None:
        if not observed.pod_cgroups or history.follow_ups & {RESET, VERIFY}:  # an earlier run has begun the reset
            return DrainResult()
        return DrainResult(f"its pods could not be evicted: {KUBELET_CONF} is missing", blocks=True)
    why = _why_unavailable(observed.node)
    if why:
        return DrainResult(f"its pods could not be evicted: {why}", blocks=bool(observed.pod_cgroups))
    if observed.node is None:
        return DrainResult()
    unknown = _why_unavailable(observed.pods)
    pods = () if unknown else node_api.evictable(observed.pods)
    attempt = next((name for name in GRACE if name in history.failed_attempts), None)
    if observed.node.unschedulable and attempt is None:
        pods = node_api.awaited(pods, history)
    if observed.node.unschedulable and not pods and not unknown:
        returned = node_api.names(node_api.evictable(observed.pods))
        return DrainResult(f"{returned} ignored the cordon and started during the drain" if returned else "")
    if attempt is not None:
        return _failed_drain(observed, pods, history.tried.get(attempt, ""))
    _evict(builder, observed, observed.node, pods, observed.joined, history)
    return None


def _failed_drain(observed: LeavingState, pods: tuple[Pod, ...], error: str) -> DrainResult:
    unknown = _why_unavailable(observed.pods)
    if unknown:
        return DrainResult(f"its pods could not be listed: {unknown}", blocks=bool(observed.pod_cgroups))
    if not pods:
        return DrainResult(f"it could not be cordoned: {error or 'the request had no effect'}")
    refused = tuple(pod for pod in pods if not pod.is_terminating)
    if refused:
        why = error or "check their PodDisruptionBudgets (kubectl get pdb --all-namespaces)"
        return DrainResult(f"{node_api.names(refused)} could not be evicted: {why}", blocks=True)
    # The evictions were accepted. Only a running kubelet completes them.
    return DrainResult(f"{node_api.names(pods)} did not finish terminating", blocks=observed.kubelet.runs)


def _evict(
    builder: PlanBuilder, observed: LeavingState, current: Node, pods: tuple[Pod, ...], joined: Joined, history: History
) -> None:
    attempt = DRAIN_AGAIN if DRAIN in history.tried else DRAIN
    # A failed try ends only this group, and the next plan decides about the reset.
    with builder.group(DRAIN_GROUP):
        if not current.unschedulable:
            step = cordon_step(joined, current, True, f"Cordon node {current.name}")
            builder.add(step._replace(disruption="service", tries=attempt, barrier=True, schedules=(UNCORDON,)))
        if pods or not is_known(observed.pods):
            step = drain_step(joined, pods, GRACE[attempt], attempt, StepFailed)
            unmounts = (Effect("unknown", MOUNTS, f"the pods of node {current.name} are evicted"),)
            effects = step.effects + (unmounts if observed.mounts else ())
            builder.add(step._replace(effects=effects, retry=attempt == DRAIN_AGAIN))


def _why_unavailable(value: object) -> str:
    """Return why a probed value is unavailable, or "". NotKnownYet is not caught."""
    try:
        require_known(value)
    except (NotReady, StepFailed) as error:
        return error.message
    return ""


def _reset(builder: PlanBuilder, observed: LeavingState, ignored_problem: str) -> bool:
    """Plan `kubeadm reset`. The membership record stays until a probe confirms that the membership is gone.

    `ignored_problem` goes into the step's description, because notes reflect only the end of a pass.
    """
    if not observed.has_kubeadm:
        builder.add(
            fail(
                "Reset this machine",
                "Cannot remove this machine from its cluster: kubeadm is not installed. Reinstall it and run again.",
            )
        )
        return False
    stopped = control("stop", SERVICE).effects
    cluster = f" {observed.record.api_server}" if observed.record else ""
    although = f", although {ignored_problem.rstrip('.')}" if ignored_problem else ""
    action = f"Remove this machine from its cluster{cluster}"
    if observed.pod_cgroups and not observed.files:
        action = f"Stop the pods still running in {observed.pod_cgroups[0]}"
        builder.advise(
            "Pods still run after kubeadm reset. If containerd has lost track of them, reboot and run again."
        )
    gone = dict.fromkeys((*MEMBERSHIP_FILES, *observed.files, *observed.pod_cgroups))
    builder.add(
        run(
            RESET_COMMAND,
            f"{action} (kubeadm reset){although}",
            disruption="service",
            barrier=True,
            settle=POD_EXIT_SECONDS if observed.pod_cgroups else 0.0,
            schedules=(RESET, CLEAN_JOIN, VERIFY),  # the unit may be requested again before the removal finishes
            completes=(RESET, CLEAN_JOIN),
            effects=(*(Effect("gone", path) for path in gone), *stopped),
        )
    )
    return True


def _disable_kubelet(builder: PlanBuilder, kubelet: Service, is_reset: bool) -> None:
    """Disable and stop a kubelet that has no cluster. `kubeadm reset` stops it but leaves it enabled."""
    if kubelet.enabled in ENABLED:
        builder.add(control("disable", SERVICE))
    if not is_reset and (kubelet.runs or kubelet.active == "activating"):
        builder.add(control("stop", SERVICE))


def _replace_records(builder: PlanBuilder, observed: LeavingState, record: Membership, history: History) -> None:
    """Replace the membership records with a record of the remaining Node, so that a later join can uncordon it."""
    cordoners = own_cordoners(record.node, record.uid, observed.former, history)
    if observed.cordon is not None and observed.cordon.is_of(record.node, record.uid):
        cordoners.append(observed.cordon.cordoner)
    former = FormerNode(record.node, record.uid, bool(cordoners), cordoners[0] if cordoners else "")
    if former != observed.former:
        builder.add(record_former(former))
    if observed.cordon is not None:
        builder.add(remove(cordon.RECORD, f"Remove {cordon.RECORD}"))
    action = f"Remove {RECORD} (this machine is no longer node {record.node})"
    builder.add(remove(RECORD, action, completes=(UNCORDON, UNCORDON_KUBECTLS, VERIFY)))


def _note_remains(builder: PlanBuilder, name: str) -> None:
    builder.advise(
        "The Node object stays in the cluster, because a node cannot delete itself. Have a cluster admin run "
        f"kubectl delete node {name}.",
        REMOVAL_NOTE,
    )
