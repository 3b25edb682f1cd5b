# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The messages of k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1. Each docstring names the fields by number."""

from __future__ import annotations

from collections.abc import Iterable

from ...formats.protobuf import field, values_of
from ...nvidia.pods import PLUGIN_SERVICE
from ...system.kubernetes.kubelet import DEVICE_PLUGINS
from .offer import Grant, Offer

DIRECTORY = DEVICE_PLUGINS
KUBELET_SOCKET = f"{DIRECTORY}/kubelet.sock"
SERVICE = PLUGIN_SERVICE
REGISTER = "/v1beta1.Registration/Register"
OPTIONS = field(1, 1)  # DevicePluginOptions: pre_start_required 1


def register_request(socket_name: str, resource: str) -> bytes:
    """RegisterRequest: version 1, endpoint 2, resource_name 3."""
    return field(1, "v1beta1") + field(2, socket_name) + field(3, resource)


def list_response(offers: Iterable[Offer]) -> bytes:
    """ListAndWatchResponse: devices 1. Device: ID 1, health 2, topology 3. TopologyInfo: nodes 1. NUMANode: ID 1."""
    return b"".join(field(1, _device(offer)) for offer in offers)


def _device(offer: Offer) -> bytes:
    topology = b"" if offer.numa is None else field(3, field(1, field(1, offer.numa)))
    return field(1, offer.id) + field(2, "Unhealthy" if offer.problem and not offer.is_kept else "Healthy") + topology


def parse_allocate_request(message: bytes) -> list[list[str]]:
    """AllocateRequest: container_requests 1, each with devices_ids 1. Raises ValueError if it is malformed."""
    return [[device.decode() for device in values_of(container, 1)] for container in values_of(message, 1)]


def allocate_response(grants: Iterable[Grant]) -> bytes:
    """AllocateResponse: container_responses 1, each with envs 1 (key 1, value 2) and cdi_devices 5 (name 1)."""
    return b"".join(field(1, _container(grant)) for grant in grants)


def _container(grant: Grant) -> bytes:
    variables = b"".join(field(1, field(1, name) + field(2, value)) for name, value in grant.env.items())
    return variables + b"".join(field(5, field(1, name)) for name in grant.cdi_devices)
