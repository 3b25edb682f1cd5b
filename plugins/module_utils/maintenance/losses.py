# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What ran on a host before its maintenance, and which of that has not come back."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import NamedTuple

from ..engine.cached_host import CachedHost
from ..engine.host import Host
from ..engine.polling import poll
from ..operations.clients import servers
from ..operations.clients.bystanders import find_running
from ..operations.clients.failures import find_failed
from ..operations.clients.guests import find_guests
from ..operations.clients.model import read_processes
from ..operations.clients.readiness import read_status
from ..operations.clients.service_status import (
    find_stable,
    having_crashed,
    is_any_starting,
    rests_between_runs,
)
from ..operations.clients.stability import CRASHES, POLL_SECONDS, ReadinessTimeouts, await_stable
from ..system.maintenance import unverified
from ..system.maintenance.abilities import Loss
from ..system.maintenance.declarations import Declarations
from ..system.maintenance.paused import CONTAINER, SERVICE, Entry
from ..system.maintenance.unverified import Baseline, Workloads
from ..system.systemd.boot import starts_at_boot


def read_workloads(host: Host) -> Workloads:
    """Return the workloads that work now. Raises BcdError."""
    # A scheduler replaces its tasks under new names, and maybe on another host.
    running = [container for container in find_running(host, Declarations()) if not container.scheduler]
    processes = read_processes(host)
    status = {it.name: read_status(host, Entry(CONTAINER, it.name, it.id)) for it in running if it.id}
    return Workloads(
        containers={name: bool(it.is_healthy) for name, it in status.items() if it.is_stable},
        rootless=[container.name for container in running if not container.id],
        services=find_stable(host, processes),
        guests=sorted(it.name for it in find_guests(host) if it.name != f"process {it.pid}"),
    )


class Lost(NamedTuple):
    """The workloads of the baseline that do not work now."""

    losses: dict[str, str]  # each with a clause or ""
    servers: dict[str, Loss]  # the declared ones, and the enabled services that have failed


def find_losses(host: Host, timeouts: ReadinessTimeouts) -> Lost:
    """Wait for the workloads of the baseline, and return those that do not work. Raises BcdError.

    Without a reboot, one that has ended without an error was not ended by the maintenance. A declared server that
    has failed for good is returned at once and alone, because the others have not had their time.
    """
    record = unverified.read_unverified(host)
    if not record or "workloads" not in record.get("baseline", ()):
        return Lost(losses={}, servers={})
    before = record["baseline"]["workloads"]
    has_rebooted = record["boot_id"] != host.boot_id()
    recorded = record["baseline"].get("servers", {})
    declared = servers.to_entries(recorded)
    required = [entry for entry in declared if has_rebooted and recorded[entry.title]["is_named"]]
    if has_rebooted and timeouts.needs_servers:
        servers.await_start(host, declared, required, timeouts)
    essential = servers.find_essential(host, timeouts)
    losses = dict.fromkeys(_await_boot(host, before, timeouts, essential) if has_rebooted else (), "")
    enabled = _other_enabled_services(host, record["baseline"])
    if has_rebooted and timeouts.needs_servers:
        _await_services(host, enabled, timeouts, essential)
    entries = [Entry(CONTAINER, name, was_healthy=was_healthy) for name, was_healthy in before["containers"].items()]
    entries += [Entry(SERVICE, name) for name in having_crashed(host, before["services"])]
    problems = await_stable(host, list(dict.fromkeys([*entries, *declared])), timeouts, essential=essential)
    moment = CachedHost(host)
    if failed := find_failed(moment, essential):
        errors = _describe_failed_servers(moment, failed, required, problems, timeouts)
        return Lost(losses=dict.fromkeys(errors, ""), servers=errors)
    losses.update(_describe_lost(moment, entries, problems, has_rebooted))
    broken = _find_broken(moment, enabled, problems)
    errors = _describe_failed_servers(moment, [*declared, *broken], required, problems, timeouts)
    for title in errors:
        losses.setdefault(title, "")
    return Lost(losses, errors)


def _other_enabled_services(host: Host, baseline: Baseline) -> list[str]:
    """Return the enabled services that worked. Declared servers and GPU clients have stricter checks."""
    checked = {*baseline.get("servers", ()), *baseline["abilities"].get("clients", ())}
    moment = CachedHost(host)
    enabled = [name for name in baseline["workloads"]["services"] if starts_at_boot(moment, name)]
    return [name for name in enabled if Entry(SERVICE, name).title not in checked]


def _find_broken(host: Host, names: Sequence[str], problems: Mapping[Entry, str]) -> list[Entry]:
    """Return the services that have failed for good, and those that systemd has restarted throughout their watch."""
    crashed = [Entry(SERVICE, name) for name in having_crashed(host, names)]
    looping = [entry for entry in crashed if problems.get(entry) == CRASHES and read_status(host, entry).is_running]
    return [*find_failed(host, crashed), *(entry for entry in looping if not rests_between_runs(host, entry.name))]


def _await_services(host: Host, names: Sequence[str], timeouts: ReadinessTimeouts, essential: Sequence[Entry]) -> None:
    """Wait until the boot has started the services, or a declared server has failed."""
    for _waited in poll(host, timeouts.ready_timeout, POLL_SECONDS):
        if not is_any_starting(CachedHost(host), names) or find_failed(host, essential):
            return


def _describe_lost(
    host: Host, entries: Sequence[Entry], problems: Mapping[Entry, str], has_rebooted: bool
) -> dict[str, str]:
    """Return the containers and services that do not work, each with a clause or ""."""
    losses = {}
    for entry in entries:
        status = read_status(host, entry)
        if status.is_running and entry in problems:
            losses[entry.title] = f"which {problems[entry]}"
        elif status.has_crashed or (has_rebooted and not status.is_running):
            losses[entry.title] = "which failed" if entry.kind == SERVICE else ""
    return losses


def _describe_failed_servers(
    host: Host,
    declared: Sequence[Entry],
    required: Collection[Entry],
    problems: Mapping[Entry, str],
    timeouts: ReadinessTimeouts,
) -> dict[str, Loss]:
    """Return the error of each declared server that does not work. The `required` ones must also be running."""
    errors = {}
    for entry in declared:
        problem = problems.get(entry, "")
        if error := servers.describe_failure(host, entry, problem, timeouts, must_run=entry in required):
            errors[entry.title] = error
    return errors


def _await_boot(host: Host, before: Workloads, timeouts: ReadinessTimeouts, essential: Collection[Entry]) -> list[str]:
    """Give the boot time to start everything. Return the guests and the rootless containers that it has not."""
    missing: list[str] = []
    if not (before["containers"] or before["rootless"] or before["guests"]):
        return missing
    for _waited in poll(host, timeouts.stable_time, POLL_SECONDS):
        now = read_workloads(CachedHost(host))
        missing = [f"virtual machine {name}" for name in before["guests"] if name not in now["guests"]]
        missing += [f"container {name}" for name in _missing_rootless(before["rootless"], now["rootless"])]
        is_complete = not missing and now["containers"].keys() >= before["containers"].keys()
        if is_complete or find_failed(host, essential):
            break
    return missing


def _missing_rootless(before: Collection[str], now: Collection[str]) -> list[str]:
    """These are named by their ID and their user. A user's service may have created them again, with new IDs."""

    def count(names: Collection[str], like: str) -> int:
        return sum(name.split()[-1] == like.rsplit(maxsplit=1)[-1] for name in names)

    return [name for name in before if name not in now and count(now, name) < count(before, name)]
