# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""List the GPUs and MIG devices, decide which of them are free, and run the CUDA test on those."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator
from itertools import groupby
from typing import NamedTuple

from ..engine.host import Host
from ..errors import BcdError
from ..formats.pci_address import normalize_pci_address
from ..nvidia import mps
from ..nvidia.clients import Role, is_among, programs_of
from ..nvidia.cuda.program import SHARED, WHOLE
from ..nvidia.cuda.run import DEVICE_UNAVAILABLE, MPS_ERRORS, OUT_OF_MEMORY, CudaResult, exercise_device
from ..nvidia.gpu import Gpu, mig_atom
from ..nvidia.mig.probe import Tables, device_uuids
from ..nvidia.smi.client import IDENTITY_FIELDS, listed_gpus
from ..nvidia.smi.per_gpu import Row, each_gpu, mig_mode
from ..system.systemd.model import ADMIN_UNIT_DIR
from ..tenants.account import read_tenants
from ..tenants.model import Kind, Tenant, ids_of
from ..tenants.table import Action, blockers
from .tests import Tested
from .verdicts import CANNOT_COMPUTE, TEST_FAILED, TEST_HUNG, WRONG_RESULTS

PASSED = "passed"
WARNING = "warning"
FAILED = "failed"
NOT_TESTED = "not_tested"
FIELDS = (*IDENTITY_FIELDS, "mig.mode.current", "compute_mode", "count")
TIMEOUT = 60  # seconds for one device, by default
SHARERS = (Kind.GPU_CONTAINER, Kind.CLIENT, Kind.CLIENT_POD)
BYSTANDERS = programs_of(*Role)  # which allocate no memory of their own


class Device(NamedTuple):
    """A whole GPU or a MIG device. `status` is "" while it waits for its test.

    `id` is its atom id, and `uuid` its name in CUDA. `index` is its name in a CDI spec, such as "0" or "0:1". `users`
    describe who has it. `contended` means that another process could keep the test from getting a context or memory.
    `is_shared` means that a display or an idle workload may need its memory at any moment.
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
    is_shared: bool = False
    result: CudaResult = CudaResult()


def list_devices(host: Host) -> tuple[Device, ...]:
    """Return the devices of the GPUs that the driver has. Those that cannot be tested already have a status.

    Raise BcdError if nvidia-smi does not work.
    """
    rows = each_gpu(host, FIELDS)
    tenants = read_tenants(host, Action.TEST)
    others = [tenant for tenant in read_tenants(host, kinds=SHARERS) if not is_among(tenant.program, BYSTANDERS)]
    served = mps.served_gpus(host.file(f"{ADMIN_UNIT_DIR}/{mps.SERVICE}"))
    devices: list[Device] = []
    for gpu, row in rows:
        whole = Device(gpu, gpu.uuid, gpu.uuid, str(gpu.index), mps=gpu.uuid in served)
        whole = whole._replace(is_shared=any(other.has_any(ids_of(gpu)) for other in others))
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
) -> tuple[Device, ...]:
    """Test the devices without a status, all GPUs at once, and return all devices."""
    from concurrent.futures import ThreadPoolExecutor  # not for doctor, which only lists the devices

    by_gpu = [list(group) for _gpu, group in groupby(devices, lambda device: device.gpu)]
    with ThreadPoolExecutor(len(by_gpu) or 1) as pool:
        tested = pool.map(lambda group: list(_exercise_in_turn(host, group, timeout, spared)), by_gpu)
        return tuple(device for group in tested for device in group)


def _exercise_in_turn(host: Host, devices: list[Device], timeout: int, spared: Collection[str]) -> Iterator[Device]:
    """Test the devices of one GPU, which may share their memory."""
    has_hung = False
    for device in devices:
        if device.status:
            yield device
        elif normalize_pci_address(device.gpu.pci) in spared:
            yield device._replace(status=NOT_TESTED, message="It is sick, or about to be reset.")
        elif has_hung:  # each test would leave another process stuck in the driver
            yield device._replace(status=NOT_TESTED, message="The test of another device on this GPU timed out.")
        else:
            pipe = mps.PIPE if device.mps else ""
            result = exercise_device(host, device.uuid, timeout, pipe, SHARED if device.is_shared else WHOLE)
            has_hung = result.timed_out
            yield _with_status(device._replace(result=result))


def _with_status(device: Device) -> Device:
    result = device.result
    if device.contended and result.error in (OUT_OF_MEMORY, DEVICE_UNAVAILABLE):
        message = f"Another process is using the GPU (CUDA error {result.error})."
        return device._replace(status=NOT_TESTED, message=message, users=("another process is using it",))
    return device._replace(status=FAILED if result.problem else PASSED, message=result.problem or result.done)


def result_of(test: str, gpu: Gpu, code: str = "", message: str = "") -> Tested:
    """Return a test's result for the health record."""
    return Tested(test, normalize_pci_address(gpu.pci) or gpu.pci, gpu.uuid, code, message)


def cuda_results(devices: Iterable[Device]) -> Iterator[Tested]:
    """Yield the result of each GPU on which a device has failed, or all have passed."""
    for gpu, group in groupby(devices, lambda device: device.gpu):
        own = list(group)
        failed = next((device for device in own if device.status == FAILED and _code(device.result)), None)
        if failed:
            yield result_of("cuda", gpu, _code(failed.result), failed.message)
        elif all(device.status == PASSED for device in own):
            yield result_of("cuda", gpu)


def _code(result: CudaResult) -> str:
    """Return a failure's finding, or "". A job may have taken the memory just now, and MPS has its own condition."""
    if not result.problem or result.error in (OUT_OF_MEMORY, *MPS_ERRORS):
        return ""
    if result.timed_out:
        return TEST_HUNG
    if result.is_wrong:
        return WRONG_RESULTS
    return TEST_FAILED if result.found else CANNOT_COMPUTE
