# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The pods of a Node as the API server lists them: where, and which of them an eviction takes away."""

from __future__ import annotations

from typing import Any

from .node_answer import first_page, listed, mapping


def collection(server: str, node: str) -> str:
    """Return the URL of the Node's pods; a kubelet may list no others."""
    return f"{server.rstrip('/')}/api/v1/pods?fieldSelector=spec.nodeName%3D{node}"


def address(server: str, node: str) -> str:
    """Return the first URL that listing the Node's pods requests, for a step's effects to name."""
    return first_page(collection(server, node))


def evictable(pods: list[dict[str, Any]]) -> tuple[str, ...]:
    """Pods ("namespace/name") of a list that an eviction takes away; raises ValueError for what is no list of pods.

    Those of a DaemonSet come back at once, static ones are files of the kubelet's, and those that have ended are none.
    """
    found = []
    for pod in pods:
        metadata = mapping(pod.get("metadata"), "a pod has no metadata")
        owners = {str(owner.get("kind")) for owner in listed(metadata.get("ownerReferences"))}
        annotations = mapping(metadata.get("annotations") or {}, "a pod's annotations are none")
        is_static = "kubernetes.io/config.mirror" in annotations
        phase = mapping(pod.get("status") or {}, "a pod's status is no object").get("phase")
        if "DaemonSet" not in owners and not is_static and phase not in ("Succeeded", "Failed"):
            found.append(f"{metadata.get('namespace')}/{metadata.get('name')}")
    return tuple(sorted(found))
