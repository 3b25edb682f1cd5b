# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather the MIG layout of each GPU."""

from __future__ import annotations

from typing import Any

from ...engine.findings import Applied, Findings, Part, left_out
from ...engine.host import Host
from ...engine.outcome import Pending
from ...engine.unit_names import MIG_LAYOUT as UNIT
from ...errors import StepFailed
from ...nvidia.gpu import MODES, NOT_SUPPORTED, Gpu
from ...nvidia.mig.layout_syntax import MIG_OFF
from ...nvidia.mig.model import describe_layout, incomplete_instances
from ...nvidia.mig.probe import Tables
from ...nvidia.smi.per_gpu import each_gpu
from ...system.systemd.model import ADMIN_UNIT_DIR
from .boot_service import SERVICE
from .probe import read_instances
from .settings import check
from .site import read_boot_conflicts
from .state import QUERIED, label

ONLY_IF_GATHERED = "If a GPU's layout was left out, first fix that and adopt the host again."


def gather(host: Host, applied: Applied) -> Findings:
    """Propose the layouts if any GPU has MIG mode on, and return every MIG-capable GPU as the result key `gpus`.

    A GPU with a pending mode reports its current layout and that mode there. An unresponsive GPU raises its error, so
    that an export is never incomplete.
    """
    tables = Tables(host)
    gpus = []
    pending = []
    notes = []
    settled: dict[Gpu, str] = {}
    for gpu, row in each_gpu(host, QUERIED):
        if row["mig.mode.current"] not in MODES:
            _fail_if_dead(gpu, row["mig.mode.current"])
            continue
        mig = read_instances(host, tables, gpu, row)
        on = MODES.get(mig.pending, mig.on)
        layout = describe_layout(mig.on, mig.gis, mig.cis)
        next_mode = None
        if on is not mig.on:
            next_mode = "on" if on else "off"
            pending.append(Pending("RebootRequired", _pending_mode_message(gpu, on)))
            notes.append(left_out(f"GPU {gpu.index}", "Its MIG mode changes at its next reset."))
        elif incomplete_instances(mig.gis, mig.cis):
            notes.append(left_out(f"GPU {gpu.index}", "One of its GPU instances has no compute instance."))
        else:
            settled[gpu] = layout
        gpus.append({"uuid": gpu.uuid, "index": gpu.index, "name": gpu.name, "layout": layout, "pending": next_mode})
    parts = _parts(settled, len(gpus), applied)
    if parts and (conflicts := read_boot_conflicts(host, manages_all_gpus=True)):
        notes += [f"{conflict} {ONLY_IF_GATHERED}" for conflict in conflicts]
        parts = _all_or_none(parts) if len(settled) == len(gpus) else ()
    return Findings(
        parts,
        tuple(notes),
        harmless=(f"{ADMIN_UNIT_DIR}/{SERVICE}",),
        pending=tuple(pending),
        extra_results={"gpus": gpus},
    )


def _parts(settled: dict[Gpu, str], capable: int, applied: Applied) -> tuple[Part, ...]:
    """Return one layout if all MIG-capable GPUs have it, and otherwise one for each PCI address.

    Those of GPUs that the applied settings do not select are added to them, unless MIG mode is off on all of those.
    """
    layouts = set(settled.values())
    if layouts <= {MIG_OFF}:
        return ()
    unselected = [gpu for gpu in settled if applied is None or check(dict(applied)).of(gpu) is None]
    adds = any(settled[gpu] != MIG_OFF for gpu in unselected)
    if len(layouts) == 1 and len(settled) == capable:
        return (Part("layout", {"layout": layouts.pop()}, adds_to_applied=adds),)
    return tuple(
        Part(
            f"GPU {gpu.index}",
            {"gpus": [{"select": {"pci": gpu.pci}, "layout": layout}]},
            adds_to_applied=adds and gpu in unselected,
        )
        for gpu, layout in settled.items()
    )


def _all_or_none(parts: tuple[Part, ...]) -> tuple[Part, ...]:
    """Join the GPUs' parts. With only some GPUs, a pass would take the site's boot commands to be for the others."""
    if len(parts) == 1:
        return parts
    entries: dict[bool, list[Any]] = {False: [], True: []}
    for part in parts:
        entries[part.adds_to_applied] += part.settings["gpus"]
    return tuple(Part("the layouts", {"gpus": gpus}, adds_to_applied=adds) for adds, gpus in entries.items() if gpus)


def _fail_if_dead(gpu: Gpu, mode: str) -> None:
    if mode not in NOT_SUPPORTED:
        raise StepFailed(f"{label(gpu)} reports {mode} as its MIG mode. Check the kernel log.")


def _pending_mode_message(gpu: Gpu, on: bool) -> str:
    current = "off" if on else "on"
    return (
        f"{UNIT}: MIG mode of {label(gpu)} stays {current} until the GPU is reset. Apply its layout, "
        "which resets the GPU if it is idle, or reboot the node."
    )
