# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The one account of who uses a host. Root reads it itself and trusts no caller.

A source that cannot be read yields a tenant with unknown devices: what cannot be seen is never taken to be absent.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from importlib import import_module
from typing import TYPE_CHECKING

from ..engine.host import Host
from ..engine.predicted_host import deferred, is_known
from ..errors import BcdError, Unreadable
from ..system.maintenance.rollout_record import APPLYING, ROLLING_BACK, read_record
from .model import Kind, Tenant, unreadable
from .survey import Survey
from .table import Action, kinds_for, without_waived
from .waivers import Waivers

# A converged pass reads no source, so each is loaded by name. These imports make Ansible ship them.
if TYPE_CHECKING:
    from . import gpu_containers, guests, holds, pods, processes, slurm  # noqa: F401  # pylint: disable=unused-import

# Each source with its subject and its kinds. The first kind, which blocks the most, stands for an unreadable source.
SOURCES: tuple[tuple[str, str, tuple[Kind, ...]], ...] = (
    ("holds.holds", "the holds", (Kind.HOLD, Kind.KUBERNETES_HOLD)),
    ("holds.releases", "the pending releases", (Kind.RELEASE,)),
    ("slurm.reservation", "Slurm's GPUs", (Kind.SLURM,)),
    ("guests.reservations", "the GPUs for virtual machines", (Kind.VFIO,)),
    ("pods.plugins", "the GPUs that device plugins offer", (Kind.PLUGIN,)),
    ("slurm.jobs", "Slurm's jobs", (Kind.SLURM_JOB, Kind.SITE_SLURM)),
    ("guests.guests", "the virtual machines", (Kind.GUEST,)),
    ("pods.pods", "the pods that use GPUs", (Kind.POD, Kind.CLIENT_POD)),
    ("pods.init_pods", "the pods that a kubelet restart would end", (Kind.INIT_POD,)),
    ("processes.containers", "Docker's containers", (Kind.CONTAINER,)),
    ("gpu_containers.gpu_containers", "the containers that have GPUs", (Kind.GPU_CONTAINER,)),
    ("processes.processes", "the GPUs' processes", (Kind.PROCESS, Kind.UNLISTED, Kind.CLIENT, Kind.SERVICE)),
)


def is_in_rollout(host: Host) -> bool:
    """Return whether a rollout has drained the host and is changing it."""
    record = deferred(read_record, host)
    return bool(is_known(record) and record and record.drained and record.phase in (APPLYING, ROLLING_BACK))


def read_tenants(
    host: Host,
    action: Action | None = None,
    kinds: Iterable[Kind] = Kind,
    places: bool = True,
    waivers: Waivers | None = None,
) -> tuple[Tenant, ...]:
    """Return the tenants of these kinds that matter to the action, or without an action all of them.

    `waivers` are by default those of a rollout that is changing the host.
    Without `places`, nvidia-smi is not asked for the GPU of a MIG UUID, which may then be on any.
    Raises Unreadable, or NotKnownYet in check mode, if only root could tell.
    """
    survey = Survey(
        host, frozenset(kinds) & (kinds_for(action) if action else frozenset(Kind)), action, places, waivers
    )
    tenants: list[Tenant] = []
    for source, subject, yielded in SOURCES:
        if survey.kinds.isdisjoint(yielded):
            continue
        file, _dot, function = source.partition(".")
        try:
            for tenant in getattr(import_module(f".{file}", __package__), function)(survey):
                tenants.append(tenant)  # noqa: PERF402 - those that were read before an error still count
        except BcdError as error:
            if isinstance(error, Unreadable) and error.denied and host.uid() != 0:
                raise
            tenants.append(unreadable(yielded[0], subject, error.message))
    wanted = tuple(_without_covered([tenant for tenant in dict.fromkeys(tenants) if tenant.kind in survey.kinds]))
    if action and wanted:
        return without_waived(wanted, action, survey.waivers)
    return wanted


def _without_covered(tenants: list[Tenant]) -> Iterator[Tenant]:
    """Leave out a container's GPUs that the kubelet gave to its pod."""
    for tenant in tenants:
        if tenant.kind is not Kind.GPU_CONTAINER:
            yield tenant
            continue
        pods = [pod for pod in tenants if pod.kind is Kind.POD and pod.pod and pod.pod == tenant.pod and not pod.pid]
        others = tuple(device for device in tenant.devices or () if not any(pod.has_any([device]) for pod in pods))
        if others or tenant.devices is None:
            yield tenant._replace(devices=others or None)
