# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Huge pages on a GB200, whose GPUs' memory appears as NUMA nodes without CPUs."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.hugepages.gather import gather
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.hugepages.unit import UNIT
from tests.unit.fakes.huge_host import LARGE, NODES, SMALL, HugeHost, Node
from tests.unit.fakes.promises import check_is_truthful, converge_unit, second_pass_is_quiet

GPUS = (2, 3, 4, 5)
GIB = 1 << 20  # in KiB


def gb200(large_at_runtime=99):
    host = HugeHost((Node(480 * 1024, large_at_runtime),) * 2 + (Node(184 * 1024),) * 4)
    for node in GPUS:
        host.put(f"{NODES}/node{node}/cpulist", "\n")
    return host


def show_gpu_memory(host, gib):
    for node in GPUS:
        text = f"Node {node} MemTotal: {gib * GIB} kB\nNode {node} MemFree: {gib * GIB} kB\n"
        host.put(f"{NODES}/node{node}/meminfo", text)


def spread_by_the_kernel(host, count):
    host.set(f"/sys/kernel/mm/hugepages/{SMALL}/nr_hugepages", str(count))


@pytest.mark.parametrize(("count", "on_cpus"), [(30000, [15000, 15000]), (3, [2, 1])])
def test_a_total_is_kept_in_the_memory_of_the_cpus(count, on_cpus):
    settings = {"pages2m": count}
    check_is_truthful(UNIT, gb200, settings)
    host = gb200()
    assert converge_unit(UNIT, host, settings).state == "converged"
    assert host.by_node(SMALL) == [*on_cpus, 0, 0, 0, 0]
    host.boot()
    assert host.by_node(SMALL) == [*on_cpus, 0, 0, 0, 0]
    second_pass_is_quiet(UNIT, host, settings)


def test_a_boot_reserves_large_pages_in_the_memory_of_the_cpus():
    host = gb200(large_at_runtime=1)
    assert converge_unit(UNIT, host, {"pages1g": 12}).reboot_now
    host.boot()
    assert "hugepagesz=1G hugepages=0:6,1:6" in host.text("/proc/cmdline")
    assert host.by_node(LARGE) == [6, 6, 0, 0, 0, 0]
    assert converge_unit(UNIT, host, {"pages1g": 12}).state == "converged"


def test_a_run_before_the_driver_has_added_the_gpus_memory_is_final():
    settings = {"pages2m": 600, "pages1g": 12}
    host = gb200(large_at_runtime=1)
    show_gpu_memory(host, 0)
    converge_unit(UNIT, host, settings)
    show_gpu_memory(host, 184)
    host.boot()
    assert host.by_node(SMALL) == [300, 300, 0, 0, 0, 0]
    assert converge_unit(UNIT, host, settings).steps == ()


def test_pages_in_the_gpus_are_moved_but_not_adopted():
    host = gb200()
    spread_by_the_kernel(host, 600)
    findings = gather(host, None)
    assert findings.parts == ()
    assert "400 of its 600 pages are on NUMA nodes without CPUs" in findings.notes[0]
    assert converge_unit(UNIT, host, {"pages2m": 600}).state == "converged"
    assert host.by_node(SMALL) == [300, 300, 0, 0, 0, 0]


@pytest.mark.parametrize("count", [600000, 960 * 512])
def test_more_than_the_cpus_can_spare_is_refused(count):
    host = gb200()
    outcome = converge_unit(UNIT, host, {"pages2m": count})
    assert outcome.failure.reason == "Refused"
    assert "but this host has 983040 MiB on its NUMA nodes with CPUs" in outcome.failure.message
    assert host.count(SMALL) == 0


@pytest.mark.parametrize("before", [0, 3000])
def test_free_memory_of_the_gpus_does_not_count_as_room(before):
    host = gb200()
    spread_by_the_kernel(host, before)
    show_gpu_memory(host, 184)
    host.put("/proc/meminfo", f"{host.text('/proc/meminfo')}MemAvailable: {(4 * 184 + 2) * GIB} kB\n")
    outcome = converge_unit(UNIT, host, {"pages2m": 3000})
    assert {wait.reason for wait in outcome.pending} == {"NotReady"}
    assert host.by_node(SMALL) == [before // 6, before // 6, 0, 0, 0, 0]
