# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ask the host's schedulers about their other nodes, which cannot answer for themselves while they are down."""

from __future__ import annotations

import json
from contextlib import suppress

from ..engine.host import Host
from ..engine.https import USER_AGENT
from ..errors import BcdError
from ..system.kubernetes import api
from ..system.kubernetes.kubelet import find_kubelet
from ..system.kubernetes.node import parse_node
from ..system.kubernetes.probe import find_cluster
from ..system.slurm.model import OTHERS
from ..system.slurm.probe import find_clients, read_nodes


def drained_by_others(host: Host) -> list[str]:
    """Return the nodes that were drained or cordoned outside bcd, as far as this host may list them."""
    names: list[str] = []
    for read in (_slurm_nodes, _kubernetes_nodes):
        with suppress(BcdError, ValueError):  # since Kubernetes 1.32, a kubelet sees only its own Node by default
            names += read(host)
    return names


def _slurm_nodes(host: Host) -> list[str]:
    clients = find_clients(host)
    nodes = read_nodes(host, clients) if clients else []
    return [node.name for node in nodes if node.drained_by == OTHERS and "DRAIN" in node.state]


def _kubernetes_nodes(host: Host) -> list[str]:
    joined = find_cluster(host, find_kubelet(host))
    if joined is None:
        return []
    items = api.list_items(host, f"{joined.server.rstrip('/')}/api/v1/nodes", joined.kubeconfig)
    nodes = (parse_node(json.dumps(item)) for item in items)
    return [node["name"] for node in nodes if node["unschedulable"] and node["cordoner"] != USER_AGENT]
