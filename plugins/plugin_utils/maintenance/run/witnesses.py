# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Save a pool's notes on its witnesses, before the first turn and after the last."""

from __future__ import annotations

from ..model.blocker import Blocker, Effect
from ..model.results import problem_of
from ..pool.member import Member
from ..remote.host import RemoteHost
from ..report.tally import Tally
from .ledger import Ledger


def save_first_notes(ledger: Ledger, host: RemoteHost, member: Member) -> None:
    """Save the notes if the host is a witness. Stop the pool if none takes them: it could forget a lost host."""
    notes = ledger.notes(member.pool)
    if member.host not in notes.witnesses or ledger.pool(member.pool).is_displaced:
        return
    problem = save_notes(ledger, host, member)
    if not problem:
        return
    notes.failed_witnesses.append(member.host)
    ledger.write("notes", member.pool, vars(notes))
    if len(notes.failed_witnesses) == len(notes.witnesses):
        ledger.stop_pool(member, Blocker("RecordFailed", Effect.STOP_POOL, f"Cannot save the pool's notes: {problem}"))


def note_outcomes(ledger: Ledger, tally: Tally, now: float) -> list[str]:
    """Add the end of each turn to the notes, and return the witnesses that have to save them."""
    witnesses = []
    for name, pool in tally.pools.items():
        notes = ledger.notes(name)
        if tally.plan.is_dry or pool.is_displaced or not notes.witnesses:
            continue
        for host in {*pool.turns, *pool.ended}:
            notes.end_turn(ledger.entry(host), tally.outcomes[host], tally.left_out.get(host), now)
        for host in (host for host, of_pool in tally.plan.pool_of.items() if of_pool == name):
            if host in tally.waits or notes.of(host).outage_since:
                notes.note_wait(ledger.entry(host), tally.waits.get(host, ""), now)
        if not notes.is_saved:
            ledger.write("notes", name, vars(notes))
            witnesses += notes.witnesses
    return witnesses


def save_notes(ledger: Ledger, host: RemoteHost, witness: Member) -> str:
    """Save the notes on a witness. Warn of an error and return it, or return ""."""
    problem = problem_of(host.save_pool_notes(ledger.notes(witness.pool).hosts))
    if problem:
        host.say(f"Warning: cannot save the pool's notes here. {problem}")
    return problem
