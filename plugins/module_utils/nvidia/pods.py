# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the devices that the kubelet gave to pods. tenants/pods.py combines these sources.

Plugins spell device names differently: DRA names have no capitals or "_", and CDI names have no "/". Devices are
therefore compared by key: "gpu-<uuid>", "gpu-<uuid>-gi1-ci0" or "gpu-<uuid>-s3". All spellings of an id share one
key, and different ids never do.
"""

from __future__ import annotations

import json
import re

from ..engine.host import Host
from ..errors import StepFailed
from ..system.kubernetes import dra
from ..system.kubernetes import probe as kubernetes
from ..system.kubernetes.kubelet import DEVICE_PLUGINS, Kubelet, find_kubelet
from .pod_resources import (
    METHOD,
    DeviceUse,
    dynamic_resource_use,
    parse_device_checkpoint,
    parse_dra_checkpoint,
    parse_list_response,
)

CHECKPOINT = f"{DEVICE_PLUGINS}/kubelet_internal_checkpoint"
TIMEOUT = 5.0  # seconds; every probe queries the kubelet again
REPLICA = "::"  # NVIDIA's device plugin names replicas of a shared device "GPU-...::3"
PLUGIN_SERVICE = "v1beta1.DevicePlugin"
NVIDIA_DRA = "gpu.nvidia.com"
GET_INFO = "/pluginregistration.Registration/GetInfo"
NVIDIA_SOCKET = re.compile(r"nvidia-?(gpu|mig).*\.sock", re.IGNORECASE)


def query_kubelet(host: Host, kubelet: Kubelet) -> tuple[DeviceUse, ...]:
    """Return the devices of running pods from the pod-resources API."""
    socket = kubelet.pod_resources_socket
    answer = host.unary(socket, METHOD, timeout=TIMEOUT)
    try:
        return parse_list_response(answer)
    except ValueError as error:
        raise StepFailed(f"{socket} returned {error} for {METHOD}. Check the kubelet log.") from None


def read_checkpoints(host: Host, kubelet: Kubelet | None = None) -> tuple[DeviceUse, ...]:
    """Return the devices in the kubelet's checkpoints, including those of deleted pods."""
    uses: list[DeviceUse] = []
    kubelet = kubelet or find_kubelet(host)
    if kubelet is None:
        return ()
    for path, parse in ((CHECKPOINT, parse_device_checkpoint), (kubelet.dra_checkpoint, parse_dra_checkpoint)):
        text = host.read(path)
        if text is None:  # no plugin has registered, or no claim has been prepared
            continue
        try:
            uses += parse(text)
        except (ValueError, RecursionError) as error:
            raise StepFailed(f"Cannot parse {path}: {error}. Check the kubelet log.") from None
    return tuple(uses)


def read_allocated(host: Host, kubelet: Kubelet | None) -> tuple[DeviceUse, ...]:
    """Return the devices of bcd's DRA driver that the scheduler gave to pods, which the kubelet may not know yet.

    Raises BcdError.
    """
    joined = kubernetes.read_cluster(host, kubelet) if kubelet and host.exists(dra.driver_folder(kubelet)) else None
    return tuple(
        dynamic_resource_use(dra.DRIVER, allocated.pool, allocated.device, [], pod.name, pod.uid)._replace(
            inherited_claim=name if name in pod.inherited_claims else ""
        )
        for pod in (kubernetes.pods(host, joined) if joined else ())
        for name in (() if pod.is_terminal else pod.claims)
        if joined and (claim := dra.read_claim(host, joined, pod.name.partition("/")[0], name))
        for allocated in claim.devices
    )


def read_registered(host: Host) -> dict[str, tuple[str, ...]]:
    """Return the ids of the healthy devices by resource. The checkpoint keeps a stopped plugin's for minutes."""
    text = host.read(CHECKPOINT)
    try:
        registered = json.loads(text)["Data"].get("RegisteredDevices") or {} if text else {}
        return {name: tuple(map(str, devices or ())) for name, devices in registered.items()}
    except (ValueError, RecursionError, LookupError, TypeError, AttributeError):
        raise StepFailed(f"Cannot parse {CHECKPOINT}. Check the kubelet log.") from None


def nvidia_plugin_sockets(host: Host) -> list[str]:
    """Return the sockets on which NVIDIA's plugin responds. Only they reveal it under bcd's resource names."""
    sockets = (f"{DEVICE_PLUGINS}/{name}" for name in host.names(DEVICE_PLUGINS) if NVIDIA_SOCKET.fullmatch(name))
    return [path for path in sockets if _responds(host, path, f"/{PLUGIN_SERVICE}/GetDevicePluginOptions")]


def has_dra_driver(host: Host, kubelet: Kubelet, driver: str) -> bool:
    """Return whether a DRA driver runs. The name of its socket may include the UID of its pod."""
    folder = dra.registration_socket(kubelet).rpartition("/")[0]
    return any(_responds(host, f"{folder}/{name}", GET_INFO) for name in host.names(folder) if name.startswith(driver))


def _responds(host: Host, path: str, method: str) -> bool:
    try:
        host.unary(path, method, timeout=TIMEOUT)
    except StepFailed:
        return False
    return True


def device_key(name: str) -> str:
    """Return the key of an atom id, a CDI name ("bcd.dev/gpu=GPU-..._s3") or a plugin's spelling of either."""
    return name.rpartition("=")[2].partition(REPLICA)[0].lower().replace("/", "-").replace("_", "-")
