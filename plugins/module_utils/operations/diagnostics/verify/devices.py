# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List the GPUs and MIG devices, decide which of them are free, and run the CUDA test on those."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import NamedTuple

from ....engine.host import Host
from ....errors import BcdError
from ....formats.pci_address import normalize_pci_address
from ....nvidia import cuda, mps
from ....nvidia.gpu import Gpu, mig_atom
from ....nvidia.mig.probe import Tables, device_uuids
from ....nvidia.smi.client import IDENTITY_FIELDS, listed_gpus
from ....nvidia.smi.per_gpu import Row, each_gpu
from ....system.systemd.model import ADMIN_UNIT_DIR
from ....tenants.account import read_tenants
from ....tenants.model import Kind, Tenant, ids_of
from ....tenants.table import Action, blockers
from ..gpu_facts import mig_mode

PASSED = "passed"
WARNING = "warning"
FAILED = "failed"
NOT_TESTED = "not_tested"
FIELDS = (*IDENTITY_FIELDS, "mig.mode.current", "compute_mode", "count")


class Device(NamedTuple):
    """A whole GPU or a MIG device. `status` is "" while it waits for its test.

    `id` is its atom id, and `uuid` its name in CUDA. `index` is its name in a CDI spec, such as "0" or "0:1". `users`
    describe who has it. `contended` means that another process could keep the test from getting a context or memory.
    `found` means that CUDA listed it.
    """

    gpu: Gpu
    id: str
    uuid: str
    index: str = ""  # type: ignore[assignment]  # tuple.index is not used
    mig: bool = False
    mps: bool = False
    contended: bool = False
    users: tuple[str, ...] = ()
    status: str = ""
    message: str = ""
    found: bool = False
    cuda_error: int | None = None


def list_devices(host: Host) -> tuple[Device, ...]:
    """Return the devices of the GPUs that the driver has. Those that cannot be tested already have a status.

    Raise BcdError if nvidia-smi does not work.
    """
    rows = each_gpu(host, FIELDS)
    tenants = read_tenants(host, Action.TEST)
    served = mps.served_gpus(host.file(f"{ADMIN_UNIT_DIR}/{mps.SERVICE}"))
    devices: list[Device] = []
    for gpu, row in rows:
        whole = Device(gpu, gpu.uuid, gpu.uuid, str(gpu.index), mps=gpu.uuid in served)
        try:
            devices += _devices_of(host, whole, row, blockers(tenants, Action.TEST, ids_of(gpu)))
        except BcdError as error:
            devices.append(whole._replace(status=FAILED, message=error.message, index=""))
    return tuple(_exclude_used(devices))


def _devices_of(host: Host, whole: Device, row: Row, users: tuple[Tenant, ...]) -> list[Device]:
    is_mig = mig_mode(row) == "enabled"
    for user in users:
        if user.unreadable and user.kind in (Kind.UNLISTED, Kind.PROCESS, Kind.GUEST, Kind.VFIO):  # the host is broken
            raise BcdError(f"Cannot test it: {user.description}.")
    whole = whole._replace(users=tuple(user.description for user in users))
    if is_mig:
        return _mig_devices(host, whole._replace(mig=True), users)
    device = whole._replace(contended=row["compute_mode"].lower().startswith("exclusive") and not whole.mps)
    if row["compute_mode"] == "Prohibited":
        return [device._replace(status=NOT_TESTED, message="Its compute mode is Prohibited.")]
    return [device]


def _mig_devices(host: Host, whole: Device, users: tuple[Tenant, ...]) -> list[Device]:
    """Return a GPU's MIG devices. Those of one GPU instance share its memory, so they are in use together."""
    gpu = whole.gpu
    tables = Tables(host)
    instances = sorted(tables.compute_instances(gpu.index), key=lambda ci: (ci.gi, ci.id))
    if not instances:
        message = "MIG mode is enabled, but the GPU has no MIG devices."
        return [whole._replace(status=NOT_TESTED, message=message, index="")]
    listed = next((entry.devices for entry in listed_gpus(host) if entry.uuid == gpu.uuid), ())
    return [
        whole._replace(
            id=mig_atom(gpu.uuid, ci.gi, ci.id),
            uuid=uuid,
            index=f"{gpu.index}:{at}",
            contended=any(user.kind is Kind.PROCESS for user in users),
            users=tuple(user.description for user in users if user.has_any((f"{gpu.uuid}/gi{ci.gi}", gpu.pci))),
        )
        for at, (ci, uuid) in enumerate(zip(instances, device_uuids(gpu.index, instances, listed)))
    ]


def _exclude_used(devices: list[Device]) -> Iterator[Device]:
    # MPS runs one account's server at a time for all its GPUs, so root's test would wait for the other clients.
    is_mps_busy = any(device.mps and device.users for device in devices)
    for device in devices:
        if device.status:
            yield device
        elif device.users:
            yield device._replace(status=NOT_TESTED, message=f"It is in use: {'; '.join(device.users)}.")
        elif device.mps and is_mps_busy:
            yield device._replace(status=NOT_TESTED, message="Its MPS daemon also serves a GPU that is in use.")
        else:
            yield device


def exercise_devices(
    host: Host, devices: tuple[Device, ...], timeout: int, spared: Collection[str] = ()
) -> Iterator[Device]:
    """Test the devices without a status, one at a time, and yield all devices."""
    hung: set[str] = set()
    for device in devices:
        if device.status:
            yield device
        elif normalize_pci_address(device.gpu.pci) in spared:
            yield device._replace(status=NOT_TESTED, message="It is sick, or about to be reset.")
        elif device.gpu.uuid in hung:  # each test would leave another process stuck in the driver
            yield device._replace(status=NOT_TESTED, message="The test of another device on this GPU timed out.")
        else:
            result = cuda.exercise_device(host, device.uuid, timeout, mps.PIPE if device.mps else "")
            if result.timed_out:
                hung.add(device.gpu.uuid)
            yield _with_result(device._replace(found=result.found, cuda_error=result.error), result)


def _with_result(device: Device, result: cuda.CudaResult) -> Device:
    if device.contended and result.error in (cuda.OUT_OF_MEMORY, cuda.DEVICE_UNAVAILABLE):
        message = f"Another process is using the GPU (CUDA error {result.error})."
        return device._replace(status=NOT_TESTED, message=message, users=("another process is using it",))
    if result.problem:
        return device._replace(status=FAILED, message=result.problem)
    return device._replace(status=PASSED, message="CUDA wrote to its memory and read the data back.")
