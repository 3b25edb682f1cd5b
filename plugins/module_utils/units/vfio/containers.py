# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the Docker containers that would not start, or would start on another GPU, once a GPU is on vfio-pci."""

from __future__ import annotations

from ...engine.host import Host
from ...nvidia.gpu import Gpu
from ...system.docker import Container, read_containers


def dependent_containers(host: Host, gpu: Gpu) -> list[Container]:
    """Return the containers that request the GPU, or a later index, which the move renumbers.

    `gpu` has the index that nvidia-smi prints now. A container with --gpus all takes the GPUs that are left.
    """
    return [container for container in read_containers(host) if any(_changes(name, gpu) for name in container.devices)]


def _changes(device: str, gpu: Gpu) -> bool:
    index = device.partition(":")[0]  # a MIG device is GPU:DEVICE
    return int(index) >= gpu.index if index.isdecimal() else device == gpu.uuid
