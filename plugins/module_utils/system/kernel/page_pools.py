# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Model huge page pools, and plan the writes and kernel arguments that size them."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple, Optional

from ...engine.plan import History
from ...engine.step import Effect, Step, set_value

HOST_POOLS_DIR = "/sys/kernel/mm/hugepages"
NODES_DIR = "/sys/devices/system/node"
Node = Optional[int]  # None is the host-wide pool, which the kernel spreads over the nodes


class Size(NamedTuple):
    """A page size: its option name (`wire`), its name in messages (`words`), its sysfs directory and its KiB."""

    wire: str
    words: str
    folder: str
    kib: int

    @property
    def short(self) -> str:
        """The size as kernel arguments and mount options spell it: 512M or 1G."""
        return f"{self.kib >> 20}G" if self.kib >> 20 else f"{self.kib >> 10}M"

    @property
    def argument(self) -> str:
        """The kernel argument that selects the size."""
        return f"hugepagesz={self.short}"


SIZE_2M = Size("pages2m", "2 MiB", "hugepages-2048kB", 2048)
SIZE_1G = Size("pages1g", "1 GiB", "hugepages-1048576kB", 1048576)
# Arm kernels with 64 KiB base pages have these two and 2 MiB (Documentation/arch/arm64/hugetlbpage.rst).
SIZE_512M = Size("pages512m", "512 MiB", "hugepages-524288kB", 524288)
SIZE_16G = Size("pages16g", "16 GiB", "hugepages-16777216kB", 16777216)
LARGE_SIZES = (SIZE_16G, SIZE_1G, SIZE_512M)  # a running kernel may not find that much contiguous memory
SIZES = (*LARGE_SIZES, SIZE_2M)
Wanted = Mapping[Size, Mapping[Node, int]]  # pages by size and node


class Pages(NamedTuple):
    """The page counts of one pool. `total` includes surplus pages, which disappear when they are freed."""

    total: int
    free: int = 0
    surplus: int = 0

    @property
    def persistent(self) -> int:
        """The configured size: nr_hugepages minus the surplus."""
        return self.total - self.surplus

    @property
    def used(self) -> int:
        """The number of pages in use."""
        return max(0, self.total - self.free)


class Pool(NamedTuple):
    """All pools of one size. `host` is None if the kernel lacks the size; `overcommit` is the allowed surplus."""

    host: Pages | None = None
    nodes: Mapping[int, Pages] = {}
    overcommit: int = 0

    def at(self, node: Node) -> Pages:
        """Return a node's pool, or the host's for None."""
        pages = self.host if node is None else self.nodes.get(node)
        return pages if pages is not None else Pages(0)


class Gap(NamedTuple):
    """A pool that did not reach its wanted size, although the write was tried in this boot."""

    node: Node
    wanted: int
    got: int


def pool_directory(size: Size, node: Node) -> str:
    return f"{HOST_POOLS_DIR if node is None else f'{NODES_DIR}/node{node}/hugepages'}/{size.folder}"


def count_file(size: Size, node: Node) -> str:
    """Return the path of a pool's nr_hugepages."""
    return f"{pool_directory(size, node)}/nr_hugepages"


def counts_by_node(
    counts: tuple[int, ...], per_numa: bool, nodes: tuple[int, ...], without_cpus: tuple[int, ...] = ()
) -> dict[Node, int]:
    """Return the wanted pages by node.

    A single count applies to the host, or to each node with `per_numa`. Several counts apply to the nodes in order.
    If all are zero, the host's pool is set, so that unlisted nodes release their pages too.

    The kernel would spread the host's count over the nodes `without_cpus` too, so beside those it is divided here.
    """
    if not any(counts):
        return {None: 0}
    if len(counts) > 1:
        return dict(zip(nodes, counts))
    if per_numa:
        return dict.fromkeys(nodes, counts[0])
    if not (nodes and without_cpus):
        return {None: counts[0]}
    share, remainder = divmod(counts[0], len(nodes))
    shares = [share + 1] * remainder + [share] * (len(nodes) - remainder)
    return dict(zip((*nodes, *without_cpus), shares + [0] * len(without_cpus)))


def node_suffix(node: Node) -> str:
    """Return " on node 1" for a message, or "" for the host."""
    return "" if node is None else f" on node {node}"


def resize_step(size: Size, node: Node, wanted: int, observed: Pages, history: History) -> Step | None:
    """Return the write that resizes a pool, or None if it has the size or a retry is pointless.

    A shortfall of 2 MiB pages is retried on each pass. One of larger pages is not while the pool is unchanged: that
    much contiguous memory does not reappear by itself, so the pages are reserved at boot instead.
    """
    if observed.persistent == wanted:
        return None
    path = count_file(size, node)
    before = history.tried.get(f"{path}={wanted}")
    grows = wanted > observed.persistent
    if grows and size in LARGE_SIZES and before == str(observed.total):
        return None
    action = f"Set the pool of {size.words} pages{node_suffix(node)} to {wanted} (currently {observed.total})"
    if grows and size in LARGE_SIZES:
        action += "; any shortfall is reserved at boot"
    effects = _prediction(path, wanted, observed, before is not None)
    return set_value(
        path, str(wanted), action, group=step_group(size, node), tries=True, retry=before is not None, effects=effects
    )


def _prediction(path: str, wanted: int, observed: Pages, tried: bool) -> tuple[Effect, ...]:
    """Predict that a first attempt succeeds, keeping pages in use, and that a retry falls short again."""
    total, surplus = (
        (observed.total, observed.surplus) if tried else (max(wanted, observed.used), max(0, observed.used - wanted))
    )
    folder = path.rpartition("/")[0]
    return (
        Effect("file", path, f"{total}\n"),
        Effect("file", f"{folder}/free_hugepages", f"{max(0, total - observed.used)}\n"),
        Effect("file", f"{folder}/surplus_hugepages", f"{surplus}\n"),
    )


def resize_steps(wanted: Wanted, pools: Mapping[Size, Pool], history: History) -> tuple[Step, ...]:
    """Return all writes: first those that release memory, then those that grow a pool, largest page size first."""
    shrinks: list[Step] = []
    grows: list[Step] = []
    for size in SIZES:
        for node, count in wanted.get(size, {}).items():
            step = resize_step(size, node, count, pools[size].at(node), history)
            if step is not None:
                (grows if count > pools[size].at(node).persistent else shrinks).append(step)
    return (*shrinks, *grows)


def shortfalls(size: Size, wanted: Mapping[Node, int], pool: Pool, history: History) -> tuple[Gap, ...]:
    """Return the pools that are still too small after a write in this boot."""
    return tuple(
        Gap(node, count, pool.at(node).persistent)
        for node, count in wanted.items()
        if pool.at(node).persistent < count and _was_tried(size, node, count, history)
    )


def _was_tried(size: Size, node: Node, count: int, history: History) -> bool:
    """Whether the kernel fell short of this count in this boot, or rejected the write."""
    return f"{count_file(size, node)}={count}" in history.tried or step_group(size, node) in history.failed


def step_group(size: Size, node: Node) -> str:
    """Return the name of a pool's step group."""
    return f"{size.words} pages{node_suffix(node)}"


def excess_in_use(size: Size, wanted: Mapping[Node, int], pool: Pool, history: History) -> tuple[Gap, ...]:
    """Return the pools that are too large because their pages are in use.

    The kernel keeps those pages as surplus until they are freed. Surplus is not reported if overcommit allows it.
    """
    gaps = []
    for node, count in wanted.items():
        observed = pool.at(node)
        set_already = observed.persistent == count or _was_tried(size, node, count, history)
        if observed.total > count and set_already and not (pool.overcommit and observed.persistent == count):
            gaps.append(Gap(node, count, observed.total))
    return tuple(gaps)


def describe_gaps(gaps: tuple[Gap, ...]) -> str:
    """Format gaps for a message: "3 of 4 on node 0, 2 of 4 on node 1", or "5 of 8"."""
    return ", ".join(f"{gap.got} of {gap.wanted}{node_suffix(gap.node)}" for gap in gaps)


def boot_arguments(
    size: Size, wanted: Mapping[Node, int], memory_nodes: tuple[int, ...], release: tuple[int, ...]
) -> tuple[str, ...]:
    """Return the kernel arguments that reserve the pages of one size, if any are wanted.

    The kernel spreads a total evenly over the nodes with memory. Uneven counts are given per node, which needs Linux
    5.16. An older kernel gets the total, and the distribution is corrected at run time.
    """
    total = sum(wanted.values())
    if not total:
        return ()
    by_node = {node: count for node, count in wanted.items() if node is not None}
    uneven = bool(by_node) and (len(set(by_node.values())) > 1 or set(by_node) != set(memory_nodes))
    if uneven and release >= (5, 16):
        return (size.argument, "hugepages=" + ",".join(f"{node}:{count}" for node, count in by_node.items() if count))
    return (size.argument, f"hugepages={total}")
