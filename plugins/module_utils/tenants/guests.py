# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Virtual machines as tenants: the GPUs that are set aside for them, and the guests that run, on any hypervisor."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from ..engine.host import Host
from ..engine.predicted_host import deferred, is_known
from ..engine.state_format import STATE, Fields, StateFile
from ..formats.pci_address import normalize_pci_address
from ..nvidia import pci
from ..nvidia.vfio import taken_gpus
from .model import Kind, Tenant
from .qemu import running_domains, vfio_addresses
from .survey import VFIO_NODES, Survey

RECORD = f"{STATE}/passthrough.json"  # written by the holds (holds/passthrough.py)
ON_VFIO = "(its driver is vfio-pci)"  # stands in for an unknown instance


class PassedGpu(NamedTuple):
    """A record that a domain was started with a GPU. It outlives the instance's entry in the section."""

    gpu: str  # UUID
    instance: str
    started: int  # Domain.started, or 0 if the domain has not run yet


def reservations(survey: Survey) -> Iterator[Tenant]:
    """Yield the GPUs that are assigned to an instance, and those that vfio-pci has now or will have after a boot."""
    host = survey.host
    for passed in read_record(host):
        yield Tenant(Kind.VFIO, passed.instance, (passed.gpu,), f"it is passed through to instance {passed.instance}")
    on_vfio = (gpu.address for gpu in pci.gpus(host) if gpu.is_on_vfio)
    for address in sorted({*on_vfio, *(gpu.pci for gpu in taken_gpus(host))}):
        yield Tenant(
            Kind.VFIO, ON_VFIO, _ids(survey, [address]), f"it is passed through to a virtual machine {ON_VFIO}"
        )


def guests(survey: Survey) -> Iterator[Tenant]:
    """Yield the running machines that have a function, a virtual function or a vGPU of an NVIDIA GPU."""
    host = survey.host
    by_slot = {address[:-1]: address for address, _device, _driver in pci.list_display_devices(host)}
    if not by_slot:
        return
    machines = {domain.pid: (domain.names[0], domain.pci) for domain in running_domains(host)}
    others = {holder for node, holders in survey.holders.items() if node.startswith(VFIO_NODES) for holder in holders}
    for pid, program in sorted(others):
        if pid not in machines:
            machines[pid] = (f"process {pid} ({program})", vfio_addresses(host, str(pid)))
    for pid, (name, functions) in machines.items():
        gpus = sorted({by_slot[address[:-1]] for address in functions if address[:-1] in by_slot})
        if gpus:
            description = f"virtual machine {name} has GPU {', '.join(gpus)}"
            yield Tenant(Kind.GUEST, name, _ids(survey, gpus), description, pid=pid, pod=survey.pod_of(pid))


def _ids(survey: Survey, addresses: Iterable[str]) -> tuple[str, ...]:
    """Return the addresses, and the UUIDs that the driver or the vfio unit knows for them."""
    taken = deferred(taken_gpus, survey.host)
    known = [(gpu.pci, gpu.uuid) for gpu in survey.gpus]
    if is_known(taken):
        known += [(gpu.pci, gpu.uuid) for gpu in taken]
    uuids = {normalize_pci_address(address): uuid for address, uuid in known if uuid}
    ids = (name for address in addresses for name in (address, uuids.get(normalize_pci_address(address))))
    return tuple(name for name in ids if name)


def _decode(fields: Fields) -> tuple[PassedGpu, ...]:
    gpus = fields["gpus"]
    return tuple(PassedGpu(gpu, gpus[gpu]["instance"], gpus[gpu]["started"]) for gpu in sorted(gpus))


def _encode(gpus: tuple[PassedGpu, ...]) -> Fields:
    return {"gpus": {passed.gpu: {"instance": passed.instance, "started": passed.started} for passed in gpus}}


PASSTHROUGH_FILE = StateFile(
    RECORD,
    shape={"gpus": {str: {"instance": str, "started": int}}},
    decode=_decode,
    encode=_encode,
    if_lost="GPUs that running virtual machines still use but are no longer assigned are then treated as free",
)


def read_record(host: Host) -> tuple[PassedGpu, ...]:
    """Return the state file's entries, sorted by GPU. Raise StepFailed if it is unreadable or damaged."""
    return PASSTHROUGH_FILE.read(host) or ()
