# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Choose the clients to pause, beyond those that the host has selected from the options."""

from __future__ import annotations

from collections.abc import Iterable

from .....module_utils.system.maintenance.paused import CONTAINER, JOB, SERVICE, Client, advise_drain
from .....module_utils.tenants.model import Kind, Tenant
from ...model.facts import Facts, UserFacts
from ...model.options import Options
from ...model.pause_plan import PausePlan
from ..occupancy import Occupancy, local_jobs


def plan_pause(facts: Facts, options: Options) -> PausePlan:
    """Return the site's own selection, with the model servers that ignore_processes gives up."""
    plan = PausePlan.from_options(options.workloads, facts.users.clients)
    if not options.workloads.ignore_processes:
        return plan
    # They would return at boot, and prevent the GPU test.
    occupancy = Occupancy(facts, options, plan)
    owners = [
        plan.client_of(job)
        for job in local_jobs(facts.users.tenants)
        if occupancy.is_permanent(job) and not job.renders
    ]
    servers = [client for client in plan.clients if client in owners and not (client.pauses or client.obstacle)]
    return plan._replace(
        clients=tuple(client._replace(pauses=True) if client in servers else client for client in plan.clients),
        services=(*plan.services, *(server.name for server in servers if server.kind == SERVICE)),
        containers=(*plan.containers, *(server.name for server in servers if server.kind == CONTAINER)),
    )


def with_all_containers(plan: PausePlan, users: UserFacts) -> PausePlan:
    """Return the plan with the containers without a GPU that would stop with Docker."""
    stopping = {tenant.name for tenant in users.tenants if tenant.kind is Kind.CONTAINER}
    stopping -= {client.id[:12] for client in plan.clients}
    added = []
    for container in users.containers:
        short_id = container.id[:12]
        if short_id not in stopping:
            continue
        client = Client(
            CONTAINER,
            container.name,
            container.id,
            containers=[short_id],
            job=container.job,
            declared=container.declared,
        )
        if not container.obstacle or (container.declared == JOB and container.job):
            added.append(client._replace(pauses=not container.job))
        elif container.scheduler:
            added.append(client._replace(obstacle=advise_drain(container.scheduler)))
    names = [client.name for client in added if client.pauses]
    return plan._replace(clients=(*plan.clients, *added), containers=(*plan.containers, *names))


def sparing_others(plan: PausePlan, in_the_way: Iterable[Tenant]) -> PausePlan:
    """Return the plan without the workloads that own none of these tenants."""
    owners = [plan.client_of(tenant) for tenant in in_the_way]
    spared = [client for client in plan.clients if client.is_workload and client not in owners]
    clients = tuple(client._replace(pauses=False) if client in spared else client for client in plan.clients)
    return plan._replace(clients=clients, spared=tuple(client.name for client in spared))
