# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The reasons to go ahead under a tenant. Each rule in table.py names those that it accepts."""

from __future__ import annotations

from enum import Flag, auto

from ..engine.host import Host
from ..engine.predicted_host import deferred, is_known
from ..system.rollout_record import read_record
from .model import KUBELET, Kind, Tenant


class Waivers(Flag):
    """What the operator has accepted, or the caller knows."""

    NONE = 0
    CONTAINERS = auto()  # containers may lose their GPUs; their processes still count
    PROCESSES = auto()  # pods and processes may lose their GPUs
    SLURM = auto()  # the operator takes care of Slurm's jobs
    CORDON = auto()  # the playbook keeps new pods off the Node, so only the pods of a Kubernetes hold count
    LISTING = auto()  # nvidia-smi is not expected to list processes; their open device nodes still show them
    KUBELET_RECORDS = auto()  # an earlier attempt to leave the cluster has checked and deleted them


WAIVED_KINDS = {
    Waivers.CONTAINERS: (Kind.GPU_CONTAINER,),
    Waivers.PROCESSES: (Kind.POD, Kind.PROCESS, Kind.UNLISTED),
    Waivers.SLURM: (Kind.SLURM_JOB,),
    Waivers.CORDON: (Kind.KUBERNETES_HOLD,),
    Waivers.LISTING: (Kind.UNLISTED,),
}


def is_waived(tenant: Tenant, waivers: Waivers) -> bool:
    """Return whether one of the waivers covers the tenant."""
    if tenant.unreadable and tenant.program == KUBELET and Waivers.KUBELET_RECORDS in waivers:
        return True
    return any(tenant.kind in kinds and waiver in waivers for waiver, kinds in WAIVED_KINDS.items())


def requested_waivers(
    *, ignore_processes: bool = False, ignore_containers: bool = False, ignore_slurm: bool = False
) -> Waivers:
    """Return the waivers that these options of a playbook or a module stand for."""
    waivers = Waivers.NONE
    if ignore_processes:
        waivers |= Waivers.PROCESSES | Waivers.CONTAINERS
    if ignore_containers:
        waivers |= Waivers.CONTAINERS
    if ignore_slurm:
        waivers |= Waivers.SLURM
    return waivers


def read_waivers(host: Host) -> Waivers:
    """Return the waivers of a rollout, for as long as it is changing the host."""
    record = deferred(read_record, host)
    if not (is_known(record) and record):
        return Waivers.NONE
    return requested_waivers(ignore_processes=record.ignore_processes, ignore_slurm=record.ignore_slurm)
