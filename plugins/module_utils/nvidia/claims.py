# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read which GPUs are claimed by holds, by pending Kubernetes releases and by Slurm.

Guards do not call this directly: they read the account of tenants. A file that cannot be read or parsed claims every
GPU, so a GPU in use is never mistaken for a free one.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.state_format import STATE, VERSION
from ..errors import Unreadable
from .gpu import is_atom

KIND = "bcd.dev/gpu"  # the kind of a hold's CDI spec
DEVICE_ID = "bcd.dev/device-id"  # the annotation
BINDING = "bcd.dev/binding"
CDI = "/etc/cdi"
SPEC = re.compile(r"bcd-(.+)\.json", re.DOTALL)  # any name matches, so that no hold is overlooked
ENV_FILES = "/run/bcd/allocations"
RECORDS = f"{STATE}/holds"
RECORD = re.compile(r"([^.].*)\.json", re.DOTALL)
RELEASING = f"{STATE}/releasing.json"
LOST_RELEASES = f"{STATE}/releasing.unreadable"  # a marker: the releases file was unreadable and was moved aside
SLURM_GRES = f"{STATE}/slurm-gres.json"  # its `devices` are the atoms that slurmd may give to jobs
SLURM = "Slurm (gres.conf)"  # the `allocation` of Slurm's claim; the space keeps it distinct from allocation ids
UNREADABLE_RELEASES = "(pending Kubernetes releases that could not be read)"
EVERY_GPU_HELD = "every GPU is treated as held until the file is repaired or removed"

DeviceParser = Callable[[Any], "tuple[str, ...] | None"]


class Hold(NamedTuple):
    """An allocation that holds atoms on this host, or whose release is pending.

    If its file is unreadable, `error` gives the reason and the hold claims every GPU.
    """

    allocation: str
    devices: tuple[str, ...] = ()
    error: str = ""
    is_for_pods: bool = False


def parse_hold(path: str, text: str, allocation: str, devices: DeviceParser) -> Hold:
    """Parse a hold's file. `devices` is `spec_devices` or `record_devices`."""
    try:
        content = json.loads(text)
        atoms = devices(content)
    except (ValueError, RecursionError):
        return Hold(allocation, error=f"{path} is not valid JSON, so {EVERY_GPU_HELD}.")
    if not atoms:
        return Hold(allocation, error=f"{path} lists no valid devices, so {EVERY_GPU_HELD}.")
    return Hold(allocation, atoms, is_for_pods=_is_for_pods(content))


def _is_for_pods(content: dict[str, Any]) -> bool:
    """Return whether a state file or a CDI spec names the Kubernetes binding."""
    annotations = content.get("annotations")
    is_annotated = isinstance(annotations, dict) and annotations.get(BINDING) == "kubernetes"
    return is_annotated or content.get("binding") == "BINDING_KUBERNETES"


def parse_releases(text: str) -> tuple[Hold, ...]:
    """Parse `{"version": 1, "releases": {"<allocation>": {"devices": [...]}}}`.

    Malformed text yields one release that claims every GPU.
    """
    try:
        record = json.loads(text)
    except (ValueError, RecursionError):
        return (Hold(UNREADABLE_RELEASES, error=f"{RELEASING} is not valid JSON, so {EVERY_GPU_HELD}."),)
    pending = record.get("releases") if isinstance(record, dict) and record.get("version") == VERSION else None
    if not isinstance(pending, dict):
        return (Hold(UNREADABLE_RELEASES, error=f"{RELEASING} has an unrecognized format, so {EVERY_GPU_HELD}."),)
    atoms = {name: record_devices(entry) for name, entry in pending.items()}
    return tuple(
        Hold(
            name,
            atoms[name] or (),
            "" if atoms[name] else f"{RELEASING} lists no valid devices for this release, so {EVERY_GPU_HELD}.",
        )
        for name in sorted(atoms)
    )


def spec_devices(spec: Any) -> tuple[str, ...] | None:
    """Return the atom ids in a hold's CDI spec, or None if it is not such a spec.

    The id is in an annotation. For runtimes that reject annotations, it is the device name, with "_" for "/".
    """
    devices = spec.get("devices") if isinstance(spec, dict) and spec.get("kind") == KIND else None
    ids = []
    for device in devices if isinstance(devices, list) else ():
        if not isinstance(device, dict):
            return None
        annotations = device.get("annotations")
        annotated_id = annotations.get(DEVICE_ID) if isinstance(annotations, dict) else None
        ids.append(annotated_id if annotated_id is not None else str(device.get("name")).replace("_", "/"))
    return _valid_atoms(ids)


def record_devices(record: Any) -> tuple[str, ...] | None:
    """Return the atom ids in a state file, which lists ids or mappings with an `id`; None if it has none."""
    devices = record.get("devices") if isinstance(record, dict) else None
    if not isinstance(devices, list):
        return None
    return _valid_atoms([device.get("id") if isinstance(device, dict) else device for device in devices])


def _valid_atoms(ids: list[Any]) -> tuple[str, ...] | None:
    """Return the ids if there is at least one and all are atoms, otherwise None."""
    return tuple(ids) if ids and all(map(is_atom, ids)) else None


def merge_holds(one: Hold, other: Hold) -> Hold:
    """Combine the holds read from an allocation's CDI spec and its state file."""
    devices = tuple(dict.fromkeys((*one.devices, *other.devices)))
    return Hold(one.allocation, devices, one.error or other.error, one.is_for_pods or other.is_for_pods)


def read_holds(host: Host) -> tuple[Hold, ...]:
    """Return the holds, sorted by allocation. Either a CDI spec or a state file is enough to make a hold."""
    by_allocation: dict[str, Hold] = {}
    for folder, pattern, devices in ((CDI, SPEC, spec_devices), (RECORDS, RECORD, record_devices)):
        for name in host.names(folder):
            match = pattern.fullmatch(name)
            if match:
                hold = _read_hold(host, f"{folder}/{name}", match.group(1), devices)
                by_allocation[hold.allocation] = merge_holds(by_allocation.get(hold.allocation, hold), hold)
    return tuple(by_allocation[allocation] for allocation in sorted(by_allocation))


def read_pending_releases(host: Host) -> tuple[Hold, ...]:
    """Return the releases that wait for pods. A lost or unreadable file yields one that claims every GPU."""
    if host.exists(LOST_RELEASES):
        return (Hold(UNREADABLE_RELEASES, error=f"{LOST_RELEASES} exists, so {EVERY_GPU_HELD}."),)
    text, error = _read_text(host, RELEASING)
    if error:
        return (Hold(UNREADABLE_RELEASES, error=error),)
    return () if text is None else parse_releases(text)


def read_slurm_claim(host: Host) -> tuple[Hold, ...]:
    """Return the devices that slurm_gres gave to Slurm as one claim, or nothing if there are none.

    The claim lasts while the node is idle or drained: only slurm_gres takes a device back.
    """
    text, error = _read_text(host, SLURM_GRES)
    if text is None:
        return (Hold(SLURM, error=error),) if error else ()
    with suppress(ValueError, RecursionError, TypeError, KeyError):
        if json.loads(text)["devices"] == []:
            return ()
    return (parse_hold(SLURM_GRES, text, SLURM, record_devices),)


def _read_hold(host: Host, path: str, allocation: str, devices: DeviceParser) -> Hold:
    text, error = _read_text(host, path)
    if error:
        return Hold(allocation, error=error)
    if text is None:
        target = host.link(path)
        why = "disappeared while it was being read" if target is None else f"is a broken link to {target}"
        return Hold(allocation, error=f"{path} {why}, so {EVERY_GPU_HELD}.")
    return parse_hold(path, text, allocation, devices)


def _read_text(host: Host, path: str) -> tuple[str | None, str]:
    """Return a file's text (None if it is missing) and the read error, if any."""
    try:
        return host.read(path), ""
    except Unreadable as error:
        if error.denied and host.uid() != 0:  # only root can tell, so the result is unknown
            raise
        return None, f"{error.message} As a precaution, {EVERY_GPU_HELD}."
