# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The observed state of the mig-layout unit."""

from __future__ import annotations

from typing import NamedTuple

from ...nvidia.blockers import ResetBlockers
from ...nvidia.gpu import MODES, Gpu
from ...nvidia.mig.model import ComputeInstance, GpuInstance, OfferedProfile, Placements
from ...nvidia.smi import client as smi
from ...system.systemd.model import Systemd, UnitFile
from ...tenants.model import Tenant, ids_of
from ...tenants.table import Action, blockers

QUERIED = smi.LAYOUT_FIELDS


class MigState(NamedTuple):
    """One GPU's MIG modes as nvidia-smi prints them, its driver branch and its instances.

    `offered` and `placements` are read only if the instances' names do not match the layout. The instance and
    profile fields may raise when used (see engine.predicted_host).
    """

    current: str
    pending: str = ""
    branch: int = 0
    gis: tuple[GpuInstance, ...] = ()
    cis: tuple[ComputeInstance, ...] = ()
    offered: tuple[OfferedProfile, ...] = ()
    placements: tuple[Placements, ...] = ()

    @property
    def on(self) -> bool:
        """Whether MIG mode is enabled. Valid only for a GPU that reports a mode."""
        return MODES[self.current]

    def compute_instances_of(self, gi: GpuInstance) -> tuple[ComputeInstance, ...]:
        """Return the compute instances of a GPU instance."""
        return tuple(ci for ci in self.cis if ci.gi == gi.id)


class ObservedGpu(NamedTuple):
    """One GPU. If it did not respond, using `mig` raises the error."""

    gpu: Gpu
    mig: MigState


class State(NamedTuple):
    """The host's GPUs, the boot service and the path of nvidia-smi.

    `tenants` are read only if a GPU must change.
    """

    gpus: tuple[ObservedGpu, ...] = ()
    tenants: tuple[Tenant, ...] = ()
    reset_blockers: ResetBlockers = ResetBlockers()
    service: UnitFile = UnitFile("", "")
    systemd: Systemd = Systemd(False)
    program: str = ""
    taken: tuple[Gpu, ...] = ()  # by the vfio unit
    kubelets: tuple[str, ...] = ()  # the enabled services that run a kubelet

    def users_of(self, gpu: Gpu) -> tuple[Tenant, ...]:
        """Return the tenants that keep the GPU's layout from changing."""
        return blockers(self.tenants, Action.REPARTITION, ids_of(gpu))


def label(gpu: Gpu) -> str:
    """Return the GPU's name for a message."""
    return f"GPU {gpu.index} ({gpu.name}, {gpu.uuid})"
