# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Select, merge and downgrade the vendor's CDI edits for a hold, and check that a container could use the result.

As in runtimes, a spec in /run/cdi overrides one in /etc/cdi. A ceiling is the highest CDI version to write. An edit
that it cannot express is dropped with a note, unless a container needs it, which is an error.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from ..errors import StepFailed
from ..formats.text import join_first
from ..nvidia.cdi.spec import (
    GPU_NODE,
    NEWEST,
    highest_cdi_version,
    host_path,
    host_paths,
    stale_node,
    supports_cdi_version,
)
from ..nvidia.cdi.versions import VERSIONS
from ..nvidia.device_nodes import CONTROL
from ..nvidia.gpu import is_slot
from ..nvidia.mps import PIPE, SERVICE
from ..units.container_toolkit.config import OUTPUT
from .assignment import KUBERNETES, Section
from .conflicts import ResolvedDevice
from .state import Held, State, Vendor

Edits = Mapping[str, Any]

EDIT_KINDS = ("env", "deviceNodes", "netDevices", "mounts", "hooks", "intelRdt", "additionalGids")  # the output order
ALL_DEVICE = "all"  # the only device in NVIDIA's spec on WSL
REGENERATE_HINT = (
    "Regenerate the spec with container_toolkit, or with nvidia-ctk cdi generate --device-name-strategy=uuid."
)
SINCE_1_1 = ("schemata", "enableMonitoring")  # keys of intelRdt
BIND_OPTIONS = ("bind", "rbind")  # mount options

UVM = "/dev/nvidia-uvm"
KUBERNETES_RUNTIMES = ("containerd", "crio")


class VendorEntry(NamedTuple):
    """A device's edits and the common edits of a valid vendor spec."""

    path: str
    device: Edits
    common: Edits


def find_vendor_entry(visible: str, vendors: Sequence[Vendor], wsl: bool) -> VendorEntry:
    """Return the entry for a GPU or MIG UUID from the spec with the highest precedence.

    Entries without edits are ignored, and `all` stands in for a GPU only on WSL. Raise StepFailed if there is no
    entry, or if a spec with higher precedence is unreadable.
    """
    names = (visible, ALL_DEVICE) if wsl else (visible,)
    for vendor in reversed(vendors):
        if vendor.spec is None:
            error = vendor.error if vendor.error.startswith(vendor.path) else f"{vendor.path}: {vendor.error}"
            raise StepFailed(f"{error.rstrip('.')}. This spec is needed for {visible}. {REGENERATE_HINT}")
        entries = {device["name"]: device["containerEdits"] for device in vendor.spec["devices"]}
        for name in names:
            if any(entries.get(name, {}).values()):
                return VendorEntry(vendor.path, entries[name], vendor.spec.get("containerEdits") or {})
    files = ", ".join(vendor.path for vendor in vendors)
    listed = [device["name"] for vendor in vendors if vendor.spec for device in vendor.spec["devices"]]
    fix = REGENERATE_HINT
    if visible.startswith("GPU-") and any(name.startswith("MIG-") for name in listed):
        fix = f"If that GPU is in MIG mode, hold one of its MIG devices instead. {fix}"
    raise StepFailed(f"No device {visible} with edits was found in {files}. {fix}")


def find_vendor_entries(visible: Iterable[str], vendors: Sequence[Vendor], wsl: bool) -> dict[str, VendorEntry]:
    return {uuid: find_vendor_entry(uuid, vendors, wsl) for uuid in visible}


def common_edits(entries: Mapping[str, VendorEntry], vendors: Sequence[Vendor]) -> list[Edits]:
    """Return the common edits of each spec that supplied an entry, highest precedence first."""
    by_path = {entry.path: entry.common for entry in entries.values()}
    return [by_path[vendor.path] for vendor in reversed(vendors) if vendor.path in by_path]


def merge_edits(*layers: Edits) -> dict[str, Any]:
    """Merge layers of edits. The first layer to set a variable, node or mount point wins."""
    result: dict[str, Any] = {}
    for kind in EDIT_KINDS:
        given = [layer[kind] for layer in layers if layer.get(kind)]
        if kind == "intelRdt":
            result[kind] = _without_empty_keys(given[0]) if given else None
            continue
        taken: list[Any] = []
        seen: set[Any] = set()
        for elements in given:
            fresh = [(_identity(kind, element), element) for element in elements]
            taken += [_without_empty_keys(element) for key, element in fresh if key not in seen]
            seen.update(key for key, _element in fresh)
        result[kind] = taken
    return {kind: edits for kind, edits in result.items() if edits}


def without_variables(edits: Edits, variables: Iterable[str]) -> Edits:
    """Return the edits without these environment variables."""
    names = set(variables)
    return {**edits, "env": [line for line in edits.get("env") or () if _identity("env", line) not in names]}


def _identity(kind: str, element: Any) -> Any:
    """Return the key under which one edit would override another."""
    if kind == "env":
        return element.partition("=")[0]
    key = {"deviceNodes": "path", "netDevices": "name", "mounts": "containerPath"}.get(kind)
    return element[key] if key else repr(element)


def _without_empty_keys(element: Any) -> Any:
    """Drop empty keys, because an old CDI library rejects an unknown key even if it is empty."""
    if not isinstance(element, Mapping):
        return element
    return {key: value for key, value in element.items() if value not in ("", [], {})}


def drop_devices_without_edits(spec: Any) -> Any:
    """Remove the devices without edits from a vendor spec, which may be malformed. They then count as missing."""
    devices = spec.get("devices") if isinstance(spec, Mapping) else None
    return {**spec, "devices": list(filter(_has_edits, devices))} if isinstance(devices, list) else spec


def _has_edits(device: Any) -> bool:
    """Return whether a device entry has edits. A malformed entry is kept for validation to report."""
    edits = device.get("containerEdits", {}) if isinstance(device, Mapping) else None
    return not isinstance(edits, Mapping) or any(edits.values())


def is_below(ceiling: str | None, version: str) -> bool:
    """Return whether the ceiling excludes the features of this CDI version."""
    return ceiling is not None and VERSIONS.index(ceiling) < VERSIONS.index(version)


def downgrade_edits(edits: Edits, ceiling: str | None, path: str) -> dict[str, Any]:
    """Rewrite the edits for the ceiling's CDI version. `path` names their spec in errors.

    Raise a non-retryable StepFailed if the container would get a different device or mount.
    """
    kept = dict(edits)
    for kind in dropped_kinds(edits, ceiling):
        del kept[kind]
    if is_below(ceiling, "1.1.0") and "intelRdt" in kept:
        kept["intelRdt"] = {key: value for key, value in kept["intelRdt"].items() if key not in SINCE_1_1}
    if is_below(ceiling, "0.5.0"):
        kept["deviceNodes"] = [_downgrade_node(node, path, ceiling) for node in kept.get("deviceNodes", ())]
    if is_below(ceiling, "0.4.0"):
        kept["mounts"] = [_downgrade_mount(mount, path, ceiling) for mount in kept.get("mounts", ())]
    return {kind: value for kind, value in kept.items() if value}


def dropped_kinds(edits: Edits, ceiling: str | None) -> tuple[str, ...]:
    """Return the kinds of edit that the ceiling drops entirely."""
    since = {"netDevices": "1.1.0", "intelRdt": "0.7.0", "additionalGids": "0.7.0"}
    return tuple(kind for kind in since if edits.get(kind) and is_below(ceiling, since[kind]))


def _downgrade_node(node: Edits, path: str, ceiling: str | None) -> dict[str, Any]:
    if node.get("hostPath", node["path"]) != node["path"]:
        raise StepFailed(
            f"{path} maps device {node['hostPath']} to {node['path']}, which CDI {ceiling} cannot express. Raise "
            "max_cdi_version to 0.5.0.",
            retryable=False,
        )
    return {key: value for key, value in node.items() if key != "hostPath"}


def _downgrade_mount(mount: Edits, path: str, ceiling: str | None) -> dict[str, Any]:
    """Drop a mount's type. Only a bind mount can do without one, by naming it in its options."""
    kind = mount.get("type", "")
    binds = bool(set(mount.get("options", ())) & set(BIND_OPTIONS))
    if not binds and kind not in ("", "none", *BIND_OPTIONS):
        raise StepFailed(
            f"{path} mounts a {kind} on {mount['containerPath']}, which CDI {ceiling} cannot express. Raise "
            "max_cdi_version to 0.4.0.",
            retryable=False,
        )
    plain = {key: value for key, value in mount.items() if key != "type"}
    if kind in BIND_OPTIONS and not binds:
        plain["options"] = [*plain.get("options", []), kind]
    return plain


def require_usable(
    held: Held, resolved: Sequence[ResolvedDevice], observed: State, ceiling: str | None, section: Section
) -> None:
    """Raise StepFailed if a container of the hold would not start, or could not use its devices."""
    if observed.mps and any(is_slot(device.id) for device in held.devices) and not observed.mps_pipe:
        raise StepFailed(
            f"A container of {held.allocation} could not reach MPS: {PIPE}/control is missing. Start {SERVICE}."
        )
    if held.binding == KUBERNETES:
        return
    if not observed.vendors and observed.cdi_only:
        raise StepFailed(
            f"A container of {held.allocation} would get no GPU: this host provides GPUs through CDI, and "
            f"{OUTPUT} is missing. Converge container-toolkit with cdi: true."
        )
    if not observed.vendors and held.allocation in section.guarded:
        raise StepFailed(
            f"A container of {held.allocation} would get no GPU: this host has no CDI spec from NVIDIA. Converge "
            "container-toolkit with cdi: true."
        )
    require_paths(held, resolved, observed.vendors, observed.wsl)
    for device, entry in _entries(held, resolved, observed):
        problem = "" if observed.wsl else _node_problem(device, merge_edits(entry.device, entry.common), observed)
        if problem:
            raise StepFailed(
                f"{entry.path} {problem}, so a container of {held.allocation} could not use it. {REGENERATE_HINT}"
            )
    chosen = bool(section.ceiling)  # by the operator
    needed = _needed_but_lost(held, resolved, observed, ceiling, chosen)
    if needed:
        fix = "Raise max_cdi_version." if chosen else "Upgrade the container runtime."
        if not chosen and not _needed_but_lost(held, resolved, observed, ceiling, chosen=True):
            fix += f" If only root and the container's own user need the GPU, set max_cdi_version to {ceiling} instead."
        raise StepFailed(
            f"A container of {held.allocation} needs {needed}, which CDI {ceiling} cannot express. {fix}",
            retryable=False,
        )


def _entries(
    held: Held, resolved: Sequence[ResolvedDevice], observed: State
) -> list[tuple[ResolvedDevice, VendorEntry]]:
    if held.binding == KUBERNETES or not observed.vendors:
        return []
    entries = find_vendor_entries((device.visible for device in resolved), observed.vendors, observed.wsl)
    return [(device, entries[device.visible]) for device in resolved]


def _node_problem(device: ResolvedDevice, edits: Edits, observed: State) -> str:
    """Describe a device node that CUDA needs and the edits lack or get wrong. nvidia-ctk skips absent nodes."""
    if not any("/libcuda.so" in mount["hostPath"] for mount in edits.get("mounts", ())):
        return ""  # a spec without CUDA is hand-written, and its needs are unknown
    paths = [host_path(node) for node in edits.get("deviceNodes", ())]
    missing = [path for path in (CONTROL, UVM) if path not in paths]
    if not any(GPU_NODE.fullmatch(path) for path in paths):
        missing.append("the GPU's own node")
    if device.visible.startswith("MIG-") and sum(path.startswith("/dev/nvidia-caps/") for path in paths) < 2:
        missing.append("the nodes of its GPU instance and compute instance in /dev/nvidia-caps")
    if missing:
        return f"describes {device.visible} without {' and '.join(missing)}"
    return stale_node(edits, device.gpu, observed.numbers)


def _needed_but_lost(
    held: Held, resolved: Sequence[ResolvedDevice], observed: State, ceiling: str | None, chosen: bool
) -> str:
    """Name an edit that the ceiling drops although the devices need it, or return ""."""
    modes = {path: mode for vendor in observed.vendors for path, mode in vendor.modes.items()} if ceiling else {}
    for _device, entry in _entries(held, resolved, observed):
        edits = merge_edits(entry.device, entry.common)
        dropped = dropped_kinds(edits, ceiling)
        if "netDevices" in dropped:
            return f"the netDevices of {entry.path}"
        if "additionalGids" not in dropped:
            continue
        for node in edits.get("deviceNodes", ()):
            path = host_path(node)
            mode = node.get("fileMode", modes.get(path, 0o666))
            # Runtimes give a node without a uid to the container's own user, which an operator may find enough.
            if chosen and "uid" not in node:
                continue
            # Most hosts restrict /dev/dri to a group, but only graphics uses it: that loss is a note.
            if (mode >> 3) & ~mode & 0o6 and not path.startswith("/dev/dri/"):
                return f"the additionalGids of {entry.path} for every user to open {path}"
    return ""


def default_ceiling(
    held: Held, resolved: Sequence[ResolvedDevice], observed: State, render: Callable[[str | None], str]
) -> str | None:
    """Return the ceiling under which the most installed runtimes can use the hold; None for no ceiling."""
    if held.binding == KUBERNETES:  # device plugins find these holds by an annotation, which a ceiling could drop
        return None
    limits = sorted({highest_cdi_version(*runtime) for runtime in observed.runtimes.items()} - {""}, key=VERSIONS.index)
    if not limits:
        return None
    if held.spec_text == render(None) and len(_outdated_runtimes(held.spec_text or "", held, observed)) < len(
        _cdi_runtimes(held, observed)
    ):
        return None  # it works with some runtime as it is
    for limit in limits:
        try:
            render(limit)
        except StepFailed:
            continue
        if not _needed_but_lost(held, resolved, observed, limit, chosen=False):
            break
    return None if limit == NEWEST else limit


def runtime_notes(text: str, held: Held, observed: State) -> list[str]:
    """Name the installed runtimes that cannot read the hold's spec."""
    version = json.loads(text)["cdiVersion"]
    if _cdi_runtimes(held, observed):
        names = _outdated_runtimes(text, held, observed)
    else:
        names = _relevant_runtimes(held, observed)
    notes = []
    for name in names:
        release = ".".join(map(str, observed.runtimes[name]))
        limit = highest_cdi_version(name, observed.runtimes[name])
        if limit:
            problem = f"cannot use holds of CDI {version}: upgrade it, or set max_cdi_version to {limit}"
        else:
            problem = "does not support CDI, so its containers cannot request a hold by name: upgrade it"
        notes.append(f"{name} {release} {problem}.")
    return notes


def require_readable(text: str, held: Held, observed: State) -> None:
    """Raise StepFailed if the spec of a plain hold is too new for every runtime that supports CDI."""
    outdated = _outdated_runtimes(text, held, observed)
    if held.binding != KUBERNETES and outdated and outdated == _cdi_runtimes(held, observed):
        problems = " ".join(runtime_notes(text, held, observed))
        raise StepFailed(f"No container could use {held.allocation}: {problems}", retryable=False)


def _relevant_runtimes(held: Held, observed: State) -> list[str]:
    return [name for name in observed.runtimes if held.binding != KUBERNETES or name in KUBERNETES_RUNTIMES]


def _cdi_runtimes(held: Held, observed: State) -> list[str]:
    return [name for name in _relevant_runtimes(held, observed) if highest_cdi_version(name, observed.runtimes[name])]


def _outdated_runtimes(text: str, held: Held, observed: State) -> list[str]:
    version = json.loads(text)["cdiVersion"]
    older = (
        name for name in _cdi_runtimes(held, observed) if highest_cdi_version(name, observed.runtimes[name]) != NEWEST
    )
    return [name for name in older if not supports_cdi_version(name, observed.runtimes[name], version)]


def _missing_paths(vendors: Sequence[Vendor], resolved: Sequence[ResolvedDevice], wsl: bool = False) -> tuple[str, ...]:
    """Describe the paths that these devices need and the host lacks: "<path> (listed in <spec>)", sorted."""
    if not any(vendor.gone for vendor in vendors):
        return ()
    entries = find_vendor_entries((device.visible for device in resolved), vendors, wsl)
    absent = {path for vendor in vendors for path in vendor.gone}
    missing: set[tuple[str, str]] = set()
    for entry in entries.values():
        devices = [{"containerEdits": entry.device}]
        needed = host_paths({"containerEdits": entry.common, "devices": devices})
        missing.update((path, entry.path) for path in needed if path in absent)
    return tuple(f"{path} (listed in {file})" for path, file in sorted(missing))


def require_paths(held: Held, resolved: Sequence[ResolvedDevice], vendors: Sequence[Vendor], wsl: bool) -> None:
    """Raise a retryable StepFailed if the host lacks a path that the hold's containers need."""
    missing = _missing_paths(vendors, resolved, wsl) if held.binding != KUBERNETES and vendors else ()
    if missing:
        raise StepFailed(
            f"A container of {held.allocation} would not start: this host lacks {join_first(missing, 1)}. Regenerate "
            "the spec with container_toolkit."
        )
