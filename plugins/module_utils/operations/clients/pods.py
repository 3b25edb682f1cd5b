# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find, pause and restart the pods that use GPUs and outlast a drain, with the kubelet's credentials.

Those allow the node to label itself and to evict its pods, but not to taint itself or to change a DaemonSet. So only a
DaemonSet that selects a Node label can be paused. Any other replaces an evicted pod at once, which is a restart.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ...engine.host import Host
from ...engine.polling import poll
from ...engine.step import run
from ...errors import StepFailed
from ...nvidia.clients import DRA_LABEL, PAUSE_LABELS, SITE_LABEL, Role, is_among, programs_of
from ...system.kubernetes import api
from ...system.kubernetes.changes import eviction_step, label_step
from ...system.kubernetes.kubelet import find_kubelet
from ...system.kubernetes.model import Joined
from ...system.kubernetes.node import Pod, objects_in, parse_pods, pods_url
from ...system.kubernetes.probe import own_node, read_cluster
from ...system.maintenance.paused import POD, Client
from ...system.processes import read_executable
from ...units.mig_layout.site import PLUGIN, outdated_plugins
from .model import Process, client_of, has_gpu, read_processes

DEPLOYED = "true"
PAUSED = "paused-for-bcd"
LIST_DEVICES_ONCE = programs_of(Role.MONITOR) | {"nv-hostengine"}
KNOWN_PROGRAMS = programs_of(*Role)
EXIT_SECONDS = 120


class NodePod(NamedTuple):
    """A static pod or a DaemonSet's."""

    pod: Pod
    spec: Mapping[str, Any]

    def selects(self, label: str) -> bool:
        """Return whether the pod is deleted when the label changes."""
        return not self.pod.static_uid and (self.spec.get("nodeSelector") or {}).get(label) == DEPLOYED

    def is_gpu_plugin(self) -> bool:
        """Return whether it looks like a device plugin for GPUs, from any vendor."""
        paths = [(volume.get("hostPath") or {}).get("path", "") for volume in objects_in(self.spec.get("volumes"))]
        is_plugin = any(path.rstrip("/").endswith("/device-plugins") for path in paths)
        return is_plugin and bool(re.search("nvidia|gpu", self.pod.name.partition("/")[2]))


def _cluster(host: Host) -> Joined | None:
    return read_cluster(host, find_kubelet(host))


def read_node_pods(host: Host) -> list[NodePod]:
    """Return the pods that a drain leaves on the Node. Raises BcdError."""
    joined = _cluster(host)
    if joined is None:
        return []
    items = api.list_items(host, pods_url(joined.server, joined.node), joined.kubeconfig)
    try:
        pods = [NodePod(parse_pods([item])[0], item.get("spec") or {}) for item in items]
    except ValueError as error:
        raise StepFailed(f"{joined.server} did not return a list of pods ({error}). Check that address.") from None
    return [found for found in pods if found.pod.belongs_to_node and not found.pod.is_terminal]


def find_pods(host: Host, processes: Sequence[Process]) -> list[Client]:
    """Return the pods that use a GPU or that a label pauses. Raises BcdError."""
    pods = [(found, _members(found.pod, processes)) for found in read_node_pods(host)]
    # A site's DaemonSet may select one of the Operator's labels merely to find the GPU Nodes.
    working = json.dumps([found.spec for found, members in pods if _is_workload(found, members)])
    labels = [label for label in PAUSE_LABELS if label == SITE_LABEL or f'"{label}"' not in working]
    outdated = set(outdated_plugins(host))
    clients = []
    for found, members in pods:
        pod = found.pod
        client = client_of(POD, pod.name, members)._replace(id=pod.static_uid or pod.uid)
        client = client._replace(is_outdated=not outdated.isdisjoint(client.pids))
        lists_once = found.is_gpu_plugin() or any(is_among(member.program, LIST_DEVICES_ONCE) for member in members)
        if label := next(filter(found.selects, labels), ""):
            clients.append(client._replace(pauses=True, setting=label))
        elif lists_once or has_gpu(members):
            restarts = lists_once and not pod.static_uid and not _is_workload(found, members)
            clients.append(client._replace(obstacle=_obstacle(pod), restarts=restarts))
    return clients


def find_other_plugins(processes: Sequence[Process], clients: Sequence[Client]) -> list[Client]:
    """Return NVIDIA's plugins that no eviction restarts: in a static pod, or in a run that ignores the API server."""
    handled = {pid for client in clients if client.pauses or client.restarts for pid in client.pids}
    plugins = [process for process in processes if process.pod and is_among(process.program, [PLUGIN])]
    return [Client(POD, PLUGIN, restarts=True) for plugin in plugins if plugin.pid not in handled]


def end_outdated_plugins(host: Host) -> None:
    """End the plugins that still have the old MIG devices, so that the kubelet restarts them. Raises BcdError."""
    outdated = outdated_plugins(host)
    for process in read_processes(host) if outdated else ():
        if process.pod and process.pid in outdated:
            host.apply(run(("kill", "-TERM", str(process.pid)), f"Restart {PLUGIN}"))
            await_exit(host, [client_of(POD, PLUGIN, [process])])


def _members(pod: Pod, processes: Sequence[Process]) -> list[Process]:
    return [process for process in processes if process.pod == (pod.static_uid or pod.uid)]


def _is_workload(found: NodePod, members: Sequence[Process]) -> bool:
    unknown = [process for process in members if not is_among(process.program, KNOWN_PROGRAMS)]
    if any(process.computes for process in unknown):
        return True
    return any(process.has_node_open for process in unknown) and not found.is_gpu_plugin()


def _obstacle(pod: Pod) -> str:
    if pod.static_uid:
        return "A static pod cannot be paused. Move its manifest away for the run."
    return (
        f"To have the pod of a DaemonSet paused, label the GPU Nodes {SITE_LABEL}=true, and then add that label to the "
        "DaemonSet's nodeSelector."
    )


def pause(host: Host, labels: Sequence[str]) -> None:
    """Take the labels' pods off the Node. The DRA driver goes last, because it releases the claims of the others.

    Raises BcdError.
    """
    others = [label for label in labels if label != DRA_LABEL]
    replace_labels(host, others, DEPLOYED, PAUSED)
    if DRA_LABEL not in labels:
        return
    left: Sequence[str] = ()
    for _waited in poll(host, EXIT_SECONDS, 2):
        left = _pods_with_claims(host, others)
        if not left:
            replace_labels(host, [DRA_LABEL], DEPLOYED, PAUSED)
            return
    raise StepFailed(f"The pod {left[0]} still has its claim after {EXIT_SECONDS} seconds. Check its events.")


def _pods_with_claims(host: Host, labels: Sequence[str]) -> list[str]:
    selected = [found for found in read_node_pods(host) if any(map(found.selects, labels))]
    return [found.pod.name for found in selected if found.spec.get("resourceClaims")]


def replace_labels(host: Host, labels: Sequence[str], old: str, new: str) -> None:
    """Set those of the Node's labels that have the old value, and leave what others have set. Raises BcdError."""
    joined = _cluster(host) if labels else None
    node = own_node(host, joined) if joined else None
    if joined is None or node is None:
        return
    changes = {label: new for label in labels if node.labels.get(label) == old}
    if changes:
        host.apply(label_step(joined, node, changes, f"Set the Node's labels {', '.join(changes)} to {new}"))


def restart(host: Host, pods: Sequence[Pod], processes: Sequence[Process]) -> None:
    """Evict the pods, and wait until their processes have ended. Raises BcdError."""
    if joined := _cluster(host):
        for pod in pods:
            host.apply(eviction_step(joined, pod))
        await_exit(host, [client_of(POD, pod.name, _members(pod, processes)) for pod in pods])


def await_exit(host: Host, clients: Sequence[Client]) -> None:
    """Wait until the processes of the clients have ended. Raises StepFailed."""
    for _waited in poll(host, EXIT_SECONDS, 0.5):
        clients = [client for client in clients if any(read_executable(host, pid) for pid in client.pids)]
        if not clients:
            return
    raise StepFailed(f"The {clients[0].kind} {clients[0].name} still runs after {EXIT_SECONDS} seconds. Stop it.")
