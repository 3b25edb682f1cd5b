# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The declared servers that worked before a host's maintenance, with or without a GPU, and must work after it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from ...engine.cached_host import CachedHost
from ...engine.host import Host
from ...system.maintenance.abilities import SERVERS, Loss
from ...system.maintenance.declarations import Declarations
from ...system.maintenance.paused import CONTAINER, JOB, SERVER, SERVICE, Entry
from ...system.maintenance.unverified import Server, Workloads, saved_baseline
from ...system.systemd.boot import starts_at_boot
from ...system.systemd.model import property_query
from .bystanders import find_running
from .failures import find_failed, starts_on_demand
from .readiness import LOAD_SECONDS, read_status, with_server_expectations
from .stability import CRASHES, POLL_SECONDS, UNHEALTHY, ReadinessTimeouts, advise_patience, name_problem

STARTING = "is still starting"


def find_servers(host: Host, working: Workloads, declarations: Declarations) -> dict[str, Server]:
    """Return the servers among the workloads. "*" covers only those that a boot starts. Raises BcdError."""
    named = _declared(host, working, declarations.of_named_servers(), only_at_boot=False)
    servers = {}
    for entry in sorted(named | _declared(host, working, declarations, only_at_boot=True)):
        if read_status(host, entry).is_starting:  # as a oneshot is until it ends
            continue
        expected = with_server_expectations(host, entry) if entry in named else entry
        was_healthy = working["containers"].get(entry.name, expected.was_healthy)
        servers[entry.title] = Server(is_named=entry in named, was_healthy=was_healthy, listened=expected.listened)
    return servers


def _declared(host: Host, working: Workloads, declarations: Declarations, *, only_at_boot: bool) -> set[Entry]:
    """A service includes its parts: Debian's postgresql.service runs nothing, and stays active if a cluster fails."""
    units = [name for name in working["services"] if declarations.of_service(name) == SERVER]
    running = [it for it in find_running(host, declarations) if it.declared == SERVER]
    if only_at_boot:
        units = [name for name in units if starts_at_boot(host, name)]
        running = [container for container in running if container.starts_at_boot]
    parts = [part for name in units for part in _property(host, name, "ConsistsOf") if part in working["services"]]
    units += [part for part in parts if declarations.of_service(part) != JOB]
    containers = {Entry(CONTAINER, it.name) for it in running if it.name in working["containers"]}
    return containers | {Entry(SERVICE, name) for name in units}


def to_entries(servers: Mapping[str, Server]) -> list[Entry]:
    """Return the recorded servers, to be watched."""
    entries = []
    for title, server in servers.items():
        kind, _space, name = title.partition(" ")
        entries.append(Entry(kind, name, was_healthy=server["was_healthy"], listened=server["listened"]))
    return entries


def find_essential(host: Host, timeouts: ReadinessTimeouts) -> list[Entry]:
    """Return the recorded servers whose loss the site does not accept. One with a GPU is a client too."""
    if not timeouts.needs_servers:
        return []
    baseline = saved_baseline(host)
    accepted = () if timeouts.needs_clients else baseline["abilities"].get("clients", ())
    return [entry for entry in to_entries(baseline.get("servers", {})) if entry.title not in accepted]


def await_start(host: Host, entries: Sequence[Entry], required: Sequence[Entry], timeouts: ReadinessTimeouts) -> None:
    """Give the boot time to start the servers. One that systemd is starting gets the time to load its data too."""
    deadline = host.clock() + timeouts.ready_timeout
    essential = find_essential(host, timeouts)
    while not find_failed(host, essential):
        moment = CachedHost(host)
        if not any(_may_yet_start(moment, entry, deadline, must_run=entry in required) for entry in entries):
            return
        host.sleep(POLL_SECONDS)


def _may_yet_start(host: Host, entry: Entry, deadline: float, *, must_run: bool) -> bool:
    status = read_status(host, entry)
    if status.is_starting and not status.restarts:
        return host.clock() < deadline + LOAD_SECONDS
    if host.clock() >= deadline:
        return False
    if status.has_crashed:  # which a container also seems to have until Docker has started
        return entry.kind == CONTAINER or status.is_running
    if status.is_running:
        return status.is_starting
    return must_run and not starts_on_demand(host, entry)


def describe_failure(
    host: Host, entry: Entry, problem: str, timeouts: ReadinessTimeouts, *, must_run: bool
) -> Loss | None:
    """Return why a server does not work, or None. `problem` is from its watch. Raises BcdError."""
    status = read_status(host, entry)
    if status.has_crashed and not status.is_running:
        problem = "has failed" if entry.kind == SERVICE else "does not run"
    elif status.has_crashed:
        problem = CRASHES
    elif must_run and status.is_starting:
        problem = problem or STARTING
    elif must_run and not (status.is_running or starts_on_demand(host, entry)):
        problem = "does not run"
    if not problem:
        return None
    text = f"The {entry.title} {name_problem(entry, problem)}."
    if problem in (STARTING, UNHEALTHY):
        return Loss(SERVERS, text, f"Check {status.logs}. {advise_patience(timeouts)}")
    return Loss(SERVERS, text, f"Check {status.logs}, and start it." if status.logs else "Create it again.")


def _property(host: Host, unit: str, name: str) -> list[str]:
    return host.ask(property_query(unit, name)).out.split()
