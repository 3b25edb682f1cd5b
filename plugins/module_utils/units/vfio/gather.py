# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather the GPUs that are reserved for vfio-pci."""

from __future__ import annotations

from ...engine.findings import Applied, Findings, Part, left_out
from ...engine.host import Host
from ...nvidia import pci
from ...nvidia.pci import VFIO_SCRIPT
from ...nvidia.vfio import read_record
from ...system.systemd.model import ADMIN_UNIT_DIR
from .files import HOOK, SERVICE
from .owners import vfio_owners

ON_DEMAND = "It is on vfio-pci, but not through this unit. Select it by pci to keep it there at every boot."


def gather(host: Host, _applied: Applied) -> Findings:
    """Propose the unit's own GPUs by PCI address. libvirt also binds GPUs, but only while their guests run."""
    record = read_record(host)
    parts = [Part("libvirtHook", {"libvirtHook": True})] if host.exists(HOOK) else []
    if record:
        parts.insert(0, Part("the GPUs", {"gpus": [{"select": {"pci": address}} for address in record]}))
    others = [gpu.address for gpu in pci.gpus(host) if gpu.is_on_vfio and gpu.address not in record]
    notes = tuple(
        left_out(f"GPU {address}", ON_DEMAND + "".join(f" Now {owner}." for owner in vfio_owners(host, address)))
        for address in others
    )
    return Findings(tuple(parts), notes, harmless=(VFIO_SCRIPT, f"{ADMIN_UNIT_DIR}/{SERVICE}", HOOK))
