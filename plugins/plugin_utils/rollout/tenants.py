# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Say why a host's tenants keep it from maintenance, and which of them no drain will move."""

from __future__ import annotations

from collections.abc import Iterable

from ...module_utils.formats.text import join_first
from ...module_utils.nvidia import mps
from ...module_utils.nvidia.clients import Role, is_among, programs_of
from ...module_utils.nvidia.smi.client import SMI
from ...module_utils.system.paused import CONTAINER, SERVICE
from ...module_utils.tenants.model import HOLDS, NO_JOB, UNKNOWN, Kind, Tenant, describe
from ...module_utils.tenants.waivers import Waivers
from ..sentences import sentences
from .clients import client_of, pause_advice, without_paused
from .facts import Facts
from .options import Options

MAX_NAMES = 10
IDLE = (Kind.GPU_CONTAINER, Kind.CLIENT, Kind.SERVICE)


def cordon_waiver(facts: Facts, cordons: bool) -> Waivers:
    """Return the waiver for a playbook that cordons Nodes, if the host has one."""
    if cordons and facts.node:
        return Waivers.CORDON
    return Waivers.NONE


def describe_holds(names: list[str]) -> str:
    """Name the allocations that keep a host from maintenance."""
    return f"Allocations hold the host's devices: {join_first(names, MAX_NAMES)}"


def owner_reason(owners: Iterable[Tenant], override: str = "") -> str:
    """Return why holds or virtual machines keep the host up, or "". `override` is the way to go ahead regardless."""
    owners = tuple(owners)
    holds = sorted({owner.name for owner in owners if owner.kind in HOLDS and owner.name != UNKNOWN})
    others = describe(owner for owner in owners if owner.kind not in HOLDS or owner.name == UNKNOWN)
    reasons = []
    if holds:
        reasons.append(describe_holds(holds))
    if others:
        reasons.append(f"The host is in use: {others}")
    if not reasons:
        return ""
    advice = "Free its GPUs" if others else "Release them"
    if override:
        return sentences(*reasons, f"{advice}, or {override}.")
    return sentences(*reasons, f"{advice}, then run the playbook again.")


def drain_may_move(tenant: Tenant, options: Options) -> bool:
    """Return whether this is a guest that the user's drain tasks, or an eviction, may move."""
    return tenant.kind is Kind.GUEST and bool(options.drain_tasks or (tenant.pod and options.kubernetes == "drain"))


def is_stopped_by_units(tenant: Tenant) -> bool:
    """Return whether this is one of NVIDIA's daemons, which a reset or a reload stops itself where it has to."""
    return tenant.service == mps.SERVICE or is_among(tenant.program, programs_of(Role.DAEMON, Role.FABRIC))


def _is_permanent(tenant: Tenant, facts: Facts) -> bool:
    """A container that a service runs needs no restart policy."""
    client = client_of(tenant, facts)
    return tenant.is_permanent or bool(client and client.kind == SERVICE and client.containers)


def local_jobs(tenants: Iterable[Tenant]) -> tuple[Tenant, ...]:
    """Return the processes outside pods that compute or render."""
    return tuple(tenant for tenant in tenants if (tenant.kind is Kind.PROCESS or tenant.renders) and not tenant.pod)


def _awaited_jobs(facts: Facts, options: Options) -> list[Tenant]:
    """Return the local jobs that may end during a drain."""
    # With a longer timeout, the operator waits even for the jobs of a service, such as a CI runner.
    is_patient = options.drain_timeout > Options().drain_timeout
    jobs = local_jobs(without_paused(facts.tenants, facts))
    return [job for job in jobs if is_patient or not _is_permanent(job, facts)]


def _is_slurm_job(tenant: Tenant) -> bool:
    return tenant.kind is Kind.SLURM_JOB and tenant.name != NO_JOB


def outlasting(tenants: Iterable[Tenant], facts: Facts, options: Options) -> list[Tenant]:
    """Return the tenants that neither a drain nor a pause will remove: servers, DaemonSets and idle programs."""
    if options.drain_tasks:
        return []
    jobs = _awaited_jobs(facts, options)
    busy = [device for job in jobs for device in job.devices or ()]
    pids = {job.pid for job in jobs if job.pid}
    has_slurm_jobs = options.slurm and any(map(_is_slurm_job, facts.tenants))

    lasting = []
    for tenant in without_paused(tenants, facts):
        if tenant.unreadable or tenant.pid in pids or tenant.program == SMI:
            continue
        may_belong_to_job = tenant.pod or has_slurm_jobs or tenant.has_any(busy)
        if _is_permanent(tenant, facts) or (tenant.kind in IDLE and not may_belong_to_job):
            lasting.append(tenant)
    return lasting


def advice_for(tenants: Iterable[Tenant], facts: Facts, options: Options, override: str = "") -> str:
    """Say how to finish despite the tenants. `override` is the option that goes ahead regardless."""
    tenants = tuple(tenants)
    advice = pause_advice(tenants, facts, options)
    if advice and all(client_of(tenant, facts) for tenant in tenants):
        return advice
    otherwise = "Run again when the others have ended" if advice else "Run again when it is free"
    if override:
        otherwise += f", or go ahead with -e {options.variable(override)}=true"
    return sentences(advice, otherwise)


def with_servers_paused(facts: Facts, options: Options) -> tuple[Facts, Options]:
    """Select the model servers that ignore_processes gives up. They would return at boot, and prevent the GPU test."""
    if not options.ignore_processes:
        return facts, options
    owners = [
        client_of(job, facts) for job in local_jobs(facts.tenants) if _is_permanent(job, facts) and not job.renders
    ]
    servers = [client for client in facts.clients if client in owners and not (client.pauses or client.obstacle)]
    options = options._replace(
        pause_services=(*options.pause_services, *(server.name for server in servers if server.kind == SERVICE)),
        pause_containers=(*options.pause_containers, *(server.name for server in servers if server.kind == CONTAINER)),
    )
    clients = tuple(client._replace(pauses=client.pauses or client in servers) for client in facts.clients)
    return facts._replace(clients=clients), options
