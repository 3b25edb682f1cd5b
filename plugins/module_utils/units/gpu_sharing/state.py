# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The observed state of the gpu-sharing unit."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ...nvidia.gpu import Gpu
from ...nvidia.mps import Limits, Programs
from ...nvidia.smi.client import IDENTITY_FIELDS
from ...system.systemd.model import ACTIVE_STATES, Systemd, UnitFile
from ...tenants.model import Tenant

QUERIED = (*IDENTITY_FIELDS, "memory.total", "persistence_mode", "compute_mode", "mig.mode.current")

# Compute modes, as nvidia-smi prints them.
EXCLUSIVE = "Exclusive_Process"
DEFAULT = "Default"

STOPPED_STATES = ("", "inactive", "failed", "unknown")  # systemd's states of a stopped service


class GpuReadings(NamedTuple):
    """The values of one GPU as nvidia-smi prints them, such as "81559" for MiB and "Default" for a mode."""

    memory: str
    persistence: str
    compute: str
    mig: str


class ObservedGpu(NamedTuple):
    """One GPU. If it did not respond, using `readings` raises the error (see engine.predicted_host)."""

    gpu: Gpu
    readings: GpuReadings


class OtherDaemon(NamedTuple):
    """An MPS daemon that bcd does not manage: its process, its service ("" for none) and its pipe directory."""

    pid: int
    service: str
    pipe: str


class State(NamedTuple):
    """The MPS service, its daemon, the GPUs and their users.

    The fields from `gpus` on may raise when used (see engine.predicted_host). `state` is the service's state in
    systemd, or "" if it was not queried. `tenants` are read only if
    `plan.may_disrupt`. `daemon` has the daemon's limits, or is None with the reason in `daemon_error`. `mig` has the
    MIG modes by UUID that mig-layout is predicted to leave; other GPUs keep the mode in `gpus`.
    """

    systemd: Systemd
    unit: UnitFile
    state: str = ""
    gpus: tuple[ObservedGpu, ...] = ()
    tenants: tuple[Tenant, ...] = ()
    programs: Programs = Programs(None, None)
    daemon: Limits | None = None
    daemon_error: str = ""
    other_daemons: tuple[OtherDaemon, ...] = ()
    mig: Mapping[str, str] = {}
    all_taken: bool = False  # by the vfio unit
    plugin_shares: frozenset[str] = frozenset()  # the GPUs that NVIDIA's device plugin gives to several pods
    # Read only for time slicing
    exclusive_gpus: tuple[Gpu, ...] = ()  # in the compute mode EXCLUSIVE, although bcd's service is gone
    has_unshared_plugin: bool = False  # NVIDIA's device plugin offers no replicas

    @property
    def runs(self) -> bool:
        """Whether the service is running."""
        return self.state in ACTIVE_STATES

    @property
    def is_down(self) -> bool:
        """Whether the service is fully stopped and not about to start."""
        return self.state in STOPPED_STATES
