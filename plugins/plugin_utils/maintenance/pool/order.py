# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The order of a pool's hosts, and the sizes of its waves."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import groupby, zip_longest
from typing import NamedTuple

from ..model.outcome import WORK, Turn
from .member import Member


def wave_sizes(canary: int, free_budget: int) -> Iterator[int]:
    """Yield the size of each wave: from the canary's, doubling up to the budget that is left."""
    size = canary or free_budget
    while True:
        size = min(size, free_budget)
        yield size
        size *= 2


def order_waves(targets: list[Member], turns: Mapping[str, Turn], sizes: Iterator[int]) -> list[list[str]]:
    """Return the waves: first the ends of earlier runs, then the hosts that are unavailable anyway, then the others."""
    waves = []
    if first := [host for host, turn in turns.items() if turn != WORK]:
        waves.append(first)
    due = [member for member in targets if turns.get(member.host) == WORK and not member.goes_last]
    waves += _chunks(_by_rank([member for member in due if member.unavailable]), sizes)
    waves += _chunks(_by_rank([member for member in due if not member.unavailable]), sizes)
    control_nodes = {member.host for member in targets if member.is_control}
    return [part for wave in waves for part in _isolate(wave, control_nodes)]


def _isolate(wave: list[str], control_nodes: set[str]) -> list[list[str]]:
    """Split a wave so that each control node has one of its own."""
    return [list(hosts) for _key, hosts in groupby(wave, key=lambda host: host if host in control_nodes else "")]


class Rank(NamedTuple):
    """A host's place in the order. The first field that differs decides, and the lower value goes first."""

    is_new_work: bool
    awaits_patch_reboot: bool
    has_foreign_drain: bool
    is_harmless: bool
    can_wait: bool
    waiting_since: int
    last_request: str  # for the records of release 1.3.0, which have no date
    is_working_control_node: bool
    has_jobs: bool


def _by_rank(members: list[Member]) -> list[str]:
    """Order the hosts by their `Rank`, and within a rank the longest unpatched first."""
    members = sorted(members, key=lambda member: member.patched_at)
    # All hosts with the same last request count as equally old, so that the idle ones among them can go first.
    request_ended = {member.last_request: member.patched_at for member in members}
    groups: dict[Rank, list[Member]] = {}
    for member in members:
        groups.setdefault(_rank(member, request_ended[member.last_request]), []).append(member)
    return [host for rank in sorted(groups) for host in _interleave_sites(groups[rank])]


def _rank(member: Member, waiting_since: int) -> Rank:
    if member.has_jobs:  # a host that has given way queues again
        waiting_since = max(waiting_since, member.gave_way_at)
    has_given_way = member.has_jobs and member.gave_way_at > member.patched_at
    return Rank(
        is_new_work=not (member.unavailable and member.has_unproven_work),
        awaits_patch_reboot=member.awaits_patch_reboot,
        has_foreign_drain=member.has_foreign_drain,
        is_harmless=member.is_harmless,
        can_wait=not member.is_sick or has_given_way,
        waiting_since=waiting_since,
        last_request=member.last_request,
        is_working_control_node=member.is_control and not member.control_outage,
        has_jobs=member.has_jobs,
    )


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
