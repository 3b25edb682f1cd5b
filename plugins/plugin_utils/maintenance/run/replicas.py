# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Save a pool's notes on its replicas, before the first host's maintenance and after the last one's."""

from __future__ import annotations

from ..model.blocker import Blocker, Effect
from ..model.results import problem_of
from ..pool.member import Member
from ..remote.host import RemoteHost
from ..report.run_summary import RunSummary
from .ledger import Ledger


def save_first_notes(ledger: Ledger, host: RemoteHost, member: Member) -> None:
    """Save the notes if the host is a replica. Stop the pool if none takes them: it could forget a lost host."""
    notes = ledger.notes(member.pool)
    if member.host not in notes.replicas or ledger.pool(member.pool).is_displaced:
        return
    problem = save_notes(ledger, host, member)
    if not problem:
        return
    notes.failed_replicas.append(member.host)
    ledger.write("notes", member.pool, vars(notes))
    if len(notes.failed_replicas) == len(notes.replicas):
        ledger.stop_pool(member, Blocker("RecordFailed", Effect.STOP_POOL, f"Cannot save the pool's notes: {problem}"))


def note_outcomes(ledger: Ledger, summary: RunSummary, now: float) -> list[str]:
    """Add each host's outcome to the notes, and return the replicas that have to save them."""
    replicas = []
    for name, pool in summary.pools.items():
        notes = ledger.notes(name)
        if summary.plan.is_dry or pool.is_displaced or not notes.replicas:
            continue
        for host in {*pool.operations, *pool.ended}:
            notes.end_maintenance(ledger.entry(host), summary.outcomes[host], summary.left_out.get(host), now)
        for host in (host for host, of_pool in summary.plan.pool_of.items() if of_pool == name):
            if host in summary.waits or notes.of(host).outage_since:
                notes.note_wait(ledger.entry(host), summary.waits.get(host, ""), now)
            if host not in summary.waiting:  # a closed window may come between two skips
                is_skipped = host in summary.left_undone
                notes.note_skip(ledger.entry(host), summary.plan.playbook, now, is_skipped=is_skipped)
        if not notes.is_saved:
            ledger.write("notes", name, vars(notes))
            replicas += notes.replicas
    return replicas


def save_notes(ledger: Ledger, host: RemoteHost, replica: Member) -> str:
    """Save the notes on a replica. Warn of an error and return it, or return ""."""
    problem = problem_of(host.save_pool_notes(ledger.notes(replica.pool).hosts))
    if problem:
        host.say(f"Warning: cannot save the pool's notes here. {problem}")
    return problem
