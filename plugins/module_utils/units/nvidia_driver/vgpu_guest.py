# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Recognize a vGPU before it has a driver. It has the device ID of the physical GPU.

The sign is that of NVIDIA's gpu-feature-discovery: "VF" in the vendor's capability in the PCI configuration space.
"""

from __future__ import annotations

from collections.abc import Iterable

from ...engine.host import Host
from ...engine.unit_names import NVIDIA_DRIVER as UNIT
from ...errors import Refused
from ...nvidia.chips import PciGpu, describe_pci_gpu
from ...nvidia.pci import BUS

CONFIG_SIZE = 256  # only root can read more than 64 bytes
STATUS = 0x06
HAS_CAPABILITIES = 0x10
FIRST_CAPABILITY = 0x34
VENDOR_SPECIFIC = 0x09


def refuse_vgpu_guest(host: Host, gpus: Iterable[PciGpu]) -> None:
    """Raise Refused if one of the GPUs is a vGPU."""
    for gpu in gpus:
        if is_vgpu(host.read_at(f"{BUS}/{gpu.address}/config", 0, CONFIG_SIZE)):
            raise Refused(
                f"{UNIT}: GPU {describe_pci_gpu(gpu)} is a vGPU, which the datacenter driver cannot run. Install the "
                "guest driver from your hypervisor's NVIDIA vGPU software or from your cloud provider. bcd then "
                "keeps it with branch: auto."
            )


def is_vgpu(config: bytes) -> bool:
    """Follow the list of capabilities, each of which begins with its ID, the next one's offset and its length."""
    if len(config) < CONFIG_SIZE or not config[STATUS] & HAS_CAPABILITIES:
        return False
    visited = {0}
    offset = config[FIRST_CAPABILITY]
    while offset not in visited and offset < CONFIG_SIZE - 1:
        if config[offset] == VENDOR_SPECIFIC:
            return config[offset + 3 : offset + 5] == b"VF"
        visited.add(offset)
        offset = config[offset + 1]
    return False
