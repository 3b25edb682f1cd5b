# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Tell whether a workload serves: by the health checks of its containers or, for a server, by its port."""

from __future__ import annotations

import re
from collections.abc import Sequence

from ...engine.host import Host
from ...system.docker import is_healthy
from ...system.maintenance.paused import SERVER, SERVICE, Client, Entry
from . import containers, service_status, services
from .jobs import training_runs
from .model import Selection, WorkloadStatus, read_processes
from .trees import ContainerTree, Tree

LISTENER = re.compile(r"^ *\d+: \w+:(?P<port>\w+) \S+ 0A(?: +\S+){5} +(?P<inode>\d+)", re.MULTILINE)

# A server's workers find each other on these before they load the model.
RENDEZVOUS_PORT = 29500
FIRST_RANDOM_PORT = 32768

LOAD_SECONDS = 900


def with_expectations(host: Host, entry: Entry, client: Client | None) -> Entry:
    """Add what the workload does now, and has to do again. A bystander has no client. Raises BcdError."""
    status = _own_status(host, entry)
    if client and entry.kind == SERVICE:
        status = _with_health(host, status, client)
    entry = entry._replace(is_watched=entry.was_up and status.is_stable, was_healthy=bool(status.is_healthy))
    if client and (client.uses_cuda or client.declared == SERVER) and not entry.was_healthy:
        return entry._replace(listened=listens(host, _returning_pids(host, client)))
    return entry


def with_server_expectations(host: Host, entry: Entry) -> Entry:
    """Do the same for a declared server that need not be a GPU client. Raises BcdError."""
    return with_expectations(host, entry, _client(host, entry)._replace(declared=SERVER))


def _returning_pids(host: Host, client: Client) -> list[int]:
    """Return the processes that a restart brings back: neither a user's programs nor training runs."""
    members = [process for process in read_processes(host) if process.pid in client.pids]
    own = [it for it in containers.running_containers(host) if it.id[:12] in client.containers]
    trees: list[Tree] = [ContainerTree(host, it, containers.members_of(it, members)) for it in own]
    trees.append(Tree(host, [process for process in members if not process.container]))
    pids = []
    for tree in trees:
        training = training_runs(tree, client.declared)
        pids += [it.pid for it in tree.members if not (it in training or tree.is_by_hand(it))]
    return pids


def read_status(host: Host, entry: Entry) -> WorkloadStatus:
    """Return how a workload is doing, with its health by the entry's expectations. Raises BcdError."""
    status = _own_status(host, entry)
    if status.run and entry.listened:
        return status._replace(is_healthy=listens(host, _client(host, entry).pids), health_delay=LOAD_SECONDS)
    if status.run and entry.was_healthy and entry.kind == SERVICE:
        return _with_health(host, status, _client(host, entry))
    return status


def _own_status(host: Host, entry: Entry) -> WorkloadStatus:
    if entry.kind == SERVICE:
        return service_status.read_status(host, entry)
    return containers.read_status(host, entry)


def _client(host: Host, entry: Entry) -> Client:
    """One that is down has no processes."""
    processes = read_processes(host)
    named = Selection(services=[entry.name]) if entry.kind == SERVICE else Selection(containers=[entry.name])
    found = containers.find_containers(host, processes, named)
    if entry.kind == SERVICE:
        found = containers.with_attached(host, processes, found, named.declarations)
        found = services.find_services(host, processes, named, found)
    return next((client for client in found if client.name == entry.name), Client(entry.kind, entry.name))


def _with_health(host: Host, status: WorkloadStatus, service: Client) -> WorkloadStatus:
    """A service is as healthy as the containers that it runs."""
    own = [it for it in containers.running_containers(host) if it.id[:12] in service.containers]
    results = {is_healthy(host, container) for container in own} - {None}
    return status._replace(is_healthy=results == {True}, health_delay=max((it.health_delay for it in own), default=0))


def listens(host: Host, pids: Sequence[int]) -> bool:
    """Return whether one of the processes has a server's TCP port."""
    for pid in pids:
        files = host.links_in(f"/proc/{pid}/fd")
        table = "".join(host.read(f"/proc/{pid}/net/{name}") or "" for name in ("tcp", "tcp6"))
        ports = {int(it["port"], 16) for it in LISTENER.finditer(table) if f"socket:[{it['inode']}]" in files}
        if any(port < FIRST_RANDOM_PORT for port in ports - {RENDEZVOUS_PORT}):
            return True
    return False
