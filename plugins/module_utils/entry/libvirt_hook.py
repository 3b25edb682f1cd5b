# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`bcd libvirt-hook`: refuse to start a virtual machine on a GPU that has another owner, or with memory that holds
were promised.

libvirt waits for its hook, so a call into libvirt from here would deadlock.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from xml.etree import ElementTree

from ..converge.exit_status import CONVERGED, FAILED
from ..engine import host as machine
from ..engine.cached_host import CachedHost
from ..engine.host import Host
from ..engine.predicted_host import deferred, is_known
from ..errors import BcdError
from ..holds.admission import Ledger
from ..holds.probe import MEMINFO, read_held, read_memory
from ..holds.slices import read_slices
from ..installation import EXIT_START_REFUSED
from ..nvidia import pci
from ..nvidia.gpu_index import identify_gpus
from ..nvidia.vfio import read_record
from ..tenants.account import read_tenants
from ..tenants.model import HOLDS, possible_ids
from ..tenants.qemu import running_domains
from ..tenants.table import Action, blockers
from .console import print_error


def run_hook() -> int:
    """Check the domain XML on standard input, and return the exit status."""
    try:
        reasons = refusals(CachedHost(machine.open_machine()), sys.stdin.buffer.read())
    except (BcdError, ElementTree.ParseError, ValueError) as error:
        print_error(f"Cannot check this domain: {error}")
        return FAILED
    for reason in reasons:
        print_error(reason)
    return EXIT_START_REFUSED if reasons else CONVERGED


def refusals(host: Host, domain: bytes) -> list[str]:
    """Return a message for each reason why the domain must not start."""
    root = ElementTree.fromstring(domain)
    shortage = deferred(_shortage, host, root)  # like a hold, it starts without the check if memory is unreadable
    return [*_gpus_in_use(host, root), *([shortage] if is_known(shortage) and shortage else ())]


def _gpus_in_use(host: Host, root: ElementTree.Element) -> list[str]:
    """Any function of a GPU counts as the GPU."""
    slots = {address.rpartition(".")[0] for address in _host_devices(host, root)}
    tenants = read_tenants(host, Action.START_VM) if slots else ()
    if not tenants:
        return []
    record = deferred(read_record, host)
    gpus = identify_gpus(host, record if is_known(record) else {})
    on_vfio = {gpu.address for gpu in pci.gpus(host) if gpu.is_on_vfio}  # no job or pod can be computing on these
    return [
        f"GPU {gpu.pci} is not free for a virtual machine: {user.description}. Release it first, or give the "
        "machine another GPU."
        for gpu in gpus
        if gpu.pci.rpartition(".")[0] in slots
        for user in blockers(tenants, Action.START_VM, possible_ids(gpu, gpus, tenants))
        if user.devices is not None or user.kind in HOLDS or gpu.pci not in on_vfio
    ]


def _shortage(host: Host, root: ElementTree.Element) -> str:
    """Admit the domain by the holds' ledger. A host on which no hold has booked anything may overcommit as it likes."""
    held = {name: hold for name, hold in read_held(host).items() if hold.limits is not None}
    if not held:
        return ""
    ledger = Ledger(read_memory(host), held, read_slices(host), running_domains(host), ())
    nodes = root.find("numatune/memory")
    is_bound = nodes is not None and nodes.get("mode", "strict") == "strict"
    mems = nodes.get("nodeset") if nodes is not None and is_bound else None
    refusal = ledger.admit_machine(_bytes(root.find("memory")), _page_sizes(host, root), mems)
    return refusal and f"{refusal}. The rest is booked by holds: release one, or give the machine less memory."


def _bytes(element: ElementTree.Element | None) -> int:
    """libvirt gives its hook the XML that it has formatted itself, in which sizes are KiB."""
    return 0 if element is None else 1024 * int(element.text or "0")


def _page_sizes(host: Host, root: ElementTree.Element) -> set[int]:
    """Return the sizes, in KiB, of the huge pages that back the domain."""
    backing = root.find("memoryBacking/hugepages")
    if backing is None:
        return set()
    default = re.search(r"^Hugepagesize:\s+(\d+) kB", host.read(MEMINFO) or "", re.MULTILINE)
    return {int(page.get("size", "0")) for page in backing.iterfind("page")} or {int(default[1]) if default else 2048}


def _host_devices(host: Host, root: ElementTree.Element) -> Iterator[str]:
    """Yield the PCI addresses that the domain takes. A virtual function or a vGPU yields its physical device."""
    for source in root.iterfind("devices/hostdev[@type='pci']/source/address"):
        numbers = (int(source.get(name, "0"), 0) for name in ("domain", "bus", "slot", "function"))
        yield _physical(host, "{:04x}:{:02x}:{:02x}.{:x}".format(*numbers))
    for source in root.iterfind("devices/hostdev[@type='mdev']/source/address"):
        path = host.link(f"/sys/bus/mdev/devices/{source.get('uuid')}") or ""
        yield from (_physical(host, parent) for parent in path.split("/")[-2:-1])


def _physical(host: Host, address: str) -> str:
    return (host.link(f"{pci.BUS}/{address}/physfn") or address).rpartition("/")[2]
