# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The API of a stand-in control plane: authentication, authorization and resources."""

from __future__ import annotations

import base64
import copy
import json
import re
import time
from typing import TYPE_CHECKING, Any, NamedTuple
from urllib.parse import parse_qs, urlsplit

from . import admin, admission, der, discovery
from .in_process import Request, Response

if TYPE_CHECKING:
    from .control_plane import Cluster

Object = dict[str, Any]
REASONS = {400: "BadRequest", 401: "Unauthorized", 403: "Forbidden", 404: "NotFound", 409: "AlreadyExists"}
REASONS.update({410: "Expired", 429: "TooManyRequests"})
REASONS.update({405: "MethodNotAllowed", 415: "UnsupportedMediaType", 422: "Invalid", 500: "InternalError"})
CLUSTER_INFO = "/api/v1/namespaces/kube-public/configmaps/cluster-info"
CONFIGS = "/api/v1/namespaces/kube-system/configmaps/"
REQUESTS = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
NODE = re.compile(r"/api/v1/nodes/([^/]+)(/status)?")
POD = re.compile(r"/api/v1/namespaces/([^/]+)/pods(?:/([^/]+)(/eviction)?)?")


class Asked(NamedTuple):
    """One request. `user` is the name that it is made by, `groups` what that belongs to."""

    method: str
    path: str
    query: dict[str, list[str]]
    body: Any
    kind: str
    user: str
    groups: tuple[str, ...]
    agent: str = ""

    @property
    def node(self) -> str:
        """The node whose kubelet asks; "" for anybody else."""
        return self.user[len("system:node:") :] if "system:nodes" in self.groups else ""

    @property
    def is_bootstrap(self) -> bool:
        """Whether it is made with a bootstrap token."""
        return "system:bootstrappers" in self.groups


class Failed(Exception):
    """The answer is a failure."""

    def __init__(self, code: int, message: str, reason: str = "", causes: tuple[Object, ...] = ()) -> None:
        super().__init__(message)
        self.causes = causes
        self.code = code
        self.message = message
        self.reason = reason or REASONS.get(code, "")


def respond(cluster: Cluster, request: Request) -> Response:
    """Serve one request, with the cluster's faults."""
    cluster.requests.append(f"{request.method} {request.target}")
    if cluster.faults.slow:
        time.sleep(cluster.faults.slow)
    while cluster.faults.hang:
        time.sleep(0.02)
    path = urlsplit(request.target).path
    try:
        code, found = _dispatch(cluster, request)
    except Failed as fault:
        code, found = fault.code, failure(fault, path)
    except Exception as fault:  # noqa: BLE001 - what is wrong with the stand-in itself must show
        code, found = 500, failure(Failed(500, f"the stand-in failed: {fault!r}"), path)
    if isinstance(found, str):
        return Response(code, "text/plain", found)
    return Response(code, "application/json", json.dumps(found))


def _dispatch(cluster: Cluster, request: Request) -> tuple[int, Any]:
    if cluster.faults.status:
        raise Failed(cluster.faults.status, "an error on the server has prevented the request")
    if cluster.faults.throttled:
        cluster.faults.throttled -= 1
        return 429, "Too many requests, please try again later.\n"
    user, groups = _authenticate(cluster, request)
    split = urlsplit(request.target)
    body = json.loads(request.body) if request.body else None
    kind, agent = request.headers.get("Content-Type", ""), request.headers.get("User-Agent", "")
    asked = Asked(request.method, split.path, parse_qs(split.query), body, kind, user, groups, agent)
    with cluster.lock:
        return answered(cluster, asked)


def _authenticate(cluster: Cluster, request: Request) -> tuple[str, tuple[str, ...]]:
    """Return the user and the groups. Raises Failed."""
    if request.certificate:
        if der.not_after(request.certificate) < cluster.clock():
            raise Failed(401, "Unauthorized")
        return der.common_name(request.certificate), ("system:nodes", "system:authenticated")
    scheme, _blank, token = request.headers.get("Authorization", "").partition(" ")
    if scheme != "Bearer":
        return "system:anonymous", ("system:unauthenticated",)
    if token in cluster.node_tokens:
        return f"system:node:{cluster.node_tokens[token]}", ("system:nodes", "system:authenticated")
    name, _point, secret = token.partition(".")
    if cluster.tokens.get(name) != secret:
        raise Failed(401, "Unauthorized")
    return f"system:bootstrap:{name}", ("system:bootstrappers", "system:authenticated")


def failure(fault: Failed, path: str) -> Object:
    """A failure as an object."""
    match = NODE.fullmatch(path)
    details: Object = {"name": match.group(1), "kind": "nodes"} if match else {}
    if fault.causes:
        details["causes"] = fault.causes
    found = {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure", "message": fault.message}
    return {**found, "reason": fault.reason, "details": details, "code": fault.code}


def answered(cluster: Cluster, asked: Asked) -> tuple[int, Any]:
    """The status and the object of an answer; raises Failed."""
    if asked.path in ("/healthz", "/livez", "/readyz"):
        return 200, "ok"
    found = discovery.answer(asked.path, cluster.version)
    if found is not None:
        return 200, found
    if asked.path == CLUSTER_INFO and asked.method == "GET":
        return 200, cluster.cluster_info()
    if asked.user == "system:anonymous":
        raise denied(asked, "get", "nodes" if NODE.fullmatch(asked.path) else asked.path.rpartition("/")[2])
    if asked.path.startswith(CONFIGS):
        return 200, _config(cluster, asked)
    if asked.path.startswith(REQUESTS):
        return _signing(cluster, asked)
    if asked.path == "/api/v1/nodes":
        return _nodes(cluster, asked)
    node = NODE.fullmatch(asked.path)
    if node:
        return _node(cluster, asked, node.group(1))
    pod = POD.fullmatch(asked.path)
    if asked.path == "/api/v1/pods" or pod:
        return _pods(cluster, asked, pod)
    raise Failed(404, "the server could not find the requested resource")


def denied(asked: Asked, verb: str, resource: str, name: str = "", why: str = "", group: str = "") -> Failed:
    """403, as the authorizer says it."""
    quoted = f' "{name}"' if name else ""
    said = f'{resource}{quoted} is forbidden: User "{asked.user}" cannot {verb} resource "{resource}" in API group'
    return Failed(403, f'{said} "{group}" at the cluster scope{": " + why if why else ""}')


def _config(cluster: Cluster, asked: Asked) -> Object:
    name = asked.path[len(CONFIGS) :]
    if name in ("kubeadm-config", "kubelet-config"):
        return cluster.configuration(name)
    said = f'configmaps "{name}" is forbidden: User "{asked.user}" cannot get resource "configmaps" in API group ""'
    raise Failed(403, f'{said} in the namespace "kube-system"')


def _signing(cluster: Cluster, asked: Asked) -> tuple[int, Object]:
    """Requests for client certificates: approved at once, as for bootstrap tokens."""
    name = asked.path[len(REQUESTS) + 1 :]
    if asked.method == "POST":
        if not asked.is_bootstrap and not asked.node:
            raise denied(asked, "create", "certificatesigningrequests", group="certificates.k8s.io")
        subject = asked.body["spec"]["subject"]
        cluster.serial += 1
        name = f"node-csr-{cluster.serial}"
        if not cluster.faults.no_approval:
            try:
                cluster.signed[name] = cluster.issue(subject.partition("system:node:")[2])
            except FileNotFoundError:  # no certificate was prepared for this name: it waits for ever
                cluster.signed[name] = ""
    pair = "" if cluster.faults.no_approval else cluster.signed.get(name, "")
    status = {"certificate": base64.b64encode(pair.encode()).decode()} if pair else {}
    return 200, {"kind": "CertificateSigningRequest", "metadata": {"name": name}, "status": status}


def _nodes(cluster: Cluster, asked: Asked) -> tuple[int, Object]:
    if asked.method == "GET":
        fields = asked.query.get("fieldSelector", [""])[0]
        if asked.node and fields == f"metadata.name={asked.node}":
            items = [cluster.nodes[asked.node]] if asked.node in cluster.nodes else []
            return 200, {"kind": "NodeList", "apiVersion": "v1", "metadata": {}, "items": items}
        if cluster.faults.lists_nodes:
            return 200, {"kind": "NodeList", "apiVersion": "v1", "metadata": {}, "items": list(cluster.nodes.values())}
        why = f"node '{asked.node}' cannot read all nodes, only its own Node object" if asked.node else ""
        raise denied(asked, "list", "nodes", why=why)
    name = asked.body["metadata"]["name"]
    if not asked.node:
        raise denied(asked, "create", "nodes")
    if cluster.faults.no_registration:
        raise Failed(500, f'Internal error occurred: failed calling webhook for nodes "{name}"')
    if name in cluster.nodes:
        raise Failed(409, f'nodes "{name}" already exists')
    _admit(asked, name, None, asked.body)
    return 201, cluster.put(asked.body)


def _node(cluster: Cluster, asked: Asked, name: str) -> tuple[int, Object]:
    verb = {"GET": "get", "PATCH": "patch", "PUT": "update", "DELETE": "delete"}.get(asked.method, "post")
    if asked.node and verb == "get" and name != asked.node:
        why = f"node '{asked.node}' cannot read '{name}', only its own Node object"
        raise denied(asked, verb, "nodes", name, why)
    if verb == "delete" or (asked.is_bootstrap and verb != "get"):
        raise denied(asked, verb, "nodes", name)
    if name not in cluster.nodes:
        raise Failed(404, f'nodes "{name}" not found')
    old = cluster.nodes[name]
    if verb == "get":
        return 200, old
    if cluster.faults.webhook and not asked.path.endswith("/status"):
        raise Failed(400, 'admission webhook "nodes" denied the request')
    new = asked.body if verb == "update" else merged(old, asked.body, asked.kind)
    _admit(asked, name, old, new)
    if bool(new["spec"].get("unschedulable")) != bool(old["spec"].get("unschedulable")):
        admin.note_cordoner(new, asked.agent.partition("/")[0])
    return 200, cluster.put(new)


def _admit(asked: Asked, name: str, old: Object | None, new: Object) -> None:
    if name != asked.node:
        raise Failed(403, f'nodes "{name}" is forbidden: node "{asked.node}" is not allowed to modify node "{name}"')
    why = admission.refusal(asked.node, old, new)
    if why:
        raise Failed(403, f'nodes "{name}" is forbidden: {why}')
    wrong = admission.invalid(new)
    if wrong:
        raise Failed(422, f'Node "{name}" is invalid: {wrong}')


def merged(old: Object, patch: Object, kind: str) -> Object:
    """A merge patch, of either kind, over an object: null removes."""
    if "merge-patch+json" not in kind:
        raise Failed(415, f"the body of the request was in an unknown format - accepted media types include: {kind}")
    found = copy.deepcopy(old)
    _merge(found, patch)
    return found


def _merge(found: Object, patch: Object) -> None:
    for key, value in patch.items():
        if value is None:
            found.pop(key, None)
        elif isinstance(value, dict) and isinstance(found.get(key), dict):
            _merge(found[key], value)
        else:
            found[key] = copy.deepcopy(value)


def _page(cluster: Cluster, asked: Asked, items: list[Object]) -> Object:
    """Return the metadata and items of the page that `limit` and `continue` select, in the order of storage keys."""
    start = ""
    if "continue" in asked.query:
        try:
            token = json.loads(base64.urlsafe_b64decode(asked.query["continue"][0] + "=="))
            start, compactions = token["start"], token["rv"]
        except (ValueError, KeyError):
            raise Failed(400, "invalid continue token") from None
        if compactions < cluster.compactions:
            raise Failed(410, "The provided continue parameter is too old to display a consistent list result.")
    by_key = {f"{one['metadata']['namespace']}/{one['metadata']['name']}": one for one in items}
    keys = sorted(key for key in by_key if key >= start)
    limit = int(asked.query.get("limit", ["0"])[0]) or len(keys)
    metadata = {"resourceVersion": "1"}
    if keys[limit:]:
        token = {"v": "meta.k8s.io/v1", "rv": cluster.compactions, "start": keys[limit]}
        metadata["continue"] = base64.urlsafe_b64encode(json.dumps(token).encode()).decode().rstrip("=")
    return {"metadata": metadata, "items": [by_key[key] for key in keys[:limit]]}


def _pods(cluster: Cluster, asked: Asked, pod: re.Match[str] | None) -> tuple[int, Object]:
    if pod is None or pod.group(2) is None:
        fields = asked.query.get("fieldSelector", [""])[0]
        if not asked.node or f"spec.nodeName={asked.node}" not in fields.split(","):
            why = f"can only list/watch pods with spec.nodeName field selector on node '{asked.node}'"
            raise denied(asked, "list", "pods", why=why)
        mine = [one for one in cluster.pods.values() if one["spec"]["nodeName"] == asked.node]
        if pod is not None:
            mine = [one for one in mine if one["metadata"]["namespace"] == pod.group(1)]
        return 200, {"kind": "PodList", "apiVersion": "v1", **_page(cluster, asked, mine)}
    key = (pod.group(1), pod.group(2))
    found = cluster.pods.get(key)
    if found is None or found["spec"]["nodeName"] != asked.node:
        why = f"no relationship found between node '{asked.node}' and this object"
        raise denied(asked, "get", "pods", key[1], why)
    if pod.group(3):
        _evict(cluster, key, is_dry_run="dryRun" in asked.query)
    elif asked.method == "DELETE":
        cluster.delete_pod(*key)
    else:
        return 200, found
    return 201, {"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success", "code": 201}


def _evict(cluster: Cluster, key: tuple[str, str], is_dry_run: bool) -> None:
    """Delete the pod and charge its budget, unless this is a dry run. Raises Failed."""
    violation = "Cannot evict pod as it would violate the pod's disruption budget."
    if cluster.faults.eviction:
        raise Failed(cluster.faults.eviction, violation if cluster.faults.eviction == 429 else "the eviction is denied")
    budgets = {name: budget for name, budget in cluster.budgets.items() if key in budget.pods}
    if len(budgets) > 1:
        raise Failed(
            500, "This pod has more than one PodDisruptionBudget, which the eviction subresource does not support."
        )
    for name, budget in budgets.items():
        if not budget.allowed:
            count = len(budget.pods & cluster.pods.keys())
            cause = f"The disruption budget {name} needs {count} healthy pods and has {count} currently"
            raise Failed(429, violation, causes=({"reason": "DisruptionBudget", "message": cause},))
        if not is_dry_run:
            budget.allowed -= 1
    if not is_dry_run:
        cluster.delete_pod(*key)
