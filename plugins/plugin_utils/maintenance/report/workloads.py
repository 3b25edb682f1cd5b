# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The lines of a preview about a host's workloads: what is awaited, what is paused, and what will not come back."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from ....module_utils.formats.text import join_first
from ....module_utils.system.container_runtime import WORKLOAD_LABEL
from ....module_utils.system.maintenance.paused import HOLD, NOT_ENABLED, Client, Proxy, Running
from ....module_utils.system.maintenance.paused import Work as UserWork
from ....module_utils.tenants.model import describe
from ...sentences import sentences
from ..decide.occupancy import Occupancy, local_jobs
from ..decide.remedies import advise_pause
from ..model.facts import Facts, UserFacts
from ..model.names import MAX_WORKLOADS, describe_by_clause
from ..model.pause_plan import all_jobs, jobs_ended_by_pause
from .lines import Line


def job_line(occupancy: Occupancy) -> Line:
    """Name the jobs outside a scheduler that the host has to wait for."""
    options = occupancy.options
    node = occupancy.facts.slurm_node
    is_scheduled = options.drain.slurm and node and node.jobs
    jobs = local_jobs(occupancy.remaining)
    if not jobs or is_scheduled or options.workloads.ignore_processes:
        return "Wait", ""
    limit = f"If that outlasts {options.drain.drain_timeout} seconds, the host is skipped."
    return "Wait", sentences(describe(jobs), limit, advise_pause(jobs, occupancy).message)


def workload_lines(occupancy: Occupancy, *, reboots: bool, pauses: bool = True) -> list[Line]:
    """Return what the run pauses, and what a reboot does to the rest."""
    facts = occupancy.facts
    pausing = occupancy.pause.pausing if pauses else []
    names = [f"{client.kind} {client.name}" for client in pausing if client.kind != HOLD]
    paused_ids = {client.id for client in pausing}
    lines = [
        ("Pause", sentences(join_first(names, MAX_WORKLOADS))),
        ("Starts over", _describe_repeated(it for it in facts.users.containers if it.id in paused_ids)),
        ("May reload", _describe_proxies(facts.users.proxies, pausing)),
        ("Will not come back", sentences(_describe_jobs(jobs_ended_by_pause(facts, pausing)))),
    ]
    if reboots:
        waits = not occupancy.options.workloads.ignore_processes
        lines.append(("Blocks a reboot", sentences(join_first(sorted(occupancy.jobs()), MAX_WORKLOADS))))
        servers = [f"virtual machine {guest.name}" for guest in occupancy.server_guests]
        lines.append(("Restarts with the host", sentences(join_first(servers, MAX_WORKLOADS))))
        lines += _restart_lines(occupancy)
        if path := facts.boot.memory_state:
            lines.append(("Delete for a reboot", f"{path}, with which the kubelet might not start."))
        lines.append(("Will not come back after a reboot", _describe_lost(occupancy, pausing, waits=waits)))
    return lines


def label_warning(facts: Facts) -> str:
    """Name the containers whose label has an unknown value, or return ""."""
    names = [container.name for container in facts.users.containers if container.has_invalid_label]
    if not names:
        return ""
    return f"The label {WORKLOAD_LABEL} of {_named(names)} has an unknown value, and counts as job. Use server or job."


def _named(names: Collection[str]) -> str:
    return f"container{'s' if len(names) > 1 else ''} {join_first(list(names), MAX_WORKLOADS)}"


def _describe_proxies(proxies: Sequence[Proxy], pausing: Sequence[Client]) -> str:
    """Name the proxies that the end of this pause or an earlier one may reload, or return ""."""
    paused = {short_id for client in pausing for short_id in client.containers}
    names = sorted(proxy.name for proxy in proxies if proxy.has_paused_peer or not paused.isdisjoint(proxy.peers))
    return f"{_named(names)}, if a container on the same network returns with another address." if names else ""


def _describe_jobs(jobs: Iterable[UserWork]) -> str:
    return describe_by_clause({job.name: job.why for job in jobs})


def _ended_by_reboot(users: UserFacts, gone: Sequence[Client]) -> list[Running]:
    """Return the containers that run until the reboot, and that do not start at boot."""
    ids = {client.id for client in gone}
    rootless = {f"{client.id[:12]} of user {client.owner}" for client in gone}
    return [it for it in users.containers if not (it.starts_at_boot or it.id in ids or it.name in rootless)]


def _describe_repeated(containers: Iterable[Running]) -> str:
    return sentences(join_first([it.starts_over for it in containers if it.starts_over], MAX_WORKLOADS))


def _restart_lines(occupancy: Occupancy) -> list[Line]:
    """Name the containers that bcd starts after a reboot."""
    if not occupancy.pause.covers_workloads:
        return []
    started = [it for it in _ended_by_reboot(occupancy.facts.users, occupancy.pause.pausing) if not it.obstacle]
    servers = [container.name for container in started if not container.starts_over]
    return [
        ("Start again after a reboot", f"{_named(servers)}." if servers else ""),
        ("Starts over after a reboot", _describe_repeated(started)),
    ]


def _describe_lost(occupancy: Occupancy, pausing: Sequence[Client], *, waits: bool) -> str:
    """Name what nothing starts after a reboot, or return ""."""
    facts = occupancy.facts
    gone = occupancy.pause.clients if waits else pausing
    blocking = occupancy.jobs()
    ended = [it for it in _ended_by_reboot(facts.users, gone) if f"container {it.name}" not in blocking]
    texts = [f"container {container.name}, because {container.obstacle}" for container in ended if container.obstacle]
    advice = ""
    startable = [container.name for container in ended if not container.obstacle]
    if startable and not occupancy.pause.covers_workloads:
        texts.insert(0, f"{_named(startable)}, which nothing starts at boot")
        advice = (
            f"With {occupancy.options.restart_switch}: true, bcd starts {join_first(startable, MAX_WORKLOADS)} again."
        )
    programs = _jobs_ended_by_reboot(facts, gone, waits=waits)
    if jobs := [job for job in programs if (job.job or job.name) not in blocking]:
        texts.append(_describe_jobs(jobs))
    if error := facts.error("containers"):
        texts.append(f"any container, which cannot be listed: {error}")
    if any(job.why == NOT_ENABLED for job in jobs):
        advice = sentences(advice, "Enable each such server, or its host fails.")
    return sentences("; ".join(texts), advice)


def _jobs_ended_by_reboot(facts: Facts, gone: Sequence[Client], *, waits: bool) -> list[UserWork]:
    pids = {pid for client in gone for pid in client.pids}
    if waits:
        pids.update(tenant.pid for tenant in local_jobs(facts.users.tenants))
    return [job for job in all_jobs(facts) if facts.error("work") or pids.isdisjoint(job.pids)]
