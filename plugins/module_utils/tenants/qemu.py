# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the running virtual machines, whoever started them, from the QEMU processes in /proc.

The command line gives the names, memory and VFIO devices. Both of QEMU's option syntaxes are parsed: "-device
vfio-pci,host=17:00.0", and the JSON that libvirt writes since version 7. A hot-plugged device is not on the command
line, so the process's open VFIO files are read too.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from ..engine.host import Host
from ..errors import Unreadable
from ..formats.pci_address import normalize_pci_address
from ..system.processes import Pid, list_pids, read_command, read_executable, read_stat, read_status

# The system emulators. RHEL calls it qemu-kvm, and Debian and Proxmox also call it kvm.
PROGRAM = re.compile(r"qemu-system-.+|qemu-kvm|kvm")
DEFAULT_MEMORY = 128 * 1024 * 1024  # bytes, without -m
SIZE = re.compile(r"(\d+(?:\.\d+)?)([KMGTPE]?)B?", re.IGNORECASE | re.ASCII)
SHIFT = {"": 0, "K": 10, "M": 20, "G": 30, "T": 40, "P": 50, "E": 60}
ANONYMOUS_HUGEPAGES = "huge pages"
TRUE_VALUES = (True, "on", "true", "yes", "y")

BUS = "/sys/bus/pci/devices"
GROUPS = "/sys/kernel/iommu_groups"
VFIO_NODE = re.compile(r"/dev/vfio/(\d+|devices/(vfio\d+))")
ADDRESS = re.compile(r"[0-9a-f]{4,}:[0-9a-f]{2}:[0-9a-f]{2}\.[0-7]", re.IGNORECASE)


class Domain(NamedTuple):
    """A running virtual machine. `names` has its libvirt name and UUID."""

    names: tuple[str, ...]
    started: int  # the process's start time in clock ticks since boot, which identifies this run
    memory_bytes: int
    hugepages: bool = False
    pci: tuple[str, ...] = ()  # its VFIO devices, "0000:17:00.0"
    pid: int = 0


class Machine(NamedTuple):
    """A virtual machine as its command line describes it.

    `memory` is in bytes, or None if unknown. `backing` has an entry for each memory region: a file,
    ANONYMOUS_HUGEPAGES, or "" for ordinary memory. `host` and `sysfs` name its VFIO devices.
    """

    names: tuple[str, ...]
    memory: int | None = None
    backing: tuple[str, ...] = ("",)
    host: tuple[str, ...] = ()  # PCI addresses, "17:00.0" or "0000:17:00.0"
    sysfs: tuple[str, ...] = ()  # "/sys/bus/mdev/devices/<uuid>"


class _Backend(NamedTuple):
    """A memory-backend-* object."""

    id: str
    size: int | None  # bytes
    backing: str = ""  # see Machine.backing


def is_qemu(program: str) -> bool:
    """Return whether a program's base name is that of a QEMU system emulator."""
    return PROGRAM.fullmatch(program) is not None


def parse_command_line(argv: tuple[str, ...]) -> Machine | None:
    """Parse a QEMU command line. Return None for machine type none, which libvirt uses to probe capabilities."""
    given = _options(argv)
    if "none" in [_parse_option(text, "type").get("type") for text in given.get("machine", ()) + given.get("M", ())]:
        return None
    backends = tuple(filter(None, map(_backend, given.get("object", ()))))
    devices = [_parse_option(text, "driver") for text in given.get("device", ())]
    plugged = {str(device["memdev"]) for device in devices if "memdev" in device}
    vfio = [device for device in devices if str(device.get("driver", "")).startswith("vfio-pci")]
    return Machine(
        _names(given),
        *_memory(given, backends, plugged),
        host=tuple(str(device["host"]) for device in vfio if device.get("host")),
        sysfs=tuple(str(device["sysfsdev"]) for device in vfio if device.get("sysfsdev")),
    )


def _options(argv: tuple[str, ...]) -> Mapping[str, tuple[str, ...]]:
    """Group option values by option name, in order: ("-m", "4G") becomes {"m": ("4G",)}."""
    options: dict[str, tuple[str, ...]] = {}
    for option, value in zip(argv[1:], (*argv[2:], "")):
        if option.startswith("-"):
            key = option[2:] if option.startswith("--") else option[1:]
            options[key] = (*options.get(key, ()), value)
    return options


def _parse_option(text: str, first: str) -> Mapping[str, Any]:
    """Parse an option's value into a mapping, empty if it is malformed. `first` is the key of a leading bare word."""
    if text.startswith("{"):
        try:
            parsed = json.loads(text)
        except (ValueError, RecursionError):
            return {}
        return parsed if isinstance(parsed, dict) else {}
    pairs = {}
    for at, part in enumerate(_split(text)):
        key, equals, value = part.partition("=")
        if equals:
            pairs[key] = value
        elif at == 0:
            pairs[first] = part
        else:
            pairs[part] = "on"  # a bare word is a switch
    return pairs


def _split(text: str) -> list[str]:
    """Split at commas. A doubled comma is a literal one."""
    marked = text.replace(",,", "\0")
    return [part.replace("\0", ",") for part in marked.split(",")]


def _names(given: Mapping[str, tuple[str, ...]]) -> tuple[str, ...]:
    """Return the guest's name and UUID, if given."""
    names = [str(_parse_option(text, "guest").get("guest", "")) for text in given.get("name", ())[-1:]]
    return tuple(name for name in (*names, *given.get("uuid", ())[-1:]) if name)


def _memory(
    given: Mapping[str, tuple[str, ...]], backends: tuple[_Backend, ...], plugged: set[str]
) -> tuple[int | None, tuple[str, ...]]:
    """Return the machine's memory in bytes (None if unknown) and its backing.

    The size is the larger of -m and the NUMA nodes' total, plus the DIMMs, whose backends belong to devices.
    """
    size_option: int | None = DEFAULT_MEMORY
    for text in given.get("m", ()):
        word = _parse_option(text, "size").get("size")
        size_option = _parse_size(word, "M") if word is not None else size_option
    sizes = [backend.size for backend in backends]
    if size_option is None or None in sizes or "readconfig" in given:
        return None, ("",)
    nodes = sum(backend.size or 0 for backend in backends if backend.id not in plugged)
    dimms = sum(backend.size or 0 for backend in backends if backend.id in plugged)
    places = [backend.backing for backend in backends]
    if nodes < size_option:  # the rest has no backend of its own
        places += [given.get("mem-path", ("",))[-1]]
    return max(size_option, nodes) + dimms, tuple(places)


def _backend(text: str) -> _Backend | None:
    """Parse a memory backend from an -object value; return None for other objects."""
    properties = _parse_option(text, "qom-type")
    kind = str(properties.get("qom-type", ""))
    if not kind.startswith("memory-backend-"):
        return None
    place = str(properties.get("mem-path", "")) if kind == "memory-backend-file" else ""
    if kind == "memory-backend-memfd" and properties.get("hugetlb") in TRUE_VALUES:
        place = ANONYMOUS_HUGEPAGES
    return _Backend(str(properties.get("id", "")), _parse_size(properties.get("size"), ""), place)


def _parse_size(given: object, unit: str) -> int | None:
    """Parse a number or a size such as "4G" into bytes, or None. `unit` applies to text without a suffix."""
    if isinstance(given, int) and not isinstance(given, bool):
        return given
    match = SIZE.fullmatch(given) if isinstance(given, str) else None
    if not match:
        return None
    scale = 1 << SHIFT[(match.group(2) or unit).upper()]
    return int(float(match.group(1)) * scale) if "." in match.group(1) else int(match.group(1)) * scale


def running_domains(host: Host) -> tuple[Domain, ...]:
    """Return every running or paused virtual machine.

    If the command line does not give its memory, use the resident size, but at least QEMU's default.
    """
    running = []
    for pid in list_pids(host):
        if is_qemu(_program_name(host, pid)):
            line = read_command(host, pid).rstrip("\0")
            vm = parse_command_line(tuple(line.split("\0"))) if line else None  # empty once the process has exited
            stat = read_stat(host, pid)
            if vm is not None and stat.state:
                running.append(_domain(host, pid, vm, stat.started))
    return tuple(running)


def _domain(host: Host, pid: int, vm: Machine, started: int) -> Domain:
    memory = vm.memory
    if memory is None:
        resident = read_status(host, pid).get("VmRSS") or ["0"]
        memory = max(DEFAULT_MEMORY, 1024 * int(resident[0]))
    return Domain(
        names=vm.names or (f"process {pid}",),
        started=started,
        memory_bytes=memory,
        hugepages=_is_all_hugepages(host, vm.backing),
        pci=vfio_addresses(host, pid, vm.host, vm.sysfs),
        pid=pid,
    )


def _program_name(host: Host, pid: int) -> str:
    """Return a process's program name, or "" for a kernel thread or an exited process.

    Fall back to argv[0] where even root cannot see the executable, as in a container.
    """
    try:
        return read_executable(host, pid)
    except Unreadable:
        return read_command(host, pid).partition("\0")[0].rpartition("/")[2]


def _is_all_hugepages(host: Host, places: tuple[str, ...]) -> bool:
    """Return whether all regions are backed by huge pages. Mixed memory counts as ordinary."""
    files = [place for place in places if place != ANONYMOUS_HUGEPAGES]
    if not all(files):
        return False
    mounts = [line.split() for line in (host.read("/proc/mounts") or "").splitlines()] if files else []
    huge = tuple(f"{fields[1]}/" for fields in mounts if len(fields) > 2 and fields[2] == "hugetlbfs")
    return all(f"{file}/".startswith(huge) for file in files)


def vfio_addresses(host: Host, pid: Pid, named: tuple[str, ...] = (), sysfs: tuple[str, ...] = ()) -> tuple[str, ...]:
    """Return the addresses of the VFIO devices that a process has open, or that its command line names.

    A virtual function or vGPU yields its physical device.
    """
    addresses = [address if address.count(":") == 2 else f"0000:{address}" for address in named]
    sysfs_paths = list(sysfs)
    for opened in map(VFIO_NODE.fullmatch, host.links_in(f"/proc/{pid}/fd")):
        if opened and opened.group(2):
            sysfs_paths.append(f"/sys/class/vfio-dev/{opened.group(2)}/device")
        elif opened:
            group = host.names(f"{GROUPS}/{opened.group(1)}/devices")
            addresses += [member for member in group if ADDRESS.fullmatch(member)]
            sysfs_paths += [f"/sys/bus/mdev/devices/{member}" for member in group if not ADDRESS.fullmatch(member)]
    for sysfs_path in sysfs_paths:
        # The link has the bridges' addresses, then the device's, then a vGPU's UUID. Use the last address.
        addresses += ADDRESS.findall(host.link(sysfs_path) or sysfs_path)[-1:]
    physical = (_physical_function(host, address.lower()) for address in addresses)
    return tuple(sorted({address for address in physical if normalize_pci_address(address)}))


def _physical_function(host: Host, address: str) -> str:
    """Return the address of a virtual function's physical device, or the address itself for any other device."""
    return (host.link(f"{BUS}/{address}/physfn") or address).rpartition("/")[2]
