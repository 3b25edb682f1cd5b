# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The observed state of the mig-layout unit."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from ...nvidia.blockers import ResetBlockers
from ...nvidia.gpu import MODES, Gpu, is_gpu, is_slot
from ...nvidia.mig.model import ComputeInstance, GpuInstance, OfferedProfile, Placements
from ...nvidia.smi import client as smi
from ...system.systemd.model import Systemd, UnitFile
from ...tenants.model import Tenant, ids_of, overlaps
from ...tenants.table import Action, blockers
from .site import Site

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


class Instance(NamedTuple):
    """A GPU instance to create at boot. If `start` is None, the driver places it.

    `compute_instances` has their names, or is empty for one that fills the GPU instance. Creating them needs its id,
    `gi`.
    """

    name: str
    start: int | None
    compute_instances: tuple[str, ...] = ()
    gi: int | None = None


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
    early: frozenset[str] = frozenset()  # see early_services
    before_reset: Mapping[str, tuple[Instance, ...]] = {}  # by UUID; set by gpu_reset
    site: Site = Site()
    requests: Mapping[str, tuple[str, ...]] = {}  # the devices of each running Docker container

    def users_of(self, gpu: Gpu, restores: bool) -> tuple[Tenant, ...]:
        """Return the tenants that keep the GPU's layout from changing, or with `restores` from being recreated."""
        users = blockers(self.tenants, Action.REPARTITION, ids_of(gpu))
        if not restores:
            return (*users, *self.site.arriving_pods(gpu))
        own = (device for user in users for device in user.devices or () if overlaps(device, gpu.uuid))
        needs_mig_off = any(is_gpu(device) or is_slot(device) for device in own)
        return users if needs_mig_off else blockers(users, Action.RESTORE_LAYOUT)


def label(gpu: Gpu) -> str:
    """Return the GPU's name for a message."""
    return f"GPU {gpu.index} ({gpu.name}, {gpu.uuid})"
