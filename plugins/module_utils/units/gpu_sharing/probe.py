# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the MPS service, the limits of its daemon, the GPUs, their users, and other MPS daemons."""

from __future__ import annotations

from typing import Any

from ...engine.host import Host
from ...engine.plan import History
from ...engine.predicted_host import Unknown, deferred, is_known
from ...errors import NotKnownYet, StepFailed, Unreadable
from ...nvidia.driver import VERSION_FILE
from ...nvidia.gpu import MODES, Gpu
from ...nvidia.gpu_index import remaining_gpus
from ...nvidia.mps import PIPE, SERVICE, WANTED_BY, Limits, Programs, is_managed_unit, served_gpus
from ...nvidia.pci import has_taken_all
from ...nvidia.smi import client as smi
from ...nvidia.smi.client import LAYOUT_FIELDS
from ...nvidia.smi.per_gpu import Row
from ...system.processes import find_named, read_cgroup, read_command
from ...system.systemd.probe import probe_systemd, probe_unit_file, unit_state
from ...tenants.account import read_tenants
from ...tenants.model import Tenant
from ...tenants.table import GUESTS, Action
from .daemon import CONTROL, CONTROL_COMMAND, limit_queries
from .plan import may_disrupt
from .settings import MPS, TIMESLICE, Settings
from .state import EXCLUSIVE, QUERIED, GpuReadings, ObservedGpu, OtherDaemon, State

TIMEOUT = 10.0  # seconds; a healthy daemon answers in milliseconds

COMM = CONTROL[:15]  # the kernel truncates a process name to 15 characters

DEVICE_PLUGINS = "/var/lib/kubelet/device-plugins"  # as in kubelet.py, which is slow to import
DEFAULT_PIPE = "/tmp/nvidia-mps"  # noqa: S108 - the daemon's default; only reported
# Stands in for the GPUs' users when the probe skips them, so that a plan that needs them fails.
NOT_PROBED: Any = Unknown(StepFailed("The GPUs' users were not probed, because no change was expected. Run again."))


def probe(host: Host, settings: Settings | None, history: History) -> State:
    """Read the service. For time slicing, once the service is gone, also read what else prevents sharing."""
    observed = _probe_service(host, settings, history)
    if settings is None or settings.mode != TIMESLICE or is_managed_unit(observed.unit.file):
        return observed
    exclusive = deferred(_exclusive_gpus, host)
    return observed._replace(
        all_taken=deferred(has_taken_all, host) is True,
        exclusive_gpus=exclusive if is_known(exclusive) else (),
        has_unshared_plugin=deferred(_has_unshared_plugin, host) is True,
    )


def _exclusive_gpus(host: Host) -> tuple[Gpu, ...]:
    if not host.exists(VERSION_FILE):  # nvidia-smi would load the driver
        return ()
    return tuple(gpu for gpu, readings in _read_gpus(host) if is_known(readings) and readings.compute == EXCLUSIVE)


def _has_unshared_plugin(host: Host) -> bool:
    if not host.exists(DEVICE_PLUGINS):
        return False
    from ...nvidia.pods import REPLICA, nvidia_plugin_sockets, read_registered  # only on a Kubernetes node

    if not nvidia_plugin_sockets(host):
        return False
    # A plugin that has just started has registered nothing yet.
    offered = [name for resource, names in read_registered(host).items() if "nvidia" in resource for name in names]
    return bool(offered) and not any(REPLICA in name for name in offered)


def _probe_service(host: Host, settings: Settings | None, history: History) -> State:
    """Read the service, the GPUs if MPS is requested or must be stopped, and their users if the plan may disrupt
    them.
    """
    manager = probe_systemd(host)
    unit = probe_unit_file(host, SERVICE, WANTED_BY)
    observed = State(manager, unit)
    wanted = settings is not None and settings.mode == MPS
    if not (wanted or unit.file or unit.enabled or host.exists(PIPE)):
        return observed

    if manager.running and (unit.file or host.exists(PIPE)):
        unit = probe_unit_file(host, SERVICE, WANTED_BY, ask=wanted and unit.file is not None)
        observed = observed._replace(unit=unit, state=unit_state(host, SERVICE))
    if not wanted and observed.is_down and not is_managed_unit(unit.file):
        return observed
    observed_gpus = deferred(_read_gpus, host)
    observed = observed._replace(
        gpus=observed_gpus, tenants=NOT_PROBED, all_taken=deferred(has_taken_all, host) is True
    )
    if wanted:
        limits, error = query_daemon(host, len(served_gpus(unit.file))) if observed.runs else (None, "")
        observed = observed._replace(daemon=limits, daemon_error=error, other_daemons=other_daemons(host))
        observed = observed._replace(programs=deferred(_find_programs, host))
    observed = observed._replace(mig=deferred(_predicted_mig_modes, host, observed_gpus))
    if may_disrupt(settings, observed, history):
        observed = observed._replace(tenants=deferred(_read_tenants, host))
        observed = observed._replace(plugin_shares=deferred(_plugin_shares, host))
    return observed


def _plugin_shares(host: Host) -> frozenset[str]:
    """Return the GPUs of which NVIDIA's device plugin offers replicas."""
    from ...nvidia.pods import REPLICA, nvidia_plugin_sockets, read_registered  # not for a converged pass

    if not nvidia_plugin_sockets(host):
        return frozenset()
    names = (name for names in read_registered(host).values() for name in names)
    return frozenset(name.partition(REPLICA)[0] for name in names if REPLICA in name)


def _read_gpus(host: Host) -> tuple[ObservedGpu, ...]:
    """Return every GPU of the host."""
    return tuple(ObservedGpu(gpu, deferred(_parse_row, row)) for gpu, row in remaining_gpus(host, QUERIED))


def _parse_row(row: Row) -> GpuReadings:
    return GpuReadings(row["memory.total"], row["persistence_mode"], row["compute_mode"], row["mig.mode.current"])


def query_daemon(host: Host, count: int) -> tuple[Limits | None, str]:
    """Return the daemon's limits for `count` GPUs, or None and the error."""
    replies = []
    for question in limit_queries(count):
        try:
            answer = host.ask(CONTROL_COMMAND, TIMEOUT, f"{question}\n")
        except StepFailed as error:
            return None, error.message.removesuffix(".")
        if answer.rc:
            message = " ".join(f"{answer.out} {answer.err}".split())
            return None, message or f"{CONTROL} exited with {answer.rc}"
        lines = answer.out.split("\n")
        replies.append(next((line.strip() for line in reversed(lines) if line.strip()), ""))
    return Limits(replies[0], tuple(replies[1:])), ""


def other_daemons(host: Host) -> tuple[OtherDaemon, ...]:
    """Return the MPS daemons that bcd's service does not run."""
    daemons = []
    for pid, _name in find_named(host, COMM):
        program = read_command(host, pid).partition("\0")[0].rpartition("/")[2]
        cgroup = read_cgroup(host, pid)
        unit = cgroup.user_service or cgroup.service
        if program == CONTROL and unit != SERVICE:
            daemons.append(OtherDaemon(pid, unit, _pipe_directory(host, pid)))
    return tuple(daemons)


def _pipe_directory(host: Host, pid: int) -> str:
    """Return a daemon's pipe directory from its environment, which only root can read."""
    try:
        text = host.read(f"/proc/{pid}/environ") or ""
    except (Unreadable, NotKnownYet):
        return "unknown without root"
    pairs = dict(line.split("=", 1) for line in text.split("\0") if "=" in line)
    return pairs.get("CUDA_MPS_PIPE_DIRECTORY", DEFAULT_PIPE)


def _find_programs(host: Host) -> Programs:
    """Return the paths of the programs that the service runs."""
    return Programs(host.which("nvidia-smi"), host.which(CONTROL))


def _predicted_mig_modes(host: Host, observed_gpus: tuple[ObservedGpu, ...]) -> dict[str, str]:
    """Return the MIG modes by UUID if planned mig-layout steps change them. They are known only after those steps."""
    if not any(is_known(readings) and readings.mig in MODES for _gpu, readings in observed_gpus):
        return {}
    if not host.predicts_output(smi.query(LAYOUT_FIELDS)):
        return {}
    return {row["uuid"]: row["mig.mode.current"] for row in smi.query_shared(host, LAYOUT_FIELDS)}


def _read_tenants(host: Host) -> tuple[Tenant, ...]:
    """Return the tenants that matter to a change or a restart of MPS, and the guests that keep a rollout away."""
    return read_tenants(host, Action.RESTORE_MPS) + read_tenants(host, Action.ROLLOUT, GUESTS)
