# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The messages of the kubelet's pluginregistration/v1 and dra/v1. Each docstring names the fields by number."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ...formats.protobuf import field, fields_by_number, text_of, values_of
from ...system.kubernetes.dra import DRIVER, Allocated

REGISTRATION = "pluginregistration.Registration"
SERVICE = "k8s.io.kubelet.pkg.apis.dra.v1.DRAPlugin"

Prepared = Mapping[Allocated, Iterable[str]]  # the CDI devices of each


class ClaimName(NamedTuple):
    namespace: str
    uid: str
    name: str


def plugin_info(endpoint: str) -> bytes:
    """PluginInfo: type 1, name 2, endpoint 3, supported_versions 4."""
    return field(1, "DRAPlugin") + field(2, DRIVER) + field(3, endpoint) + field(4, "v1.DRAPlugin")


def registration_error(message: bytes) -> str:
    """RegistrationStatus: plugin_registered 1, error 2. Return "" if the kubelet has accepted the driver."""
    return "" if message.startswith(field(1, 1)) else text_of(fields_by_number(message), 2) or "it gave no reason"


def parse_claims(message: bytes) -> list[ClaimName]:
    """A request to prepare or unprepare: claims 1, each with namespace 1, uid 2, name 3."""
    claims = map(fields_by_number, values_of(message, 1))
    return [ClaimName(*(text_of(claim, number) for number in (1, 2, 3))) for claim in claims]


def claim_response(uid: str, prepared: Prepared | None = None, error: str = "") -> bytes:
    """One entry of claims 1 (key 1, value 2). The value has devices 1 and error 2, and is empty when unpreparing.

    Device: request_names 1, pool_name 2, device_name 3, cdi_device_ids 4.
    """
    devices = b"".join(field(1, _device(device, names)) for device, names in (prepared or {}).items())
    return field(1, field(1, uid) + field(2, devices + (field(2, error) if error else b"")))


def _device(device: Allocated, names: Iterable[str]) -> bytes:
    """A container names a request, so that of a subrequest ("gpu/large") is reported by its parent's name."""
    head = field(1, device.request.partition("/")[0]) + field(2, device.pool) + field(3, device.device)
    return head + b"".join(field(4, name) for name in names)
