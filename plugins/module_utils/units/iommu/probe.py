# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the CPU vendor and the state of the IOMMU."""

from __future__ import annotations

from ...engine.host import Host
from ...engine.plan import History
from ...engine.predicted_host import deferred
from ...engine.unit_names import IOMMU
from ...system.boot.probe import probe_boot, running_cmdline
from .plan import State
from .settings import Settings


def probe(host: Host, settings: Settings | None, _history: History) -> State:
    """Read the CPU vendor, the IOMMUs and the boot loader. `settings` is None when the unit is being removed."""
    return State(
        vendor=read_cpu_vendor(host) if settings else "",
        iommus=host.names("/sys/class/iommu"),
        has_groups=has_iommu_groups(host),
        command_line=running_cmdline(host),
        boot=probe_boot(host, IOMMU),
        guests=deferred(_passthrough_guests, host) if settings is None else (),
        is_passthrough=_is_passthrough(host),
    )


def read_cpu_vendor(host: Host) -> str:
    """Return the first vendor_id in /proc/cpuinfo, or "" if there is none."""
    for line in (host.read("/proc/cpuinfo") or "").splitlines():
        name, _colon, value = line.partition(":")
        if name.rstrip() == "vendor_id" and value.strip():
            return value.split()[0]
    return ""


def has_iommu_groups(host: Host) -> bool:
    """Return whether the kernel has at least one IOMMU group."""
    return bool(host.names("/sys/kernel/iommu_groups"))


def _is_passthrough(host: Host) -> bool:
    """Return whether the first group has an identity mapping. Some kernels are built with that default."""
    return (host.read("/sys/kernel/iommu_groups/0/type") or "").strip() == "identity"


def _passthrough_guests(host: Host) -> tuple[str, ...]:
    from ...tenants import libvirt, qemu  # not for a converged pass

    running = (domain.names[0] for domain in qemu.running_domains(host) if domain.pci)
    return tuple(sorted({*running, *libvirt.defined_guests(host)}))
