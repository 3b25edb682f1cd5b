# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Keep track of the host's GPUs, so that one that has left the bus or the driver is missed."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import NamedTuple

from ..engine.host import Host
from ..engine.state_format import UNVERIFIED_RECORD
from ..errors import Unreadable
from ..formats.pci_address import kernel_address, normalize_pci_address
from ..nvidia.driver import driver_gpus
from ..nvidia.pci import BUS, list_display_devices
from .record import FILE, Record, read_record
from .verdicts import IGNORE, LOST, RESIZED, TOO_FEW

MISSING = "The GPU is no longer on the PCI bus."
UNBOUND = "The GPU is on the PCI bus, but the driver has not taken it. The kernel log says why."
NOT_GIVEN = "This virtual machine has started without the GPU."
WHOLE_HOST = ""  # in the place of an address

Problems = Mapping[str, str]  # messages by code
Bus = Mapping[str, tuple[str, str]]  # the model and the driver of each display device, by address


class Inventory(NamedTuple):
    """The UUIDs of the host's GPUs and the problems that only the bus shows, by address, and the `missing` GPUs."""

    gpus: Mapping[str, str]
    problems: Mapping[str, Problems]
    missing: tuple[str, ...]
    machine: str


def take_inventory(
    host: Host, last: Record, uuids: Mapping[str, str], responding: Collection[str], expected: int
) -> Inventory:
    """Compare the bus with the last record. `uuids` are the driver's, and nvidia-smi knows the `responding` GPUs."""
    bus = _read_bus(host)
    present = {*bus, *uuids}
    machine = _read_machine(host) or last.machine
    known = {} if _is_clone(last, machine, uuids) else last.gpus
    unlisted = {address: uuid for address, uuid in known.items() if uuid not in uuids.values()}
    problems: dict[str, Problems] = {WHOLE_HOST: {}}
    missing = []
    # GPUs are missing only if the host has fewer than before, because a virtual machine can start with other addresses.
    if len(present - _foreign_gpus(bus, known)) < len(known):
        missing = [address for address in unlisted if address not in present]
    if missing and _may_be_resized(host, last):
        were_sick = {finding.pci for finding in last.findings if finding.verdict != IGNORE}
        problems.update({address: {RESIZED: NOT_GIVEN} for address in missing if address not in were_sick})
        missing = [address for address in missing if address in were_sick]
    if len(present) < expected:
        problems[WHOLE_HOST] = {TOO_FEW: f"It has {len(present)} of the {expected} expected GPUs."}
    problems.update({address: {LOST: UNBOUND} for address in _unbound_gpus(host, bus, responding)})
    problems.update({address: {LOST: MISSING} for address in missing})
    kept = {address: uuid for address, uuid in unlisted.items() if address in present or address in missing}
    return Inventory(dict(sorted({**kept, **uuids}.items())), problems, tuple(missing), machine)


def note_gpus(host: Host) -> bool:
    """Add the driver's GPUs to the record, and return whether a recorded one is gone. It runs no program.

    Raises StepFailed.
    """
    record = read_record(host)
    uuids = {gpu.pci: gpu.uuid for gpu in driver_gpus(host) if gpu.uuid}
    absent = record.gpus.keys() - uuids.keys()
    if absent and not absent <= _read_bus(host).keys():
        return True
    if uuids and (record.complete_in != host.boot_id() or not uuids.items() <= record.gpus.items()):
        record = record._replace(gpus={**record.gpus, **uuids}, complete_in=host.boot_id())
        FILE.update(host, record._replace(machine=_read_machine(host) or record.machine))
    return False


def is_offered(host: Host, pci: str) -> bool:
    """Return whether the kernel offers the device to its driver, and has not been told to keep it for another."""
    return (host.read(f"{BUS}/{kernel_address(pci)}/driver_override") or "").strip() in ("", "(null)", "nvidia")


def _read_bus(host: Host) -> Bus:
    return {normalize_pci_address(name) or name: (model, driver) for name, model, driver in list_display_devices(host)}


def _read_machine(host: Host) -> str:
    """Return what a copy of this disk on another machine does not share, or "" without root or DMI."""
    with suppress(Unreadable):
        return (host.read("/sys/class/dmi/id/product_uuid") or "").strip()
    return ""


def _is_clone(last: Record, machine: str, uuids: Mapping[str, str]) -> bool:
    has_other_gpus = bool(uuids) and set(uuids.values()).isdisjoint(last.gpus.values())
    return has_other_gpus or last.machine not in ("", machine)


def _may_be_resized(host: Host, last: Record) -> bool:
    """Return whether this is a virtual machine after a boot that was not maintenance's."""
    if host.boot_id() in (last.boot_id, last.complete_in) or host.exists(UNVERIFIED_RECORD):
        return False
    return host.ask(("systemd-detect-virt", "--vm")).rc == 0


def _foreign_gpus(bus: Bus, known: Collection[str]) -> set[str]:
    """Return the new GPUs that another driver has, such as vfio-pci. They do not stand in for a known one."""
    return {pci for pci, (_model, driver) in bus.items() if driver not in ("", "nvidia") and pci not in known}


def _unbound_gpus(host: Host, bus: Bus, responding: Collection[str]) -> list[str]:
    """Return the GPUs that the driver should have taken. It may not support a model that it has no GPU of."""
    models = {model for pci, (model, _driver) in bus.items() if pci in responding}
    unbound = [pci for pci, (model, driver) in bus.items() if not driver and model in models and is_offered(host, pci)]
    return [pci for pci in unbound if pci not in responding]
