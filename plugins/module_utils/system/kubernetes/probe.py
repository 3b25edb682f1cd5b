# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read this machine's cluster membership, its Node and its pods, and read and write the k8s-join state files."""

from __future__ import annotations

from typing import Any

from ...engine.host import Host
from ...engine.plan import History
from ...engine.state_format import Fields, StateFile
from ...engine.step import Step
from ...errors import NotReady, Refused, StepFailed
from . import api, kubeconfig
from .kubeconfig import Certificate, parse_pem
from .kubelet import Kubelet, is_uninstalled, override_hint, pod_cgroups
from .model import (
    BOOTSTRAP_CONF,
    CLEAN_JOIN,
    FORMER_NODE_RECORD,
    JOIN_FILE,
    KUBELET_CONF,
    RECORD,
    FormerNode,
    Joined,
    Membership,
    Node,
    Taint,
)
from .node import Pod, is_absent, node_url, parse_node, parse_pods, pods_url

HOST_NAME = "/proc/sys/kernel/hostname"
NODE_USER_PREFIX = "system:node:"  # of the common name in the kubelet's certificate

DAY = 86_400  # seconds

IF_RECORD_REMOVED = "bcd then never resets this machine: run kubeadm reset to remove it from its cluster"
REQUIRED_STRINGS = ("api_server", "ca_cert_sha256", "node")


def find_cluster(host: Host, kubelet: Kubelet | None) -> Joined | None:
    """Like `read_cluster`, but raise StepFailed if a kubelet or pods run without a kubeconfig to drain them with."""
    is_leftover = kubelet and kubelet.kubeconfig != KUBELET_CONF and not host.exists(kubelet.pod_resources_socket)
    if kubelet and is_leftover and is_uninstalled(host, kubelet):
        return None
    joined = read_cluster(host, kubelet)
    if joined is None and kubelet is not None:
        problem = f"{kubelet.kubeconfig} does not exist" if kubelet.kubeconfig else "the kubelet has no --kubeconfig"
        require_idle(host, kubelet, problem, "kubeconfig")
    return joined


def require_idle(host: Host, kubelet: Kubelet, problem: str, setting: str) -> None:
    """Raise StepFailed if a kubelet or pods run on a host whose Node is out of reach because of `problem`."""
    if pod_cgroups(host):
        running = "pods"
    elif kubelet.pid:
        running = f"a kubelet (process {kubelet.pid})"
    else:
        return
    raise StepFailed(
        f"This host runs {running} but cannot be cordoned or drained: {problem}. Set {override_hint(setting)}.",
        retryable=False,
    )


def read_cluster(host: Host, kubelet: Kubelet | None) -> Joined | None:
    """Return the cluster of any distribution's kubelet, or None if it has no kubeconfig. Raises BcdError."""
    joined = read_joined(host, kubelet.kubeconfig) if kubelet and kubelet.kubeconfig else None
    return joined._replace(node=kubelet.node_name) if kubelet and joined and kubelet.node_name else joined


def read_joined(host: Host, path: str = KUBELET_CONF) -> Joined | None:
    """Return the cluster in a kubeconfig, by default kubeadm's, or None without it. Raises Refused if it is invalid."""
    text = host.read(path)
    if text is None:
        return None
    config = kubeconfig.read(text, path)
    ca = config.ca or _text(host, config.ca_file)
    try:
        pins = tuple(authority.pin for authority in parse_pem(ca))
    except ValueError as error:
        raise Refused(f"Cannot read the CA in {path}: {error}. {kubeconfig.FIX}") from None
    certificate = _client_certificate(config.certificate or _text(host, config.certificate_file))
    name = certificate.common_name
    is_named = name.startswith(NODE_USER_PREFIX)
    has_credentials = certificate.not_after or not config.uses_certificate
    default = (host.read(HOST_NAME) or "").strip().lower() if has_credentials and not is_named else ""  # the kubelet's
    return Joined(
        server=config.server.rstrip("/"),
        pins=pins,
        certificate=config.certificate_file,
        node=name[len(NODE_USER_PREFIX) :] if is_named else default,
        expires=certificate.not_after,
        kubeconfig=path,
        uses_certificate=config.uses_certificate,
    )


def read_completed_join(host: Host, history: History) -> Joined | None:
    """Like `read_joined`, but return None if bcd's join failed before the kubelet got its certificate.

    The kubelet writes kubelet.conf first, so that file alone does not prove a join.
    """
    cluster = read_joined(host)
    is_incomplete = (
        cluster is not None and not cluster.expires and CLEAN_JOIN in history.follow_ups and host.file(RECORD) is None
    )
    return None if is_incomplete else cluster


def _text(host: Host, path: str) -> str:
    return (host.read(path) or "") if path else ""


def _client_certificate(pem: str) -> Certificate:
    """Return the first certificate in the PEM text, or an empty one if none can be read."""
    try:
        return (*parse_pem(pem), Certificate("", 0, ""))[0]
    except ValueError:
        return Certificate("", 0, "")


def days_left(host: Host, membership: Joined, limit: int) -> int:
    """Return the whole days until the client certificate expires, up to `limit`. Negative if expired or missing.

    A user without a certificate has `limit` days.
    """
    return days_until(host, membership.expires, limit) if membership.uses_certificate else limit


def days_until(host: Host, moment: int, limit: int) -> int:
    """Return the whole days until a Unix time, up to `limit`.

    The result is -1 from that time on for one day, -2 during the second day, and so on.
    """
    now = host.time()
    return min((moment - now) // DAY, limit) if moment > now else -1 - (now - moment) // DAY


def query_node(
    host: Host,
    membership: Joined,
    labels: list[str] | None = None,
    taints: list[list[str]] | None = None,
    flags: str = "",
) -> Node | None:
    """Query this machine's Node with the kubelet's credentials, or return None if the cluster does not have it.

    Labels and taints can be filtered, as in `fetch_node`. Raises NotReady if the API server gives no usable answer.
    """

    name = membership.node
    if not name:
        raise NotReady(
            f"Cannot query the Node: {membership.certificate or membership.kubeconfig} has no kubelet client "
            "certificate. Check journalctl -u kubelet."
        )
    url = node_url(membership.server, name)
    try:
        response = fetch_node(host, url, labels, taints or [], flags, membership.kubeconfig)
    except StepFailed as error:
        raise NotReady(error.message) from None
    if response["rc"] != 200:
        if response["is_absent"]:
            return None
        fix = "Check the API server's log."
        if response["rc"] in (401, 403):
            fix += f" If the Node has another name, set {override_hint('node_name')}."
        raise NotReady(f"{url} returned {response['rc']} {response['message']}. {fix}")
    problem = response.get("error") or (f"its name is {response['name']!r}" if response["name"] != name else "")
    if problem:
        raise NotReady(f"{url} did not return this machine's Node ({problem}). Check which server is at this address.")
    # A Node stays Ready for most of a minute after its kubelet's last report, which is longer than some reboots.
    is_ready = response["ready"] and response["boot_id"] == host.boot_id()
    keys = ("unschedulable", "uid", "has_address", "boot_id", "cordoner", "allocatable")
    state = (is_ready, *(response[key] for key in keys))
    return Node(name, response["labels"], tuple(Taint(*taint) for taint in response["taints"]), *state)


def own_node(host: Host, joined: Joined) -> Node | None:
    """Query the Node, or return None if it does not exist. Raises NotReady if the kubelet's certificate is unusable."""

    if days_left(host, joined, 0) < 0:
        where = joined.certificate or f"in {joined.kubeconfig}"
        raise NotReady(
            f"The kubelet's client certificate ({where}) has expired or is missing, so the cluster does not "
            "accept this machine. Check journalctl -u kubelet."
        )
    return query_node(host, joined)


def fetch_node(
    host: Host, url: str, labels: list[str] | None, taints: list[list[str]], flags: str, path: str = KUBELET_CONF
) -> dict[str, Any]:
    """Return the HTTP status as `rc`, with the Node's fields, or with an `error` if the body is not a Node.

    For a status other than 200, `message` has the server's message and `is_absent` says whether the Node is missing.

    Unless `labels` is None, labels and taints that others set are dropped. A label is kept if it is in `labels` (a
    name ending in "/" is a prefix), a taint if its key and effect are in `taints`, and either if it is in `flags`,
    the kubelet's arguments.
    """
    answer = api.get(host, url, path)
    if answer.rc != 200:
        message = api.describe_status(answer)
        return {"rc": answer.rc, "message": message, "is_absent": answer.rc == 404 and is_absent(answer.out)}
    try:
        fields = parse_node(answer.out)
    except ValueError as error:
        return {"rc": 200, "error": str(error)}
    if labels is not None:
        fields["labels"] = _filter_labels(fields["labels"], labels, flags)
        fields["taints"] = [taint for taint in fields["taints"] if taint[::2] in taints or Taint(*taint).words in flags]
    return {"rc": 200, **fields}


def _filter_labels(current: dict[str, str], labels: list[str], flags: str) -> dict[str, str]:
    prefixes = tuple(name for name in labels if name.endswith("/"))
    return {
        key: value
        for key, value in sorted(current.items())
        if key in labels or key.startswith(prefixes) or f"{key}=" in flags
    }


def pods(host: Host, joined: Joined) -> tuple[Pod, ...]:
    """Return the pods of the Node. Raises StepFailed if the API server does not list them."""
    url = pods_url(joined.server, joined.node)
    try:
        return parse_pods(api.list_items(host, url, joined.kubeconfig))
    except ValueError as error:
        raise StepFailed(
            f"{url} did not return a list of pods ({error}). Check which server is at this address."
        ) from None


def read_membership(host: Host) -> Membership | None:
    """Return the record of a join that bcd performed, or None.

    A machine without it was joined by someone else, and bcd never undoes that join.
    """
    return MEMBERSHIP_FILE.read(host)


def former_node(host: Host) -> FormerNode | None:
    """Return the Node that this machine left behind, if one is recorded."""
    return FORMER_NODE_FILE.read(host)


def token_files(host: Host, is_member: bool, history: History) -> tuple[str, ...]:
    """Return the files in which an interrupted join left the token, which is no longer needed."""
    paths = (JOIN_FILE, BOOTSTRAP_CONF) if is_member and CLEAN_JOIN in history.follow_ups else (JOIN_FILE,)
    return tuple(path for path in paths if host.file(path) is not None)


def _decode_membership(fields: Fields) -> Membership:
    taints = tuple(Taint(taint["key"], taint["value"], taint["effect"]) for taint in fields["taints"])
    head = (fields["api_server"], fields["ca_cert_sha256"], fields["node"])
    return Membership(*head, fields["labels"], taints, fields.get("uid", ""))


def _encode_membership(membership: Membership) -> Fields:
    return {
        "api_server": membership.api_server,
        "ca_cert_sha256": membership.pin,
        "node": membership.node,
        "labels": dict(sorted(membership.labels.items())),
        "taints": [dict(taint._asdict()) for taint in sorted(membership.taints)],
        "uid": membership.uid,
    }


def _decode_former(fields: Fields) -> FormerNode:
    return FormerNode(fields["name"], fields["uid"], fields.get("cordoned") is True, fields.get("cordoner") or "")


def _is_valid_membership(fields: Fields) -> bool:
    return all(fields[name] for name in REQUIRED_STRINGS) and isinstance(fields.get("uid", ""), str)


MEMBERSHIP_FILE = StateFile(
    RECORD,
    shape={**dict.fromkeys(REQUIRED_STRINGS, str), "labels": {str: str}, "taints": [dict.fromkeys(Taint._fields, str)]},
    is_valid=_is_valid_membership,
    decode=_decode_membership,
    encode=_encode_membership,
    if_lost=IF_RECORD_REMOVED,
)
FORMER_NODE_FILE = StateFile(
    FORMER_NODE_RECORD,
    shape={"name": str, "uid": str, "cordoned": (bool, None), "cordoner": (str, None)},
    decode=_decode_former,
    encode=FormerNode._asdict,
    if_lost="the Node then stays cordoned: run kubectl uncordon",
)


def membership_step(membership: Membership, *, completes: tuple[str, ...] = ()) -> Step:
    """Return the step that writes the membership record."""
    action = f"Record the membership of node {membership.node} in cluster {membership.api_server}"
    return MEMBERSHIP_FILE.write_step(membership, action)._replace(completes=completes)


def record_former(node: FormerNode) -> Step:
    action = f"Record that Node {node.name} remains in the cluster"
    return FORMER_NODE_FILE.write_step(node, action)
