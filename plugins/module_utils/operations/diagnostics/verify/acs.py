# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check that no PCIe port between a GPU and an RDMA adapter sends their traffic through the root complex."""

from __future__ import annotations

import re
from collections.abc import Collection
from itertools import product

from ....engine.host import Host
from ....errors import StepFailed
from ....formats.pci_address import normalize_pci_address
from ....health.devices import NOT_TESTED, PASSED, WARNING
from ....nvidia import pci
from .checks import Verdict

EXTENDED_CAPABILITIES = 0x100  # where the list starts
ACS = 0x000D  # an ID in that list
CONTROL = 6  # a register's offset
# Request redirect, completion redirect and egress control: the bits that disable_acs_redir clears.
REDIRECTS = 0x04 | 0x08 | 0x20
DETECT_VM = ("systemd-detect-virt", "--vm")


def check_acs(host: Host, adapters: Collection[str]) -> Verdict:
    """Check the ports between the host's own GPUs and these adapters. Raises StepFailed if one cannot be read."""
    if _is_virtual_machine(host):
        return NOT_TESTED, "This is a virtual machine, whose hypervisor needs ACS."
    if not adapters:
        return NOT_TESTED, "No RDMA adapter on the PCI bus has an active port."
    root_ports = _ports_between(host, adapters)
    if not root_ports:
        return PASSED, "No GPU shares a PCIe switch with an active RDMA adapter, so ACS does not change their path."
    controls = {port: control for port in sorted(root_ports) if (control := read_control(host, port)) is not None}
    redirecting = [port for port, control in controls.items() if control & REDIRECTS]
    if not redirecting:
        return PASSED, f"None of the {len(root_ports)} PCIe port(s) between GPUs and RDMA adapters redirects traffic."
    problem = f"ACS redirects traffic between GPUs and RDMA adapters at {', '.join(redirecting)}"
    cmdline = host.read("/proc/cmdline") or ""
    if "config_acs=" in cmdline:  # Data Direct adapters need redirection on some ports
        return NOT_TESTED, f"{problem}, which may be what the kernel argument config_acs asks for."
    isolated = _root_ports_of_guests(host)
    if all(root_ports[port] in isolated for port in redirecting):
        return NOT_TESTED, f"{problem}. Devices on vfio-pci share those switches, and need it."
    # Also the ports that are off already, because the kernel heeds only the last such argument.
    fix = _describe_fix([port for port in controls if root_ports[port] not in isolated], cmdline)
    return WARNING, f"{problem}, so GPUDirect RDMA is slow or hangs. {fix}"


def _ports_between(host: Host, adapters: Collection[str]) -> dict[str, str]:
    """Return each port on the path from a GPU to an adapter, with the root port above it."""
    gpus = [_bridges(host, gpu.address) for gpu in pci.gpus(host) if not gpu.is_on_vfio]
    nics = [_bridges(host, adapter) for adapter in adapters]
    return {port: gpu[0] for gpu, nic in product(gpus, nics) for port in _path(gpu, nic)}


def _describe_fix(ports: list[str], cmdline: str) -> str:
    """Return how to turn redirection off for these ports, and keep it off for those on the kernel's command line."""
    where = "to the arguments of the unit kernel-arguments"
    if present := re.findall(r"disable_acs_redir=([^\s,\"]+)", cmdline):
        ports = [*present[-1].split(";"), *ports]
        where += ", in place of the present one"
    listed = ";".join(dict.fromkeys(ports))
    return (
        f'Add "pci=disable_acs_redir={listed}" {where}, converge, and reboot the node. That merges IOMMU groups: '
        "leave ACS on if a device below these ports is to go to a virtual machine."
    )


def read_control(host: Host, address: str) -> int | None:
    """Return a port's ACS Control register, or None if it has no ACS. Raises StepFailed."""
    offset = EXTENDED_CAPABILITIES
    visited = set()
    while offset >= EXTENDED_CAPABILITIES and offset not in visited:
        visited.add(offset)
        header = _read_register(host, address, offset, 4)
        if header & 0xFFFF == ACS:
            return _read_register(host, address, offset + CONTROL, 2)
        offset = header >> 20 & 0xFFC
    return None


def _read_register(host: Host, address: str, offset: int, size: int) -> int:
    """Without CAP_SYS_ADMIN the file ends after 64 bytes, and a device that does not respond reads as all ones."""
    data = host.read_at(f"{pci.BUS}/{address}/config", offset, size)
    if len(data) < size or data == b"\xff" * size:
        raise StepFailed(
            f"Cannot read the extended configuration space of PCIe port {address}, so its ACS setting is unknown. "
            f"Check it as root with lspci -vvv -s {address}."
        )
    return int.from_bytes(data, "little")


def _is_virtual_machine(host: Host) -> bool:
    answer = host.ask(DETECT_VM)
    if answer.rc and answer.out.strip() != "none":
        raise StepFailed(f"{' '.join(DETECT_VM)} exited with {answer.rc}. Check that systemd is installed.")
    return answer.rc == 0


def _bridges(host: Host, address: str) -> list[str]:
    """Return the bridges above a device, from its root port down."""
    return [name for name in (host.link(f"{pci.BUS}/{address}") or "").split("/")[:-1] if normalize_pci_address(name)]


def _path(first: list[str], second: list[str]) -> list[str]:
    """Return the bridges from two devices up to the one they share, or none if only the root complex joins them."""
    shared = sum(one == other for one, other in zip(first, second))
    return [*first[shared - 1 :], *second[shared:]] if shared else []


def _root_ports_of_guests(host: Host) -> set[str]:
    """Return the root ports above the devices on vfio-pci or one of its variants."""
    on_vfio = (name for name in host.names(pci.BUS) if "vfio" in (host.link(f"{pci.BUS}/{name}/driver") or ""))
    return {port for address in on_vfio for port in _bridges(host, address)[:1]}
