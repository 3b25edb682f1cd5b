# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide whether a container could use a hold, and which CDI version the installed runtimes need for it."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence

from ..core.errors import StepFailed
from . import cdi, hold_spec
from .assignment import KUBERNETES
from .atoms import is_slot
from .cdi_nodes import GPU_NODE, host_path, stale_node
from .cdi_support import NEWEST, highest, reads
from .container_toolkit_config import OUTPUT
from .device_atoms import Resolved
from .devices_seen import Held, Now
from .gpu_sharing_service import PIPE, SERVICE
from .hold_edits import MAKE, Edits, Source, lost, merged, sources
from .nvidia_nodes import CONTROL

UVM = "/dev/nvidia-uvm"
KUBERNETES_RUNTIMES = ("containerd", "crio")


def require_usable(held: Held, resolved: Sequence[Resolved], now: Now, ceiling: str | None, chosen: bool) -> None:
    """Raise StepFailed if a container of the hold would not start, or could not use its devices.

    `chosen` is true if the ceiling is the operator's max_cdi_version.
    """
    if now.mps and any(is_slot(device.id) for device in held.devices) and not now.mps_pipe:
        raise StepFailed(
            f"A container of {held.allocation} could not reach MPS: {PIPE}/control is missing. Start {SERVICE}."
        )
    if held.binding == KUBERNETES:
        return
    if not now.vendors and now.cdi_only:
        raise StepFailed(
            f"A container of {held.allocation} would get no GPU: this host hands out GPUs only by CDI, and {OUTPUT} "
            "is missing. Converge container-toolkit."
        )
    hold_spec.require_paths(held, resolved, now.vendors, now.wsl)
    for device, entry in _entries(held, resolved, now):
        problem = "" if now.wsl else _node_problem(device, merged(entry.device, entry.common), now)
        if problem:
            raise StepFailed(f"{entry.path} {problem}, so a container of {held.allocation} could not use it: {MAKE}")
    needed = _needed_but_lost(held, resolved, now, ceiling, chosen)
    if needed:
        fix = "Raise max_cdi_version." if chosen else "Upgrade the container runtime."
        if not chosen and not _needed_but_lost(held, resolved, now, ceiling, chosen=True):
            fix += f" If only root and the container's own user need the GPU, set max_cdi_version to {ceiling} instead."
        raise StepFailed(
            f"A container of {held.allocation} needs {needed}, which CDI {ceiling} cannot express. {fix}",
            retryable=False,
        )


def _entries(held: Held, resolved: Sequence[Resolved], now: Now) -> list[tuple[Resolved, Source]]:
    if held.binding == KUBERNETES or not now.vendors:
        return []
    found = sources((device.visible for device in resolved), now.vendors, now.wsl)
    return [(device, found[device.visible]) for device in resolved]


def _node_problem(device: Resolved, edits: Edits, now: Now) -> str:
    """Describe a device node that CUDA needs and the edits lack or get wrong. nvidia-ctk skips absent nodes."""
    if not any("/libcuda.so" in mount["hostPath"] for mount in edits.get("mounts", ())):
        return ""  # a spec that does not offer CUDA was written by hand, for a purpose that is not known here
    paths = [host_path(node) for node in edits.get("deviceNodes", ())]
    missing = [path for path in (CONTROL, UVM) if path not in paths]
    if not any(GPU_NODE.fullmatch(path) for path in paths):
        missing.append("the GPU's own node")
    if device.visible.startswith("MIG-") and sum(path.startswith("/dev/nvidia-caps/") for path in paths) < 2:
        missing.append("the nodes of its GPU instance and compute instance in /dev/nvidia-caps")
    if missing:
        return f"describes {device.visible} without {' and '.join(missing)}"
    return stale_node(edits, device.gpu, now.numbers)


def _needed_but_lost(held: Held, resolved: Sequence[Resolved], now: Now, ceiling: str | None, chosen: bool) -> str:
    """Name an edit that the ceiling drops although the devices need it, or return ""."""
    modes = {path: mode for vendor in now.vendors for path, mode in vendor.modes.items()} if ceiling else {}
    for _device, entry in _entries(held, resolved, now):
        edits = merged(entry.device, entry.common)
        dropped = lost(edits, ceiling)
        if "netDevices" in dropped:
            return f"the netDevices of {entry.path}"
        for node in edits.get("deviceNodes", ()) if "additionalGids" in dropped else ():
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
    held: Held, resolved: Sequence[Resolved], now: Now, render: Callable[[str | None], str]
) -> str | None:
    """Return the ceiling under which the most installed runtimes can use the hold; None for no ceiling."""
    if held.binding == KUBERNETES:  # device plugins find these holds by an annotation, which a ceiling could drop
        return None
    limits = sorted({highest(*runtime) for runtime in now.runtimes.items()} - {""}, key=cdi.VERSIONS.index)
    if not limits:
        return None
    if held.spec_text == render(None) and len(_too_old(held.spec_text or "", held, now)) < len(_readers(held, now)):
        return None  # it works with some runtime as it is
    for limit in limits:
        try:
            render(limit)
        except StepFailed:
            continue
        if not _needed_but_lost(held, resolved, now, limit, chosen=False):
            break
    return None if limit == NEWEST else limit


def runtime_notes(text: str, held: Held, now: Now) -> list[str]:
    """Name the installed runtimes that cannot read the hold's spec."""
    version = json.loads(text)["cdiVersion"]
    names = _too_old(text, held, now) if _readers(held, now) else _relevant(held, now)
    notes = []
    for name in names:
        release = ".".join(map(str, now.runtimes[name]))
        limit = highest(name, now.runtimes[name])
        notes.append(
            f"{name} {release} cannot use holds of CDI {version}: upgrade it, or set max_cdi_version to {limit}."
            if limit
            else f"{name} {release} does not support CDI, so its containers cannot ask for a hold by name: upgrade it."
        )
    return notes


def _relevant(held: Held, now: Now) -> list[str]:
    return [name for name in now.runtimes if held.binding != KUBERNETES or name in KUBERNETES_RUNTIMES]


def _readers(held: Held, now: Now) -> list[str]:
    return [name for name in _relevant(held, now) if highest(name, now.runtimes[name])]


def _too_old(text: str, held: Held, now: Now) -> list[str]:
    version = json.loads(text)["cdiVersion"]
    older = (name for name in _readers(held, now) if highest(name, now.runtimes[name]) != NEWEST)
    return [name for name in older if not reads(name, now.runtimes[name], version)]
