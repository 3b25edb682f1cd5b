# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the plays of a run read from its ledger: their hosts, and at the end the summary."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from .ledger import Ledger
from .summary import DROPPED, summarize
from .turn import entry_of, has_work, needs_unmarking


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


def conclude(ledger: Ledger, limit: str = "", argv: Sequence[str] = ()) -> dict[str, Any]:
    """Return the summary, with the hosts to `unmark` and the `hosts` of the last play."""
    plan = ledger.plan()
    if not plan.playbook:
        return {"hosts": []}
    pools = {name: ledger.pool(name) for name in plan.pools}
    end = summarize(plan, list(pools.values()), limit, argv)
    reachable = [host for host in plan.in_play if end["stats"]["failed"].get(host) != DROPPED]
    failed_pools = {plan.pool_of[host] for host in end["stats"]["failed"]}
    unmark = [
        host
        for host in (*reachable, *(host for pool in pools.values() for host in pool.outside))
        for entry in [entry_of(ledger, host)]
        if needs_unmarking(plan, pools[entry.state.pool], entry, failed_pools)
    ]
    # A host that does not fail comes along, or Ansible would skip the later plays of a playbook that imports this one.
    healthy = [host for host in reachable if host not in end["failed"]]
    return {**end, "unmark": unmark, "hosts": [*(host for host in reachable if host in end["failed"]), *healthy[:1]]}
