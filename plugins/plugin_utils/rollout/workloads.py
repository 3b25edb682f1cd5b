# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What restart_workloads covers on a host, and what becomes of its containers in a reboot."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from ...module_utils.formats.text import join_first
from ...module_utils.system.docker import WORKLOAD_LABEL
from ...module_utils.system.paused import CONTAINER, Client, Running, Work, advise_drain
from ...module_utils.tenants.model import Kind, Tenant
from ..roles.maintenance_settings import SHARED
from ..sentences import sentences
from .clients import client_of
from .facts import Facts
from .options import Options
from .tenants import local_jobs

SWITCH = f"{SHARED}restart_workloads"
MAX_NAMES = 20


def with_all_containers_paused(facts: Facts, options: Options) -> tuple[Facts, Options]:
    """Also select the containers without a GPU that would stop with Docker."""
    if not options.restart_workloads:
        return facts, options
    stopping = {tenant.name for tenant in facts.tenants if tenant.kind is Kind.CONTAINER}
    stopping -= {client.id[:12] for client in facts.clients}
    others = [container for container in facts.containers if container.id[:12] in stopping and not container.obstacle]
    clients = [_as_client(it)._replace(pauses=not it.job) for it in others]
    tasks = [container for container in facts.containers if container.id[:12] in stopping and container.scheduler]
    clients += [_as_client(it)._replace(obstacle=advise_drain(it.scheduler)) for it in tasks]
    names = (*options.pause_containers, *(container.name for container in others if not container.job))
    return facts._replace(clients=(*facts.clients, *clients)), options._replace(pause_containers=names)


def _as_client(container: Running) -> Client:
    return Client(CONTAINER, container.name, container.id, containers=[container.id[:12]], job=container.job)


def with_others_spared(facts: Facts, options: Options, in_the_way: Iterable[Tenant]) -> tuple[Facts, Options]:
    """Leave the workloads running that own none of these tenants."""
    owners = [client_of(tenant, facts) for tenant in in_the_way]
    spared = [client for client in facts.clients if client.is_workload and client not in owners]
    clients = tuple(client._replace(pauses=False) if client in spared else client for client in facts.clients)
    return facts._replace(clients=clients), options._replace(spared=tuple(client.name for client in spared))


def _named(names: Collection[str]) -> str:
    return f"container{'s' if len(names) > 1 else ''} {join_first(list(names), MAX_NAMES)}"


def label_warning(facts: Facts) -> str:
    """Name the containers whose label has an unknown value, or return ""."""
    names = [container.name for container in facts.containers if container.has_invalid_label]
    if not names:
        return ""
    return f"The label {WORKLOAD_LABEL} of {_named(names)} has an unknown value, and counts as job. Use server or job."


def describe_proxies(facts: Facts, pauses: bool) -> str:
    """Name the proxies that the end of this pause or an earlier one may reload, or return ""."""
    pausing = {short_id for client in facts.clients if pauses and client.pauses for short_id in client.containers}
    names = sorted(it.name for it in facts.proxies if it.has_paused_peer or not pausing.isdisjoint(it.peers))
    return f"{_named(names)}, if a container on the same network returns with another address." if names else ""


def _ended_by_reboot(facts: Facts, pauses: bool) -> list[Running]:
    paused = {client.id for client in facts.clients if pauses and client.pauses}
    return [container for container in facts.containers if not (container.starts_at_boot or container.id in paused)]


def all_work(facts: Facts) -> list[Work]:
    """Return the work that a restart would lose, with an item for any that the probe could not read."""
    if error := facts.error("work"):
        pids = [pid for client in facts.clients for pid in client.pids]
        return [Work("any program of a user", pids, why=f"which cannot be listed: {error}")]
    return list(facts.work)


def ended_by_pause(facts: Facts) -> list[Work]:
    """Return the work in the clients that pause, as a named one does regardless."""
    pids = {pid for client in facts.clients if client.pauses for pid in client.pids}
    return [work for work in all_work(facts) if not (work.outlasts_pause or pids.isdisjoint(work.pids))]


def _work_ended_by_reboot(facts: Facts, pauses: bool, waits: bool) -> list[Work]:
    gone = {pid for client in facts.clients if waits or (pauses and client.pauses) for pid in client.pids}
    gone.update(tenant.pid for tenant in local_jobs(facts.tenants) if waits)
    return [work for work in all_work(facts) if facts.error("work") or gone.isdisjoint(work.pids)]


def describe_ended(work: Iterable[Work]) -> str:
    """Name the programs, or return ""."""
    return describe_by_clause({it.name: it.why for it in work})


def describe_by_clause(clauses: Mapping[str, str]) -> str:
    """Join the names that have the same clause, which may be empty."""
    groups: dict[str, list[str]] = {}
    for name in sorted(clauses):
        groups.setdefault(clauses[name], []).append(name)
    return "; ".join(", ".join(filter(None, (join_first(groups[it], MAX_NAMES), it))) for it in sorted(groups))


def describe_restarted(facts: Facts, options: Options) -> str:
    """Name the containers that keep running until a reboot, and that bcd starts after it, or return ""."""
    names = [it.name for it in _ended_by_reboot(facts, pauses=True) if options.restart_workloads and not it.obstacle]
    return f"{_named(names)}." if names else ""


def describe_lost(facts: Facts, options: Options, pauses: bool, waits: bool) -> str:
    """Name what nothing starts after a reboot, or return "". A run that `waits` ends nothing with a GPU."""
    awaited = {client.id for client in facts.clients if waits}
    ended = [container for container in _ended_by_reboot(facts, pauses) if container.id not in awaited]
    texts = [f"container {it.name}, because {it.obstacle}" for it in ended if it.obstacle]
    names = [it.name for it in ended if not (it.obstacle or options.restart_workloads)]
    if names:
        texts.insert(0, f"{_named(names)}, which nothing starts at boot")
    if work := describe_ended(_work_ended_by_reboot(facts, pauses, waits)):
        texts.append(work)
    if error := facts.error("containers"):
        texts.append(f"any container, which cannot be listed: {error}")
    advice = f"With {SWITCH}: true, bcd starts {join_first(names, MAX_NAMES)} again." if names else ""
    return sentences("; ".join(texts), advice)
