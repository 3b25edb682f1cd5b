# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gather the huge page pools that have pages, and a transparent policy that is not the kernel's default."""

from __future__ import annotations

import re
from collections.abc import Container

from ...engine.findings import Applied, Findings, Part, left_out
from ...engine.host import Host
from ...formats.cmdline import words
from ...system.boot.arguments import STEP_GROUP
from ...system.boot.probe import running_cmdline
from ...system.kernel.memory import probe_memory, read_pages, read_thp_policy
from ...system.kernel.modules import running_release
from ...system.kernel.page_pools import SIZES, Node, Size
from .boot_arguments import native_size, reserved_pages

RESTORE_GROUP = "restore at boot"  # the step group of the boot service and the mount


def gather(host: Host, applied: Applied) -> Findings:
    """Propose a total for pages that are spread evenly over the NUMA nodes, and otherwise a count for each node.

    An applied setting is proposed even if it is back at its default. Otherwise the boot service would restore it.
    """
    line = running_cmdline(host)
    # The totals may be merged with the applied settings, whose perNuma would multiply them.
    base = {"perNuma": False} if applied and applied.get("perNuma") else None
    findings = Findings(base=base, harmless=(RESTORE_GROUP, STEP_GROUP), extends_applied=True)
    return findings.plus(_gather_pools(host, line, applied or {}), _gather_policy(host, line, applied or {}))


def _gather_pools(host: Host, line: str, managed: Container[str]) -> Findings:
    memory = probe_memory(host)
    reservations = reserved_pages(line, native_size(host.read("/proc/meminfo") or ""))
    parts = []
    notes = []
    for size in SIZES:
        total = _count(host, size, None)
        reserved = reservations.get(size.kib)
        if reserved and sum(map(int, re.findall(r"([0-9]{1,18})(?:,|$)", reserved))) != total:
            notes.append(left_out(size.wire, f"The kernel booted with hugepages={reserved}, but has {total} pages."))
        elif elsewhere := sum(_count(host, size, node) for node in memory.without_cpus):
            reason = f"{elsewhere} of its {total} pages are on NUMA nodes without CPUs, where bcd keeps none."
            notes.append(left_out(size.wire, reason))
        elif total or size.wire in managed:
            counts = [_count(host, size, node) for node in memory.nodes]
            is_uneven = len(set(counts)) > 1 and sum(counts) == total
            parts.append(Part(size.wire, {size.wire: counts if is_uneven else total}))
    return Findings(tuple(parts), tuple(notes))


def _gather_policy(host: Host, line: str, managed: Container[str]) -> Findings:
    policy = read_thp_policy(host)
    if not policy:
        return Findings()
    booted = [word.partition("=")[2] for word in words(line) if word.startswith("transparent_hugepage=")]
    if booted and booted[-1] != policy:
        note = left_out("transparent", f"The kernel booted with {booted[-1]}, but the policy is {policy}.")
        return Findings(notes=(note,))
    if booted or "transparent" in managed or not _may_be_default(host, policy):
        return Findings((Part("transparent", {"transparent": policy}),))
    return Findings()


def _count(host: Host, size: Size, node: Node) -> int:
    pages = read_pages(host, size, node)
    return pages.persistent if pages else 0


def _may_be_default(host: Host, policy: str) -> bool:
    """Compare with the kernel's build configuration. Without one, only `never` is taken for a choice."""
    config = host.read(f"/boot/config-{running_release(host)}") or ""
    default = re.search(r"^CONFIG_TRANSPARENT_HUGEPAGE_(ALWAYS|MADVISE|NEVER)=y$", config, re.MULTILINE)
    return policy == default[1].lower() if default else policy != "never"
