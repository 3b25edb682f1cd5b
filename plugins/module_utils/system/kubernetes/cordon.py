# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Cordon, drain and uncordon this machine's Node around a reboot.

The kube_node module runs this like a unit, but it belongs to no section. bcd writes a state file before it cordons,
and uncordons only the Node in that file, after the reboot or in the run that follows a killed one. The file can outlive
its cordon, so it also names the cordon's field manager. A cordon that someone else set stays, and so does one that a
health check still needs (see health_cordon.py).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.https import USER_AGENT
from ...engine.plan import History, Plan, PlanBuilder, Unit
from ...engine.predicted_host import deferred
from ...engine.state_format import HEALTH_CORDON, STATE, Fields, StateFile
from ...engine.step import remove
from ...errors import NotReady
from . import node as node_api
from .changes import cordon_step, describe_timeout, drain_step
from .kubelet import find_kubelet, is_stopped, override_hint
from .model import Joined, Node
from .node import Pod
from .probe import find_cluster, own_node, pods, require_idle

NAME = "kube-node"
RECORD = f"{STATE}/kube-node.json"
HEALTH_RECORD = HEALTH_CORDON

DRAINED = "drained"
SCHEDULABLE = "schedulable"

DRAIN = "drain the node for a reboot"  # the key under which a failed drain is remembered
PODS_GROUP = "pods"  # the step group

US = "us"
HEALTH = "health"
OTHERS = "others"

LIFTED_BUDGET = '{"spec":{"minAvailable":0,"maxUnavailable":null}}'
IF_RECORD_REMOVED = "bcd then no longer knows that it cordoned the Node: run kubectl uncordon"


class Settings(NamedTuple):
    """The Node's wanted state, the seconds that a drain may take, and whether it lets jobs finish."""

    state: str
    timeout: int = 300
    wait_for_jobs: bool = True
    keep_cordon: bool = False  # after a drain that failed
    evict_at_once: bool = False  # even while a pod is protected
    servers: tuple[str, ...] = ()  # patterns of pods
    jobs: tuple[str, ...] = ()
    borrows_cordon: bool = False  # drain the Node even under someone else's cordon, which stays theirs
    at_work: tuple[str, ...] = ()  # the UIDs of the pods that are jobs because someone works in them

    def jobs_among(self, listed: Iterable[Pod]) -> tuple[Pod, ...]:
        """Return the unfinished jobs, by the site's declarations and by what runs in them."""
        declared = node_api.with_declarations(listed, self.servers, self.jobs)
        return node_api.jobs(pod._replace(is_job=True) if pod.uid in self.at_work else pod for pod in declared)

    def spares(self, pod: Pod) -> bool:
        """Return whether a drain lets the pod finish."""
        return self.wait_for_jobs and bool(self.jobs_among([pod]))


class CordonRecord(NamedTuple):
    """The Node that bcd cordoned, and the uids of the pods that were scheduled on it despite a drain.

    `cordoner` is the cordon's field manager, or "" in the record of a release that cordoned with kubectl.
    """

    node: str
    uid: str
    returned: tuple[str, ...] = ()
    cordoner: str = ""

    def is_of(self, node: str, uid: str) -> bool:
        return (self.node, self.uid) == (node, uid)


class State(NamedTuple):
    """The machine's cluster, its Node and the cordon records of a reboot and a health check, each None if absent.

    Using `pods` raises an error if the API server did not list them.
    """

    joined: Joined | None = None
    node: Node | None = None
    record: CordonRecord | None = None
    pods: tuple[Pod, ...] = ()
    health_record: CordonRecord | None = None


def check(options: Mapping[str, Any]) -> Settings:
    """Convert the module's options, which Ansible has already validated."""
    return Settings(
        options["state"],
        options["timeout"],
        wait_for_jobs=options.get("wait_for_jobs") is not False or bool(options.get("jobs")),
        keep_cordon=bool(options.get("keep_cordon")),
        evict_at_once=bool(options.get("evict_at_once")),
        servers=tuple(options.get("servers") or ()),
        jobs=tuple(options.get("jobs") or ()),
        borrows_cordon=bool(options.get("borrows_cordon")),
        at_work=tuple(options.get("at_work") or ()),
    )


def probe(host: Host, settings: Settings | None, _history: History | None = None) -> State:
    """Read the membership, the Node and the records.

    Raises NotReady if the API server does not return the Node, and StepFailed if a kubelet or pods run without one.
    """
    kubelet = find_kubelet(host)
    member = find_cluster(host, kubelet)
    if kubelet is None or member is None:
        record = read_cordon_record(host)
        if kubelet is not None and record is not None:  # perhaps only the running kubelet named its kubeconfig
            raise NotReady(
                f"Node {record.node} is cordoned, but its kubelet does not run and no kubeconfig was found. Start the "
                f"kubelet or set {override_hint('kubeconfig')}. If this host has left its cluster, remove {RECORD}."
            )
        return State(record=record)
    node = own_node(host, member)
    if node is None:
        require_idle(host, kubelet, f"{member.server} has no Node {member.node}", "node_name")
    elif node.ready and is_stopped(host, kubelet):  # the cluster takes most of a minute to notice
        node = node._replace(ready=False)
    wants_pods = node is not None and settings is not None and settings.state == DRAINED
    listed = deferred(pods, host, member) if wants_pods else ()
    return State(member, node, read_cordon_record(host), listed, HEALTH_FILE.read(host))


def _decode(fields: Fields) -> CordonRecord:
    returned = tuple(fields.get("returned") or ())
    return CordonRecord(fields["node"], fields["uid"], returned, fields.get("cordoner") or "")


def _encode(record: CordonRecord) -> Fields:
    return {key: value for key, value in record._asdict().items() if value or key == "uid"}


FILE = StateFile(
    RECORD,
    shape={"node": str, "uid": str, "returned": ([str], None), "cordoner": (str, None)},
    decode=_decode,
    encode=_encode,
    if_lost=IF_RECORD_REMOVED,
)
HEALTH_FILE = FILE.at(HEALTH_RECORD)


def read_cordon_record(host: Host) -> CordonRecord | None:
    """Read the cordon record, if there is one. Raises StepFailed if it is damaged."""
    return FILE.read(host)


def cordoned_by(
    node: Node | None, record: CordonRecord | None, health_record: CordonRecord | None = None
) -> str | None:
    """Return who cordoned the Node: "us", "health" alone, "others" or None. A recreated Node has no record."""
    if node is None or not node.unschedulable:
        return None
    if _is_for(record, node):
        return US
    if _is_for(health_record, node):
        return HEALTH
    return OTHERS


def _is_for(record: CordonRecord | None, node: Node) -> bool:
    if record is None or not record.is_of(node.name, node.uid):
        return False
    return not (node.unschedulable and record.cordoner and node.cordoner) or record.cordoner == node.cordoner


def plan_record(
    builder: PlanBuilder, node: Node, current: CordonRecord | None, action: str, file: StateFile[CordonRecord]
) -> None:
    """Record the cordon that is about to be set, or the one that bcd has already set for another purpose."""
    record = CordonRecord(node.name, node.uid, cordoner=node.cordoner if node.unschedulable else USER_AGENT)
    if not (_is_for(current, node) if node.unschedulable else current == record):
        builder.add(file.write_step(record, action))


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Plan the cordon and drain, or the uncordon. Wait as Busy if someone else cordoned the Node or the drain
    failed.
    """
    builder = PlanBuilder()
    owner = cordoned_by(observed.node, observed.record, observed.health_record)
    builder.add_result("node", observed.node.name if observed.node else None)
    builder.add_result("cordoned_by", owner)
    if observed.joined is None or observed.node is None:
        _remove_record(builder, observed)
        status = "is not in a cluster"
        if observed.joined is not None:
            status = f"has no Node in the cluster at {observed.joined.server}"
        builder.note(f"This machine {status}, so there is nothing to cordon.")
    elif settings.state == SCHEDULABLE:
        _plan_uncordon(builder, observed, observed.joined, observed.node, owner)
    elif owner == OTHERS and not settings.borrows_cordon:
        builder.wait(
            "Busy",
            f"Node {observed.node.name} was cordoned by someone else, so bcd leaves it unchanged. Have them run "
            f"kubectl uncordon {observed.node.name}, and run again.",
        )
    else:
        _plan_cordon(builder, settings, observed, observed.joined, observed.node, history)
    return builder.plan()


def absent(observed: State, history: History) -> Plan:
    """Plan as for "schedulable": remove bcd's cordon."""
    return plan(Settings(SCHEDULABLE), observed, history)


def _plan_cordon(
    builder: PlanBuilder, settings: Settings, observed: State, joined: Joined, node: Node, history: History
) -> None:
    if DRAIN in history.failed_attempts:
        _plan_failed_drain(builder, settings, observed, joined, node, history)
        return
    if PODS_GROUP in history.failed and (history.targets or not node.unschedulable):  # the drain or cordon failed
        _plan_undo(builder, settings, observed, joined, node)
        return
    # Outside a step group, so that nothing is changed if the pods cannot be listed.
    found = node_api.evictable(observed.pods) if not node.unschedulable else ()
    if cordoned_by(node, observed.record, observed.health_record) != OTHERS:
        plan_record(builder, node, observed.record, f"Record that bcd cordoned node {node.name}", FILE)
    if not node.unschedulable:
        cordon = cordon_step(joined, node, True, f"Cordon node {node.name}")
        # List the pods again once the Node is cordoned.
        builder.add(cordon._replace(barrier=True, group=PODS_GROUP))
    if settings.state == DRAINED:
        with builder.group(PODS_GROUP):
            pods = awaited_pods(settings, observed, history) if node.unschedulable else found
            if pods:
                drain = drain_step(
                    joined,
                    pods,
                    settings.timeout,
                    DRAIN,
                    is_spared=settings.spares,
                    protected_first=not settings.evict_at_once,
                )
                builder.add(drain)
            else:
                _accept_returned(builder, observed, node)


def awaited_pods(settings: Settings, observed: State, history: History) -> tuple[Pod, ...]:
    """Return the pods that a drain evicts or waits for. A job is waited for even if it came despite the cordon."""
    accepted = observed.record.returned if observed.record else ()
    pods = {pod for pod in node_api.awaited(observed.pods, history) if pod.uid not in accepted}
    pods.update(filter(settings.spares, observed.pods))
    return tuple(sorted(pods))


def _accept_returned(builder: PlanBuilder, observed: State, node: Node) -> None:
    """Report the pods that came during the drain, and record them so that the next run does not evict them."""
    pods = node_api.evictable(observed.pods)
    if not pods:
        return
    builder.advise(f"Pods that ignore the cordon started on {node.name} during the drain: {node_api.names(pods)}.")
    uids = node_api.uids(pods)
    if observed.record and not set(uids) <= set(observed.record.returned):
        builder.add(
            FILE.write_step(observed.record._replace(returned=uids), f"Record the pods that returned to {node.name}")
        )


def _plan_undo(builder: PlanBuilder, settings: Settings, observed: State, joined: Joined, node: Node) -> None:
    if not (settings.keep_cordon and node.unschedulable):
        _plan_uncordon(builder, observed, joined, node, cordoned_by(node, observed.record, observed.health_record))


def _plan_failed_drain(
    builder: PlanBuilder, settings: Settings, observed: State, joined: Joined, node: Node, history: History
) -> None:
    """Undo the cordon after a failed drain, and wait so that the machine is not rebooted."""
    _plan_undo(builder, settings, observed, joined, node)
    with builder.group(PODS_GROUP):
        _report_remaining_pods(
            builder, settings, awaited_pods(settings, observed, history), node, history.tried.get(DRAIN, "")
        )


def _report_remaining_pods(
    builder: PlanBuilder, settings: Settings, pods: tuple[Pod, ...], node: Node, refusal: str
) -> None:
    remaining = node_api.names(pods)
    undone = "" if settings.keep_cordon else ", so it is uncordoned"
    if not pods:
        builder.wait("Busy", f"The pods of node {node.name} terminated after the timeout{undone}. Run again.")
        return
    if all(map(settings.spares, pods)):
        builder.wait(
            "Busy",
            f"{remaining} did not finish on node {node.name} within {settings.timeout} seconds{undone}. "
            "Run again later, or raise the timeout. To evict jobs, set bcd_maintenance_wait_for_jobs=false, or "
            "wait_for_jobs: false in kube_node.",
        )
        return
    if refusal:
        problem = refusal.rstrip(".")
        advice = (
            "Otherwise have the pods' owners allow the eviction, or raise the timeout. If the other pods must leave "
            "first, set bcd_maintenance_evict_at_once=true, or evict_at_once: true in kube_node."
        )
    else:
        problem = describe_timeout(pods, node.name, settings.timeout)
        advice = "Otherwise check the pods, or raise the timeout."
    builder.wait("Busy", f"{problem}{undone}. {_advise_on_budget(refusal)} {advice} Then run again.")


def _advise_on_budget(refusal: str) -> str:
    """Return the fix for a budget that no wait satisfies. A kubelet may not list the Nodes, so bcd cannot count them.

    The `refusal` begins with a protected pod, and has the API server's cause, which names that pod's budget.
    """
    lead = "If a PodDisruptionBudget protects pods that no other node can take, as in a cluster of one node"
    budget = re.search(r"The disruption budget (\S+)", refusal)
    if budget is None:
        return f"{lead}, set its minAvailable to 0 until the host is back. `kubectl get pdb -A` lists the budgets."
    namespace = refusal.partition("/")[0]
    command = f"kubectl -n {namespace} patch pdb {budget[1]} --type=merge -p '{LIFTED_BUDGET}'"
    return f"{lead}, note its values, and lift it until the host is back: `{command}`."


def _plan_uncordon(builder: PlanBuilder, observed: State, joined: Joined, node: Node, owner: str | None) -> None:
    if owner in (US, HEALTH) and _is_for(observed.health_record, node):
        builder.advise(f"Node {node.name} stays cordoned until a health check finds it healthy.")
    elif owner == US:
        builder.add(cordon_step(joined, node, False, f"Uncordon node {node.name}"))
    elif owner == OTHERS:
        builder.advise(f"Node {node.name} was cordoned by someone else, so bcd leaves it unchanged.")
    _remove_record(builder, observed)
    if not node.ready:
        builder.wait(
            "NotReady", f"Node {node.name} is not Ready in this boot. Check the kubelet's log on this machine."
        )


def _remove_record(builder: PlanBuilder, observed: State) -> None:
    if observed.record is not None:
        builder.add(remove(RECORD, f"Remove the cordon state file of node {observed.record.node}"))


def node_facts(host: Host) -> dict[str, Any]:
    """Return the Node's status for the host's facts, or {} if it has no Node. Raises like `probe`."""
    _joined, node, record, _pods, health_record = probe(host, None)
    if node is None:
        return {}
    return {
        "name": node.name,
        "ready": node.ready,
        "cordoned_by": cordoned_by(node, record, health_record),
        "remembered": _is_for(record, node),
    }


UNIT = Unit(NAME, (), check, probe, plan, absent, recorded=False)
