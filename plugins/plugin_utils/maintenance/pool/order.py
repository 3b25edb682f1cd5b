# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The order of a pool's hosts, and the sizes of its waves."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import zip_longest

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
    due = [member for member in targets if turns.get(member.host) == WORK]
    waves += _chunks(_best_canaries_first(member for member in due if member.unavailable), sizes)
    waves += _chunks(_best_canaries_first(member for member in due if not member.unavailable), sizes)
    return waves


def _best_canaries_first(members: Iterable[Member]) -> list[str]:
    """Order disruptive work before harmless work, and within each the idle hosts before those with jobs."""
    groups: dict[tuple[bool, bool], list[Member]] = {}
    for member in members:
        groups.setdefault((member.is_harmless, member.has_jobs), []).append(member)
    return [host for rank in sorted(groups) for host in _interleave_sites(groups[rank])]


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
