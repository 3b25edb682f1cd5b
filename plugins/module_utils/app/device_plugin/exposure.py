# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Detect ForeignGpuExposure: another way for pods to get this host's GPUs, which would bypass the holds."""

from __future__ import annotations

import re
from collections.abc import Collection

from ...engine.host import Host
from ...engine.outcome import Condition
from ...errors import StepFailed
from ...nvidia.pod_resources import ALLOCATABLE_METHOD, parse_allocatable_response
from ...nvidia.pods import TIMEOUT
from ...system.kubernetes.kubelet import find_kubelet
from ...units.container_toolkit.config import CDI_ONLY, CONFIG, parse_toolkit_config
from .protocol import DIRECTORY, SERVICE

CONDITION = "ForeignGpuExposure"
PLUGIN, TOOLKIT = "ForeignDevicePlugin", "PermissiveToolkit"  # reasons
TOOLKIT_DEFAULTS = dict(zip(CDI_ONLY, (True, False)))
NVIDIA_SOCKET = re.compile(r"nvidia-?(gpu|mig).*\.sock", re.IGNORECASE)
NVIDIA_DEVICE = re.compile(r"(GPU|MIG)-[0-9a-f]{8}-", re.IGNORECASE)


def read_exposure(host: Host, resources: Collection[str]) -> tuple[Condition, ...]:
    """Return the condition if the GPUs are exposed. `resources` are this plugin's own."""
    try:
        plugins, toolkit = _foreign_plugins(host, resources), _permissive_keys(host)
    except StepFailed as error:
        return (Condition(CONDITION, "true", "CheckFailed", f"{error.message} No device is offered until then."),)
    messages = []
    if plugins:
        messages.append(f"Another device plugin offers GPUs ({', '.join(plugins)}). Remove it from this node.")
    if toolkit:
        messages.append(
            f"Any pod can take any GPU, because {CONFIG} does not set {' and '.join(toolkit)} to false. Converge "
            "container-toolkit with cdi: true."
        )
    message = " ".join((*messages, "No device is offered until then."))
    return (Condition(CONDITION, "true", PLUGIN if plugins else TOOLKIT, message),) if messages else ()


def _permissive_keys(host: Host) -> list[str]:
    text = host.read(CONFIG)
    if text is None and not host.which("nvidia-container-runtime"):
        return []
    config = {**TOOLKIT_DEFAULTS, **parse_toolkit_config(text or "")}
    return [key for key in CDI_ONLY if config[key] is not False]


def _foreign_plugins(host: Host, resources: Collection[str]) -> list[str]:
    """Name the other resources that have GPUs, and the live sockets of NVIDIA's plugin.

    The kubelet keeps one plugin for each resource, so only its socket reveals a plugin that uses one of `resources`.
    """
    try:
        kubelet = find_kubelet(host)
        answer = host.unary(kubelet.pod_resources_socket, ALLOCATABLE_METHOD, timeout=TIMEOUT) if kubelet else b""
        devices = parse_allocatable_response(answer)
    except (StepFailed, ValueError):  # a kubelet that does not respond starts no pods either
        devices = ()
    names = {name for name, device in devices if name not in resources and NVIDIA_DEVICE.search(device)}
    sockets = [f"{DIRECTORY}/{name}" for name in host.names(DIRECTORY) if NVIDIA_SOCKET.fullmatch(name)]
    return [*sorted(names), *(path for path in sockets if _responds(host, path))]


def _responds(host: Host, path: str) -> bool:
    try:
        host.unary(path, f"/{SERVICE}/GetDevicePluginOptions", timeout=TIMEOUT)
    except StepFailed:
        return False
    return True
