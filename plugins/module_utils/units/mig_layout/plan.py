# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the MIG mode and instances of each GPU, and the boot service.

Only nvidia-smi's listings afterwards show that a change worked, never its output or exit status.
"""

from __future__ import annotations

from typing import NamedTuple

from ...engine.outcome import Advice
from ...engine.plan import History, Plan, PlanBuilder
from ...engine.predicted_host import deferred, is_known
from ...engine.step import Step
from ...engine.unit_names import GPU_SHARING
from ...engine.unit_names import MIG_LAYOUT as UNIT
from ...errors import NotKnownYet, NotReady, Refused, StepFailed
from ...nvidia.blockers import ResetBlockers, restore_reset_blockers, stop_reset_blockers
from ...nvidia.gpu import (
    MODES,
    NOT_SUPPORTED,
    Gpu,
    describe_unmatched,
    is_gpu,
    is_slot,
    is_unmatched,
    matches,
    report_unused_entries,
)
from ...nvidia.mig.layout_syntax import EMPTY, MIG_OFF, Layout
from ...nvidia.mig.model import matches_layout
from ...tenants.model import HOLDS, Tenant
from .boot_service import Target, current_instances, former_instances, plan_service
from .busy import BusyGpu, describe_losses, wait_for_busy_gpus
from .goal import Goal, existing_instances, find_goal, gpu_profiles, restoring_goal
from .mode import is_pending, may_need_reset, plan_mode, will_reset
from .placement import GpuProfile, known_profiles
from .settings import Settings
from .site import OUTDATED, RECREATE, describe_outdated, describe_slurm_wait, record_daemons, refuse_conflicts
from .state import MigState, ObservedGpu, State, label
from .steps import compute_instance_names, empty_goal, plan_instances, planned_instances

EXPLICIT_STARTS_SINCE = 470  # the first branch whose nvidia-smi takes a start beside a profile


class GpuResults(NamedTuple):
    """The results of planning the GPUs: their boot targets by UUID, and the users of busy ones, with a message.

    `unsettled` has the GPUs whose mode this plan sets and that may then need a reset. `renewed` has those that get
    other devices than they last had, now or once they are free.
    """

    targets: dict[str, Target]
    busy: dict[Gpu, BusyGpu]
    unsettled: list[str]
    renewed: list[Gpu]


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Plan each GPU in its own step group, then the boot service. A layout that cannot fit refuses the whole plan."""
    builder = PlanBuilder()
    if not (observed.gpus or observed.taken):
        raise NotReady(
            f"{UNIT}: nvidia-smi lists no GPU on this host. Check that the driver supports its GPUs, or remove the "
            "unit."
        )
    _validate_selectors(settings, observed)
    selects = tuple(entry.select for entry in settings.gpus)
    layouts = [None if entry.layout.kind == MIG_OFF else entry.layout for entry in settings.gpus]
    report_unused_entries(builder, UNIT, selects, [each.gpu for each in observed.gpus], observed.taken, layouts)
    scheduled = _prepare_resets(builder, settings, observed, history)
    results = GpuResults({}, {}, [], [])
    for observed_gpu in observed.gpus:
        layout = settings.of(observed_gpu.gpu)
        if layout is None:
            continue
        with builder.group(observed_gpu.gpu.uuid):
            if observed_gpu.mig.current in NOT_SUPPORTED:
                builder.advise(f"Skipped {label(observed_gpu.gpu)}: it does not support MIG.")
                continue
            _plan_gpu(builder, observed_gpu, layout, observed, history, results)
    _plan_site(builder, settings, observed, results)
    # While another reset may follow, restarted services would only have to be stopped again.
    if (scheduled or history.follow_ups) and not results.unsettled:
        restore_reset_blockers(builder, scheduled, history)
    plan_service(builder, observed, tuple(results.targets.values()), history)
    if results.busy:
        containers = _containers_to_recreate(observed, results.renewed)
        wait_for_busy_gpus(builder, results.busy, containers, observed.tenants)
    uses_mps = history.applied.get(GPU_SHARING, {}).get("mode") == "mps"
    if uses_mps and any(target.on for target in results.targets.values()):
        builder.note("The gpu-sharing unit skips GPUs in MIG mode, because MPS does not serve them.")
    return _arrange_steps(builder.plan(), observed, results.renewed)


def _arrange_steps(unordered: Plan, observed: State, renewed: list[Gpu]) -> Plan:
    """Put the steps in their running order. If they give a GPU new devices, first record the daemons to restart."""
    if not unordered.steps:
        return unordered

    steps = interleave_groups(unordered.steps)
    if any(step.group == gpu.uuid and step.kind == "run" for step in steps for gpu in renewed):
        steps = (*record_daemons(observed.site), *map(_with_boot_disruption, steps))
        steps = tuple(_with_container_warning(step, observed) for step in steps)
        if observed.site.daemons:
            steps = tuple(step._replace(targets=(*step.targets, OUTDATED)) for step in steps)
    return unordered._replace(steps=steps)


def outdates_daemons(step: Step) -> bool:
    """Return whether the step is part of a new layout for which the site's device plugin or slurmd must restart."""
    return OUTDATED in step.targets


def _with_container_warning(step: Step, observed: State) -> Step:
    names = sorted(container.name for container in observed.site.stopped if container.gpu == step.group)
    if names and step.argv[-2:] == ("-mig", "1"):
        return step._replace(warning=f"{UNIT}: Stopped containers request {step.group}: {', '.join(names)}. {RECREATE}")
    return step


def _with_boot_disruption(step: Step) -> Step:
    """Hold the boot service back with the layout, which the next boot would otherwise apply."""
    if step.group or step.kind not in ("write", "remove"):
        return step
    return step._replace(disruption="gpu")


def _plan_site(builder: PlanBuilder, settings: Settings, observed: State, results: GpuResults) -> None:
    """Refuse a new layout that conflicts with the site's software. A lost one is recreated regardless."""
    if results.renewed:
        layouts = {}
        for gpu, mig in observed.gpus:
            if not is_known(mig):
                continue
            if (layout := settings.of(gpu)) and mig.current in MODES:
                layouts[gpu] = layout
            elif not MODES.get(mig.current):
                layouts[gpu] = Layout(MIG_OFF)
        refuse_conflicts(observed.site, layouts)
    for conflict in observed.site.boot_conflicts:
        builder.warn(f"{UNIT}: {conflict}")
    for message in describe_outdated(observed.site):
        builder.wait("NotReady", message, in_spec="failed")
    if message := describe_slurm_wait(observed.site, bool(results.renewed)):
        builder.wait_for_site(message)


def absent(_observed: State, _history: History) -> Plan:
    """Undo nothing."""
    remains = "Any MIG layout stays in place, and bcd-mig.service recreates it at each boot unless you disable it."
    return Plan(notes=(Advice(remains),))


def _validate_selectors(settings: Settings, observed: State) -> None:
    """Raise Refused if a selector matches no GPU, or only GPUs without MIG."""
    problems = []
    selects = [entry.select for entry in settings.gpus]
    gpus = [gpu for gpu, _mig in observed.gpus]
    for number, entry in enumerate(settings.gpus):
        select = entry.select
        layout = entry.layout
        selected = [observed_gpu for observed_gpu in observed.gpus if matches(select, observed_gpu.gpu)]
        which = f"gpus[{number}].select ({select})"
        without = [
            observed_gpu.gpu
            for observed_gpu in selected
            if is_known(observed_gpu.mig) and observed_gpu.mig.current in NOT_SUPPORTED
        ]
        if is_unmatched(select, selects, (*gpus, *observed.taken)):
            problems.append(describe_unmatched(f"gpus[{number}].select", select, gpus))
        elif selected and len(without) == len(selected) and layout.kind != MIG_OFF:
            problems.append(f"{which} matches only GPUs that do not support MIG: {', '.join(map(label, without))}.")
    if problems:
        raise Refused(f"{UNIT}: {' '.join(problems)}")


def _prepare_resets(builder: PlanBuilder, settings: Settings, observed: State, history: History) -> tuple[str, ...]:
    """If this plan resets a GPU, stop the holders that would block it. Return the follow-ups that restore them."""
    if observed.reset_blockers == ResetBlockers():
        return ()
    for gpu, mig in observed.gpus:
        layout = settings.of(gpu)
        if layout is None or not is_known(mig) or mig.current not in MODES or _may_be_busy(observed, gpu, layout, mig):
            continue
        if will_reset(gpu, mig, layout.kind != MIG_OFF, observed.reset_blockers, history):
            return stop_reset_blockers(builder, observed.reset_blockers)
    return ()


def _may_be_busy(observed: State, gpu: Gpu, layout: Layout, mig: MigState) -> bool:
    """Return whether the GPU is busy or not known to be free."""
    restoring = deferred(_restoring_goal, observed, gpu, layout, mig)
    if restoring is None and observed.site.blocking_containers(gpu, layout):
        return True
    return not is_known(observed.tenants) or bool(observed.users_of(gpu, is_known(restoring) and restoring is not None))


def _plan_gpu(
    builder: PlanBuilder,
    observed_gpu: ObservedGpu,
    layout: Layout,
    observed: State,
    history: History,
    results: GpuResults,
) -> None:
    """Plan one GPU. Its boot target is recorded before an unknown value can end the step group."""
    gpu, mig = observed_gpu
    if mig.current in MODES and not needs_change(gpu, layout, mig):
        results.targets[gpu.uuid] = Target(gpu, mig.on, current_instances(mig, takes_explicit_starts(mig)))
        return

    _plan_change(builder, observed_gpu, layout, observed, history, results)


def needs_change(gpu: Gpu, layout: Layout | None, mig: MigState) -> bool:
    """Return whether the GPU differs from its layout. Raise if that is not known, or Refused if it cannot fit."""
    if matches_by_name(layout, mig) or layout is None:
        return False

    changes = _goal_for(gpu, layout, mig)
    return not (changes.reached and mig.on is MODES.get(mig.pending, mig.on) is (layout.kind != MIG_OFF))


def matches_by_name(layout: Layout | None, mig: MigState) -> bool:
    """Return whether the instances' names alone show that the GPU has its layout, or the GPU is not managed."""
    if layout is None or mig.current not in MODES:
        return True
    on = layout.kind != MIG_OFF
    return matches_layout(layout, mig.on, mig.gis, mig.cis, mig.offered) and MODES.get(mig.pending, on) is on


def _goal_for(gpu: Gpu, layout: Layout, mig: MigState) -> Goal:
    """Return the changes that reach the layout. Raise Refused if it cannot fit.

    For an unknown product the goal is empty: the mode is enabled first, and the next probe reads the profiles.
    """
    if layout.kind in (MIG_OFF, EMPTY):
        return empty_goal(mig)
    kinds = _profiles(gpu, mig)
    if not kinds:
        return Goal()
    existing = existing_instances(mig.gis, mig.cis, kinds, label(gpu))
    return find_goal(layout, kinds, existing, label(gpu), takes_explicit_starts(mig))


def planned_devices(gpu: Gpu, layout: Layout, mig: MigState) -> list[str]:
    """Return the profile of each device that the layout gives the GPU, or the product's name without MIG."""
    if layout.kind == MIG_OFF:
        return [gpu.name]
    goal = _goal_for(gpu, layout, mig)
    instances = [(kept.kind, kept.sizes) for kept in goal.keep] + [(new.kind, new.sizes) for new in goal.create]
    if not instances and layout.kind != EMPTY:
        raise StepFailed(f"The driver lists the profiles of {label(gpu)} only in MIG mode.")
    return [name for kind, sizes in instances for name in compute_instance_names(kind, sizes)]


def _profiles(gpu: Gpu, mig: MigState) -> tuple[GpuProfile, ...]:
    """Drivers before 550 list no profiles while MIG mode is off, so the known profiles are used."""
    if mig.offered:
        return gpu_profiles(mig.offered, mig.placements, label(gpu))
    if mig.on:
        raise StepFailed(f"nvidia-smi mig -lgip lists no profiles for {label(gpu)}. Check the kernel log.")
    return known_profiles(gpu.name)


def _restoring_goal(observed: State, gpu: Gpu, layout: Layout, mig: MigState) -> Goal | None:
    """Return the changes that bring back the same layout after a driver reload, a boot or a reset, or else None."""
    former = former_instances(observed, gpu)
    if layout.kind in (MIG_OFF, EMPTY) or not former or not takes_explicit_starts(mig):
        return None
    kinds = _profiles(gpu, mig)
    if not kinds:  # as in `_goal_for`, the mode comes first
        return Goal()
    return restoring_goal(layout, kinds, existing_instances(mig.gis, mig.cis, kinds, label(gpu)), former, label(gpu))


def takes_explicit_starts(mig: MigState) -> bool:
    """Return whether the driver accepts a start with each profile."""
    return mig.branch >= EXPLICIT_STARTS_SINCE


def _plan_change(
    builder: PlanBuilder,
    observed_gpu: ObservedGpu,
    layout: Layout,
    observed: State,
    history: History,
    results: GpuResults,
) -> None:
    """Plan a GPU that differs from its layout. Its boot target is recorded before its steps."""
    gpu, mig = observed_gpu
    if mig.current not in MODES:
        _report_missing_mode(builder, gpu, mig)
        return
    on = layout.kind != MIG_OFF
    explicit_starts = takes_explicit_starts(mig)
    restoring = _restoring_goal(observed, gpu, layout, mig)
    changes = restoring or _goal_for(gpu, layout, mig)
    users = observed.users_of(gpu, restoring is not None)
    has_containers = False
    if restoring is None:
        results.renewed.append(gpu)
        has_containers = _wait_for_containers(builder, gpu, observed.site.blocking_containers(gpu, layout))
    # A GPU without a target keeps its commands in the service, which are the only record of its instances' places.
    if users:
        awaits_held_instances = _holds_mig_devices(users) and (restoring is not None or not mig.gis)
        if not awaits_held_instances:
            results.targets[gpu.uuid] = Target(gpu, mig.on, current_instances(mig, explicit_starts))
        results.busy[gpu] = BusyGpu(users, describe_losses(observed_gpu, users, layout, changes))
        return
    if has_containers:
        results.targets[gpu.uuid] = Target(gpu, on=False)
        return
    if restoring is None:
        results.targets[gpu.uuid] = Target(gpu, on, planned_instances(changes, explicit_starts) if on else ())
    if may_need_reset(gpu, mig, on) and not is_pending(mig, on) and gpu.uuid not in history.failed:
        results.unsettled.append(gpu.uuid)
    _plan_steps(builder, observed_gpu, layout, changes, observed.reset_blockers, history)


def _holds_mig_devices(users: tuple[Tenant, ...]) -> bool:
    held = (device for user in users if user.kind in HOLDS for device in user.devices or ())
    return any(not (is_gpu(device) or is_slot(device)) for device in held)


def _plan_steps(
    builder: PlanBuilder,
    observed_gpu: ObservedGpu,
    layout: Layout,
    changes: Goal,
    blockers: ResetBlockers,
    history: History,
) -> None:
    """Plan a free GPU: its instances go before MIG mode is turned off, and come after it is turned on."""
    gpu, mig = observed_gpu
    on = layout.kind != MIG_OFF
    explicit_starts = takes_explicit_starts(mig)
    if mig.on and not on:
        plan_instances(builder, gpu, changes, layout, explicit_starts)
    if plan_mode(builder, gpu, mig, on, blockers, history) and on:
        if not (mig.on or changes.create or layout.kind == EMPTY):
            raise NotKnownYet(f"MIG mode of GPU {gpu.index} is enabled")
        plan_instances(builder, gpu, changes, layout, explicit_starts)


def _wait_for_containers(builder: PlanBuilder, gpu: Gpu, names: list[str]) -> bool:
    """Wait for the stopped containers, and return whether there are any."""
    if names:
        problem = f"{UNIT}: Stopped containers request {label(gpu)}: {', '.join(names)}."
        builder.wait_for_site(f"{problem}\n{RECREATE}", "Busy", in_spec="progressing")
    return bool(names)


def _report_missing_mode(builder: PlanBuilder, gpu: Gpu, mig: MigState) -> None:
    """Handle a MIG-capable GPU that reports no mode: it is dead, or it needs a reset."""
    problem = f"{UNIT}: {label(gpu)} reports {mig.current} as its MIG mode."
    if "requires reset" not in mig.current:
        raise StepFailed(f"{problem} Check the kernel log.")
    builder.wait("RebootRequired", f"{problem} To reset it, reboot the node.")


def _containers_to_recreate(observed: State, renewed: list[Gpu]) -> list[str]:
    """Name the running containers that request a whole GPU which enters MIG mode."""
    if not is_known(observed.requests):
        return []
    entering = [gpu for gpu, mig in observed.gpus if gpu in renewed and not mig.on]
    ids = {name for gpu in entering for name in (str(gpu.index), gpu.uuid)}
    return sorted(name for name, devices in observed.requests.items() if ids.intersection(devices))


def interleave_groups(steps: tuple[Step, ...]) -> tuple[Step, ...]:
    """Return the steps in the order in which the groups run: at each barrier, the other groups catch up first."""
    barriers: dict[str, int] = {}
    rounds = []
    for step in steps:
        rounds.append(barriers.get(step.group, 0) if step.group else len(steps))  # ungrouped steps wait for all groups
        if step.barrier:
            barriers[step.group] = barriers.get(step.group, 0) + 1
    order = sorted(range(len(steps)), key=lambda index: rounds[index])
    return tuple(steps[index] for index in order)
