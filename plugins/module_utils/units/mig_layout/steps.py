# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The nvidia-smi steps that change one GPU's MIG mode and instances."""

from __future__ import annotations

from itertools import groupby

from ...engine.plan import PlanBuilder
from ...engine.step import Effect, Step, command_line, run
from ...errors import NotKnownYet
from ...nvidia.gpu import Gpu
from ...nvidia.mig.layout_syntax import Layout
from ...nvidia.mig.model import format_layout, format_profile, require_profile
from ...nvidia.smi import client as smi
from .goal import ExistingInstance, Goal, NewInstance, Sizes, is_filled_by_one
from .placement import GpuProfile
from .state import QUERIED, Instance, MigState, label

TIMEOUT_SECONDS = 300.0  # for one change of one GPU
# The queries whose output a change invalidates: listings, modes and the CDI spec.
INVALIDATED_QUERIES = (smi.MIG, command_line(smi.LIST), smi.query_line(QUERIED), "nvidia-ctk cdi")


def empty_goal(mig: MigState) -> Goal:
    """Return the goal of a GPU without instances."""
    return Goal(
        clear=tuple(
            ExistingInstance(
                gi,
                GpuProfile(gi.profile_name, require_profile(gi.profile_name), (), gi.size, 0),
                mig.compute_instances_of(gi),
            )
            for gi in mig.gis
        )
    )


def plan_instances(builder: PlanBuilder, gpu: Gpu, goal: Goal, layout: Layout, explicit_starts: bool) -> None:
    """Destroy, then create, instances in the GPU's step group. The GPU is probed again between the two."""
    filled = tuple(instance.gi.id for instance in goal.clear if instance.cis)
    if filled:
        builder.add(destroy_compute_instances(gpu, filled))
    for kept in goal.keep:
        if kept.drop:
            builder.add(destroy_compute_instances(gpu, (kept.gi.id,), kept.drop))
    if goal.clear:
        builder.add(
            destroy_gpu_instances(gpu, tuple(instance.gi.id for instance in goal.clear), _destroy_reason(goal, layout))
        )
    for kept in goal.keep:
        if kept.add:
            builder.add(create_compute_instances(gpu, kept.gi.id, compute_instance_names(kept.kind, kept.add)))
    new = sorted(goal.create, key=lambda instance: not _is_filled(instance)) if explicit_starts else goal.create
    for is_filled, group in groupby(new, _is_filled):
        builder.add(
            create_gpu_instances(
                gpu,
                tuple((instance.kind.name, instance.start if explicit_starts else None) for instance in group),
                is_filled,
            )
        )
    if not all(map(_is_filled, new)):  # creating their compute instances needs their ids
        raise NotKnownYet(f"GPU instances of GPU {gpu.index} are created")


def destroy_compute_instances(gpu: Gpu, gis: tuple[int, ...], cis: tuple[int, ...] = ()) -> Step:
    """Return the step that destroys all compute instances of `gis`, or only `cis` of one GPU instance."""
    which = ("-ci", _comma_separated(cis)) if cis else ()
    what = f"compute instance(s) {_comma_separated(cis)}" if cis else "the compute instances"
    return _gpu_step(
        ("mig", "-i", gpu.selector, "-dci", "-gi", _comma_separated(gis), *which),
        f"Destroy {what} of GPU instance(s) {_comma_separated(gis)} on {label(gpu)}",
        f"compute instances of GPU {gpu.index} are destroyed",
    )


def _comma_separated(numbers: tuple[int, ...]) -> str:
    return ",".join(map(str, numbers))


def _gpu_step(
    arguments: tuple[str, ...],
    action: str,
    after: str,
    *,
    barrier: bool = False,
    tries: str = "",
    resets: bool = False,
) -> Step:
    """Return an nvidia-smi step on one GPU, whose results are known only afterwards. With `resets`, it resets the
    GPU.
    """
    # A reset also restores the default power limit and applies a pending ECC mode, which gpu-settings reads.
    queries = (*INVALIDATED_QUERIES, smi.query_line(smi.SETTINGS_FIELDS)) if resets else INVALIDATED_QUERIES
    effects = tuple(Effect("program", line, after) for line in queries)
    nodes = Effect("appears", "/dev/nvidia-caps", after)
    return run(
        (smi.SMI, *arguments),
        action,
        effects=(*effects, nodes),
        disruption="gpu",
        barrier=barrier,
        tries=tries,
        timeout=TIMEOUT_SECONDS,
    )._replace(resets_gpu=resets)


def destroy_gpu_instances(gpu: Gpu, gis: tuple[int, ...], why: str) -> Step:
    """Return the step that destroys empty GPU instances. `why` ends its description."""
    return _gpu_step(
        ("mig", "-i", gpu.selector, "-dgi", "-gi", _comma_separated(gis)),
        f"Destroy GPU instance(s) {_comma_separated(gis)} on {label(gpu)}: {why}",
        f"GPU instances of GPU {gpu.index} are destroyed",
        barrier=True,
    )


def _destroy_reason(goal: Goal, layout: Layout) -> str:
    if goal.forced:
        return f"layout {format_layout(layout)} fits only after destroying {', '.join(map(str, goal.forced))}"
    return f"not in layout {format_layout(layout)}"


def create_compute_instances(gpu: Gpu, gi: int, names: tuple[str, ...]) -> Step:
    """Return the step that creates compute instances in a GPU instance."""
    return _gpu_step(
        ("mig", "-i", gpu.selector, "-cci", ",".join(names), "-gi", str(gi)),
        f"Create compute instance(s) {', '.join(names)} in GPU instance {gi} on {label(gpu)}",
        f"compute instances of GPU {gpu.index} are created",
    )


def compute_instance_names(kind: GpuProfile, sizes: Sizes) -> tuple[str, ...]:
    """Return names such as "1c.3g.40gb" and "3g.40gb". Compute instances have no suffix such as +me."""
    return tuple(format_profile(kind.profile._replace(compute=size, attribute="")) for size in sizes)


def _is_filled(instance: NewInstance) -> bool:
    return is_filled_by_one((instance.kind, instance.sizes))


def create_gpu_instances(gpu: Gpu, instances: tuple[tuple[str, int | None], ...], filled: bool) -> Step:
    """Return the step that creates GPU instances from (profile name, start). A start of None lets the driver choose.

    With `filled`, each also gets one compute instance that fills it.
    """
    arguments = ",".join(name if start is None else f"{name}:{start}" for name, start in instances)
    description = ", ".join(name if start is None else f"{name} at {start}" for name, start in instances)
    return _gpu_step(
        ("mig", "-i", gpu.selector, "-cgi", arguments, *(("-C",) if filled else ())),
        f"Create {description} on {label(gpu)}",
        f"GPU instances of GPU {gpu.index} are created",
        barrier=not filled,
    )


def planned_instances(goal: Goal, explicit_starts: bool) -> tuple[Instance, ...]:
    """Return the GPU's instances after the change, for the boot service. Without explicit starts, keep creation
    order.
    """
    kept = [_instance(instance.kind, instance.sizes, instance.gi.start, instance.gi.id) for instance in goal.keep]
    created = [_instance(instance.kind, instance.sizes, instance.start, None) for instance in goal.create]
    by_start = tuple(sorted((*kept, *created), key=lambda instance: instance.start or 0))
    return by_start if explicit_starts else tuple(instance._replace(start=None) for instance in (*kept, *created))


def _instance(kind: GpuProfile, sizes: Sizes, start: int, gi: int | None) -> Instance:
    return Instance(
        kind.name, start, () if is_filled_by_one((kind, sizes)) else compute_instance_names(kind, sizes), gi
    )


def set_mode(gpu: Gpu, on: bool, tries: str = "", resets: bool = False) -> Step:
    """Return the step that turns MIG mode on or off. nvidia-smi exits 0 even if the mode stays pending.

    `resets` is whether the driver resets the GPU for the change, which it does if nothing has the GPU open.
    """
    return _gpu_step(
        ("-i", gpu.selector, "-mig", "1" if on else "0"),
        f"{'Enable' if on else 'Disable'} MIG mode on {label(gpu)}",
        f"MIG mode of GPU {gpu.index} is {'enabled' if on else 'disabled'}",
        barrier=True,
        tries=tries,
        resets=resets,
    )


def reset_gpu(gpu: Gpu, tries: str = "") -> Step:
    """Return the step that resets one GPU to apply its pending MIG mode."""
    return _gpu_step(
        ("--gpu-reset", "-i", gpu.selector),
        f"Reset {label(gpu)} to apply its MIG mode",
        f"GPU {gpu.index} is reset",
        barrier=True,
        tries=tries,
        resets=True,
    )
