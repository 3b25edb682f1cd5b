# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the plays of a run read from its ledger: their hosts, and at the end the summary."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from .ledger import Ledger
from .summary import DROPPED, Summary, summarize
from .turn import entry_of, has_work, needs_unmarking


class Conclusion(NamedTuple):
    """What is left to do after the last turn."""

    summary: Summary
    unmark: list[str]  # the hosts whose marks are no longer needed
    hosts: list[str]  # of the last play


def wave_hosts(ledger: Ledger) -> list[str]:
    """Return the hosts that have a turn, in order.

    Ansible ends a playbook when a play loses all its hosts, so one without a turn comes along if there is any.
    """
    plan = ledger.plan()
    if plan.dry or not plan.queue:
        return []
    return [*plan.queue, *[host for host in plan.in_play if host not in plan.turns][:1]]


def wave_sizes(ledger: Ledger) -> list[int | str]:
    """Return the batches of the play. Only hosts that go through their tasks in lockstep need more than one."""
    plan = ledger.plan()
    return [*map(len, plan.waves[:-1]), "100%"] if plan.is_lockstep else ["100%"]


def is_over(ledger: Ledger) -> bool:
    """Return whether no host has anything left to do."""
    return not any(has_work(ledger, host) for host in reversed(wave_hosts(ledger)))


def conclude(ledger: Ledger, limit: str = "", argv: Sequence[str] = ()) -> Conclusion:
    """Return the conclusion of the run, which is empty if it was never planned."""
    plan = ledger.plan()
    if not plan.playbook:
        return Conclusion(Summary({}, [], {}, {}), [], [])
    pools = {name: ledger.pool(name) for name in plan.pools}
    summary = summarize(plan, pools, limit, argv)
    reachable = [host for host in plan.in_play if summary.stats["failed"].get(host) != DROPPED]
    outside = [host for pool in pools.values() for host in pool.outside]
    failed_pools = {plan.pool_of[host] for host in summary.stats["failed"]}
    unmark = []
    for host in (*reachable, *outside):
        entry = entry_of(ledger, host)
        if not entry.keeps_mark and needs_unmarking(plan, pools[entry.state.pool], entry, failed_pools):
            unmark.append(host)
    # A host that does not fail comes along, or Ansible would skip the later plays of a playbook that imports this one.
    failing = [host for host in reachable if host in summary.errors]
    healthy = [host for host in reachable if host not in summary.errors]
    return Conclusion(summary, unmark, [*failing, *healthy[:1]])
