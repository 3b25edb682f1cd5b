# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find NVIDIA GPUs, NVSwitches and their management devices on the PCI bus, which needs no driver."""

from __future__ import annotations

import re

from ..engine.host import Host
from ..errors import StepFailed
from ..formats.pci_address import kernel_address, normalize_pci_address
from .chips import PciGpu
from .driver import driver_gpus, loaded_driver
from .gpu import Gpu
from .lxc import is_guest_without_gpu, is_lxc_guest

BUS = "/sys/bus/pci/devices"
VFIO_SCRIPT = "/etc/bcd-vfio.sh"  # exists while the vfio unit has a GPU, and any account can see it

# Vendor IDs.
NVIDIA = "0x10de"
MELLANOX = "0x15b3"

DISPLAY = "0x03"  # the base class of display and 3D controllers; NVSwitches are bridges, a GPU's sound is multimedia
VGA = "0x0300"
BRIDGE = "0x0680"  # the class of NVSwitches
NETWORK = "0x02"  # the base class of network and InfiniBand controllers
MANAGEMENT_MARK = "SW_MNG"  # marks the management devices of NVLink 5 switches in their vital product data


def gpus(host: Host) -> tuple[PciGpu, ...]:
    """Return NVIDIA's display and 3D controllers, sorted by address. Raise StepFailed for an invalid device id."""
    return tuple(
        PciGpu(address, _parse_device_id(device, f"{BUS}/{address}/device"), driver, _is_vga(host, address))
        for address, device, driver in list_display_devices(host)
    )


def _is_vga(host: Host, address: str) -> bool:
    return (host.read(f"{BUS}/{address}/class") or "").startswith(VGA)


def has_taken_all(host: Host) -> bool:
    """Return whether the vfio unit has left no GPU for the NVIDIA driver."""
    if not host.exists(VFIO_SCRIPT):
        return False
    on_bus = gpus(host)
    return bool(on_bus) and all(gpu.is_on_vfio for gpu in on_bus)


def is_virtual_function(host: Host, gpu: PciGpu) -> bool:
    """Return whether the device is an SR-IOV function of another GPU."""
    return host.link(f"{BUS}/{gpu.address}/physfn") is not None


def numa_node(host: Host, address: str) -> int | None:
    """Return a PCI device's NUMA node. The kernel reports -1 if it has none."""
    domain, _colon, rest = (normalize_pci_address(address) or "0:").lower().partition(":")
    text = (host.read(f"{BUS}/{int(domain, 16):04x}:{rest}/numa_node") or "").strip()
    return int(text) if text.isdecimal() else None


def subsystem_id(host: Host, gpu: PciGpu) -> int:
    """Return the ID of the GPU's board, or 0 if it has none. Raise StepFailed for an invalid one."""
    path = f"{BUS}/{gpu.address}/subsystem_device"
    return _parse_device_id(host.read(path) or "0x0", path)


def with_pci_ids(host: Host, gpu: Gpu) -> Gpu:
    """Return the GPU with the IDs and functions by which a selector can name it. One that has left the bus has none."""
    address = kernel_address(gpu.pci)
    others = [name for name in host.names(BUS) if name != address and name[:-1] == address[:-1]]
    pci_id = _read_pci_id(host, address)
    functions = {name: _read_pci_id(host, name) for name in sorted(others)}
    return gpu._replace(
        pci_id=pci_id, functions=tuple((name, found) for name, found in functions.items() if found not in ("", pci_id))
    )


def _read_pci_id(host: Host, address: str) -> str:
    device = (host.read(f"{BUS}/{address}/device") or "").strip()
    return device and f"{NVIDIA}:{device}".replace("0x", "")


def _parse_device_id(text: str, path: str) -> int:
    if not re.fullmatch(r"0x[0-9a-f]{1,8}", text.strip(), re.IGNORECASE):
        raise StepFailed(f"{path} contains the invalid device ID {text[:40]!r}. Check the kernel log for PCI errors.")
    return int(text, 16)


def list_display_devices(host: Host) -> list[tuple[str, str, str]]:
    """Return the address, raw device id and bound driver ("" if none) of each NVIDIA GPU."""
    devices = []
    for address in _own_gpus(host, _find_devices(host, NVIDIA, DISPLAY)):
        device = host.read(f"{BUS}/{address}/device")
        if device is not None:  # otherwise the device has just been removed
            devices.append((address, device, (host.link(f"{BUS}/{address}/driver") or "").rpartition("/")[2]))
    return devices


def _own_gpus(host: Host, addresses: list[str]) -> list[str]:
    """Leave out the GPUs that an LXC guest sees, but was not given. Only a loaded driver shows which those are."""
    if is_guest_without_gpu(host):
        return []
    if not (is_lxc_guest(host) and loaded_driver(host)):
        return addresses
    given = {kernel_address(gpu.pci) for gpu in driver_gpus(host)}
    return [address for address in addresses if address in given]


def switches(host: Host) -> list[str]:
    """Return the addresses of NVSwitches."""
    return _find_devices(host, NVIDIA, BRIDGE)


def managers(host: Host) -> list[str]:
    """Return the addresses of the InfiniBand devices that manage NVLink 5 switches. Only root can read the mark."""
    if is_lxc_guest(host):
        return []
    return [
        name
        for name in _find_devices(host, MELLANOX, NETWORK)
        if MANAGEMENT_MARK in (host.read(f"{BUS}/{name}/vpd") or "")
    ]


def _find_devices(host: Host, vendor: str, class_prefix: str) -> list[str]:
    of_vendor = (name for name in host.names(BUS) if (host.read(f"{BUS}/{name}/vendor") or "").strip() == vendor)
    return [name for name in of_vendor if (host.read(f"{BUS}/{name}/class") or "").startswith(class_prefix)]
