# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Discover the labels that a FleetConfig's `when` can test. This needs neither root nor a GPU driver."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

from ...engine.host import Host
from ...errors import BcdError, StepFailed
from ...formats import cpulist
from ...nvidia import pci
from ...nvidia.chips import PciGpu
from ...nvidia.products import product_name
from ...system.distribution import Distribution, parse_os_release
from ...system.kernel.memory import probe_memory
from ...system.kubernetes.labels import to_label_value
from ...system.machine import CPUS

VENDOR_FIELD = re.compile(r"^(?:vendor_id|CPU implementer)\s*:\s*(\S+)", re.MULTILINE)
# The vendor_id of x86, and the implementer codes in the kernel's arch/arm64/include/asm/cputype.h.
VENDORS = {
    "GenuineIntel": "intel",
    "AuthenticAMD": "amd",
    "HygonGenuine": "hygon",
    "0x41": "arm",
    "0x43": "cavium",
    "0x46": "fujitsu",
    "0x48": "hisilicon",
    "0x4e": "nvidia",
    "0x51": "qualcomm",
    "0x61": "apple",
    "0x6d": "microsoft",
    "0xc0": "ampere",
}


def discover_labels(host: Host) -> tuple[dict[str, Any], tuple[str, ...]]:
    """Return the labels, and an error for each that is None because it is unknown.

    A label that the host does not have, such as gpu.product without GPUs, is left out.
    """
    labels: dict[str, Any] = {}
    errors = []
    for name, read in READERS.items():
        try:
            value = read(host)
        except BcdError as error:
            labels[name] = None
            errors.append(f"labels.{name}: {error.message}")
            continue
        if value != "":
            labels[name] = value
    return labels, tuple(errors)


def _required(host: Host, path: str) -> str:
    text = host.read(path)
    if text is None:
        raise StepFailed(f"{path} is missing.")
    return text


def _vendor(host: Host) -> str:
    match = VENDOR_FIELD.search(_required(host, "/proc/cpuinfo"))
    if not match or match[1] not in VENDORS:
        raise StepFailed(f"/proc/cpuinfo names no known vendor{f' ({match[1][:40]})' if match else ''}.")
    return VENDORS[match[1]]


def _architecture(host: Host) -> str:
    name = (host.read("/proc/sys/kernel/arch") or host.ask(("uname", "-m")).out).strip()
    if not name:
        raise StepFailed("uname -m printed no architecture.")
    return name


def _count_cpus(host: Host, state: str) -> int:
    try:
        return len(cpulist.parse(_required(host, f"{CPUS}/{state}")))
    except ValueError:
        raise StepFailed(f"{CPUS}/{state} is not a CPU list.") from None


def _distribution(host: Host) -> Distribution:
    text = host.read("/etc/os-release") or host.read("/usr/lib/os-release")
    if not text:
        raise StepFailed("/etc/os-release is missing or empty.")
    return parse_os_release(text)


def _numa_nodes(host: Host) -> int:
    """Count only nodes with CPUs, because a driver adds a GPU's memory as further nodes."""
    _required(host, f"{CPUS}/online")  # without /sys, there would seem to be no nodes
    return len(probe_memory(host).nodes) or 1


def _gpus(host: Host) -> list[PciGpu]:
    """Leave out virtual functions, which a vGPU driver creates."""
    _required(host, f"{CPUS}/online")  # without /sys, there would seem to be no GPUs
    return [gpu for gpu in pci.gpus(host) if not pci.is_virtual_function(host, gpu)]


def _of_every_gpu(host: Host, read: Callable[[Host, PciGpu], str]) -> str:
    """Return the value that all GPUs share, or "" without GPUs."""
    values = sorted({read(host, gpu) for gpu in _gpus(host)})
    if len(values) > 1:
        raise StepFailed(f"The host has different GPUs: {', '.join(values)}.")
    return "".join(values)


def _product(host: Host, gpu: PciGpu) -> str:
    """Return the value that the Node label bcd.dev/gpu.product has once a driver is installed."""
    name = product_name(gpu.device, pci.subsystem_id(host, gpu))
    if name is None:
        raise StepFailed(f"The name of device {gpu.device:#06x} is not known. Test gpu.device instead.")
    return to_label_value(name)


READERS: dict[str, Callable[[Host], Any]] = {
    "cpu.arch": _architecture,
    "cpu.count": lambda host: _count_cpus(host, "online"),
    "cpu.isolated": lambda host: _count_cpus(host, "isolated"),
    "cpu.vendor": _vendor,
    "gpu.count": lambda host: len(_gpus(host)),
    "gpu.device": lambda host: _of_every_gpu(host, lambda _host, gpu: f"{gpu.device:#06x}"),
    "gpu.product": lambda host: _of_every_gpu(host, _product),
    "numa.nodes": _numa_nodes,
    "os.family": lambda host: _distribution(host).family,
    "os.id": lambda host: to_label_value(_distribution(host).id),
    "os.version": lambda host: to_label_value(_distribution(host).version),
}
