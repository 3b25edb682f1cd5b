# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The reasons to go ahead under a tenant. table.py says which tenants each covers, and which rules accept it."""

from __future__ import annotations

from enum import Flag, auto

from ..engine.host import Host
from ..engine.predicted_host import deferred, is_known
from ..system.maintenance.rollout_record import read_record


class Waivers(Flag):
    """What the operator has accepted, or the caller knows."""

    NONE = 0
    CONTAINERS = auto()  # containers may lose their GPUs; their processes still count
    PROCESSES = auto()  # pods and processes may lose their GPUs
    SLURM = auto()  # the operator takes care of Slurm's jobs
    CORDON = auto()  # the playbook keeps new pods off the Node, so only the pods of a Kubernetes hold count
    LISTING = auto()  # nvidia-smi is not expected to list processes; their open device nodes still show them
    KUBELET_RECORDS = auto()  # an earlier attempt to leave the cluster has checked and deleted them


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
