# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Dynamic Resource Allocation with the kubelet's credentials: the node's ResourceSlices, and its pods' claims."""

from __future__ import annotations

from typing import Any, NamedTuple
from urllib.parse import quote

from ...engine.host import Host
from ...errors import StepFailed
from . import api
from .kubelet import Kubelet
from .model import Joined
from .node import first_page, load_json, objects_in

DRIVER = "gpu.bcd.dev"
VERSION = "resource.k8s.io/v1"
NEEDS = f"DRA needs Kubernetes 1.34 or newer, with {VERSION}. Upgrade the cluster, or use the device plugin."


class Allocated(NamedTuple):
    """A device of this driver that the scheduler gave to a request of a claim."""

    request: str
    pool: str
    device: str


class Claim(NamedTuple):
    """A ResourceClaim. `pods` has the UIDs of the pods for which it is reserved."""

    uid: str
    devices: tuple[Allocated, ...]
    pods: frozenset[str]


def driver_folder(kubelet: Kubelet) -> str:
    """Return the folder of the driver's socket. It exists for as long as the driver may have slices or claims."""
    return f"{kubelet.root_dir}/plugins/{DRIVER}"


def registration_socket(kubelet: Kubelet) -> str:
    return f"{kubelet.root_dir}/plugins_registry/{DRIVER}-reg.sock"


def has_claims(host: Host, kubelet: Kubelet) -> bool:
    """Return whether the kubelet has yet to unprepare a claim. Its pod cannot end without the driver."""
    return DRIVER in (host.read(kubelet.dra_checkpoint) or "")


def slices_url(joined: Joined) -> str:
    return f"{joined.server}/apis/{VERSION}/resourceslices"


def _node_slices_url(joined: Joined) -> str:
    return f"{slices_url(joined)}?fieldSelector=spec.nodeName%3D{joined.node}"


def own_slices_url(joined: Joined) -> str:
    """Return the URL of this driver's slices. A node may list only its own."""
    return f"{_node_slices_url(joined)},spec.driver%3D{DRIVER}"


def is_served(host: Host, joined: Joined) -> bool:
    """Return whether the API server has DRA. Raises StepFailed without an answer."""
    return api.get(host, first_page(own_slices_url(joined)), joined.kubeconfig).rc != 404


def list_slices(host: Host, joined: Joined, of_all_drivers: bool = False) -> list[dict[str, Any]]:
    """Return this driver's slices on this node, which are none in a cluster without DRA. Raises StepFailed."""
    url = _node_slices_url(joined) if of_all_drivers else own_slices_url(joined)
    try:
        return api.list_items(host, url, joined.kubeconfig)
    except StepFailed:
        if is_served(host, joined):
            raise
        return []


def device_names(slices: list[dict[str, Any]]) -> list[str]:
    return [str(device.get("name")) for it in slices for device in objects_in(it["spec"].get("devices"))]


def read_claim(host: Host, joined: Joined, namespace: str, name: str) -> Claim | None:
    """Return the claim of one of the node's pods, or None if it no longer exists. Raises StepFailed."""
    path = f"namespaces/{quote(namespace, safe='')}/resourceclaims/{quote(name, safe='')}"
    answer = api.get(host, f"{joined.server}/apis/{VERSION}/{path}", joined.kubeconfig)
    if answer.rc == 404:
        return None
    problem = f"{answer.rc} {api.describe_status(answer)}" if answer.rc != 200 else "it has an unknown format"
    try:
        claim = load_json(answer.out)
        status = claim["status"]
        results = objects_in(status.get("allocation", {}).get("devices", {}).get("results"))
        return Claim(
            claim["metadata"]["uid"],
            tuple(Allocated(it["request"], it["pool"], it["device"]) for it in results if it["driver"] == DRIVER),
            frozenset(it["uid"] for it in objects_in(status.get("reservedFor"))),
        )
    except (ValueError, LookupError, TypeError, AttributeError):
        raise StepFailed(f"Cannot read ResourceClaim {namespace}/{name}: {problem}.") from None
