# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""URLs and parsers for this machine's Node and its pods."""

from __future__ import annotations

import json
from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase
from typing import Any, NamedTuple

from ...engine.plan import History
from ...formats.text import join_first
from ..container_runtime import WORKLOAD_LABEL
from .model import Node

TIMEOUT = 10.0  # seconds per API request
PAGE_SIZE = 100  # objects
TAINT_FIELDS = ("key", "value", "effect")
RANDOM_SUFFIX = "?????"  # matches what the API server appends to a generateName
VOLUME_SERVER = "InstanceManager"  # the kind of Longhorn's controller


class Pod(NamedTuple):
    name: str  # with its namespace: "default/web"
    uid: str
    is_terminal: bool = False  # it has succeeded or failed, and will never run again
    belongs_to_node: bool = False  # a static pod or a DaemonSet's, which a drain leaves alone
    is_terminating: bool = False  # its deletion or eviction was accepted
    is_rejected: bool = False  # the kubelet failed it, because it could not give it its devices
    admitted_at: str | None = None  # for a running pod with a plugin's devices: see `_admitted_at`
    is_job: bool = False  # an eviction would lose its work: it runs to completion, or no controller would replace it
    is_pending: bool = False  # not all of its containers have been created yet
    runs: bool = False  # one of its containers is running
    claims: tuple[str, ...] = ()  # the names of its ResourceClaims
    inherited_claims: tuple[str, ...] = ()  # those of them that its controller gives to its replacement too
    static_uid: str = ""  # of the static pod that it mirrors
    controller: str = ""  # "default/ReplicaSet/web-5d8f7"
    serves_volumes: bool = False  # Longhorn's instance manager, whose budget blocks until the volumes' pods have left
    workload_label: str | None = None
    is_declared_job: bool = False
    is_declared_server: bool = False
    has_generated_name: bool = False

    @property
    def pattern(self) -> str:
        """The shell pattern of its name and that of its replacement."""
        return self.name[: -len(RANDOM_SUFFIX)] + RANDOM_SUFFIX if self.has_generated_name else self.name


def node_url(server: str, node: str) -> str:
    """Return the Node's URL, which effects name as "GET <url>". `server` comes from the kubeconfig."""
    return f"{server.rstrip('/')}/api/v1/nodes/{node}"


def first_page(url: str, limit: int = PAGE_SIZE) -> str:
    """Return the URL of the first page of a collection."""
    separator = "&" if "?" in url else "?"
    return f"{url}{separator}limit={limit}"


def parse_node(text: str) -> dict[str, Any]:
    """Parse a Node into a dictionary of the fields that bcd uses. Raises ValueError if it is not a Node."""
    body = require_object(load_json(text), "it is not an object")
    metadata = require_object(body.get("metadata"), "it has no metadata")
    spec = _optional_object(body, "spec", "its spec is not an object")
    status = _optional_object(body, "status", "its status is not an object")
    name = metadata.get("name")
    if not isinstance(name, str) or not name:
        raise ValueError("it has no name")
    labels = _optional_object(metadata, "labels", "its labels are not an object")
    info = _optional_object(status, "nodeInfo", "its nodeInfo is not an object")
    conditions = {str(item.get("type")): item.get("status") for item in objects_in(status.get("conditions"))}
    resources = _optional_object(status, "allocatable", "its allocatable resources are not an object")
    return {
        "name": name,
        "allocatable": _extended_resources(resources),
        "labels": {str(key): str(value) for key, value in labels.items()},
        "taints": [_taint_fields(taint) for taint in objects_in(spec.get("taints"))],
        "ready": conditions.get("Ready") == "True",
        "unschedulable": spec.get("unschedulable") is True,
        "cordoner": _cordoner(metadata),
        "uid": str(metadata.get("uid") or ""),
        "boot_id": str(info.get("bootID") or ""),
        "has_address": any(
            item.get("type") in ("InternalIP", "ExternalIP") for item in objects_in(status.get("addresses"))
        ),
    }


def _extended_resources(resources: dict[str, Any]) -> dict[str, int]:
    """Return the counts of the resources that have a domain, such as nvidia.com/gpu."""
    return {key: int(count) for key, count in resources.items() if "/" in key and str(count).isdecimal()}


def _taint_fields(taint: dict[str, Any]) -> list[str]:
    return [str(taint.get(field) or "") for field in TAINT_FIELDS]


def _cordoner(metadata: dict[str, Any]) -> str:
    """Return the field manager of spec.unschedulable, or ""."""
    for entry in objects_in(metadata.get("managedFields")):
        if "f:unschedulable" in _at(entry, "fieldsV1", "f:spec"):
            return str(entry.get("manager") or "")
    return ""


def parse_kubelet_version(text: str) -> str:
    """Return the version of a Node's kubelet, or "" for any other response."""
    try:
        return str(_at(load_json(text), "status", "nodeInfo").get("kubeletVersion", ""))
    except ValueError:
        return ""


def is_absent(text: str) -> bool:
    """Whether a 404 response is the API server's Status for a missing Node, and not some other server's error page."""
    try:
        body = require_object(load_json(text), "it is not an object")
    except ValueError:
        return False
    details = body.get("details")
    return body.get("kind") == "Status" and isinstance(details, dict) and details.get("kind") == "nodes"


def load_json(text: str) -> Any:
    """Parse JSON. Raises ValueError, also for excessive nesting."""
    try:
        return json.loads(text)
    except RecursionError:
        raise ValueError("it is nested too deeply") from None


def require_object(value: Any, error: str) -> dict[str, Any]:
    """Return the value if it is a JSON object. Otherwise raise ValueError with the message."""
    if not isinstance(value, dict):
        raise ValueError(error)
    return value


def _optional_object(parent: dict[str, Any], key: str, error: str) -> dict[str, Any]:
    """Like `require_object`, for a field that may be missing or empty."""
    return require_object(parent.get(key) or {}, error)


def objects_in(value: Any) -> list[dict[str, Any]]:
    """Return the objects in a list, or none for any other value."""
    return [item for item in value if isinstance(item, dict)] if isinstance(value, list) else []


def render(node: Node) -> str:
    """Return the Node as an API response that `parse_node` reads, for a step's effects."""
    return json.dumps(
        {
            "kind": "Node",
            "metadata": {"name": node.name, "uid": node.uid, "labels": dict(node.labels)},
            "spec": {"taints": [dict(taint._asdict()) for taint in node.taints], "unschedulable": node.unschedulable},
            "status": {
                "conditions": [{"type": "Ready", "status": "True" if node.ready else "False"}],
                "nodeInfo": {"bootID": node.boot_id},
                "addresses": [{"type": "InternalIP"}] if node.has_address else [],
            },
        }
    )


def pods_url(server: str, node: str) -> str:
    """Return the URL of the Node's pods; a kubelet may list no others."""
    return f"{server.rstrip('/')}/api/v1/pods?fieldSelector=spec.nodeName%3D{node}"


def pods_address(server: str, node: str) -> str:
    """Return the first URL that listing the Node's pods requests, for a step's effects to name."""
    return first_page(pods_url(server, node))


def parse_pods(items: list[dict[str, Any]]) -> tuple[Pod, ...]:
    """Return the items of a PodList, sorted by name. Raises ValueError if one is not a pod."""
    pods = []
    for pod in items:
        metadata = require_object(pod.get("metadata"), "a pod has no metadata")
        owners = {str(owner.get("kind")) for owner in objects_in(metadata.get("ownerReferences"))}
        annotations = _optional_object(metadata, "annotations", "a pod's annotations are not an object")
        status = _optional_object(pod, "status", "a pod's status is not an object")
        named = _claim_names(objects_in(_at(pod, "spec").get("resourceClaims")))
        pods.append(
            Pod(
                name=f"{metadata.get('namespace')}/{metadata.get('name')}",
                uid=str(metadata.get("uid")),
                is_terminal=status.get("phase") in ("Succeeded", "Failed"),
                belongs_to_node="DaemonSet" in owners or "kubernetes.io/config.mirror" in annotations,
                static_uid=str(annotations.get("kubernetes.io/config.mirror") or ""),
                is_terminating=bool(metadata.get("deletionTimestamp")),
                is_rejected=status.get("reason") == "UnexpectedAdmissionError",
                admitted_at=_admitted_at(pod, status),
                is_job=_is_job(pod),
                is_pending=status.get("phase") == "Pending",
                runs=any("running" in _at(report, "state") for report in _container_statuses(status)),
                claims=(*named, *_generated_claims(status)),
                inherited_claims=named if owners else (),
                controller=_controller_name(pod),
                serves_volumes=VOLUME_SERVER in owners,
                workload_label=_at(metadata, "labels").get(WORKLOAD_LABEL),
                has_generated_name=bool(metadata.get("generateName")),
            )
        )
    return tuple(sorted(pods))


def _generated_claims(status: dict[str, Any]) -> tuple[str, ...]:
    """These are made from a template, or by the scheduler for an extended resource."""
    return _claim_names([*objects_in(status.get("resourceClaimStatuses")), _at(status, "extendedResourceClaimStatus")])


def _claim_names(entries: list[dict[str, Any]]) -> tuple[str, ...]:
    return tuple(str(entry["resourceClaimName"]) for entry in entries if entry.get("resourceClaimName"))


def _container_statuses(status: dict[str, Any]) -> list[dict[str, Any]]:
    return objects_in(status.get("containerStatuses")) + objects_in(status.get("initContainerStatuses"))


def _controller(pod: dict[str, Any]) -> dict[str, Any]:
    """Return the reference to the pod's controller, or an empty one."""
    owners = objects_in(_at(pod, "metadata").get("ownerReferences"))
    return next((owner for owner in owners if owner.get("controller")), {})


def _controller_name(pod: dict[str, Any]) -> str:
    owner = _controller(pod)
    return f"{pod['metadata'].get('namespace')}/{owner.get('kind')}/{owner.get('name')}" if owner else ""


def _is_job(pod: dict[str, Any]) -> bool:
    """The restart policy also finds the pods of other batch controllers, such as a PyTorchJob's."""
    controller = _controller(pod).get("kind")
    if controller == VOLUME_SERVER:  # its pod has the policy Never, but does not finish
        return False
    return controller in (None, "Job") or _at(pod, "spec").get("restartPolicy") in ("Never", "OnFailure")


def _admitted_at(pod: dict[str, Any], status: dict[str, Any]) -> str | None:
    """Return when a running container last started (RFC 3339), or "" if none runs.

    Return None for a pod whose admission is not in doubt: it needs no plugin, is not running, or the kubelet is trying
    to start one of its containers.
    """
    spec = _at(pod, "spec")
    containers = objects_in(spec.get("containers")) + objects_in(spec.get("initContainers"))
    needs_plugin = any("/" in name for container in containers for name in _at(container, "resources", "limits"))
    reports = _container_statuses(status)
    is_starting = any("waiting" in _at(report, "state") for report in reports)
    if not needs_plugin or status.get("phase") != "Running" or is_starting:
        return None
    return max((str(_at(report, "state", "running").get("startedAt", "")) for report in reports), default="")


def _at(value: Any, *keys: str) -> dict[str, Any]:
    """Return the object below the keys, or an empty one."""
    for key in keys:
        value = value.get(key) if isinstance(value, dict) else None
    return value if isinstance(value, dict) else {}


def evictable(pods: Iterable[Pod]) -> tuple[Pod, ...]:
    return tuple(pod for pod in pods if not (pod.is_terminal or pod.belongs_to_node))


def with_declarations(
    pods: Iterable[Pod], server_patterns: Sequence[str], job_patterns: Sequence[str]
) -> tuple[Pod, ...]:
    """Return the pods, judged by their labels and the site's lists. A conflict or an unknown label means a job."""
    judged = []
    for pod in pods:
        if _matches(pod, job_patterns) or pod.workload_label not in (None, "server"):
            judged.append(pod._replace(is_job=True, is_declared_job=True))
        elif _matches(pod, server_patterns) or pod.workload_label:
            judged.append(pod._replace(is_job=False, is_declared_server=True))
        else:
            judged.append(pod)
    return tuple(judged)


def _matches(pod: Pod, patterns: Sequence[str]) -> bool:
    """A pattern without a slash is for containers and services."""
    return any("/" in pattern and fnmatchcase(pod.name, pattern) for pattern in patterns)


def possible_servers(pods: Iterable[Pod]) -> tuple[Pod, ...]:
    """Return the pods that count as jobs, but may never finish."""
    return tuple(pod for pod in jobs(pods) if not (pod.is_declared_job or "/Job/" in pod.controller))


def jobs(pods: Iterable[Pod]) -> tuple[Pod, ...]:
    """Return the unfinished pods whose work an eviction would lose."""
    return tuple(pod for pod in evictable(pods) if pod.is_job)


def awaited(pods: Iterable[Pod], history: History) -> tuple[Pod, ...]:
    """Return the pods that keep a drain from being complete.

    In the pass that drains, these are only the pods that the drain found. A pod that tolerates the cordon or names its
    node is replaced on the same node at once, so waiting for an empty node would never end.
    """
    return tuple(pod for pod in evictable(pods) if not history.targets or pod.uid in history.targets)


def uids(pods: Iterable[Pod]) -> tuple[str, ...]:
    return tuple(pod.uid for pod in pods)


def names(pods: tuple[Pod, ...]) -> str:
    """List the first five pods, for a message."""
    return join_first((pod.name for pod in pods), 5)
