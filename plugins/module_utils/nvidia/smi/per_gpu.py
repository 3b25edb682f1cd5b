# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Query nvidia-smi so that one failed GPU does not hide the others."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from ...engine.host import Host
from ...engine.predicted_host import Unknown, deferred, is_known
from ...errors import BcdError, Hung, NotReady, StepFailed
from ...formats.pci_address import kernel_address, normalize_pci_address
from .. import driver, pci
from ..console_cards import read_skipped_console
from ..gpu import Gpu, field_value
from . import client
from .client import IDENTITY_FIELDS
from .errors import SmiFailed

Row = dict[str, str]

FIELDS = (*IDENTITY_FIELDS, "mig.mode.current", "count")


Rows = tuple[tuple[Gpu, Row], ...]


def has_driver(host: Host) -> bool:
    """Return whether the NVIDIA driver is loaded or nvidia-smi is installed."""
    return host.exists(driver.DRIVER) or host.which("nvidia-smi") is not None


def query_gpu_rows(host: Host) -> Rows:
    """Return every GPU with its row. A failed GPU's row raises its error when used.

    Raise NotReady if GPUs are waiting for a driver. GPUs bound to vfio-pci and skipped ones do not count.
    """
    if has_driver(host) and not _has_lost_all_to_vfio(host):
        return each_gpu(host, FIELDS)
    waiting = sum(not gpu.is_on_vfio for gpu in pci.gpus(host))
    if waiting and not read_skipped_console(host):
        raise NotReady(
            f"Found {waiting} NVIDIA GPU(s) on the PCI bus, but no driver yet. The nvidia-driver unit installs it."
        )
    return ()


def mig_mode(row: Row) -> str:
    """Return "enabled", "disabled", or "" for a GPU without MIG. Raises StepFailed if nvidia-smi shows an error."""
    shown = row["mig.mode.current"]
    if shown in ("Enabled", "Disabled"):
        return shown.lower()
    if shown in ("[N/A]", "[Not Supported]"):
        return ""
    raise StepFailed(f"nvidia-smi reports {shown} for this GPU. Check the kernel log.")


def is_drained(host: Host, address: str) -> bool:
    """Return whether the site has hidden a GPU from nvidia-smi and CUDA with `nvidia-smi drain`."""
    answer = client.run_smi(host, "drain", "-p", kernel_address(address), "-q")
    return answer.rc == 0 and "is: draining" in answer.out


def drained_gpus(host: Host) -> list[str]:
    """Return the addresses of the driver's GPUs that are drained, or none if nvidia-smi does not work."""
    with suppress(BcdError):
        bound = driver.driver_gpus(host)
        listed = {normalize_pci_address(gpu.pci) for gpu, _row in each_gpu(host, FIELDS)} if bound else set()
        return [gpu.pci for gpu in bound if gpu.pci not in listed and is_drained(host, gpu.pci)]
    return []


def _has_lost_all_to_vfio(host: Host) -> bool:
    return host.exists(pci.VFIO_SCRIPT) and (pci.has_taken_all(host) or bool(read_skipped_console(host)))


def each_gpu(host: Host, fields: tuple[str, ...]) -> Rows:
    """Return each GPU with its row. `fields` must start with IDENTITY_FIELDS.

    All GPUs are queried at once, and one at a time if that fails. A failed GPU's row is an Unknown that raises its
    error when used. This includes a GPU that only an error message names (its PCI address stands in for the UUID),
    one that nvidia-smi omits although the driver has it, and one without identifying fields. Settings that select by
    UUID or model would otherwise skip these GPUs silently.

    Raise the error of `query_shared` if no GPU responds.
    """
    try:
        results = tuple(_identify(host, row) for row in client.query_shared(host, fields))
    except StepFailed as error:
        return _beside_lost_gpu(_query_each_gpu(host, fields, error))
    if not all(is_known(row) for _gpu, row in results):
        results = _beside_lost_gpu(results)
    return (
        (*results, *_omitted_gpus(host, {normalize_pci_address(gpu.pci) for gpu, _row in results})) if results else ()
    )


def _beside_lost_gpu(rows: Rows) -> Rows:
    return tuple((gpu._replace(beside_lost_gpu=True), row) for gpu, row in rows)


def _identify(host: Host, row: Row) -> tuple[Gpu, Any]:
    """Pair a row with its GPU. If the row lacks an identifying field, use the driver's GPU at the same address."""
    error = _identity_error(row)
    if error is None:
        return _gpu_from_row(row), row
    address = normalize_pci_address(row["pci.bus_id"])
    if address is None:
        raise error
    gpu = next((gpu for gpu in _gpus_from_proc(host) if gpu.pci == address), Gpu(-1, address, address, ""))
    return gpu._replace(index=int(row["index"])), Unknown(error)


def _gpu_from_row(row: Row) -> Gpu:
    return Gpu(int(row["index"]), row["uuid"], row["pci.bus_id"], row["name"])


def _query_each_gpu(host: Host, fields: tuple[str, ...], error: StepFailed) -> tuple[tuple[Gpu, Any], ...]:
    """Query the GPUs one at a time after the combined query failed. Raise its error again if none responds."""
    if isinstance(error, Hung):
        raise error
    known = _gpus_from_proc(host)
    rows: list[tuple[Gpu, Any]] = [(gpu, deferred(_query_one_gpu, host, fields, gpu)) for gpu in known]
    if not any(is_known(row) for _named, row in rows):
        raise error
    rows += [(gpu, Unknown(error)) for gpu in _gpus_off_the_bus(error, known)]
    return tuple((_gpu_from_row(row) if is_known(row) else gpu, row) for gpu, row in rows)


def _omitted_gpus(host: Host, listed: set[str | None]) -> tuple[tuple[Gpu, Any], ...]:
    """Return the driver's GPUs that nvidia-smi omits despite exit status 0, because they failed to initialize."""
    if all(normalize_pci_address(name) in listed for name in host.names(driver.GPUS) if normalize_pci_address(name)):
        return ()
    missing = [gpu for gpu in _gpus_from_proc(host) if gpu.pci not in listed and not is_drained(host, gpu.pci)]
    reason = "is bound to the driver, but nvidia-smi does not list it. Check the kernel log for NVRM and Xid errors."
    return tuple(
        (gpu._replace(index=-1), Unknown(StepFailed(f"GPU {gpu.pci} ({gpu.name or 'unknown'}) {reason}")))
        for gpu in missing
    )


def _gpus_off_the_bus(error: StepFailed, known: tuple[Gpu, ...]) -> list[Gpu]:
    """Return the GPUs that the error names and the driver no longer lists."""
    named = {
        normalize_pci_address(address) or address for address in (error.gpus if isinstance(error, SmiFailed) else ())
    }
    return [Gpu(-1, pci, pci, "") for pci in sorted(named - {gpu.pci for gpu in known})]


def _identity_error(row: Row) -> StepFailed | None:
    """Return an error if one of the row's identifying fields has no value."""
    for field in IDENTITY_FIELDS:
        if field_value(row[field]) is None or (field == "index" and not row[field].isdecimal()):
            where = f"GPU {row['index']} ({row['pci.bus_id']})"
            return StepFailed(f"nvidia-smi reports {row[field]} as the {field} of {where}. Check the kernel log.")
    return None


def _query_one_gpu(host: Host, fields: tuple[str, ...], gpu: Gpu) -> Row:
    row = client.query_shared(host, fields, gpu.pci)[0]
    error = _identity_error(row)
    if error:
        raise error
    return row


def _gpus_from_proc(host: Host) -> tuple[Gpu, ...]:
    """Return the driver's GPUs, including failed ones, indexed in PCI order like nvidia-smi's.

    The PCI address stands in for an unknown UUID, so that such GPUs stay distinct.
    """
    return tuple(Gpu(at, gpu.uuid or gpu.pci, gpu.pci, gpu.model) for at, gpu in enumerate(driver.driver_gpus(host)))
