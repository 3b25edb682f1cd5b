# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""Report the GPUs whose layout has to wait for their users."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ...engine.plan import PlanBuilder
from ...engine.unit_names import MIG_LAYOUT as UNIT
from ...nvidia.gpu import Gpu
from ...nvidia.mig.layout_syntax import MIG_OFF, Layout
from ...nvidia.mig.model import format_layout
from ...tenants.model import HOLDS, Kind, Tenant, describe, has_hold, ids_of
from .goal import Goal
from .site import RECREATE
from .state import ObservedGpu


class BusyGpu(NamedTuple):
    """The tenants that keep a GPU from changing, and the sentences that say so."""

    users: tuple[Tenant, ...]
    message: str


def describe_busy_gpu(observed_gpu: ObservedGpu, users: tuple[Tenant, ...], layout: Layout, changes: Goal) -> str:
    """Say who uses the GPU, and what they would lose to the layout."""
    gpu, mig = observed_gpu
    usage = describe(users).replace(f"running on {gpu.uuid}", "running on it")  # the summary has the UUID
    sentences = [f"GPU {gpu.index} ({gpu.name}): {usage}."]
    if changes.forced:
        ids = ", ".join(map(str, changes.forced))
        sentences.append(f"Layout {format_layout(layout)} fits only after destroying GPU instance(s) {ids}.")
    enters_mig_mode = layout.kind != MIG_OFF and not mig.on
    if enters_mig_mode and any(user.kind is Kind.GPU_CONTAINER and not user.pod for user in users):
        sentences.append(RECREATE)
    return " ".join(sentences)


def wait_for_busy_gpus(builder: PlanBuilder, waiting: Mapping[Gpu, BusyGpu], containers: list[str]) -> None:
    """Add one wait for all the GPUs, and the result key `blocked_by`."""
    details = " ".join(busy.message for busy in waiting.values())
    ids = [name for gpu in waiting for name in ids_of(gpu)]
    is_held = any(has_hold(busy.users) for busy in waiting.values())
    builder.wait_for_gpus(ids, f"{UNIT}: {_summarize(waiting)} {details}", containers, by_hold=is_held)
    holds = set()
    has_others = False
    for busy in waiting.values():
        for user in busy.users:
            if user.kind in HOLDS and not user.unreadable:
                holds.add(user.name)
            else:
                has_others = True
    builder.add_result("blocked_by", {"holds": sorted(holds), "others": has_others})


def _summarize(waiting: Mapping[Gpu, BusyGpu]) -> str:
    """Return a sentence that names each GPU once, by the kind of its users."""
    slurm = []
    held = []
    used = []
    for gpu, busy in waiting.items():
        kinds = {user.kind for user in busy.users}
        if Kind.SLURM_JOB in kinds:
            slurm.append(gpu.uuid)
        elif kinds.intersection(HOLDS):
            held.append(gpu.uuid)
        else:
            used.append(gpu.uuid)
    clauses = []
    if held:
        verb = "hold" if len(held) > 1 else "holds"
        clauses.append(f"{', '.join(held)} {verb} allocations")
    if used:
        clauses.append(f"workloads use {', '.join(used)}")
    if slurm:
        clauses.append(f"Slurm jobs may use {', '.join(slurm)}")
    subject = "they are" if len(waiting) > 1 else "it is"
    return f"{' and '.join(clauses)}; {subject} repartitioned once those end."
