# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the host's memory, NUMA nodes and huge page pools."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import NamedTuple

from ...engine.host import Host
from ...errors import StepFailed
from .page_pools import NODES_DIR, Node, Pages, Pool, Size, pool_directory

THP_ENABLED = "/sys/kernel/mm/transparent_hugepage/enabled"


class Memory(NamedTuple):
    """The host's memory in KiB, or 0 if unknown. `nodes` lists the NUMA nodes that have both memory and CPUs.

    Memory without CPUs (a GPU's, or far memory) backs no virtual machine, but the kernel spreads huge pages over all
    `memory_nodes`. `without_cpus` includes empty nodes, because a GPU's memory appears only once its driver runs.
    """

    total: int = 0
    nodes: tuple[int, ...] = ()
    memory_nodes: tuple[int, ...] = ()
    node_total: Mapping[int, int] = {}
    without_cpus: tuple[int, ...] = ()


def node_ids(host: Host) -> tuple[int, ...]:
    """Return the NUMA node numbers, in order."""
    matches = (re.fullmatch(r"node(\d+)", name) for name in host.names(NODES_DIR))
    return tuple(sorted(int(name.group(1)) for name in matches if name))


def probe_memory(host: Host) -> Memory:
    """Read the host's memory and NUMA nodes. A node without meminfo or cpulist is assumed to have memory or CPUs."""
    totals: dict[int, int] = {}
    without_cpus = []
    for node in node_ids(host):
        total = read_total(host, f"{NODES_DIR}/node{node}/meminfo")
        if total != 0:
            totals[node] = total or 0
        cpus = host.read(f"{NODES_DIR}/node{node}/cpulist")
        if cpus is not None and not cpus.strip():
            without_cpus.append(node)
    nodes = tuple(node for node in totals if node not in without_cpus)
    known = {node: total for node, total in totals.items() if total}
    return Memory(read_total(host, "/proc/meminfo") or 0, nodes, tuple(totals), known, tuple(without_cpus))


def probe_pool(host: Host, size: Size, wanted: Mapping[Node, int]) -> Pool:
    """Read the pools of one page size: the host's, and that of each node in `wanted`."""
    overcommit = read_count(host, f"{pool_directory(size, None)}/nr_overcommit_hugepages") or 0
    exceeds = overcommit > 0
    nodes = {node: count for node, count in wanted.items() if node is not None}
    by_node = {node: read_pages(host, size, node, count, exceeds) for node, count in nodes.items()}
    host_pages = read_pages(host, size, None, sum(wanted.values()) if wanted else -1, exceeds)
    return Pool(
        host_pages, {node: node_pages for node, node_pages in by_node.items() if node_pages is not None}, overcommit
    )


def read_thp_policy(host: Host) -> str | None:
    """Return the transparent huge page policy, or None if the kernel does not support them."""
    return selected_policy(host.read(THP_ENABLED))


def parse_total(text: str) -> int:
    """Return MemTotal in KiB from /proc/meminfo or a node's meminfo, or 0 if it is missing."""
    for line in text.splitlines():
        words = line.split()
        name, *value = words[2:] if words[:1] == ["Node"] else words or [""]
        if name == "MemTotal:" and value[1:] == ["kB"] and value[0].isdecimal():
            return int(value[0])
    return 0


def parse_available(text: str) -> int:
    """Return MemAvailable from /proc/meminfo, in KiB."""
    return _parse_field(text, "MemAvailable")


def read_available(host: Host, meminfo: str, without_cpus: tuple[int, ...]) -> int:
    """Return MemAvailable of /proc/meminfo in KiB, less the free memory of these nodes. It is 0 only if unknown."""
    available = parse_available(meminfo)
    free = sum(_parse_field(host.read(f"{NODES_DIR}/node{node}/meminfo") or "", "MemFree") for node in without_cpus)
    return max(1, available - free) if available else 0


def _parse_field(meminfo: str, name: str) -> int:
    match = re.search(rf"\b{name}:\s+(\d+) kB", meminfo)
    return int(match.group(1)) if match else 0


def read_total(host: Host, path: str) -> int | None:
    """Return MemTotal in KiB from a meminfo file, or None if the file does not exist."""
    text = host.read(path)
    return None if text is None else parse_total(text)


def read_pages(host: Host, size: Size, node: Node, wanted: int = -1, may_exceed: bool = False) -> Pages | None:
    """Read one pool, or return None if the kernel does not have it.

    Usage is irrelevant for a pool that is already set to a positive `wanted` count, so it is reported as entirely
    free. With `may_exceed`, that also applies to a pool with surplus pages.
    """
    folder = pool_directory(size, node)
    count = read_count(host, f"{folder}/nr_hugepages")
    if count is None:
        return None
    surplus = read_count(host, f"{folder}/surplus_hugepages") or 0
    if wanted > 0 and count - surplus == wanted and (may_exceed or not surplus):
        return Pages(wanted, wanted)
    free = read_count(host, f"{folder}/free_hugepages")
    return Pages(count, count if free is None else free, surplus)


def read_count(host: Host, path: str) -> int | None:
    """Read a page count, or return None if the file does not exist. Raises StepFailed if it is not a number."""
    text = host.read(path)
    if text is None:
        return None
    if not text.strip().isdecimal():
        raise StepFailed(f"{path} contains {text.strip()!r}, which is not a page count. Check the kernel log.")
    return int(text)


def find_mount(host: Host, table: str, point: str) -> str:
    """Return the line of the topmost mount at a mount point in a table such as /proc/mounts, or ""."""
    # The kernel escapes separators inside a field (\040), so any other white space is part of a name.
    lines = [line for line in (host.read(table) or "").split("\n") if line.split(" ")[1:2] == [point]]
    return lines[-1] if lines else ""


def selected_policy(text: str | None) -> str | None:
    """Return the bracketed word of "always [madvise] never", or the whole text if it has none."""
    if text is None:
        return None
    match = re.search(r"\[(\w+)\]", text)
    return match.group(1) if match else text.strip()
