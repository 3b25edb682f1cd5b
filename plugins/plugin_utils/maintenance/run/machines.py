# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Recognize a machine that answers for another host, as after a change of addresses or with a wrong connection.

A boot identifies a machine: clones share a machine ID, and a host's name need not be its name in the inventory.
Containers share their machine's boot ID, so the PID namespace is part of it.
"""

from __future__ import annotations

from ..model.blocker import Reason
from ..model.results import Result
from .entry import Entry
from .ledger import Ledger


def check_answer(ledger: Ledger, host: str, facts: Result) -> Reason | None:
    """Return why the facts of a probe are not the host's. Otherwise remember their boot as one of the host's."""
    if not (facts.get("boot_id") and facts.get("pid_namespace")):
        return None
    boot = f"{facts['boot_id']} {facts['pid_namespace']}"
    known = _boots(ledger, host)
    if boot in known:
        return None
    for other in (*ledger.plan().in_play, *(ledger.read("others") or ())) if known else ():
        boots = _boots(ledger, other)
        is_alias = not set(known).isdisjoint(boots)
        if boot in boots[-1:] and not is_alias:
            return Reason(f"The machine that answers is {other}.", f"Check the address and the connection of {host}.")
    ledger.write("boots", host, [*known, boot])
    return None


def describe_aliases(ledger: Ledger, entries: list[Entry]) -> list[str]:
    """Return a warning for each machine that has first answered for several hosts of a pool.

    Nothing tells a second name for a machine from a wrong address, so the run goes on.
    """
    machines: dict[tuple[str, str], list[str]] = {}
    for entry in entries:
        if boots := _boots(ledger, entry.member.host):
            machines.setdefault((entry.member.pool, boots[0]), []).append(entry.member.host)
    return [
        f"One machine answers for {' and '.join(hosts)}, so the disruption budget counts it more than once. If they "
        "are different machines, fix their ansible_host or ansible_connection. Otherwise keep one of them in the pool."
        for hosts in machines.values()
        if len(hosts) > 1
    ]


def _boots(ledger: Ledger, host: str) -> list[str]:
    return list(ledger.read("boots", host) or ())
