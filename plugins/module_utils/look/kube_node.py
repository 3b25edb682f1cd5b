# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""This machine's Node and the pods on it, as the API server tells its kubelet."""

from __future__ import annotations

from ..core.errors import NotReady, StepFailed
from ..core.host import Host
from ..plan import kube_pods
from ..plan.kube_seen import Joined, Node
from . import kube_api


def own_node(host: Host, joined: Joined) -> Node | None:
    """The Node, None where the cluster has none; raises NotReady where the kubelet's credentials cannot ask for it."""
    from .kube_join import days_left, node

    if days_left(host, joined, 0) < 0:
        where = joined.certificate or "in kubelet.conf"
        raise NotReady(
            f"the kubelet's client certificate ({where}) is over or not there, so that its cluster does not know this "
            "machine: see journalctl -u kubelet"
        )
    return node(host, joined)


def pods(host: Host, joined: Joined) -> tuple[kube_pods.Pod, ...]:
    """Return the pods of the Node. Raises StepFailed if the API server does not list them."""
    url = kube_pods.collection(joined.server, joined.node)
    try:
        return kube_pods.parse(kube_api.list_items(host, url))
    except ValueError as fault:
        raise StepFailed(f"{url} gives no list of pods ({fault}): see what answers there") from None
