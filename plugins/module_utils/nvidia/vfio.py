# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The GPUs that the vfio unit has taken for virtual machines, as other units and the holds see them.

nvidia-smi omits a GPU on vfio-pci and renumbers the rest. A state file therefore keeps each GPU's identity, so that
every selector still means the GPU that it meant before.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.state_format import STATE, Fields, StateFile
from ..engine.unit_names import VFIO
from ..formats.pci_address import normalize_pci_address
from .chips import is_vfio_driver
from .driver import driver_gpus
from .gpu import Gpu, Select, matches
from .pci import BUS, VFIO_SCRIPT, has_taken_all, list_display_devices
from .smi.per_gpu import Rows, each_gpu

RECORD = f"{STATE}/vfio.json"
VFIO_DRIVER = "/sys/bus/pci/drivers/vfio-pci"
ALL_TAKEN = "every NVIDIA GPU on this host is bound to vfio-pci for virtual machines"
SHAPE = {"gpus": {str: {"index": int, "uuid": str, "name": str, "drivers": {str: str}, "identity": (str, None)}}}


class Taken(NamedTuple):
    """A GPU of the vfio unit, with the kernel's address. An unknown UUID or name is empty, and an unknown index -1.

    `drivers` has the VFIO driver for each of its functions, by address. `identity` is its PCI device ID and serial
    number, which the boot script can read without a driver. Release 1.0.0 recorded none.
    """

    gpu: Gpu
    drivers: Mapping[str, str]
    identity: str = ""


def _decode(fields: Fields) -> Mapping[str, Taken]:
    return {
        address: Taken(
            Gpu(entry["index"], entry["uuid"], address, entry["name"]), entry["drivers"], entry.get("identity") or ""
        )
        for address, entry in fields["gpus"].items()
    }


def _is_valid(record: Fields) -> bool:
    """Addresses, drivers and identities become words of the boot script."""
    return all(
        address in entry["drivers"]
        and re.fullmatch(r"[0-9a-fx-]*", entry.get("identity") or "")
        and all(
            normalize_pci_address(function) and function.isprintable() and driver.replace("-", "_").isidentifier()
            for function, driver in entry["drivers"].items()
        )
        for address, entry in record["gpus"].items()
    )


def _encode(taken: Mapping[str, Taken]) -> Fields:
    entries = {
        address: {
            "index": gpu.index,
            "uuid": gpu.uuid,
            "name": gpu.name,
            "drivers": dict(drivers),
            "identity": identity,
        }
        for address, (gpu, drivers, identity) in sorted(taken.items())
    }
    return {"gpus": entries}


FILE = StateFile(
    RECORD,
    shape=SHAPE,
    is_valid=_is_valid,
    decode=_decode,
    encode=_encode,
    if_lost="the vfio unit then finds its GPUs only by pci or model, and does not give back the others",
)
parse_record, render_record = FILE.parse, FILE.render


def read_record(host: Host) -> dict[str, Taken]:
    """Return the unit's GPUs by address. Raise StepFailed if the state file is unreadable or damaged."""
    return dict(FILE.read(host) or {})


def taken_gpus(host: Host) -> tuple[Gpu, ...]:
    """Return the GPUs that are on vfio-pci, or will be after a reboot. A host without any needs no root for this."""
    return tuple(taken.gpu for taken in read_record(host).values()) if host.exists(VFIO_SCRIPT) else ()


def remaining_gpus(host: Host, fields: tuple[str, ...]) -> Rows:
    """Like `each_gpu`, for units with selectors: an index also counts the GPUs that the vfio unit has taken."""
    if has_taken_all(host):
        return ()
    rows = each_gpu(host, fields)
    return tuple(zip(for_selectors(host, [gpu for gpu, _row in rows]), (row for _gpu, row in rows)))


def for_selectors(host: Host, listed: Sequence[Gpu]) -> tuple[Gpu, ...]:
    """Return nvidia-smi's GPUs with what an index selector must know of the GPUs that it omits."""
    missing = {_address(gpu) for gpu in taken_gpus(host) if gpu.index >= 0} - set(map(_address, listed))
    return tuple(
        gpu._replace(taken_before=sum(address < _address(gpu) for address in missing) if gpu.index >= 0 else 0)
        for gpu in mark_renumbered(host, listed)
    )


def mark_renumbered(host: Host, gpus: Sequence[Gpu]) -> tuple[Gpu, ...]:
    """Mark the GPUs that follow one which another program, such as libvirt, has taken from the NVIDIA driver.

    Such a GPU has a driver_override and leaves a gap in the driver's minor numbers. One that has been on vfio-pci
    since the boot never had an index.
    """
    own = {gpu.pci for gpu in taken_gpus(host)}
    others = [
        address
        for address, _device, driver in (list_display_devices(host) if host.names(VFIO_DRIVER) else ())
        if is_vfio_driver(driver) and address not in own
        if is_vfio_driver((host.read(f"{BUS}/{address}/driver_override") or "").strip())
    ]
    minors = [gpu.minor or 0 for gpu in driver_gpus(host)] if others else []
    if max(minors, default=-1) < len(minors):
        return tuple(gpus)
    first = normalize_pci_address(others[0]) or ""
    return tuple(
        gpu._replace(lent_before=others[0]) if gpu.index >= 0 and first < _address(gpu) else gpu for gpu in gpus
    )


def _address(gpu: Gpu) -> str:
    return normalize_pci_address(gpu.pci) or gpu.pci


def wants_vfio(applied: Mapping[str, Any], gpu: Gpu) -> bool:
    """Return whether the last applied settings of the vfio unit select the GPU. `applied` is `History.applied`."""
    selects = (entry["select"] for entry in applied.get(VFIO, {}).get("gpus", ()))
    return any(matches(Select(*pair), gpu) for select in selects for pair in select.items() if pair[1] is not None)
