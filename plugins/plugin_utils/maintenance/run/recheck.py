# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probe a changed host before the next wave, because a bad change may show only after a while.

A control node is also probed before the maintenance of another, even if it is unchanged.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial

from ....module_utils.system.maintenance import rollout_record as phases
from ....module_utils.system.maintenance.state import ROLLOUT
from ....module_utils.system.maintenance.unverified import Unverified
from ...sentences import sentences
from ..decide.regressions import failed_since
from ..decide.rollback_advice import with_rollback_advice
from ..model.blocker import FAILED_OUTSIDE_RUN, Blocker, Effect, Reason
from ..model.options import Options
from ..model.outcome import Outcome
from ..model.parse_facts import parse_facts
from ..model.results import Result
from ..pool.member import Member
from ..remote.host import RemoteHost
from ..remote.stops import Stop
from ..report.progress import describe_outcome
from ..sequences.rollback import AFTER_FAILURE
from .assessment import Identity, passive_entry
from .entry import Entry
from .ledger import Ledger
from .marks import write_mark

RECHECK_SECONDS = 10  # for which a changed host must look failed


def recheck_host(ledger: Ledger, host: RemoteHost, entry: Entry, options: Options) -> None:
    """Stop the pool if the host has failed since its change, and take it out of service if it is in the run."""
    member = entry.member
    before = entry.earlier.returned
    pool = ledger.pool(member.pool)
    if member.host in pool.ended:
        before = ledger.outcome(member.host).condition or before
    is_changed = pool.canary and member.host in (*pool.earlier, *pool.passed())  # a reset has no canary to judge

    def failure_in(probed: Result) -> Reason:
        return failed_since(parse_facts(probed), before, options) if is_changed else Reason()

    probe = partial(host.probe_without_lease, health=True)
    probed = host.poll(probe, lambda result: failure_in(result).cause, RECHECK_SECONDS)
    facts = parse_facts(probed)
    failure = failure_in(probed)
    present = passive_entry(Identity(member.host), facts, options).member
    ledger.write("rechecked", member.host, present)
    if not is_changed:
        return
    cause = f"The host has failed since its change: {failure.cause}"
    if not failure.cause:
        _recount(ledger, member, present.unavailable)
    elif not member.is_target:
        ledger.stop_pool(member, Blocker(FAILED_OUTSIDE_RUN, Effect.STOP_POOL, cause, "Include it in the run."))
    else:
        blocker = Blocker("FailedSinceChange", Effect.STOP_POOL, cause, failure.fix)
        if entry.canary_state.awaits_patch:
            blocker = with_rollback_advice(blocker, facts)
        remains = "It has the change, and " + ("is kept out of service." if facts.is_probed else "does not answer.")
        next_run = AFTER_FAILURE if options.playbook == ROLLOUT else None
        with ledger.editing(member.pool) as pool:
            outcome = Outcome(blocker, is_unavailable=True, remains=remains, next_run=next_run)
            ledger.end_host(pool, member.host, outcome, host.clock())
        host.say(describe_outcome(Outcome(blocker)))
        _take_out(ledger, host, entry, options, before, sentences(cause, failure.fix))


def _recount(ledger: Ledger, member: Member, unavailable: str) -> None:
    with ledger.editing(member.pool) as pool:
        pool.unavailable.pop(member.host, None)
        if unavailable:
            pool.unavailable[member.host] = unavailable


def _take_out(ledger: Ledger, host: RemoteHost, entry: Entry, options: Options, before: Result, reason: str) -> None:
    """Record the failure on the host, and keep new work off it, as far as it answers."""
    # With its earlier condition, a retry does not take the loss as old. Without a boot ID, a reboot run verifies it.
    record = Unverified(playbook=options.playbook, boot_id="", subjects=sorted(entry.mark.units), known=before["known"])
    if before.get("baseline"):
        record["baseline"] = before["baseline"]
    with suppress(Stop):
        host.save_unverified(record)
    if options.playbook == ROLLOUT:
        host.record_rollout(phases.FAILED, reason=reason)
        write_mark(ledger, host, entry)
    if options.drain.cordons:
        host.module("kube_node", state="cordoned")
    if options.drain.slurm:
        host.module("slurm_node", state="draining")
