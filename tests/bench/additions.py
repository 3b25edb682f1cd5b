# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Measure ten tasks that each add a sysctl or a hold, on a host that has few and on one that has many.

usage: PYTHONPATH=.build python -m tests.bench.additions

The host's code runs from options to result. Exits with 1 if a task runs more programs on the host that has many, or
if unread events slow a bind down.
"""

from __future__ import annotations

import statistics
import sys
import tempfile
import time
from pathlib import Path

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.all_units import reconcile_section
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.one_unit import to_section
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import HoldsOptions, SingleUnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.policy import unit_policy
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.cached_host import CachedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.events import (
    EVENT_FILES,
    event_path,
    failed_event,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import holds as hold_passes
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.bench import holds
from tests.bench.bench_host import BenchHost, Work
from tests.bench.measure import Figure, report
from tests.unit.fakes.hold_host import hold_host, uuids
from tests.unit.fakes.jail import in_jail

TASKS = 10
FEW, MANY = 2, 100
BINDS, UNREAD = 30, 5000


def add_sysctls(host, numbers):
    for number in numbers:
        host.put(f"/proc/sys/net/ipv4/conf/eth{number}/arp_announce", "0\n")
    request = SingleUnitRequest(settings={f"net.ipv4.conf.eth{number}.arp_announce": "2" for number in numbers})
    cached = CachedHost(host)
    reconcile_section(to_section("sysctl", request), unit_policy(request), registry.unit, cached, StateFiles(cached))
    assert host.read(f"/proc/sys/net/ipv4/conf/eth{numbers[-1]}/arp_announce").strip() == "2"


def add_holds(host, numbers):
    wanted = holds.assignments(uuids(host), numbers.stop, {})[numbers.start :]
    cached = CachedHost(host)
    finished = hold_passes.converge_holds(HoldsOptions(assignments=wanted), cached, StateFiles(cached))
    assert len(hold_passes.report(finished)["bound"]) == len(numbers)


def cost_of_a_task(add, present):
    """Return the milliseconds of CPU time, and the programs."""
    host = BenchHost(["H100-80GB"] * holds.GPUS)
    add(host, range(present))
    host.work = Work()
    started = time.process_time()
    for number in range(present, present + TASKS):
        add(host, range(number, number + 1))
    return 1000 * (time.process_time() - started) / TASKS, host.work.programs / TASKS


def cost_of_a_bind(unread):
    """Return the median milliseconds of a bind after jobs that have left this many unread events."""
    host = BenchHost(["H100-80GB"] * holds.GPUS)
    for number in range(unread):
        event = failed_event(f"old_{number}", 0, "overlap", "It needs 1 whole GPU.")._replace(sequence=number)
        host.put(event_path(event.id), EVENT_FILES.render(event))
    seconds = []
    for number in range(BINDS):
        job = {"allocation_id": f"job_{number}", "binding": "BINDING_HOLD", "devices": [{"count": 1}]}
        for state in ("present", "absent"):
            cached = CachedHost(host)
            started = time.process_time()
            options = HoldsOptions(assignments=[job], state=state)
            result = hold_passes.report(hold_passes.converge_holds(options, cached, StateFiles(cached)))
            seconds.append(time.process_time() - started)
        assert result["released"] == [job["allocation_id"]]
    return 1000 * statistics.median(seconds[::2])


def main():
    holds.warm()
    add_sysctls(hold_host(), range(1))  # the jail has nothing to import from
    warm = CachedHost(hold_host())
    job = {"allocation_id": "job", "binding": "BINDING_HOLD", "devices": [{"count": 1}]}
    for state in ("present", "absent"):
        hold_passes.converge_holds(HoldsOptions(assignments=[job], state=state), warm, StateFiles(warm))
    figures = []
    for name, add in (("sysctl", add_sysctls), ("hold", add_holds)):
        costs = {}
        for present in (FEW, MANY):
            with tempfile.TemporaryDirectory(prefix="bcd-bench-") as tree:
                costs[present] = in_jail(Path(tree), cost_of_a_task, add, present)
            figures.append(Figure(f"a task that adds a {name} to {present}, ms of CPU time", costs[present][0]))
        figures.append(Figure(f"its further programs with {MANY}", costs[MANY][1] - costs[FEW][1], at_most=0))
    binds = {}
    for unread in (0, UNREAD):
        with tempfile.TemporaryDirectory(prefix="bcd-bench-") as tree:
            binds[unread] = in_jail(Path(tree), cost_of_a_bind, unread)
    figures.append(Figure("a bind with count, ms of CPU time", binds[0]))
    figures.append(Figure(f"the same after {UNREAD} unread events, × that", binds[UNREAD] / binds[0], at_most=1.2))
    report(figures)
    return int(any(figure.is_missed for figure in figures))


if __name__ == "__main__":
    sys.exit(main())
