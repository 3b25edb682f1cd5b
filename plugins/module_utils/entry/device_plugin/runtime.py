# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Ask the kubelet's container runtime whether it applies CDI devices.

A runtime without CDI starts the container anyway, without its GPU. Its files do not tell: k3s and RKE2 generate their
own, and containerd 1.6 accepts enable_cdi but ignores it.
"""

from __future__ import annotations

import json
from collections.abc import Collection
from typing import Any

from ...engine.host import Host
from ...errors import StepFailed
from ...formats.protobuf import field, fields_by_number, text_of, values_of
from ...formats.version import release_in
from ...holds.cdi_spec import DEVICE_ID_VARIABLE
from ...nvidia.claims import KIND
from ...system.container_runtime import CDI_SPEC_DIR
from ...system.containerd.model import CRI_VERSION_METHOD
from ...system.kubernetes.kubelet import Kubelet, override_hint

STATUS_METHOD = "/runtime.v1.RuntimeService/Status"
LIST_METHOD = "/runtime.v1.RuntimeService/ListContainers"
CONTAINER_METHOD = "/runtime.v1.RuntimeService/ContainerStatus"
TIMEOUT = 5.0  # seconds
NAME_LABELS = ("container.name", "pod.namespace", "pod.name")
FIRST_CONTAINERD = (1, 7, 2)  # the first that reads a container's CDI devices from the CRI request
# Where a distribution's containerd takes its settings from, if container-toolkit does not manage that file.
CONFIGS = {
    "k3s": "the template of /var/lib/rancher/k3s/agent/etc/containerd/config.toml",
    "rke2": "the template of /var/lib/rancher/rke2/agent/etc/containerd/config.toml",
    "k0s": "/etc/k0s/containerd.d",
    "microk8s": "/var/snap/microk8s/current/args/containerd-template.toml",
}


def read_cdi_problem(host: Host, kubelet: Kubelet) -> str:
    """Return why a container would start without its CDI devices, or "". Raises StepFailed without an answer."""
    socket = kubelet.runtime_socket
    try:
        # VersionResponse: runtime_name 2, runtime_version 3.
        identity = fields_by_number(host.unary(socket, CRI_VERSION_METHOD, timeout=TIMEOUT))
        name = text_of(identity, 2)
        version = text_of(identity, 3)
        config = _read_config(host, socket) if name == "containerd" else {}
    except (StepFailed, ValueError) as error:
        cause = error.message if isinstance(error, StepFailed) else f"{socket} returned {error}."
        raise StepFailed(
            f"Cannot ask the container runtime whether it supports CDI. {cause} If the kubelet uses another socket, "
            f"set {override_hint('runtime_socket')}."
        ) from None
    return _cdi_problem(name, version, config, kubelet)


def read_deprived(host: Host, kubelet: Kubelet, pods: Collection[str]) -> list[str]:
    """Return a message for each running container of these pods whose devices the runtime ignored. Raises StepFailed.

    The kubelet restarts a claim's containers without asking the DRA driver, which therefore cannot refuse that start.
    """
    socket = kubelet.runtime_socket
    messages = []
    try:
        # ListContainersRequest: filter 1 (state 2 (state 1: running)). Its response: containers 1 (id 1, labels 8).
        for container in values_of(host.unary(socket, LIST_METHOD, field(1, field(2, field(1, 1))), TIMEOUT), 1):
            labels = _map_of(container, 8)
            if labels.get("io.kubernetes.pod.uid") in pods:
                # ContainerStatusRequest: container_id 1, verbose 2. Its response: info 2.
                request = field(1, text_of(fields_by_number(container), 1)) + field(2, 1)
                info = json.loads(_map_of(host.unary(socket, CONTAINER_METHOD, request, TIMEOUT), 2).get("info", "{}"))
                if _lacks_devices(info):
                    name, namespace, pod = (labels.get(f"io.kubernetes.{key}") for key in NAME_LABELS)
                    messages.append(
                        f"Container {name} of pod {namespace}/{pod} started while CDI was off, so it has no GPU. "
                        "Delete the pod."
                    )
    except (ValueError, LookupError, TypeError, AttributeError):
        raise StepFailed(f"{socket} returned a container in an unknown format.") from None
    return sorted(messages)


def _lacks_devices(info: dict[str, Any]) -> bool:
    """Compare the kubelet's request with the OCI spec. Only containerd reports the first, and only it can ignore it."""
    asked = any(device["name"].startswith(f"{KIND}=") for device in info.get("config", {}).get("CDI_devices", ()))
    return asked and not any(it.startswith(f"{DEVICE_ID_VARIABLE}=") for it in info["runtimeSpec"]["process"]["env"])


def _map_of(message: bytes, number: int) -> dict[str, str]:
    """A protobuf map is a list of entries: key 1, value 2."""
    return {text_of(entry, 1): text_of(entry, 2) for entry in map(fields_by_number, values_of(message, number))}


def _read_config(host: Host, socket: str) -> dict[str, object]:
    """StatusRequest: verbose 1. StatusResponse: info 2. Raises ValueError without a configuration."""
    config = json.loads(_map_of(host.unary(socket, STATUS_METHOD, field(1, 1), TIMEOUT), 2).get("config", "null"))
    if not isinstance(config, dict):
        raise ValueError("a status without its configuration")
    return config


def _cdi_problem(name: str, version: str, config: dict[str, object], kubelet: Kubelet) -> str:
    if name == "cri-o":  # it has no switch for CDI
        return ""
    runtime = f"The kubelet's runtime, {name} {version} at {kubelet.runtime_socket},"
    if name != "containerd" or (release_in(version) or FIRST_CONTAINERD) < FIRST_CONTAINERD:
        return f"{runtime} is not known to support CDI. Use containerd 1.7.2 or newer, or CRI-O."
    folders = config.get("cdiSpecDirs")
    if config.get("enableCDI") is False:  # the key may be missing once CDI cannot be turned off
        problem = "has CDI turned off"
        setting = "Set enable_cdi = true"
    elif isinstance(folders, list) and CDI_SPEC_DIR not in (str(folder).rstrip("/") for folder in folders):
        problem = f"does not read {CDI_SPEC_DIR}"
        setting = "Add it to cdi_spec_dirs"
    else:
        return ""
    place = CONFIGS.get(kubelet.distribution)
    fix = (
        f"{setting} in {place}, and restart {kubelet.distribution}"
        if place
        else "Converge container-toolkit with cdi: true"
    )
    return f"{runtime} {problem}. {fix}."
