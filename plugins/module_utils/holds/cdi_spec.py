# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Render and parse a hold's CDI spec and env file, which a workload manager passes to containers.

The spec of a plain hold includes the vendor's edits, so a container needs only `bcd.dev/gpu=<name>`. The spec of a
Kubernetes hold has none: a pod may get only part of the hold, and the device plugin adds the edits.
"""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from typing import Any

from ..errors import StepFailed
from ..nvidia.cdi.spec import VENDOR_KIND
from ..nvidia.cdi.validation import minimum_version, spec_errors
from ..nvidia.cdi.versions import VERSIONS
from ..nvidia.claims import CDI, DEVICE_ID, EVERY_GPU_HELD, KIND, spec_devices
from ..nvidia.gpu import GPU, MIG, is_slot
from ..nvidia.mps import PIPE
from .assignment import HOLD, KUBERNETES, RESERVED_VARIABLES, SLOT, Device, Limits
from .cdi_edits import (
    REGENERATE_HINT,
    Edits,
    VendorEntry,
    common_edits,
    downgrade_edits,
    dropped_kinds,
    find_vendor_entries,
    is_below,
    merge_edits,
    without_variables,
)
from .conflicts import ResolvedDevice
from .slices import slice_name
from .state import Held, Vendor

RELEASING_SPEC = re.compile(r"bcd\.releasing\.(\w+)\.json")

# Annotations.
ALLOCATION_ID = "bcd.dev/allocation-id"
RESERVATION_ID = "bcd.dev/reservation-id"
GENERATION = "bcd.dev/generation"
CGROUP_PARENT = "bcd.dev/cgroup-parent"
BINDING = "bcd.dev/binding"

VISIBLE_DEVICES = "NVIDIA_VISIBLE_DEVICES"
NO_DEVICES = "void"  # means no device to the NVIDIA runtime, and overrides an image's "all"
DEVICE_ID_VARIABLE = "BCD_DEVICE_ID"
NUMBER = re.compile(r"[0-9]{1,20}")  # a generation
MPS_MOUNTS = tuple(
    {"hostPath": path, "containerPath": path, "options": ["rw", "nosuid", "nodev", "bind"]}
    for path in (PIPE, "/dev/shm")  # noqa: S108 - the client and the daemon share memory there
)
NO_VENDOR = (
    f"This host has no CDI spec for {VENDOR_KIND}: holds grant no GPU in CDI mode. "
    "Converge container-toolkit with cdi: true."
)


def device_name(atom: str) -> str:
    """Return an atom's CDI device name, which cannot contain a slash: GPU-..._gi1_ci0."""
    return atom.replace("/", "_")


def cdi_name(atom: str) -> str:
    """Return the fully qualified CDI name by which a container requests the device."""
    return f"{KIND}={device_name(atom)}"


def spec_path(allocation: str) -> str:
    return f"{CDI}/bcd-{allocation}.json"


def releasing_spec_path(allocation: str) -> str:
    """Return where a Kubernetes hold's spec stays during its release. Runtimes read it, but it is no longer a hold."""
    return f"{CDI}/bcd.releasing.{allocation}.json"


def cgroup_parent(held: Held) -> str:
    """Return the slice for the hold's containers, or "" if it has none. Pods use the kubelet's slices."""
    has_slice = held.limits is not None and held.binding != KUBERNETES
    return slice_name(held.allocation) if has_slice else ""


def render(
    held: Held, resolved: Sequence[ResolvedDevice], vendors: Sequence[Vendor], mps: bool, wsl: bool, ceiling: str | None
) -> str:
    """Render the hold's CDI spec with the lowest version that can express it. `resolved` are its devices.

    Raise a retryable StepFailed if a device's vendor entry is missing or unreadable, or the result is invalid. Raise
    a non-retryable one if a device or mount cannot be expressed under the ceiling.
    """
    entries = _vendor_entries(held, resolved, vendors, wsl)
    files = ", ".join(dict.fromkeys(entry.path for entry in entries.values()))
    own_edits = {
        "env": _environment(held, [resolved_device.visible for resolved_device in resolved], mps),
        "mounts": _mounts(held, mps),
    }
    spec: dict[str, Any] = {"cdiVersion": VERSIONS[-1], "kind": KIND, "annotations": _annotations(held)}
    spec["devices"] = []
    for resolved_device in resolved:
        entry = entries.get(resolved_device.visible)
        edits = (
            downgrade_edits(merge_edits(without_variables(entry.device, RESERVED_VARIABLES)), ceiling, entry.path)
            if entry
            else {}
        )
        spec["devices"].append(_device_entry(resolved_device.device.id, edits))
    spec["containerEdits"] = downgrade_edits(merge_edits(own_edits, *common_edits(entries, vendors)), ceiling, files)
    if is_below(ceiling, "0.6.0"):
        del spec["annotations"]
        for device in spec["devices"]:
            del device["annotations"]
    errors = spec_errors(spec)
    if errors:
        raise StepFailed(
            f"{spec_path(held.allocation)} would be invalid ({'; '.join(errors[:3])}). Correct "
            f"{files or 'the assignment'}."
        )
    spec["cdiVersion"] = minimum_version(spec)
    return json.dumps(spec, indent=2) + "\n"


def _vendor_entries(
    held: Held, resolved: Sequence[ResolvedDevice], vendors: Sequence[Vendor], wsl: bool
) -> dict[str, VendorEntry]:
    """Return the hold's vendor entries by UUID. A Kubernetes hold, or a host without a vendor spec, has none.

    Raise instead of stripping the vendor edits from an existing hold: early in a boot, nvidia-cdi-refresh has not
    yet written its spec to /run.
    """
    if held.binding == KUBERNETES:
        return {}
    if not vendors:
        if _has_vendor_edits(held.spec_text or ""):
            raise StepFailed(
                f"This host no longer has a CDI spec for {VENDOR_KIND}. {spec_path(held.allocation)} was "
                f"generated from one and is left unchanged. {REGENERATE_HINT}"
            )
        return {}
    return find_vendor_entries((resolved_device.visible for resolved_device in resolved), vendors, wsl)


def _has_vendor_edits(text: str) -> bool:
    """Return whether any device in a hold's spec has edits other than variables."""
    try:
        spec = json.loads(text)
    except (ValueError, RecursionError):
        return False
    devices = spec.get("devices") if isinstance(spec, dict) else None
    listed = devices if isinstance(devices, list) else ()
    all_edits = [device.get("containerEdits") for device in listed if isinstance(device, dict)]
    return any(edits and set(edits) != {"env"} for edits in all_edits if isinstance(edits, dict))


def _annotations(held: Held) -> dict[str, str]:
    annotations = {
        ALLOCATION_ID: held.allocation,
        RESERVATION_ID: held.reservation,
        GENERATION: str(held.generation),
        CGROUP_PARENT: cgroup_parent(held),
        BINDING: "kubernetes" if held.binding == KUBERNETES else "",
    }
    return {name: value for name, value in annotations.items() if value}


def _device_entry(atom: str, edits: Edits) -> dict[str, Any]:
    """Return a device's entry. Runtimes reject a device without edits, so it at least sets its id."""
    return {
        "name": device_name(atom),
        "annotations": {DEVICE_ID: atom},
        "containerEdits": edits or {"env": [f"{DEVICE_ID_VARIABLE}={atom}"]},
    }


def _uses_mps(held: Held, mps: bool) -> bool:
    """Return whether the hold's containers are MPS clients, which requires a slot."""
    return mps and any(is_slot(device.id) for device in held.devices)


def _mounts(held: Held, mps: bool) -> Sequence[Edits]:
    return MPS_MOUNTS if _uses_mps(held, mps) else ()


def _environment(held: Held, visible: Sequence[str], mps: bool) -> list[str]:
    """Return the spec's common variables. A pod gets them whichever part of a Kubernetes hold it has."""
    values = {
        "BCD_ALLOCATION_ID": held.allocation,
        "BCD_CGROUP_PARENT": cgroup_parent(held),
        "CUDA_MPS_PIPE_DIRECTORY": PIPE if _uses_mps(held, mps) else "",
        VISIBLE_DEVICES: "" if held.binding == KUBERNETES else ",".join(dict.fromkeys(visible)),
    }
    return [f"{name}={value}" for name, value in values.items() if value]


def render_env_file(held: Held, visible: Sequence[str], mps: bool) -> str:
    """Render the hold's env file. `visible` has the driver's UUIDs for its devices."""
    values = {
        "BCD_ALLOCATION_ID": held.allocation,
        "BCD_CGROUP_PARENT": cgroup_parent(held),
        "CUDA_MPS_PIPE_DIRECTORY": PIPE if _uses_mps(held, mps) else "",
        "BCD_RESERVATION_ID": held.reservation,
        VISIBLE_DEVICES: ",".join(dict.fromkeys(visible)) or NO_DEVICES,
    }
    lines = [f"{name}={value}" for name, value in values.items() if value]
    return "".join(f"{line}\n" for line in (*lines, *held.env))


def spec_notes(
    held: Held,
    resolved: Sequence[ResolvedDevice],
    vendors: Sequence[Vendor],
    wsl: bool,
    ceiling: str | None,
    limit: str = "max_cdi_version",
) -> tuple[str, ...]:
    """Return notes for the operator on the hold's spec. Similar holds yield identical notes, which are merged."""
    if held.binding == KUBERNETES:
        return ()
    if not vendors:
        return (NO_VENDOR,)
    if ceiling is None:
        return ()
    dropped = [
        (kind, entry.path)
        for entry in _vendor_entries(held, resolved, vendors, wsl).values()
        for kind in (*dropped_kinds(entry.device, ceiling), *dropped_kinds(entry.common, ceiling))
    ]
    return tuple(
        f"{limit} {ceiling} cannot express {kind} of {path}, so holds omit it."
        + (
            " A container's other users need --group-add to open the group's device nodes."
            if kind == "additionalGids"
            else ""
        )
        for kind, path in dict.fromkeys(dropped)
    )


def hold_from_spec(path: str, text: str, allocation: str) -> Held:
    """Recover a hold from its CDI spec. An invalid spec yields a hold with `error` set.

    The spec shows that there are limits, but not their values, and has no assigned env lines. Under a ceiling
    without annotations, it has no reservation or generation either.
    """
    try:
        spec = json.loads(text)
    except (ValueError, RecursionError):
        return Held(allocation, spec_text=text, error=f"{path} is not valid JSON, so {EVERY_GPU_HELD}.")
    ids = spec_devices(spec)
    if not ids:
        return Held(allocation, spec_text=text, error=f"{path} lists no recognized device, so {EVERY_GPU_HELD}.")
    annotations = _string_items(spec.get("annotations"))
    variables = _variables(spec)
    kubernetes = annotations.get(BINDING) == "kubernetes" if annotations else VISIBLE_DEVICES not in variables
    has_slice = CGROUP_PARENT in annotations or "BCD_CGROUP_PARENT" in variables
    generation = annotations.get(GENERATION, "")
    return Held(
        allocation,
        tuple(Device(atom, _device_class(atom)) for atom in dict.fromkeys(ids)),
        binding=KUBERNETES if kubernetes else HOLD,
        reservation=annotations.get(RESERVATION_ID, ""),
        generation=int(generation) if NUMBER.fullmatch(generation) else 0,
        limits=Limits() if has_slice else None,
        spec_text=text,
    )


def parse_visible_devices(text: str) -> tuple[str, ...]:
    """Return the UUIDs in a spec's NVIDIA_VISIBLE_DEVICES. A Kubernetes hold has none."""
    try:
        spec = json.loads(text)
    except (ValueError, RecursionError):
        return ()
    uuids = _variables(spec).get(VISIBLE_DEVICES, "") if isinstance(spec, dict) else ""
    return tuple(uuid for uuid in uuids.split(",") if uuid)


def _device_class(atom: str) -> str:
    if is_slot(atom):
        return SLOT
    return MIG if "/" in atom or atom.startswith("MIG-") else GPU


def _string_items(given: Any) -> dict[str, str]:
    return {key: value for key, value in given.items() if isinstance(value, str)} if isinstance(given, dict) else {}


def _variables(spec: dict[str, Any]) -> dict[str, str]:
    """Return the common variables of a spec, which may be malformed."""
    edits = spec.get("containerEdits")
    lines = edits.get("env") if isinstance(edits, dict) else None
    pairs = [line.partition("=") for line in lines if isinstance(line, str)] if isinstance(lines, list) else []
    return {name: value for name, _equals, value in pairs}
