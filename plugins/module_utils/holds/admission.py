# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide whether the host has enough memory and huge pages for a new hold or virtual machine.

Bookings count, not usage. The available memory is MemTotal minus the huge page pool, 1 GiB for the host, the holds'
bookings, and the virtual machines, each with an overhead of memory/32 + 256 MiB. The available huge pages are the
free ones minus those that holds have booked but not yet used.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from ..formats.cpulist import parse
from ..tenants.qemu import Domain
from .assignment import Instance, Limits
from .state import Held, Memory, Pool, Slice

MIB = 1024 * 1024
HEADROOM = 1024 * MIB  # bytes left to the host itself
SIZES = (("2MB", 2048), ("1GB", 1048576))  # the kernel's name in a cgroup's files, KiB


class Ledger:
    """The host's remaining memory and huge pages. Each admitted hold reduces them for the next.

    If `memory` is None, everything is admitted and the caller adds a note. `held` has the existing holds, including
    Kubernetes ones. `domains` are running and `instances` are expected; an instance that matches a domain's name or
    UUID counts once. Nothing is evaluated until a hold books memory or huge pages.
    """

    def __init__(
        self,
        memory: Memory | None,
        held: Mapping[str, Held],
        slices: Mapping[str, Slice],
        domains: tuple[Domain, ...],
        instances: tuple[Instance, ...],
    ) -> None:
        self._memory = memory
        self._held = held
        self._slices = slices
        self._domains = domains
        self._instances = instances
        self._left: int | None = None  # bytes; None until first needed
        self._pages: dict[int, _Pages] = {}

    def admit(self, limits: Limits | None) -> str:
        """Book the limits and return "", or describe the shortage. CPUs are not counted."""
        if limits is None or not (limits.memory_bytes or any(_booked_pages(limits).values())):
            return ""
        if self._memory is None:
            return ""
        if self._left is None:
            self._count_existing(self._memory)
        need = limits.memory_bytes or 0
        left = self._left or 0
        if need and need > left:
            return (
                f"ResourcesExhausted: {-(-need // MIB)} MiB of memory needed, "
                f"{max(0, left) // MIB} MiB left on this host"
            )
        nodes = _nodes(limits)
        for kib, count in _booked_pages(limits).items():
            free = self._pages[kib].left(nodes)
            if count > free:
                return f"ResourcesExhausted: {count} hugepages of {kib} KiB needed, {max(0, free)} free"
        self._left = left - need
        for kib, count in _booked_pages(limits).items():
            self._pages[kib].take(nodes, count)
        return ""

    def admit_machine(self, memory: int, page_sizes: Collection[int], mems: str | None) -> str:
        """Like `admit`, for a virtual machine of `memory` bytes, and only of the resources that holds have booked.

        `page_sizes` are those of its huge pages in KiB. With several, all its memory counts for each.
        """
        booked = [self._limits_of(allocation) for allocation in self._held]
        shared = {kib for limits in booked for kib in _booked_pages(limits)}.intersection(page_sizes)
        pages = (-(-memory // (kib * 1024)) if kib in shared else None for _size, kib in SIZES)
        books_memory = any(limits.memory_bytes for limits in booked)
        ordinary = _machine_footprint(memory, bool(page_sizes)) if books_memory else None
        return self.admit(Limits(None, mems, None, ordinary, *pages))

    def _limits_of(self, allocation: str) -> Limits:
        limits = self._held[allocation].limits
        if limits is None or limits == Limits():
            return _limits_from_cgroup(self._slices.get(allocation, Slice()).files)
        return limits

    def _count_existing(self, memory: Memory) -> None:
        """Subtract the existing bookings."""
        pools = {pool.kib: pool for pool in memory.pools}
        self._pages = {kib: _Pages(pools.get(kib, Pool(kib, 0))) for _size, kib in SIZES}
        left = memory.total - memory.hugetlb - HEADROOM - machine_memory(self._domains, self._instances)
        for allocation in self._held:
            files = self._slices.get(allocation, Slice()).files
            limits = self._limits_of(allocation)
            left -= limits.memory_bytes or 0
            for size, kib in SIZES:
                count = _booked_pages(limits).get(kib, 0)
                taken = (_number(files.get(f"hugetlb.{size}.current")) or 0) // (kib * 1024)
                self._pages[kib].take(_nodes(limits), max(0, count - taken))
        self._left = left


class _Pages:
    """The unbooked huge pages of one size, by NUMA node.

    A hold may take all its pages from any one of its nodes, so its full booking counts on each of them.
    """

    def __init__(self, pool: Pool) -> None:
        self._host = pool.free
        self._nodes = pool.nodes
        self._claims: dict[frozenset[int], int] = {}

    def left(self, nodes: frozenset[int]) -> int:
        """Return the pages available to a hold on these nodes, or on the whole host if there are none."""
        if not nodes:
            return self._host
        free = sum(self._nodes.get(node, 0) for node in nodes)
        return min(self._host, free - sum(count for claim, count in self._claims.items() if claim & nodes))

    def take(self, nodes: frozenset[int], count: int) -> None:
        """Book pages on these nodes."""
        self._host -= count
        if nodes and count:
            self._claims[nodes] = self._claims.get(nodes, 0) + count


def machine_memory(domains: tuple[Domain, ...], instances: tuple[Instance, ...]) -> int:
    """Return the ordinary memory of running and expected virtual machines in bytes, including their overhead.

    A running machine counts with its actual size. Memory on huge pages is already counted in the pool.
    """
    running = {known.lower() for domain in domains for known in domain.names}
    waiting = [instance for instance in instances if instance.id.lower() not in running]
    sizes = [(machine.memory_bytes, machine.hugepages) for machine in domains]
    sizes += [(machine.memory_bytes, machine.hugepages) for machine in waiting]
    return sum(_machine_footprint(memory, hugepages) for memory, hugepages in sizes)


def _machine_footprint(memory: int, hugepages: bool) -> int:
    return (0 if hugepages else memory) + memory // 32 + 256 * MIB


def _limits_from_cgroup(files: Mapping[str, str | None]) -> Limits:
    """Read the limits from a slice's cgroup files, the only source for a hold without a state file."""
    pages = [(_number(files.get(f"hugetlb.{size}.max")) or 0) // (kib * 1024) for size, kib in SIZES]
    return Limits(None, files.get("cpuset.mems"), None, _number(files.get("memory.max")), *pages)


def _booked_pages(limits: Limits | None) -> dict[int, int]:
    """Return the booked page counts by page size in KiB, omitting zeros."""
    given = ((2048, limits.hugepages_2mi), (1048576, limits.hugepages_1gi)) if limits else ()
    return {kib: count for kib, count in given if count}


def _nodes(limits: Limits | None) -> frozenset[int]:
    """Return the NUMA nodes of the limits; empty if the list is unset or invalid."""
    try:
        return frozenset(parse(limits.mems or "")) if limits else frozenset()
    except ValueError:
        return frozenset()


def _number(text: str | None) -> int | None:
    return int(text) if text is not None and text.strip().isdecimal() else None
