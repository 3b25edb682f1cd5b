# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Maintain a cluster member: keep its kubelet running and its Node labelled, and report taint drift.

Nothing here rejoins. Expired credentials, and a Node that an admin keeps deleting, are only reported.
"""

from __future__ import annotations

from typing import NamedTuple

from ...engine.https import USER_AGENT
from ...engine.plan import History, PlanBuilder
from ...engine.step import Effect, Step, fail, remove
from ...engine.unit_names import K8S_JOIN as UNIT
from ...errors import Refused
from ...system.kubernetes.address import endpoint
from ...system.kubernetes.changes import cordon_step, label_step
from ...system.kubernetes.labels import (
    ALLOWED,
    Gpus,
    drift,
    registered_again,
    registers,
    registers_taint,
    report_drift,
    taint_command,
    taints_to_record,
    wanted_labels,
)
from ...system.kubernetes.model import (
    DOMAIN,
    FORMER_NODE_RECORD,
    KUBELET_CONF,
    KUBELET_CONFIG,
    SERVICE,
    FormerNode,
    Joined,
    Membership,
    Node,
    Settings,
)
from ...system.kubernetes.node import node_url
from ...system.kubernetes.probe import membership_step
from ...system.systemd.model import Service
from ...system.systemd.steps import control
from .join_errors import fail_masked_kubelet
from .node_ip import NODE_IP_GROUP, NodeIpState, plan_node_ip

KUBELET_GROUP = "kubelet"  # step groups
LABELS_GROUP = "labels"
START = f"start {SERVICE}"  # attempt keys
REGISTER = "register the node"
UNCORDON = "lift bcd's cordon"  # the pending follow-up of an unfinished removal
UNCORDON_KUBECTLS = "uncordon the node"  # the same from a release that cordoned with kubectl
CORDONERS = {UNCORDON: USER_AGENT, UNCORDON_KUBECTLS: ""}
EXPIRY_WARNING_DAYS = 7  # a healthy kubelet renews its one-year certificate much earlier

REGISTRATION_SECONDS = 60.0  # seconds for a kubelet to register its Node
SETTLE_SECONDS = 30.0  # seconds for a kubelet that was started to stay up


class MemberState(NamedTuple):
    """The state of a cluster member.

    `node` has only the relevant labels and taints. It is None if there is no such Node, and raises on use if the
    query failed. `record` is None if bcd did not join this machine. `days_left` counts the whole days until the
    kubelet's certificate expires, at most EXPIRY_WARNING_DAYS and negative after expiry. `gpus` is None if they do
    not respond. `kubelet_error` is the last error of a stopped kubelet. `flags` is the content of KUBELET_FLAGS.
    """

    joined: Joined
    node: Node | None
    record: Membership | None
    kubelet: Service
    days_left: int = EXPIRY_WARNING_DAYS
    gpus: Gpus | None = Gpus()
    kubelet_error: str = ""
    flags: str = ""
    former: FormerNode | None = None
    missing_resolv_conf: str = ""  # the kubelet's resolvConf, if this machine has no such file
    is_sick: bool = False  # a health check has recorded a cordon
    node_ip: NodeIpState = NodeIpState()


def plan(builder: PlanBuilder, settings: Settings, observed: MemberState, history: History) -> None:
    """Plan the kubelet and the Node in separate step groups, so that a failure of one does not block the other."""
    if observed.record is not None and observed.record.pin not in observed.joined.pins:
        observed = observed._replace(record=None)  # it is from an earlier membership; bcd did not make this one
    with builder.group(KUBELET_GROUP):
        if observed.days_left < 0:
            builder.add(_fail_expired_certificate(observed))
            return
        _plan_kubelet(builder, observed, history)
    with builder.group(NODE_IP_GROUP):
        plan_node_ip(builder, settings.node_ips, observed.flags, observed.node_ip, observed.kubelet, history)
    if observed.missing_resolv_conf:
        builder.wait_for_site(
            f"{UNIT}: No pod can start: resolvConf in {KUBELET_CONFIG} is "
            f"{observed.missing_resolv_conf}, which this machine lacks.\n"
            "Create it (for example by starting systemd-resolved), or set --resolv-conf in KUBELET_EXTRA_ARGS."
        )
    if _uses_replaced_address(settings, observed):
        builder.wait_for_site(_describe_move(settings, observed.joined))
        settings = settings._replace(api_server=observed.joined.server)  # it stays in the record, for the next pass
    elif observed.record is None and _was_applied(observed.joined.server, settings, history):
        raise Refused(_describe_move(settings, observed.joined))  # so that the applied settings keep the old address
    with builder.group(LABELS_GROUP):
        _plan_node(builder, settings, observed, history)


def _uses_replaced_address(settings: Settings, observed: MemberState) -> bool:
    """Return whether the kubelet uses an earlier apiServer. Any other address is the one that the cluster gave it."""
    server = observed.joined.server
    return observed.record is not None and observed.record.api_server == server and server != settings.api_server


def _was_applied(server: str, settings: Settings, history: History) -> bool:
    """Return whether `server` is the last applied apiServer, which the settings replace."""
    applied = history.applied.get(UNIT, {}).get("apiServer")
    try:
        return server != settings.api_server and server == f"https://{endpoint(str(applied))}"
    except ValueError:
        return False


def _describe_move(settings: Settings, joined: Joined) -> str:
    return (
        f"{UNIT}: apiServer is {settings.api_server}, but the kubelet still uses {joined.server}.\n"
        f"Set server: {settings.api_server} in {KUBELET_CONF}, and restart the kubelet."
    )


def _describe_days(days: int) -> str:
    if days > 1:
        return f"{days} days"
    if days:
        return "a day"
    return "less than a day"


def _fail_expired_certificate(observed: MemberState) -> Step:
    """Return the failure for a missing or expired client certificate. bcd never rejoins such a member by itself."""
    joined = observed.joined
    if joined.expires:
        ago = _describe_days(-1 - observed.days_left)
        problem = f"{joined.certificate or 'in kubelet.conf'} expired {ago} ago by this machine's clock"
    else:
        problem = f"{joined.certificate or 'in kubelet.conf'} is missing"
    node = joined.node or "of this machine"
    return fail(
        "Verify the kubelet's client certificate",
        f"This machine has joined {joined.server}, but the kubelet's client certificate {problem}, so the cluster "
        f"no longer accepts it. Have a cluster admin delete the Node {node} and create a new join token. Then "
        "converge with k8s-join: absent (in a task, state: absent), and again with its settings and the new token.",
        retryable=False,
    )


def _plan_kubelet(builder: PlanBuilder, observed: MemberState, history: History) -> None:
    """Enable and start the kubelet, and warn if its certificate is not being renewed."""
    kubelet = observed.kubelet
    if kubelet.load == "not-found":
        builder.wait(
            "NotReady",
            f"This machine has joined a cluster, but {SERVICE} does not exist. Install kubelet and run again.",
        )
        return
    if kubelet.is_masked:
        builder.add(fail_masked_kubelet())
        return
    if kubelet.enabled in ("disabled", "enabled-runtime"):
        builder.add(control("enable", SERVICE))
    if observed.days_left < EXPIRY_WARNING_DAYS:
        builder.warn(
            f"The kubelet's client certificate expires in {observed.days_left} days and has not been renewed. "
            "Check that the cluster approves its certificate signing requests."
        )
    if kubelet.runs:
        return
    if kubelet.active == "activating" or START in history.failed_attempts:
        error = history.given.masked(history.tried.get(START) or observed.kubelet_error) or "none"
        builder.wait(
            "NotReady",
            f"{SERVICE} does not stay running ({kubelet.active or 'unknown'}). Last error: {error.rstrip('.')}.\n"
            f"Check journalctl -u {SERVICE}, fix the error and run again.",
        )
        return
    start = control("start", SERVICE, barrier=True, settle=SETTLE_SECONDS, tries=START)
    builder.add(start._replace(retry=START in history.tried))


def _plan_node(builder: PlanBuilder, settings: Settings, observed: MemberState, history: History) -> None:
    node = observed.node
    if node is None:
        _plan_registration(builder, observed, history)
        return
    node = _plan_scheduling(builder, node, observed, history)  # raises if the Node could not be queried
    if observed.former is not None:
        builder.add(remove(FORMER_NODE_RECORD, f"Remove {FORMER_NODE_RECORD} (this machine has rejoined)"))
    if not node.has_address:
        builder.advise(
            f"The Node {node.name} has no IP address, so kubectl logs and exec cannot reach it. Give this machine a "
            "default route, or set nodeIp."
        )
    if observed.record is not None and observed.record.uid not in ("", node.uid):
        observed = observed._replace(record=registered_again(observed.record, observed.flags, node))
    _plan_labels(builder, settings, node, observed, history)
    if settings.taints or (observed.record and observed.record.taints):
        _plan_taints(builder, settings, node, observed, history)


def _plan_taints(builder: PlanBuilder, settings: Settings, node: Node, observed: MemberState, history: History) -> None:
    """Report taints that differ, and wait for an admin to change them. For a NodeSpec, the condition is informational.

    A taint that the kubelet has registered is not waited for: a network plugin removes its own once it runs.
    """
    recorded = observed.record.taints if observed.record else ()
    report_drift(builder, node, settings.taints, recorded)
    lasting = tuple(taint for taint in settings.taints if not registers_taint(observed.flags, taint))
    gone = drift(settings.taints, recorded, node.taints).gone
    due = drift(lasting, (), node.taints).due
    if (due or gone) and not history.given.is_spec:
        builder.wait_for_site(
            f"{UNIT}: Node {node.name} cannot change its own taints.\n"
            f"Have a cluster admin run: {taint_command(node.name, due, gone)}"
        )


def _plan_registration(builder: PlanBuilder, observed: MemberState, history: History) -> None:
    """Restart the kubelet to recreate a missing Node: a kubelet registers only when it starts."""
    name = observed.joined.node
    if not observed.kubelet.runs:
        builder.wait("NotReady", f"{observed.joined.server} has no Node {name}. {SERVICE} registers it when it starts.")
    elif REGISTER in history.tried:
        builder.wait(
            "NotReady",
            f"{observed.joined.server} has no Node {name}, although {SERVICE} was restarted to register it. Check "
            f"journalctl -u {SERVICE}, and whether an admin is deleting the Node.",
        )
    else:
        builder.add(
            control(
                "restart",
                SERVICE,
                f"Restart {SERVICE} to register the missing Node {name}",
                barrier=True,
                settle=REGISTRATION_SECONDS,
                tries=REGISTER,
                effects=(Effect("program", _node_request(observed, name), f"{SERVICE} has registered Node {name}"),),
            )
        )


def _plan_scheduling(builder: PlanBuilder, node: Node, observed: MemberState, history: History) -> Node:
    """Uncordon the Node if bcd cordoned it, or note why it gets no pods. Return the resulting Node."""
    if not node.ready:
        builder.note(
            f"Node {node.name} is not Ready yet. Check kubectl describe node {node.name}. A node needs a network "
            "plugin to become Ready."
        )
    if not node.unschedulable:
        return node
    cordoners = own_cordoners(node.name, node.uid, observed.former, history)
    is_ours = any(not (cordoner and node.cordoner) or cordoner == node.cordoner for cordoner in cordoners)
    if observed.is_sick:
        builder.advise(f"Node {node.name} stays cordoned: a health check found the host sick.")
        return node
    if is_ours:
        return _uncordon(builder, node, observed)
    builder.advise(
        f"Node {node.name} is cordoned, either by an admin or since this machine was last removed from the "
        f"cluster. To schedule pods on it, run kubectl uncordon {node.name}."
    )
    return node


def own_cordoners(name: str, uid: str, former: FormerNode | None, history: History) -> list[str]:
    """Return the field managers whose cordon bcd would have set for a removal. "" stands for any.

    These records outlive a cordon that failed or was lifted by hand, so they alone do not claim the next one.
    """
    cordoners = [manager for follow_up, manager in CORDONERS.items() if follow_up in history.follow_ups]
    if former and former[:3] == (name, uid, True):
        cordoners.append(former.cordoner)
    return cordoners


def _uncordon(builder: PlanBuilder, node: Node, observed: MemberState) -> Node:
    """Lift the cordon of an earlier removal, finished or not."""
    step = cordon_step(observed.joined, node, False, f"Uncordon node {node.name}")
    builder.add(step._replace(completes=(UNCORDON, UNCORDON_KUBECTLS)))
    return node._replace(unschedulable=False)


def _plan_labels(builder: PlanBuilder, settings: Settings, node: Node, observed: MemberState, history: History) -> None:
    """Set the requested labels. Remove others only if bcd set them or they are in bcd's domain.

    A label is recorded before it is set and until it is removed, so a killed pass leaves no label unaccounted for.
    """
    labels = wanted_labels(settings, history.given, observed.gpus, node.labels)
    to_set = {key: value for key, value in labels.items() if node.labels.get(key) != value}
    recorded = observed.record.labels if observed.record else {}
    unrequested = node.labels.keys() - labels.keys()
    to_remove = sorted(
        key
        for key in unrequested
        if key in recorded or key.startswith(DOMAIN) or _is_set_by_kubelet(key, node, observed)
    )
    final_record = _final_record(settings, node, labels, observed)
    _relabel(builder, labels, to_set, to_remove, final_record, node, observed)


def _is_set_by_kubelet(key: str, node: Node, observed: MemberState) -> bool:
    """Return whether the label came from a join by bcd and the kubelet sets it again at every start."""
    if observed.record is None or f"{key}=" not in observed.flags:
        return False

    return key in ALLOWED and registers(observed.flags, key, node.labels[key])


def _final_record(settings: Settings, node: Node, labels: dict[str, str], observed: MemberState) -> Membership | None:
    """Return the record as it should be after relabelling, or None if bcd did not join this machine."""
    if observed.record is None:
        return None
    taints = taints_to_record(settings.taints, observed.record.taints, node.taints)
    return Membership(
        settings.api_server, settings.pin, node.name, labels, taints, node.uid if observed.record.uid else ""
    )


def _relabel(
    builder: PlanBuilder,
    labels: dict[str, str],
    to_set: dict[str, str],
    to_remove: list[str],
    final_record: Membership | None,
    node: Node,
    observed: MemberState,
) -> None:
    """Record new labels, change the Node's labels, then write `final_record`, which is None if bcd did not join."""

    recorded = observed.record
    if final_record and recorded and not to_set.keys() <= recorded.labels.keys():
        recorded = final_record._replace(labels={**{key: node.labels[key] for key in to_remove}, **labels})
        builder.add(membership_step(recorded))
    if to_set or to_remove:
        _label(builder, to_set, to_remove, node, observed)
    if final_record and final_record != recorded:
        builder.add(membership_step(final_record))
    if (to_set or to_remove) and observed.record is None:
        builder.note(
            "This machine was not joined by bcd, so labels that are later removed from the settings stay on node "
            f"{node.name}, unless they begin with {DOMAIN}."
        )


def _label(
    builder: PlanBuilder, to_set: dict[str, str], to_remove: list[str], node: Node, observed: MemberState
) -> None:
    """Set and remove labels in one request."""
    assignments = [f"{key}={value}" for key, value in sorted(to_set.items())]
    parts = []
    if to_set:
        parts.append(f"set {', '.join(assignments)}")
    if to_remove:
        parts.append(f"remove {', '.join(to_remove)}")
    action = f"Label node {node.name}: {' and '.join(parts)}"
    builder.add(label_step(observed.joined, node, {**to_set, **dict.fromkeys(to_remove)}, action))


def _node_request(observed: MemberState, node: str) -> str:
    return f"GET {node_url(observed.joined.server, node)}"
