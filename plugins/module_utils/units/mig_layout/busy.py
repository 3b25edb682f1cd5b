# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later


"""Report the GPUs whose layout has to wait for their users."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from ...engine.plan import PlanBuilder
from ...engine.unit_names import MIG_LAYOUT as UNIT
from ...nvidia.gpu import Gpu
from ...nvidia.mig.layout_syntax import MIG_OFF, Layout
from ...nvidia.mig.model import format_layout
from ...tenants.model import HOLDS, Kind, Tenant, describe, has_hold, ids_of
from ...tenants.table import is_drainable
from .goal import Goal
from .site import RECREATE
from .state import ObservedGpu


class BusyGpu(NamedTuple):
    """The tenants that keep a GPU from changing, and sentences on what they would lose to the layout."""

    users: tuple[Tenant, ...]
    losses: list[str]


def describe_losses(observed_gpu: ObservedGpu, users: tuple[Tenant, ...], layout: Layout, changes: Goal) -> list[str]:
    """Say what the GPU's users would lose to the layout."""
    gpu, mig = observed_gpu
    sentences = []
    if changes.forced:
        ids = ", ".join(map(str, changes.forced))
        sentences.append(
            f"On GPU {gpu.index}, {format_layout(layout)} fits only after destroying GPU instance(s) {ids}."
        )
    enters_mig_mode = layout.kind != MIG_OFF and not mig.on
    containers = [user for user in users if user.kind is Kind.GPU_CONTAINER and not user.unreadable]
    if enters_mig_mode and any(not container.pod for container in containers):
        sentences.append(RECREATE)
    return sentences


def wait_for_busy_gpus(
    builder: PlanBuilder, waiting: Mapping[Gpu, BusyGpu], containers: list[str], tenants: Iterable[Tenant]
) -> None:
    """Add one wait for all the GPUs, and the result key `blocked_by`."""
    users = [user for busy in waiting.values() for user in busy.users]
    losses = dict.fromkeys(loss for busy in waiting.values() for loss in busy.losses)
    message = "\n".join((f"{UNIT}: {_summarize(waiting)}", f"Blocked by: {describe(users)}.", *losses))
    ids = [name for gpu in waiting for name in ids_of(gpu)]
    drainable = not containers and is_drainable(users, tenants)
    builder.wait_for_gpus(ids, message, containers, by_hold=has_hold(users), drainable=drainable)
    holds = [user for user in users if user.kind in HOLDS and not user.unreadable]
    builder.add_result("blocked_by", {"holds": sorted({hold.name for hold in holds}), "others": holds != users})


def _summarize(waiting: Mapping[Gpu, BusyGpu]) -> str:
    """Name each GPU once: the held ones by UUID, and then the others by index."""
    held = [gpu.uuid for gpu, busy in waiting.items() if any(user.kind in HOLDS for user in busy.users)]
    used = [f"GPU {gpu.index}" for gpu in waiting if gpu.uuid not in held]
    clauses = []
    if held:
        verb = "hold" if len(held) > 1 else "holds"
        clauses.append(f"{', '.join(held)} {verb} allocations")
    if used:
        subject = "workloads" if held else "Workloads"
        clauses.append(f"{subject} use {', '.join(used)}")
    subject = "they are" if len(waiting) > 1 else "it is"
    return f"{' and '.join(clauses)}; {subject} repartitioned once those end."
