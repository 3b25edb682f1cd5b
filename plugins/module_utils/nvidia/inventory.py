# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Identify the GPUs on the PCI bus, whichever driver has them."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress

from ..engine.host import Host
from ..errors import NotReady, StepFailed
from ..formats.pci_address import normalize_pci_address
from . import pci
from .driver import DRIVER, driver_gpus
from .gpu import Gpu, is_gpu
from .products import product_name
from .smi.client import IDENTITY_FIELDS
from .smi.per_gpu import each_gpu
from .vfio import Taken


def identify_gpus(host: Host, taken: Mapping[str, Taken]) -> tuple[Gpu, ...]:
    """Return the physical GPUs with the kernel's addresses. An unknown UUID or name is empty.

    The index is the one that nvidia-smi would show if the vfio unit had taken no GPU, or -1 if it would show none.
    """
    on_bus = [gpu for gpu in pci.gpus(host) if not pci.is_virtual_function(host, gpu)]
    listed = _listed_gpus(host) if any(gpu.driver == "nvidia" for gpu in on_bus) else {}
    gpus: list[Gpu] = []
    for device in on_bus:
        current = listed.get(normalize_pci_address(device.address))
        saved = taken[device.address].gpu if device.address in taken else None
        known = current or saved or Gpu(-1, "", "", "")
        has_index = saved.index >= 0 if saved else bool(current) or not (device.is_on_vfio or listed)
        name = known.name or product_name(device.device, pci.subsystem_id(host, device)) or ""
        index = sum(gpu.index >= 0 for gpu in gpus) if has_index else -1
        gpus.append(Gpu(index, known.uuid if is_gpu(known.uuid) else "", device.address, name))
    return tuple(gpus)


def _listed_gpus(host: Host) -> dict[str | None, Gpu]:
    """Prefer nvidia-smi, because /proc lacks the UUID of a GPU that nothing has opened yet."""
    gpus = [Gpu(-1, gpu.uuid, gpu.pci, gpu.model) for gpu in driver_gpus(host)]
    with suppress(NotReady, StepFailed):
        gpus += [gpu for gpu, _row in each_gpu(host, IDENTITY_FIELDS)] if host.exists(DRIVER) else []
    return {normalize_pci_address(gpu.pci): gpu for gpu in gpus}
