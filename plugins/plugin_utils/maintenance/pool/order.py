# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The order of a pool's hosts, and the sizes of its waves."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from enum import IntEnum
from itertools import groupby, zip_longest
from math import inf
from typing import NamedTuple

from ..model.outcome import WORK, Operation
from .member import Member


class Tier(IntEnum):
    """The order among the kinds of hosts."""

    WORKER = 0  # also a broken control node, because its peers wait for it
    CONTROL_NODE = 1
    REQUEUED_WORKER = 2  # it has been admitted since a control node began to wait, which would otherwise wait for ever
    CONTROLLER = 3


class Rank(NamedTuple):
    """A host's place in the order. The first field that differs decides, and the lower value goes first."""

    needs_place: bool  # in the budget. The other hosts free theirs.
    is_new_work: bool
    awaits_patch_reboot: bool
    tier: Tier
    has_no_failed_kernel: bool
    has_foreign_drain: bool
    is_harmless: bool
    tests_no_gpu: bool
    can_wait: bool
    waiting_since: int
    last_request: str  # for the records of release 1.3.0, which have no date
    has_jobs: bool


def wave_sizes(canary: int, free_budget: int) -> Iterator[int]:
    """Yield the size of each wave: from the canary's, doubling up to the budget that is left."""
    size = canary or free_budget
    while True:
        size = min(size, free_budget)
        yield size
        size *= 2


def canary_candidates(members: list[Member]) -> list[str]:
    """Return the workers of which one goes before any control node, or [] if a host has had the work already."""
    targets = [member for member in members if member.is_target and member.is_probed]
    if not all(member.is_due for member in targets):
        return []
    return [member.host for member in targets if member.canary and not (member.is_control or member.has_ended_drain)]


def order_waves(targets: list[Member], operations: Mapping[str, Operation], sizes: Iterator[int]) -> list[list[str]]:
    """Return the waves: first the ends of earlier runs, then the hosts with work, by their `Rank`."""
    due = {member.host: member for member in targets if operations.get(member.host) == WORK}
    queue = _by_rank(list(due.values()), canary_candidates(targets))
    waves = [[host for host in operations if host not in due]]
    for _needs_place, hosts in groupby(queue, key=lambda host: due[host].needs_place):
        waves += _chunks(list(hosts), sizes)
    alone = {member.host for member in targets if member.goes_alone}
    return [part for wave in waves for part in _isolate(wave, alone)]


def _isolate(wave: list[str], alone: set[str]) -> list[list[str]]:
    """Split a wave so that each of the hosts `alone` has one of its own."""
    return [list(hosts) for _key, hosts in groupby(wave, key=lambda host: host if host in alone else "")]


def _by_rank(members: list[Member], canaries: list[str]) -> list[str]:
    """Order the hosts by their `Rank`, and within a rank the longest unpatched first."""
    members = sorted(members, key=lambda member: member.patched_at)
    since = _waiting_since(members)
    control_since = min((since[member.host] for member in members if member.is_control), default=inf)
    groups: dict[Rank, list[Member]] = {}
    for member in members:
        is_requeued = since[member.host] > control_since and member.host not in canaries
        rank = Rank(
            needs_place=member.needs_place,
            is_new_work=not (member.unavailable and member.has_unverified_work),
            awaits_patch_reboot=member.awaits_patch_reboot,
            tier=_tier(member, is_requeued=is_requeued),
            has_no_failed_kernel=not member.retries_kernel,
            has_foreign_drain=member.has_foreign_drain,
            is_harmless=member.is_harmless,
            tests_no_gpu=not member.tests_gpu,
            can_wait=not member.is_sick or member.has_ended_drain,
            waiting_since=since[member.host],
            last_request=member.last_request,
            has_jobs=member.has_jobs,
        )
        groups.setdefault(rank, []).append(member)
    return [host for rank in sorted(groups) for host in _interleave_sites(groups[rank])]


def _waiting_since(oldest_first: list[Member]) -> dict[str, int]:
    """Return when each host joined the queue. One that has ended its drain has joined it again."""
    # All hosts with the same last request count as equally old, so that the idle ones among them can go first.
    request_ended = {member.last_request: member.patched_at for member in oldest_first}
    return {
        member.host: max(request_ended[member.last_request], member.drain_ended_at if member.has_jobs else 0)
        for member in oldest_first
    }


def _tier(member: Member, *, is_requeued: bool) -> Tier:
    if member.goes_last:
        return Tier.CONTROLLER
    if member.is_control:
        return Tier.WORKER if member.control_outage else Tier.CONTROL_NODE
    return Tier.REQUEUED_WORKER if is_requeued else Tier.WORKER


def _interleave_sites(members: Iterable[Member]) -> list[str]:
    """Interleave hosts by site, so that one wave does not take down a whole site."""
    sites: dict[str, list[str]] = {}
    for member in members:
        sites.setdefault(member.site, []).append(member.host)
    rounds = zip_longest(*(sites[site] for site in sorted(sites)))
    return [host for hosts in rounds for host in hosts if host is not None]


def _chunks(hosts: list[str], sizes: Iterator[int]) -> Iterator[list[str]]:
    while hosts:
        size = next(sizes, len(hosts))
        yield hosts[:size]
        hosts = hosts[size:]
