# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parse the kubelet's records of device assignments: the pod-resources API and two checkpoint files.

Each source is incomplete. The API omits ordinary init containers, and is empty after a restart until the API server
responds. The checkpoints cover both cases, but keep entries of deleted pods. tenants/pods.py
combines the sources.
"""

from __future__ import annotations

import json
import re
from base64 import b64decode
from binascii import crc32
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from ..formats.protobuf import fields_by_number, text_of, values_of
from ..system.kubernetes.dra import DRIVER
from .claims import KIND

METHOD = "/v1.PodResourcesLister/List"
ALLOCATABLE_METHOD = "/v1.PodResourcesLister/GetAllocatableResources"
# The ways in which a plugin's answer gives a container a GPU: the toolkit's variable, a device node or a CDI name.
GIVES_GPU = re.compile(rb"NVIDIA_VISIBLE_DEVICES(?!\x12\x04(?:void|none))|/dev/nvidia\d|nvidia\.com/gpu=")


class DeviceUse(NamedTuple):
    """A device assigned to a pod, with every name that the source has for it.

    `pod` is its name, "team-a/train-0", or else its UID. `uid` is empty if the source does not report it.
    """

    names: tuple[str, ...]
    pod: str
    uid: str = ""
    driver: str = ""  # for a dynamic resource: its driver, and that driver's device name, which need not be an atom id
    device: str = ""
    resource: str = ""  # for a device plugin's device: its resource name
    is_of_hold: bool = False  # bcd's plugin allocated it; only the checkpoint shows this
    gives_gpu: bool = False  # the plugin gave the container an NVIDIA GPU, whatever it calls the device; the same
    cdi: tuple[str, ...] = ()  # for bcd's DRA driver, whose only name is the atom id: the CDI devices that it prepared
    inherited_claim: str = ""  # the claim through which the pod's replacement would get the device again


def parse_list_response(message: bytes) -> tuple[DeviceUse, ...]:
    """Parse the v1 List response. Raise ValueError if it is malformed.

    Field numbers: PodResources name 1, namespace 2, containers 3; ContainerResources devices 2, dynamic_resources 5;
    ContainerDevices device_ids 2; DynamicResource claim_resources 4.
    """
    uses: list[DeviceUse] = []
    for pod in values_of(message, 1):
        fields = fields_by_number(pod)
        name = f"{text_of(fields, 2)}/{text_of(fields, 1)}"
        for container in fields.get(3, ()):
            parts = fields_by_number(container)
            for devices in parts.get(2, ()):
                resource = text_of(fields_by_number(devices), 1)
                uses += [DeviceUse((device.decode(),), name, resource=resource) for device in values_of(devices, 2)]
            for dynamic in parts.get(5, ()):
                uses += [_parse_claim_resource(claim, name) for claim in values_of(dynamic, 4)]
    return tuple(uses)


def parse_allocatable_response(message: bytes) -> tuple[tuple[str, str], ...]:
    """Return the resource name and id of each healthy device. Raise ValueError if the response is malformed.

    Field numbers: devices 1; ContainerDevices resource_name 1, device_ids 2.
    """
    groups = map(fields_by_number, values_of(message, 1))
    return tuple((text_of(group, 1), device.decode()) for group in groups for device in group.get(2, ()))


def _parse_claim_resource(message: bytes, pod: str) -> DeviceUse:
    """Parse a ClaimResource: cdi_devices 1 (CDIDevice: name 1), driver_name 2, pool_name 3, device_name 4."""
    fields = fields_by_number(message)
    names = [text_of(fields_by_number(device), 1) for device in fields.get(1, ())]
    return dynamic_resource_use(text_of(fields, 2), text_of(fields, 3), text_of(fields, 4), names, pod)


def atom_of(device: str) -> str:
    """Return the atom id of a device of bcd's DRA driver, which names them by `pods.device_key`."""
    return re.sub(r"-(?=(?:gi|ci|s)\d)", "/", device.replace("gpu-", "GPU-", 1))


def dynamic_resource_use(driver: str, pool: str, device: str, cdi: list[str], pod: str, uid: str = "") -> DeviceUse:
    """Return the use of a DRA driver's device. For bcd's, the CDI names do not count: a slot's name its GPU."""
    if driver == DRIVER:
        return DeviceUse((atom_of(device),), pod, uid, driver, device, resource=DRIVER, cdi=tuple(cdi))
    return DeviceUse((f"{driver}/{pool}/{device}", *cdi, device), pod, uid, driver, device)


def parse_device_checkpoint(text: str) -> tuple[DeviceUse, ...]:
    """Parse kubelet_internal_checkpoint, including deleted pods. Raise ValueError if it is malformed.

    Its checksum is specific to Go and is not verified.
    """
    return _parse_checkpoint(_device_plugin_uses, json.loads(text))


def parse_dra_checkpoint(text: str) -> tuple[DeviceUse, ...]:
    """Parse dra_manager_state into one use per device and pod. Raise ValueError if it is malformed."""
    return _parse_checkpoint(_dra_uses, json.loads(text))


def _parse_checkpoint(parse: Callable[[Any], Iterator[DeviceUse]], record: Any) -> tuple[DeviceUse, ...]:
    try:
        return tuple(parse(record))
    except (KeyError, TypeError, AttributeError) as error:
        raise ValueError(f"unrecognized format ({type(error).__name__}: {error})") from None


def _device_plugin_uses(record: Any) -> Iterator[DeviceUse]:
    for entry in _require_list(record["Data"]["PodDeviceEntries"]):
        uid = _require_name(entry["PodUID"])
        given = entry["DeviceIDs"]
        # Keyed by NUMA node since Kubernetes 1.20.
        parts = given.values() if isinstance(given, dict) else (given,)
        resource = str(entry.get("ResourceName") or "")
        answer = b64decode(entry.get("AllocResp") or "")  # the plugin's
        use = DeviceUse((), uid, uid, resource=resource, is_of_hold=f"{KIND}=".encode() in answer)
        use = use._replace(gives_gpu=bool(GIVES_GPU.search(answer)))
        for device in (device for part in parts for device in _require_list(part)):
            yield use._replace(names=(_require_name(device),))


def _dra_uses(record: Any) -> Iterator[DeviceUse]:
    data = _require_name(record["Data"])
    if crc32(data.encode("utf-8", "surrogatepass")) != record["Checksum"]:
        raise ValueError("checksum mismatch")
    for claim in _require_list(json.loads(data)["ClaimInfoStateList"]):
        for uid in claim["PodUIDs"] or {}:
            for driver, state in (claim["DriverState"] or {}).items():
                for device in _require_list(state["Devices"]):
                    cdi = [_require_name(name) for name in _require_list(device.get("CDIDeviceIDs"))]
                    pool = _require_name(device["PoolName"])
                    device_name = _require_name(device["DeviceName"])
                    yield dynamic_resource_use(driver, pool, device_name, cdi, _require_name(uid), uid)


def _require_name(given: Any) -> str:
    if not isinstance(given, str) or not given:
        raise ValueError("expected a name")
    return given


def _require_list(given: Any) -> list[Any]:
    """Return the value as a list. Go may write an empty list as null."""
    if given is None:
        return []
    if not isinstance(given, list):
        raise ValueError("expected a list")
    return given
