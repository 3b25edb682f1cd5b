# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the plays of a run read from its ledger: their hosts, and at the end the summary."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from .ledger import Ledger
from .summary import DROPPED, summarize
from .turn import entry_of, needs_unmarking


def wave_hosts(ledger: Ledger) -> list[str]:
    """Return the hosts that have a turn, in order.

    Ansible ends a playbook when a play loses all its hosts, so one without a turn comes along if there is any.
    """
    plan = ledger.read("plan")
    if not plan or plan["dry"] or not plan["queue"]:
        return []
    return [*plan["queue"], *[host for host in plan["in_play"] if host not in plan["turns"]][:1]]


def conclude(ledger: Ledger, limit: str = "", argv: Sequence[str] = ()) -> dict[str, Any]:
    """Return the summary, with the hosts to `unmark` and the `hosts` of the last play."""
    plan = ledger.read("plan")
    if not plan:
        return {"hosts": []}
    pools = {name: ledger.pool(name) for name in plan["pools"]}
    end = summarize(plan, list(pools.values()), limit, argv)
    reachable = [host for host in plan["in_play"] if end["stats"]["failed"].get(host) != DROPPED]
    failed_pools = {plan["pool_of"][host] for host in end["failed"]}
    unmark = [
        host
        for host in reachable
        if needs_unmarking(plan, pools[plan["pool_of"][host]], entry_of(ledger, host), failed_pools)
    ]
    hosts = [host for host in reachable if host in end["failed"] or host in unmark]
    return {**end, "unmark": unmark, "hosts": hosts or reachable[:1]}
