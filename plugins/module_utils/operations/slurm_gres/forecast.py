# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Predict the Gres that a node needs in slurm.conf once it has another MIG layout."""

from __future__ import annotations

from typing import Any

from ...engine.host import Host
from ...engine.plan import History
from ...formats.pci_address import normalize_pci_address
from ...nvidia.gpu import Gpu
from ...units.mig_layout import probe as layout_probe
from ...units.mig_layout.plan import planned_devices
from ...units.mig_layout.settings import check
from .devices import Resource, count_types, default_type
from .files import agrees, render_gres
from .probe import Settings, choose, probe


def forecast_gres(host: Host, layout_settings: dict[str, Any]) -> str | None:
    """Return the new value, or None if the present one serves or gres.conf is not bcd's. Raises BcdError."""
    observed = probe(host, Settings(), History())
    if not observed.record:
        return None
    settings = check(layout_settings)
    gpus = layout_probe.probe(host, settings, History()).gpus
    changing = layout_probe.changing_gpus(gpus, settings)
    inventory = {gpu: devices for gpu, devices in observed.inventory.items() if gpu.uuid not in changing}
    for gpu, mig in gpus:
        layout = settings.of(gpu)
        if layout and gpu.uuid in changing:
            names = planned_devices(gpu, layout, mig)
            inventory[gpu] = [_future_device(gpu, name, number) for number, name in enumerate(names)]
    _goal, choice = choose(Settings(), observed._replace(inventory=inventory))
    counts = count_types(choice.given)
    return None if all(agrees(gres, counts) for gres in observed.gres) else render_gres(counts)


def _future_device(gpu: Gpu, name: str, number: int) -> Resource:
    """Only the type and the GPU of a device decide the Gres."""
    pci = normalize_pci_address(gpu.pci) or gpu.pci
    return Resource(f"{gpu.uuid}/{number}", "", default_type(name), default_type(gpu.name), pci, ())
