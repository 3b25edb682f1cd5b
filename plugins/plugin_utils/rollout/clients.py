# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The pause of GPU clients on the controller: what it means for a host's tenants, and which hosts still have one."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

from ...module_utils.system.paused import CONTAINER, HOLD, JOB, POD, SERVICE, Client
from ...module_utils.tenants.model import Kind, Tenant
from ..roles.maintenance_settings import SHARED
from ..sentences import sentences
from .advice import advise
from .facts import Facts
from .ledger import Ledger
from .options import Options


def selection(options: Options) -> dict[str, Any]:
    """Return the options of the module _maintenance that select the clients, for a probe or a pause."""
    return {
        "pause_services": list(options.pause_services),
        "pause_containers": list(options.pause_containers),
        "pause_pods": options.kubernetes != "ignore",
        "pause_holds": options.keep_holds,
        "pause_workloads": options.restart_workloads,
        "servers": list(options.servers),
        "jobs": list(options.jobs),
        "spared": list(options.spared),
    }


def patience(options: Options) -> dict[str, Any]:
    """Return the options of the module _maintenance for the watch over restarted workloads."""
    return {"stable_time": options.stable_time, "ready_timeout": options.ready_timeout, "playbook": options.playbook}


def left_paused(ledger: Ledger) -> list[str]:
    """Return the hosts that an earlier run left paused, and that this run has not taken through a turn."""
    plan = ledger.plan()
    if plan.dry:
        return []
    paused = [host for host in plan.in_play if ledger.read("paused", host) and plan.pool_of[host] not in plan.taken]
    return [host for host in paused if "turn" not in (ledger.read("progress", host) or {})]


def _includes(client: Client, tenant: Tenant) -> bool:
    if tenant.kind is Kind.HOLD:
        return client.kind == HOLD and client.name == tenant.name and not tenant.unreadable
    if tenant.pid:
        return tenant.pid in client.pids
    if tenant.pod:
        return client.kind == POD and client.id == tenant.pod
    return tenant.kind in (Kind.CONTAINER, Kind.GPU_CONTAINER) and tenant.name[:12] in client.containers


def client_of(tenant: Tenant, facts: Facts) -> Client | None:
    """Return the service, container or DaemonSet's pod that the tenant is a part of."""
    return next((client for client in facts.clients if _includes(client, tenant)), None)


def without_paused(tenants: Iterable[Tenant], facts: Facts) -> tuple[Tenant, ...]:
    """Return the tenants that remain once the clients are paused."""
    pausing = [client for client in facts.clients if client.pauses]
    return tuple(tenant for tenant in tenants if not any(_includes(client, tenant) for client in pausing))


def pause_advice(tenants: Iterable[Tenant], facts: Facts, options: Options) -> str:
    """Return what would have these tenants paused, or "". A setting repeats the names that it already has."""
    clients = [client for tenant in tenants if (client := client_of(tenant, facts)) and not client.pauses]
    possible = [client for client in clients if not client.obstacle]
    jobs = [client for client in possible if client.job]
    advice = [
        _advise_pause([client for client in possible if not client.job], options),
        *(client.obstacle for client in clients),
        *map(_describe_job, jobs),
        _advise_declaration([client.name for client in jobs if client.may_be_server], options),
        *(_advise_waiting(client, options) for client in jobs if not client.may_be_server),
    ]
    return sentences(*dict.fromkeys(advice))


def _advise_pause(clients: list[Client], options: Options) -> str:
    """Advise the switch, which spares a job that starts later, and names only for what it does not cover."""
    settings = {}
    if any(client.is_workload for client in clients) and not options.restart_workloads:
        settings["restart_workloads"] = "true"
    for kind, given in ((SERVICE, options.pause_services), (CONTAINER, options.pause_containers)):
        if names := [client.name for client in clients if client.kind == kind and not client.is_workload]:
            settings[f"pause_{kind}s"] = ",".join(dict.fromkeys([*given, *names]))
    if not settings:
        return ""
    stopping = ", ".join(dict.fromkeys(client.name for client in clients))
    advice = advise(options, settings, f"pause {stopping} for the work")
    if "restart_workloads" in settings:
        return f"{advice} For every run, set {SHARED}restart_workloads: true in the inventory."
    return advice


def _describe_job(client: Client) -> str:
    if client.declared == JOB:
        return f"The {client.kind} {client.name} is declared a job."
    return f"In {client.kind} {client.name}, {client.job} looks like someone's job."


def _advise_declaration(names: list[str], options: Options) -> str:
    """Return the inventory's line for these servers. Only their owner can tell, so no command includes it."""
    if not names:
        return ""
    servers = json.dumps(list(dict.fromkeys([*options.servers, *names])))
    lines = f"{options.servers_variable}: {servers}"
    if not options.restart_workloads:
        lines += f" and {SHARED}restart_workloads: true"
    return f"Let a job end. For a server, set {lines} in this host's variables."


def _advise_waiting(client: Client, options: Options) -> str:
    override = options.variable(f"pause_{client.kind}s")
    return f"Let that work end: the override, {override}, would lose it."
