# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the holds, GPUs and pods for the device plugin. Errors become part of the result, so it keeps running."""

from __future__ import annotations

from ...engine.cached_host import CachedHost
from ...engine.host import Host
from ...engine.predicted_host import deferred, is_known
from ...errors import BcdError
from ...health.assessment import assess, is_assessed
from ...holds.probe import read_cards, read_held, read_vendors
from ...nvidia.claims import read_pending_releases
from ...nvidia.gpu import Gpu, is_atom
from ...nvidia.mig.model import require_profile
from ...nvidia.mig.probe import Tables
from ...nvidia.pci import numa_node
from ...nvidia.pods import read_checkpoints
from ...nvidia.smi.client import IDENTITY_FIELDS, listed_gpus
from ...nvidia.smi.per_gpu import Row, each_gpu
from ...system.kubernetes.kubelet import find_kubelet
from ...tenants.account import read_tenants
from ...tenants.table import Action
from .offer import Gpus, Holds, Pods, Traits, usable_holds
from .resources import Resources

MEMORY = "memory.total"  # in MiB


def read_usable_holds(host: Host) -> Holds:
    """Return the present Kubernetes holds. This reads only files."""
    try:
        return usable_holds(read_held(host).values(), {release.allocation for release in read_pending_releases(host)})
    except BcdError as error:
        return Holds(errors=(error.message,))


def read_pods(real: Host, resources: Resources) -> Pods:
    """Return the pods that have GPUs. This needs no running kubelet."""
    host = CachedHost(real)
    tenants = read_tenants(host, Action.OFFER)
    try:
        kubelet = find_kubelet(host)
        uses = read_checkpoints(host, kubelet) if kubelet else ()
    except BcdError:  # the account has a tenant for this error
        uses = ()
    live = {(tenant.pod, tenant.resource) for tenant in tenants}
    atoms = [use for use in uses if is_atom(use.names[0]) and (use.uid, use.resource) in live]
    given = {(use.uid, use.resource, use.names[0]) for use in atoms if resources.of(use.names[0]) == use.resource}
    renamed = {(use.resource, use.names[0]) for use in atoms if use.is_of_hold}
    return Pods(tenants, frozenset(given), frozenset(renamed - {(resource, atom) for _uid, resource, atom in given}))


def read_gpus(real: Host, with_traits: bool = False) -> Gpus:
    """Return the GPUs with NVIDIA's CDI specs and, unless health checks are off, their fatal findings."""
    host = CachedHost(real)
    try:
        cards = read_cards(host)
        findings = assess(host).against_work if is_assessed(host) else ()
        numa = {card.uuid: node for card in cards if (node := numa_node(host, card.pci)) is not None}
        rows = each_gpu(host, (*IDENTITY_FIELDS, MEMORY)) if with_traits and cards else ()
        tables = Tables(host)
        with_mig = {card.uuid for card in cards if not is_known(card.mig) or card.mig}
        traits = {
            gpu.uuid: deferred(_read_traits, host, gpu, row, tables if gpu.uuid in with_mig else None)
            for gpu, row in rows
        }
        return Gpus(cards, numa, read_vendors(host), findings, traits=traits)
    except BcdError as error:
        return Gpus(error=error.message)


def _read_traits(host: Host, gpu: Gpu, row: Row, tables: Tables | None) -> dict[str, Traits]:
    """Return the traits of a GPU and, with `tables`, of its MIG devices, by UUID. Raises StepFailed."""
    # A GPU that shares the host's memory reports none.
    traits = {gpu.uuid: Traits(gpu.name, int(row[MEMORY]) if row[MEMORY].isdecimal() else 0)}
    if tables:
        sizes = {offered.profile: int(offered.memory_gib * 1024) for offered in tables.offered(gpu.index)}
        for device in (device for listed in listed_gpus(host) if listed.uuid == gpu.uuid for device in listed.devices):
            profile = require_profile(device.profile)
            traits[device.uuid] = Traits(
                gpu.name, sizes.get(profile._replace(compute=profile.slices), 0), device.profile
            )
    return traits
