# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The pause of GPU clients on the controller: what it means for a host's tenants, and which hosts still have one."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from ...module_utils.system.paused import CONTAINER, HOLD, POD, SERVICE, Client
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
    advice = [
        _advise_names([client for client in possible if not client.job], options),
        *(client.obstacle for client in clients),
        *(f"In {it.kind} {it.name}, {it.job} looks like someone's job." for it in possible if it.job),
        *(_advise_on_jobs(kind, possible, options) for kind in (SERVICE, CONTAINER)),
    ]
    return sentences(*dict.fromkeys(advice))


def _advise_names(clients: list[Client], options: Options) -> str:
    settings = {}
    for kind, given in ((SERVICE, options.pause_services), (CONTAINER, options.pause_containers)):
        if names := [client.name for client in clients if client.kind == kind]:
            settings[f"pause_{kind}s"] = ",".join(dict.fromkeys([*given, *names]))
    if not settings:
        return ""
    advice = advise(options, settings, "stop them for the work and start them again")
    if all(client.is_workload for client in clients):
        return f"{advice} With {SHARED}restart_workloads: true in the inventory, they need no names."
    return advice


def _advise_on_jobs(kind: str, clients: list[Client], options: Options) -> str:
    """This names no -e, so that the next command does not end the job."""
    names = ", ".join(dict.fromkeys(client.name for client in clients if client.job and client.kind == kind))
    if not names:
        return ""
    option = f"pause_{kind}s"
    variable = SHARED + option
    if named := getattr(options, option):  # the playbook's own list would override the shared one
        variable += f" or {options.variable(option)}, beside {named[0]},"
    return f"Let that work end, or add {names} to {variable} if a restart may lose it."
