# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read a machine's CPUs, NUMA nodes, huge pages and IOMMU for reports."""

from __future__ import annotations

import re
from collections import Counter
from typing import Any

from ..engine.host import Host
from ..formats.cpulist import parse
from .kernel.memory import node_ids, parse_total, read_pages
from .kernel.page_pools import HOST_POOLS_DIR, NODES_DIR, Node, Size

CPUS = "/sys/devices/system/cpu"
IOMMUS = "/sys/class/iommu"
GROUPS = "/sys/kernel/iommu_groups"


def cpu(host: Host) -> dict[str, Any]:
    """Return the `count` of online CPUs, the `isolated` cpulist ("" for none), and the CPU count of each governor."""
    numbers = sorted(int(name[3:]) for name in host.names(CPUS) if re.fullmatch(r"cpu\d+", name))
    governors = (host.read(f"{CPUS}/cpu{number}/cpufreq/scaling_governor") for number in numbers)
    return {
        "count": len(parse(host.read(f"{CPUS}/online") or "")),
        "isolated": (host.read(f"{CPUS}/isolated") or "").strip(),
        "governors": dict(sorted(Counter(governor.strip() for governor in governors if governor).items())),
    }


def page_size(folder: str) -> Size | None:
    """Return the page size of a directory such as "hugepages-2048kB", or None for any other name."""
    match = re.fullmatch(r"hugepages-(\d+)kB", folder)
    if not match:
        return None
    kib = int(match.group(1))
    name = next(
        (f"{kib >> bits}{unit}" for unit, bits in (("Gi", 20), ("Mi", 10)) if kib % (1 << bits) == 0), f"{kib}Ki"
    )
    return Size("", name, folder, kib)


def hugepages(host: Host, node: Node = None) -> dict[str, dict[str, int]]:
    """Return the `total`, `free` and `surplus` pages of the host or of one NUMA node, by page size such as "2Mi"."""
    pools = {}
    sizes = [size for size in map(page_size, host.names(HOST_POOLS_DIR)) if size]
    for size in sorted(sizes, key=lambda size: size.kib):
        pool = read_pages(host, size, node)
        if pool is not None:
            pools[size.words] = {"total": pool.total, "free": pool.free, "surplus": pool.surplus}
    return pools


def numa(host: Host) -> list[dict[str, Any]]:
    """Return each NUMA node's `id`, `cpus` (a cpulist), `memory` (in bytes) and `hugepages`."""
    return [
        {
            "id": node,
            "cpus": (host.read(f"{NODES_DIR}/node{node}/cpulist") or "").strip(),
            "memory": 1024 * parse_total(host.read(f"{NODES_DIR}/node{node}/meminfo") or ""),
            "hugepages": hugepages(host, node),
        }
        for node in node_ids(host)
    ]


def iommu(host: Host) -> dict[str, Any]:
    """Return the IOMMUs and the number of groups. An IOMMU is enabled if one exists and devices are in groups."""
    names = host.names(IOMMUS)
    groups = len(host.names(GROUPS))
    return {"enabled": bool(names) and groups > 0, "groups": groups, "names": list(names)}
