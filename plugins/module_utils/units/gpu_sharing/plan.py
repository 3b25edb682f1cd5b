# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the MPS service, or its removal for time slicing, without taking a GPU from its users."""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from ...engine.file_steps import REWRITE_REASON, ensure_file, file_matches
from ...engine.plan import History, Plan, PlanBuilder
from ...engine.predicted_host import deferred, is_known
from ...engine.unit_names import GPU_SHARING as UNIT
from ...errors import NotReady, Refused
from ...nvidia import mps
from ...nvidia.gpu import NOT_SUPPORTED, Gpu, describe_all_taken, field_value, is_slot, parent_gpu
from ...nvidia.mps import RESTART, SERVICE, Share
from ...nvidia.vfio import wants_vfio
from ...system.systemd import steps as systemd
from ...system.systemd.model import DAEMON_RELOAD
from ...tenants.model import Kind, Tenant, describe, has_hold
from ...tenants.table import Action, blockers, is_drainable
from . import daemon
from .daemon import MEMORY
from .settings import TIMESLICE, Settings
from .shares import compute_shares
from .state import DEFAULT, EXCLUSIVE, OtherDaemon, State
from .steps import set_limit, set_mode, start_service, stop_service

DOWN_CONDITION: Final = "MPSDown"
FIRST_START = f"first start {SERVICE}"  # a follow-up

HOW_TO_SHARE = f"Workloads can then share a GPU only with a slot, or with CUDA_MPS_PIPE_DIRECTORY={mps.PIPE}."
ONE_USER = (
    "MPS serves one user at a time: another user's clients wait until the first one's have ended. Run all clients "
    f"under one user ID, or set mode: {TIMESLICE}."
)
MEMORY_LIMIT = re.compile(rf"set_{MEMORY} (\d+) (\d+)M")


class DesiredService(NamedTuple):
    """The desired service: the GPUs that it serves, the dead GPUs, a client's percentage and its unit file."""

    shares: tuple[Share, ...]
    dead: tuple[Gpu, ...]
    percentage: int
    text: str
    replicas: int


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Run the MPS service on every GPU without MIG or, for time slicing, remove it."""
    if settings.mode == TIMESLICE:
        return _plan_time_slicing(settings.replicas, observed, history)
    if _is_all_for_guests(observed, history):
        return absent(observed, history)._replace(warnings=(describe_all_taken(UNIT),))

    builder = PlanBuilder()
    if (observed.daemon is None or not observed.runs) and _has_run(observed, history):
        if observed.runs:
            reason = f"The MPS daemon does not respond ({observed.daemon_error})"
        else:
            reason = f"{SERVICE} is {observed.state or 'not installed'}"
        builder.condition(
            DOWN_CONDITION, "NotRunning", f"{reason}. Clients of the shared GPUs fail until it is running."
        )
    for other in observed.other_daemons:
        builder.advise(_other_daemon_note(other))
    with builder.group(SERVICE):
        _plan_service(builder, settings.replicas, observed, history)
    return builder.plan()


def _plan_time_slicing(replicas: int, observed: State, history: History) -> Plan:
    """Remove the service, and wait for the site's own settings that keep a GPU from being shared."""
    builder = PlanBuilder()
    _remove_service(builder, observed, history)
    if observed.all_taken:
        builder.warn(describe_all_taken(UNIT))
    if replicas == 1:
        return builder.plan()
    if indexes := ",".join(str(gpu.index) for gpu in observed.exclusive_gpus):
        builder.wait_for_site(
            f"{UNIT}: GPU(s) {indexes} are in {EXCLUSIVE.upper()} mode, so a second client fails.\nRun nvidia-smi -i "
            f"{indexes} -c {DEFAULT.upper()}, and remove any command that sets the mode at boot."
        )
    if observed.has_unshared_plugin:
        builder.wait_for_site(
            f"{UNIT}: NVIDIA's device plugin does not read replicas, and still gives each GPU to one pod.\nSet "
            "sharing.timeSlicing in its configuration, or remove the unit.",
            in_spec="converged",
        )
    return builder.plan()


def _has_run(observed: State, history: History) -> bool:
    """Return whether clients may rely on the service. A slot shows that even if someone has deleted the unit file."""
    if observed.runs or (observed.unit.file is not None and FIRST_START not in history.follow_ups):
        return True
    return is_known(observed.tenants) and bool(_gpus_with_slots(observed.tenants))


def _is_all_for_guests(observed: State, history: History) -> bool:
    """Return whether the vfio unit has or waits for every GPU."""
    gpus = observed.gpus if is_known(observed.gpus) else ()
    return observed.all_taken or (bool(gpus) and all(wants_vfio(history.applied, gpu) for gpu, _readings in gpus))


def absent(observed: State, history: History) -> Plan:
    """Remove the service and reset the compute modes that it set."""

    builder = PlanBuilder()
    _remove_service(builder, observed, history)
    return builder.plan()


def _remove_service(builder: PlanBuilder, observed: State, history: History) -> None:
    """Stop and remove the service. The unit file records whose compute mode bcd set, so it is removed last."""
    unit = observed.unit
    with builder.group(SERVICE):
        if unit.file is not None and not mps.is_managed_unit(unit.file):
            builder.advise(
                f"{unit.path} is not managed by bcd and was left in place. Remove it manually if it is not needed."
            )
            return
        served = mps.served_gpus(unit.file)
        if not observed.is_down:
            if _wait_if_busy(
                builder, observed, served or tuple(gpu.uuid for gpu, _readings in observed.gpus), Action.CHANGE_MPS
            ):
                return

            builder.add(stop_service(observed.gpus if is_known(observed.gpus) else (), served))
        else:
            _reset_compute_modes(builder, observed, served, {})
        needs_reload = systemd.remove_unit(builder, unit)
        if observed.systemd.running:
            systemd.plan_daemon_reload(builder, observed.systemd, (), needs_reload, history, optional=True)


def _wait_if_busy(
    builder: PlanBuilder, observed: State, uuids: tuple[str, ...], action: Action, kept: tuple[str, ...] = ()
) -> bool:
    """Return whether changing the service would take one of the GPUs from a user, and if so wait for them.

    `kept` are the GPUs whose slots stay as they are.
    """
    users = [user for user in blockers(observed.tenants, action, uuids) if _is_affected(user, observed, kept)]
    if users:
        change = f"{SERVICE} will be changed" if observed.runs else f"{SERVICE} will be started"
        message = f"{UNIT}: {change} once the GPUs are free.\nBlocked by: {describe(users)}."
        if observed.unit.file is None and not observed.runs:
            message += f"\n{HOW_TO_SHARE}"
        if any(user.kind is Kind.SLURM for user in users):  # which no drain moves
            builder.wait_for_gpus(uuids, message, by_hold=has_hold(users))
        else:
            builder.wait("Busy", message, by_hold=has_hold(users), drainable=is_drainable(users, observed.tenants))
    return bool(users)


def _is_affected(user: Tenant, observed: State, kept: tuple[str, ...]) -> bool:
    """Return whether the change reaches the user's devices. Starting a stopped service reaches only some."""
    modes = _compute_modes(observed)
    if user.kind is Kind.UNLISTED:
        # A dead GPU, or a driver that no longer matches its library, lists no processes. Their open nodes show them.
        return user.has_any(uuid for uuid, mode in modes.items() if field_value(mode) or mode in NOT_SUPPORTED)
    if observed.runs:
        return True
    if user.kind in (Kind.PROCESS, Kind.GPU_CONTAINER) and modes:
        changing = {uuid for uuid, mode in modes.items() if mode != EXCLUSIVE}
        if user.kind is Kind.GPU_CONTAINER:  # a slot's container waits for the service
            changing.difference_update(_gpus_with_slots(observed.tenants))
        return user.has_any(changing)
    return not _has_only_slots_of(user, kept)


def _compute_modes(observed: State) -> dict[str, str]:
    """Return the compute mode of each GPU that responds, by UUID."""
    if not is_known(observed.gpus):
        return {}
    return {gpu.uuid: readings.compute for gpu, readings in observed.gpus if is_known(readings)}


def _gpus_with_slots(tenants: tuple[Tenant, ...]) -> set[str | None]:
    return {parent_gpu(device) for tenant in tenants for device in tenant.devices or () if is_slot(device)}


def _has_only_slots_of(user: Tenant, uuids: tuple[str, ...]) -> bool:
    if not user.devices:
        return False
    return all(is_slot(device) and parent_gpu(device) in uuids for device in user.devices)


def _reset_compute_modes(
    builder: PlanBuilder, observed: State, uuids: tuple[str, ...], new_modes: dict[str, str]
) -> None:
    """Set the compute mode of GPUs that are no longer served to DEFAULT.

    Nothing is needed without a driver, or for a GPU with MIG, whose mode is already DEFAULT.
    """
    if not uuids:
        return
    try:
        gpus = tuple(observed.gpus)
    except NotReady as error:
        builder.advise(f"{error.message} Reloading the driver resets every compute mode to DEFAULT.")
        return
    for gpu, readings in gpus:
        if gpu.uuid not in uuids or not is_known(readings) or readings.compute != EXCLUSIVE:
            continue
        if observed.mig.get(gpu.uuid, readings.mig) != "Enabled":
            builder.add(set_mode(gpu, DEFAULT, gpus, new_modes))


def _other_daemon_note(other: OtherDaemon) -> str:
    owner = other.service or f"Process {other.pid}"
    return (
        f"{owner} runs another MPS daemon (PID {other.pid}, pipe directory {other.pipe}), which blocks {SERVICE} from "
        "the GPUs that it uses. Stop and disable it."
    )


def _plan_service(builder: PlanBuilder, replicas: int, observed: State, history: History) -> None:
    """Plan the service. Nothing changes while its GPUs are held."""
    desired = _desired_service(builder, replicas, observed, history)
    if desired is None:
        return
    needs_restart = _needs_restart(desired, observed, history)
    new_modes: dict[str, str] = {}  # compute modes that the plan has set, by UUID
    is_ready = not needs_restart and observed.runs and observed.unit.enabled
    if not is_ready and not _install_and_start(builder, observed, desired, needs_restart, history, new_modes):
        return
    if observed.runs and not needs_restart:
        _verify_running_service(builder, observed, desired, new_modes)
    _note_persistence(builder, observed, desired.shares)


def _desired_service(builder: PlanBuilder, replicas: int, observed: State, history: History) -> DesiredService | None:
    """Return the desired service, or None if there is no GPU to serve or no systemd."""
    if not observed.systemd.running:
        message = f"{UNIT}: MPS requires systemd to run its daemon, but systemd is not running on this host."
        builder.wait("NotReady", message, in_spec="failed")
        return None
    shares, dead = compute_shares(builder, observed, history, replicas)
    if observed.programs.control is None:
        raise NotReady(
            f"{UNIT}: {daemon.CONTROL} is not installed yet. It comes with the driver's compute utilities: "
            "nvidia-compute-utils on Ubuntu and SUSE, nvidia-cuda-mps on Debian, nvidia-driver-cuda on RHEL."
        )
    if not shares:
        return None
    percentage = daemon.percentage_of(replicas)
    if dead and observed.daemon is not None and not (observed.unit.behind or history.follow_ups):
        shares = _shares_with_dead_gpus(builder, observed, shares, dead, percentage)
    text = daemon.render_service(observed.programs, shares, percentage)
    return DesiredService(shares, dead, percentage, text, replicas)


def _shares_with_dead_gpus(
    builder: PlanBuilder, observed: State, shares: tuple[Share, ...], dead: tuple[Gpu, ...], percentage: int
) -> tuple[Share, ...]:
    """Return the running service's shares if only dead GPUs make it differ, so that the daemon is not restarted.

    If anything else differs, return `shares`, which covers the live GPUs. A GPU that fell off the bus has lost its
    UUID, so as many UUIDs may be missing as there are dead GPUs.
    """
    served = mps.served_gpus(observed.unit.file)
    live_uuids = {gpu.uuid for gpu, _readings in observed.gpus} - {gpu.uuid for gpu in dead}
    lost = [uuid for uuid in served if uuid not in live_uuids]
    if not lost or len(lost) > len(dead) or observed.unit.file is None:
        return shares
    limits = _memory_limits(observed.unit.file.text)
    by_uuid = {share.uuid: share for share in shares}
    for position, uuid in enumerate(served):
        if uuid in lost:
            by_uuid[uuid] = Share(uuid, limits.get(position))
    running = tuple(by_uuid[uuid] for uuid in served if uuid in by_uuid)
    if not file_matches(observed.unit.file, daemon.render_service(observed.programs, running, percentage)):
        return shares
    builder.wait(
        "NotReady",
        f"{UNIT}: No response from {', '.join(lost)}. {SERVICE} was not restarted and keeps serving the other GPUs. "
        "Reset or replace each failed GPU, or reboot the node.",
    )
    return running


def _memory_limits(text: str) -> dict[int, int]:
    """Return a unit file's limits in MiB, by the GPU's position."""
    return {int(number): int(limit) for number, limit in MEMORY_LIMIT.findall(text)}


def _with_same_slots(observed: State, desired: DesiredService) -> tuple[str, ...]:
    """Return the served GPUs whose slots keep their size. Drivers differ slightly in a GPU's memory."""
    file = observed.unit.file
    replicas = desired.replicas
    if file is None or f"set_{daemon.SHARE} {desired.percentage} " not in file.text:
        return ()
    limits = _memory_limits(file.text)
    memory = {share.uuid: share.memory or 0 for share in desired.shares}
    return tuple(
        uuid
        for position, uuid in enumerate(mps.served_gpus(file))
        if not (memory.get(uuid) and limits.get(position))
        or round(memory[uuid] * replicas / limits[position]) == replicas
    )


def _needs_restart(desired: DesiredService, observed: State, history: History) -> bool:
    return (
        not file_matches(observed.unit.file, desired.text)
        or observed.unit.behind
        or bool({DAEMON_RELOAD, RESTART} & history.follow_ups)
    )


def _install_and_start(
    builder: PlanBuilder,
    observed: State,
    desired: DesiredService,
    needs_restart: bool,
    history: History,
    new_modes: dict[str, str],
) -> bool:
    """Write, enable and start the service, unless a user would lose a GPU. Return whether it was planned.

    `needs_restart` applies to a running service. `new_modes` collects the compute modes that the plan sets, by UUID.
    """
    served = mps.served_gpus(observed.unit.file)
    uuids = tuple(share.uuid for share in desired.shares)
    if added := set(uuids) - set(served):
        _refuse_other_sharing(observed, added)
    kept = _with_same_slots(observed, desired)
    action = Action.RESTORE_MPS if kept == served == uuids else Action.CHANGE_MPS
    # A stopped service serves nobody, so GPUs that it no longer lists are not affected.
    affected = uuids if observed.is_down else (*served, *uuids)
    if (needs_restart or not observed.runs) and _wait_if_busy(builder, observed, affected, action, kept):
        return False
    _reset_compute_modes(builder, observed, tuple(uuid for uuid in served if uuid not in uuids), new_modes)
    differs = not file_matches(observed.unit.file, desired.text)
    ensure_file(
        builder,
        observed.unit.path,
        desired.text,
        observed.unit.file,
        schedules=(DAEMON_RELOAD, RESTART) if _has_run(observed, history) else (DAEMON_RELOAD, RESTART, FIRST_START),
        why=_replacement_reason(observed),
    )
    if not observed.unit.enabled:
        builder.add(systemd.enable_managed(observed.unit))
    systemd.plan_daemon_reload(builder, observed.systemd, (observed.unit,), differs, history, schedules=(RESTART,))
    if needs_restart or not observed.runs:
        _start(builder, observed, desired, needs_restart)
    return True


def _refuse_other_sharing(observed: State, added: set[str]) -> None:
    """Raise Refused if the site shares the GPUs in its own way, which the exclusive compute mode would end."""
    if shared := sorted(added.intersection(observed.plugin_shares)):
        raise Refused(
            f"{UNIT}: NVIDIA's device plugin shares {', '.join(shared)} among pods, but under {SERVICE} only one of "
            "them could use each GPU. Remove sharing from the plugin's configuration, or remove the unit."
        )
    if observed.other_daemons:
        raise Refused(f"{UNIT}: {' '.join(map(_other_daemon_note, observed.other_daemons))}")


def _replacement_reason(observed: State) -> str:
    """Return the end of the step description for replacing an existing unit file."""
    if mps.is_managed_unit(observed.unit.file):
        return REWRITE_REASON
    return " (replaces a service that is not managed by bcd)"


def _start(builder: PlanBuilder, observed: State, desired: DesiredService, needs_restart: bool) -> None:
    """Start or restart the service. Wait if systemd is already starting it."""
    if observed.state == "activating" and not needs_restart:
        raise NotReady(f"{UNIT}: {SERVICE} is still starting. If this persists, check journalctl -u {SERVICE}.")
    restart = observed.runs or observed.state == "activating"
    step = start_service(observed.gpus, desired.shares, desired.percentage, restart=restart)
    if needs_restart and not restart:
        step = step._replace(
            warning=f"{UNIT}: MPS puts the GPUs in {EXCLUSIVE.upper()} mode. {HOW_TO_SHARE} {ONE_USER}"
        )
    builder.add(step._replace(completes=(*step.completes, FIRST_START)))


def _verify_running_service(
    builder: PlanBuilder, observed: State, desired: DesiredService, new_modes: dict[str, str]
) -> None:
    """Correct the daemon's limits and the compute modes of the live GPUs if they differ."""
    shares, dead, percentage, _text, _replicas = desired
    live = {share.uuid for share in shares} - {gpu.uuid for gpu in dead}
    for gpu, readings in observed.gpus:
        with builder.group(gpu.uuid):
            if gpu.uuid in live and readings.compute not in (EXCLUSIVE, *NOT_SUPPORTED):
                builder.add(set_mode(gpu, EXCLUSIVE, observed.gpus, new_modes))
    if observed.daemon is None:
        raise NotReady(
            f"{UNIT}: The daemon of {SERVICE} does not respond ({observed.daemon_error}). Check journalctl -u "
            f"{SERVICE} and {daemon.LOG}/control.log, then restart the service."
        )
    if not daemon.percentage_matches(observed.daemon.percentage, percentage):
        builder.add(set_limit(shares, percentage, 0))
    for number, (share, text) in enumerate(zip(shares, observed.daemon.memory)):
        if text.startswith(daemon.UNKNOWN):
            builder.advise(
                f"This driver's MPS daemon does not support memory limits ({text}), so one client can use all of a "
                "GPU's memory."
            )
            break
        if share.uuid in live and share.memory is not None and not daemon.memory_matches(text, share.memory):
            builder.add(set_limit(shares, percentage, 1 + number))


def _note_persistence(builder: PlanBuilder, observed: State, shares: tuple[Share, ...]) -> None:
    uuids = {share.uuid for share in shares}
    off = [
        str(gpu.index) for gpu, readings in observed.gpus if gpu.uuid in uuids and readings.persistence == "Disabled"
    ]
    if off:
        builder.advise(
            f"Persistence mode is off on GPU(s) {', '.join(off)}, so the compute mode is reset when the last client "
            "exits. Run nvidia-persistenced."
        )


def may_disrupt(settings: Settings | None, observed: State, history: History) -> bool:
    """Return whether the plan would start, change or stop the service, and so depends on who uses the GPUs.

    `settings` is None when the unit is being removed. `observed` is complete except for the users.
    """
    if settings is None or settings.mode == TIMESLICE or _is_all_for_guests(observed, history):
        return not observed.is_down
    if not observed.runs:
        return True

    try:
        return deferred(_service_will_change, settings.replicas, observed, history) is not False
    except Refused:  # plan() raises it again
        return True


def _service_will_change(replicas: int, observed: State, history: History) -> bool:
    """Return whether the service must be changed or restarted. Raises the same errors as planning it."""
    desired = _desired_service(PlanBuilder(), replicas, observed, history)
    return desired is not None and _needs_restart(desired, observed, history)
