# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Detect ForeignGpuExposure: another way for pods to get this host's GPUs, which would bypass the holds."""

from __future__ import annotations

import re
from collections.abc import Collection
from contextlib import suppress
from typing import Final

from ...engine.host import Host
from ...engine.outcome import Condition
from ...errors import BcdError, StepFailed
from ...nvidia import gpu_operator
from ...nvidia.pod_resources import ALLOCATABLE_METHOD, parse_allocatable_response
from ...nvidia.pods import NVIDIA_DRA, TIMEOUT, has_dra_driver, nvidia_plugin_sockets, read_registered
from ...system.kubernetes.kubelet import Kubelet
from ...units.container_toolkit.config import CDI_ONLY, CONFIG, parse_toolkit_config

CONDITION: Final = "ForeignGpuExposure"
TOOLKIT_DEFAULTS = dict(zip(CDI_ONLY, (True, False)))
NVIDIA_DEVICE = re.compile(r"(GPU|MIG)-[0-9a-f]{8}-", re.IGNORECASE)


def read_exposure(host: Host, kubelet: Kubelet | None, resources: Collection[str]) -> tuple[Condition, ...]:
    """Return the condition if the GPUs are exposed. `resources` are this plugin's own. Raises StepFailed."""
    plugins = _foreign_plugins(host, kubelet, resources)
    toolkit = _permissive_keys(host)
    messages = []
    if plugins:
        fix = f"For the GPU Operator's, {gpu_operator.DEVICE_PLUGIN.advice}."
        messages.append(f"Another device plugin offers GPUs ({', '.join(plugins)}). Remove it from this node. {fix}")
    if toolkit:
        messages.append(
            f"Any pod can take any GPU, because {CONFIG} does not set {' and '.join(toolkit)} to false. Converge "
            "container-toolkit with cdi: true and without cdiOnly: false."
        )
    if not messages:
        return ()
    message = " ".join((*messages, "No device is offered until then."))
    return (Condition(CONDITION, "true", "ForeignDevicePlugin" if plugins else "PermissiveToolkit", message),)


def check_failed(error: BcdError) -> Condition:
    """Return the condition for a host on which exposure cannot be ruled out."""
    return Condition(CONDITION, "true", "CheckFailed", f"{error.message} No device is offered until then.")


def _permissive_keys(host: Host) -> list[str]:
    text = host.read(CONFIG)
    if text is None and not host.which("nvidia-container-runtime"):
        return []
    config = {**TOOLKIT_DEFAULTS, **parse_toolkit_config(text or "")}
    return [key for key in CDI_ONLY if config[key] is not False]


def _foreign_plugins(host: Host, kubelet: Kubelet | None, resources: Collection[str]) -> list[str]:
    """Name the other resources that have GPUs, the live sockets of NVIDIA's plugin, and its DRA driver."""
    devices = _healthy_devices(host, kubelet) if kubelet else ()
    names = {name for name, device in devices if name not in resources and NVIDIA_DEVICE.search(device)}
    drivers = []
    if kubelet and has_dra_driver(host, kubelet, NVIDIA_DRA):
        drivers.append(f"the DRA driver {NVIDIA_DRA}")
    return [*sorted(names), *nvidia_plugin_sockets(host), *drivers]


def _healthy_devices(host: Host, kubelet: Kubelet) -> tuple[tuple[str, str], ...]:
    """Return the resource and id of each. Only the kubelet itself knows at once that a plugin has stopped."""
    with suppress(StepFailed, ValueError):
        return parse_allocatable_response(host.unary(kubelet.pod_resources_socket, ALLOCATABLE_METHOD, timeout=TIMEOUT))
    return tuple((name, device) for name, devices in read_registered(host).items() for device in devices)
