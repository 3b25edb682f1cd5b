# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Publish the offers as the node's ResourceSlices.

A device that has a problem is left out, because the API server drops a device's taint without its feature gate.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Iterable, Mapping
from typing import Any

from ...engine.host import Host
from ...engine.step import run
from ...errors import StepFailed
from ...nvidia.gpu import parent_gpu
from ...nvidia.pods import device_key
from ...system.kubernetes import api, dra
from ...system.kubernetes import probe as kubernetes
from ...system.kubernetes.model import Joined
from .offer import Offer
from .resources import Resources

Json = dict[str, Any]
MAX_DEVICES = 128  # in a slice
MAX_TEXT = 64  # bytes of an attribute
TYPES = Resources(*Resources._fields)


def describe_devices(offers: Iterable[Offer], allocations: Mapping[str, str]) -> list[Json]:
    """Return the devices of the slices. Each has every attribute: a selector that reads a missing one fails."""
    return [_device(offer, allocations[offer.id]) for offer in offers if not offer.problem and offer.id in allocations]


def _device(offer: Offer, allocation: str) -> Json:
    texts = {
        "id": offer.id,
        "type": TYPES.of(offer.id),
        "hold": allocation,
        "gpu": str(parent_gpu(offer.id)),
        "product": offer.traits.product,
        "migProfile": offer.traits.profile,
    }
    attributes: Json = {name: {"string": _shorten(text, MAX_TEXT)} for name, text in texts.items()}
    return {
        "name": device_key(offer.id),
        "attributes": {**attributes, "numaNode": {"int": -1 if offer.numa is None else offer.numa}},
        "capacity": {"memory": {"value": _quantity(offer.traits.memory_mib)}},
    }


def _quantity(mib: int) -> str:
    """Return a size as the API server would store it."""
    if not mib:
        return "0"
    if mib % 1024:
        return f"{mib}Mi"
    return f"{mib // 1024}Gi"


def _shorten(text: str, limit: int) -> str:
    """Keep a longer text's start, and tell it from others by a digest."""
    if len(text) <= limit:
        return text
    return f"{text[: limit - 9].rstrip('.')}-{hashlib.sha256(text.encode()).hexdigest()[:8]}"


def publish(host: Host, joined: Joined, devices: list[Json]) -> bool:
    """Make the node's slices list exactly these devices, and return whether that was a change. Raises BcdError.

    The scheduler reads only the slices of a pool's newest generation, so it never sees a device twice.
    """
    existing = {listed["metadata"]["name"]: listed for listed in dra.list_slices(host, joined)}
    specs = {name: listed["spec"] for name, listed in existing.items()}
    parts = [devices[start : start + MAX_DEVICES] for start in range(0, len(devices), MAX_DEVICES)]
    wanted = {_shorten(f"{joined.node}-{dra.DRIVER}-{number}", 253): part for number, part in enumerate(parts)}
    pools = {json.dumps(spec["pool"], sort_keys=True) for spec in specs.values()}
    if len(pools) <= 1 and {name: spec.get("devices") for name, spec in specs.items()} == wanted:
        return False
    generation = 1 + max((spec["pool"].get("generation", 0) for spec in specs.values()), default=0)
    pool = {"name": joined.node, "generation": generation, "resourceSliceCount": len(wanted)}
    owners = _owners(host, joined) if wanted else []
    for name in existing.keys() - wanted.keys():
        _send(host, joined, "DELETE", f"/{name}", {})
    for name, part in wanted.items():
        version = {"resourceVersion": existing[name]["metadata"]["resourceVersion"]} if name in existing else {}
        body = {
            "apiVersion": dra.VERSION,
            "kind": "ResourceSlice",
            "metadata": {"name": name, "ownerReferences": owners, **version},
            "spec": {"driver": dra.DRIVER, "nodeName": joined.node, "pool": pool, "devices": part},
        }
        if version:
            _send(host, joined, "PUT", f"/{name}", body)
        else:
            _send(host, joined, "POST", "", body)
    return True


def _owners(host: Host, joined: Joined) -> list[Json]:
    """Return the Node as the owner, so that the slices go with it."""
    node = kubernetes.own_node(host, joined)
    if node is None:
        raise StepFailed(f"The cluster has no Node {joined.node}. Check journalctl -u kubelet.")
    return [{"apiVersion": "v1", "kind": "Node", "name": node.name, "uid": node.uid, "controller": True}]


def _send(host: Host, joined: Joined, method: str, path: str, body: Json) -> None:
    url = dra.slices_url(joined) + path

    def send(host: Host) -> None:
        answer = api.send(host, method, url, body, api.read_access(host, joined.kubeconfig))
        if answer.rc >= 300 and (method, answer.rc) != ("DELETE", 404):
            fix = dra.NEEDS if (method, answer.rc) == ("POST", 404) else "Check the API server's log."
            raise StepFailed(f"{method} {url} returned {answer.rc}: {api.describe_status(answer)}. {fix}")

    host.apply(run((method, url), "Publish the devices")._replace(call=send))
