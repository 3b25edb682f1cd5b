# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the RDMA ports from sysfs, and find those whose link has gone down since the last health check."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from typing import NamedTuple

from ..engine.host import Host
from ..errors import Unreadable
from ..formats.pci_address import normalize_pci_address
from ..nvidia.pci import BUS, managers
from .record import RDMA, Finding
from .verdicts import FLAP

DEVICES = "/sys/class/infiniband"


class Port(NamedTuple):
    """A port of an RDMA device. `pci` is the kernel's address, or "" for a software device.

    `state` is the kernel's word: DOWN, INIT, ARMED or ACTIVE. `rate` is in Gb/s, and 0 unless the port is active.
    """

    device: str
    number: str
    pci: str
    state: str
    rate: float

    @property
    def is_active(self) -> bool:
        """Whether it can carry traffic."""
        return self.state == "ACTIVE"

    @property
    def adapter(self) -> str:
        """The PCI address in nvidia-smi's form, which outlasts a rename, or else the device's name."""
        return normalize_pci_address(self.pci) or self.device

    @property
    def name(self) -> str:
        """Its name in messages: "mlx5_0/1 (0000:18:00.0)"."""
        return f"{self.device}/{self.number}" + (f" ({self.pci})" if self.pci else "")


def read_ports(host: Host) -> tuple[Port, ...]:
    """Return the ports that jobs can use, by PCI address. Raises StepFailed.

    That leaves out those that manage NVLink switches, and virtual functions that repeat a port of this host.
    """
    ports = _physical_ports(host)
    management = managers(host) if ports else ()
    return tuple(port for port in ports if port.pci not in management)


def _physical_ports(host: Host) -> list[Port]:
    ports: list[Port] = []
    for device in host.names(DEVICES):
        parent = (host.link(f"{DEVICES}/{device}/device") or "").rpartition("/")[2]
        pci = parent if normalize_pci_address(parent) else ""
        if not (pci and host.link(f"{BUS}/{pci}/physfn")):
            ports += (_read_port(host, device, number, pci) for number in host.names(f"{DEVICES}/{device}/ports"))
    return sorted(ports, key=lambda port: (port.adapter, port.number))


def _read_port(host: Host, device: str, number: str, pci: str) -> Port:
    folder = f"{DEVICES}/{device}/ports/{number}"
    port = Port(device, number, pci, (host.read(f"{folder}/state") or "DOWN").rpartition(":")[2].strip(), 0)
    # The rate of any other port is meaningless, and some drivers refuse to tell it.
    rate = re.match(r"[0-9]+(\.[0-9]+)?", host.read(f"{folder}/rate") or "") if port.is_active else None
    return port._replace(rate=float(rate[0])) if rate else port


def link_downs(host: Host, port: Port) -> int | None:
    """Return how often the link has gone down, or None if the device does not tell, as in many virtual machines."""
    for path in _counter_files(host, port):
        with suppress(Unreadable):
            if (count := (host.read(path) or "").strip()).isdecimal():
                return int(count)
    return None


def _counter_files(host: Host, port: Port) -> Iterator[str]:
    folder = f"{DEVICES}/{port.device}/ports/{port.number}"
    interfaces = f"{DEVICES}/{port.device}/device/net"
    if host.read(f"{folder}/link_layer") == "Ethernet\n":  # the link belongs to the network interface
        for name in host.names(interfaces):
            if host.read(f"{interfaces}/{name}/dev_port") == f"{int(port.number) - 1}\n":
                yield f"{interfaces}/{name}/carrier_down_count"
    yield from (f"{folder}/{group}/link_downed" for group in ("counters", "hw_counters"))


def with_flaps(
    host: Host, findings: Iterable[Finding], last: Mapping[str, int], boot_id: str
) -> tuple[list[Finding], dict[str, int]]:
    """Add a finding for each adapter whose counter has risen above `last`, and return the new counters too.

    The first reading of a boot only sets the base, because links go down while a host starts. Raises StepFailed.
    """
    findings = list(findings)
    counters = dict(last)
    for port in _physical_ports(host):
        key = f"{port.adapter}/{port.number}"
        count = link_downs(host, port)
        if count is None:
            continue
        counters[key] = count
        rise = count - last.get(key, count)
        if rise > 0 and port.pci not in managers(host):  # that query is slow
            earlier = [it for it in findings if (it.code, it.pci) == (FLAP, port.adapter)]
            total = rise + sum(it.count for it in earlier)
            flap = Finding(FLAP, port.adapter, "", f"The link of {port.name} went down.", RDMA, boot_id, count=total)
            findings = [*(it for it in findings if it not in earlier), flap]
    return findings, counters
