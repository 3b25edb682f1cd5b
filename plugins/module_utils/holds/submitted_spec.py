# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Validate a hold's CDI spec and env file from an unprivileged account before root installs them.

A runtime applies a spec as root. Every edit must therefore be identical to one in the host's vendor specs, or be one
that bcd adds to a hold. Nothing else from the host can reach a container.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ..errors import StepFailed
from ..formats.strict_json import excerpt, parse
from ..nvidia.cdi.spec import device_names
from ..nvidia.cdi.validation import spec_errors
from ..nvidia.cdi.versions import VERSIONS
from ..nvidia.claims import DEVICE_ID, KIND, spec_devices
from ..nvidia.gpu import is_slot, parent_gpu
from ..nvidia.mps import PIPE
from .assignment import RESERVED_VARIABLES
from .cdi_edits import EDIT_KINDS, downgrade_edits, merge_edits
from .cdi_spec import ALLOCATION_ID, DEVICE_ID_VARIABLE, MPS_MOUNTS, NO_DEVICES, VISIBLE_DEVICES, device_name
from .slices import slice_name


class VendorEdits(NamedTuple):
    """The serialized edits by kind, and the device names, in the host's vendor specs."""

    edits: Mapping[str, frozenset[str]]
    devices: frozenset[str]


def collect_vendor_edits(specs: Sequence[tuple[str, Any]]) -> VendorEdits:
    """Collect the edits of valid vendor specs, given as (path, spec) pairs."""
    by_kind: dict[str, set[str]] = {kind: set() for kind in EDIT_KINDS}
    names: set[str] = set()
    for path, spec in specs:
        names.update(device_names(spec))
        layers = (spec.get("containerEdits") or {}, *(device["containerEdits"] for device in spec["devices"]))
        for layer in layers:
            for ceiling in (None, *VERSIONS):  # a hold may have the edit in any downgraded form
                _collect(by_kind, layer, ceiling, path)
    return VendorEdits({kind: frozenset(texts) for kind, texts in by_kind.items()}, frozenset(names))


def _collect(by_kind: dict[str, set[str]], layer: Mapping[str, Any], ceiling: str | None, path: str) -> None:
    try:
        edits = downgrade_edits(merge_edits(layer), ceiling, path)
    except StepFailed:  # not expressible under this ceiling
        return
    for kind, elements in edits.items():
        by_kind[kind].update(map(_serialize, [elements] if kind == "intelRdt" else elements))


def submitted_spec_error(allocation: str, text: str, known: VendorEdits) -> str:
    """Return why the text cannot be installed as this hold's CDI spec, or ""."""
    try:
        spec = parse(text.encode())
    except ValueError as error:
        return f"it is not strict JSON ({error})"
    errors = spec_errors(spec)
    if errors:
        return f"it is not a valid CDI spec ({excerpt(errors[0])})"
    if spec["kind"] != KIND:
        return f"its kind is {excerpt(spec['kind'])} instead of {KIND}"
    atoms = spec_devices(spec)
    if atoms is None:
        return "it has a device that is not a GPU, MIG device or slot"
    for device, atom in zip(spec["devices"], atoms):
        if device["name"] != device_name(atom):
            return f"its device {excerpt(device['name'])} does not match its {DEVICE_ID} annotation"
    annotated = spec.get("annotations", {}).get(ALLOCATION_ID, allocation)
    if annotated != allocation:
        return f"its annotation {ALLOCATION_ID} names another allocation"
    return _edits_error(allocation, spec, atoms, known)


def _edits_error(allocation: str, spec: Mapping[str, Any], atoms: Sequence[str], known: VendorEdits) -> str:
    mps_mounts = {_serialize(mount) for mount in MPS_MOUNTS} if any(map(is_slot, atoms)) else set()
    for edits in (spec.get("containerEdits", {}), *(device["containerEdits"] for device in spec["devices"])):
        for kind, elements in edits.items():
            for element in [elements] if kind == "intelRdt" else elements:
                if _serialize(element) in known.edits[kind] or (kind == "mounts" and _serialize(element) in mps_mounts):
                    continue
                if kind == "env" and _is_hold_variable(element, allocation, atoms, known):
                    continue
                return (
                    f"its {kind} include {excerpt(_serialize(element))}, which is not in any vendor spec on this host"
                )
    return ""


def _is_hold_variable(line: str, allocation: str, atoms: Sequence[str], known: VendorEdits) -> bool:
    """Return whether bcd would set this variable for a hold of these devices."""
    key, _equals, value = line.partition("=")
    if key == VISIBLE_DEVICES:
        return all(
            uuid in atoms or uuid in map(parent_gpu, atoms) or _is_known_mig_uuid(uuid, known)
            for uuid in value.split(",")
        )
    if key == DEVICE_ID_VARIABLE:
        return value in atoms
    return key in RESERVED_VARIABLES and value == _expected_value(key, allocation)


def _is_known_mig_uuid(uuid: str, known: VendorEdits) -> bool:
    """Return whether a vendor spec has this MIG UUID. It cannot be derived from an atom id."""
    return uuid.startswith("MIG-") and uuid in known.devices


def _expected_value(key: str, allocation: str) -> str | None:
    """Return a reserved variable's value for this allocation, or None if the allocation does not determine it."""
    return {
        "BCD_ALLOCATION_ID": allocation,
        "BCD_CGROUP_PARENT": slice_name(allocation),
        "CUDA_MPS_PIPE_DIRECTORY": PIPE,
    }.get(key)


def submitted_env_error(allocation: str, text: str) -> str:
    """Return why the text cannot be this hold's env file, or "". The message never shows a submitted value."""
    lines = text.split("\n")
    if lines.pop():
        return "its last line has no newline"
    keys = [line.partition("=")[0] for line in lines]
    for number, (line, key) in enumerate(zip(lines, keys), 1):
        if "=" not in line or not key.isidentifier() or not key.isascii() or not line.isprintable():
            return f"line {number} is not KEY=VALUE"
        value = line.partition("=")[2]
        if key in RESERVED_VARIABLES and keys.count(key) > 1:
            return f"it sets {key} twice"
        wanted = _expected_value(key, allocation)
        if wanted is not None and value != wanted:
            return f"its {key} is not {wanted}"
        if key == VISIBLE_DEVICES and not all(
            uuid.startswith(("GPU-", "MIG-")) or uuid == NO_DEVICES for uuid in value.split(",")
        ):
            return f"its {VISIBLE_DEVICES} must list only device UUIDs"
    if f"BCD_ALLOCATION_ID={allocation}" not in lines:
        return f"it does not set BCD_ALLOCATION_ID to {allocation}"
    return ""


def _serialize(element: Any) -> str:
    """Serialize an edit for comparison."""
    return json.dumps(element, sort_keys=True)
