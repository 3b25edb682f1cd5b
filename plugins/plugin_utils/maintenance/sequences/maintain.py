# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The frame of every host's maintenance: probe it, decide, run its playbook's sequence, and end its pause."""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from ....module_utils.system.maintenance.updates import describe_changes
from ...sentences import sentences
from ..decide.availability import is_parked
from ..decide.decision import Decision, decide
from ..decide.remedies import next_run_after
from ..decide.situation import Moment, Situation
from ..decide.work.change import find_change
from ..decide.work.patch import find_patch
from ..decide.work.reboot import find_reboot
from ..decide.work.reset import find_reset
from ..model.blocker import Blocker, Effect
from ..model.facts import Facts
from ..model.options import Options
from ..model.outcome import Operation, Outcome
from ..model.parse_facts import parse_facts
from ..model.work import Work
from ..remote.host import RemoteHost, client_selection
from ..remote.stops import Displaced, OutsideWindow
from ..stages.assess import assess_change, assess_patch, assess_reboot, assess_reset
from ..stages.canary import save_fault
from ..stages.context import Context
from ..stages.early_build import discard_build
from ..stages.gpu_failure import record_gpu_failure
from ..stages.losses import Losses
from ..stages.pause import end_pause, take_over_pause
from ..stages.sample import with_sample
from ..stages.watch import update_watch
from .patch import run_patch
from .reboot import run_reboot
from .reset import run_reset
from .rollout import run_rollout


class Procedure(NamedTuple):
    """All that differs between the playbooks."""

    find_work: Callable[[Facts, Options], Work]  # from the probe alone
    assess: Callable[[RemoteHost, Facts, Options, Operation], Work]
    run: Callable[[Context, Decision, Operation], Outcome]


PROCEDURES = {
    "rollout": Procedure(find_change, assess_change, run_rollout),
    "patch": Procedure(find_patch, assess_patch, run_patch),
    "reboot": Procedure(find_reboot, assess_reboot, run_reboot),
    "reset": Procedure(find_reset, assess_reset, run_reset),
}


def maintain_host(host: RemoteHost, options: Options, operation: Operation) -> Outcome:
    """Maintain the host. Raises TaskFileDue and CanaryDue."""
    try:
        return _maintain(host, options, operation)
    except Displaced as displaced:
        return Outcome(Blocker("PoolLeased", Effect.STOP_POOL, str(displaced)), is_unavailable=True)


def _maintain(host: RemoteHost, options: Options, operation: Operation) -> Outcome:
    procedure = PROCEDURES[options.playbook]
    facts = parse_facts(host.probe(client_selection(options), health=True))
    if save_fault(host, facts):
        facts = parse_facts(host.probe(client_selection(options), health=True))
    work = procedure.assess(host, facts, options, operation)
    facts = with_sample(host, Situation.before_drain(facts, options, work, Moment.START, host.clock()))
    decision = decide(facts, options, work, Moment.START, host.clock())
    context = Context(host, options, facts, work, Losses(host, facts))
    take_over_pause(context)
    try:
        outcome = procedure.run(context, decision, operation)
    except OutsideWindow as closed:
        state = facts.maintenance
        is_out = state.records.is_kept_out or state.records.is_quarantined
        outcome = Outcome(closed.blocker, is_unavailable=is_out, keeps_drain=state.waiting is not None)
    else:
        outcome = _with_aftermath(context, end_pause(context, outcome))
    discard_build(context, outcome)
    return outcome


def _with_aftermath(context: Context, outcome: Outcome) -> Outcome:
    """Add what the maintenance has cost the host's users, and the run that the host needs next."""
    if outcome.blocker or outcome.is_unavailable:
        facts = parse_facts(context.host.probe(diagnoses=True))
        context.losses.drop_survivors(facts)
        if facts.is_probed:
            record_gpu_failure(context, facts, outcome.blocker)
            if not outcome.keeps_drain:  # which has a record of its own
                update_watch(context.host, facts, context.options, outcome.blocker)
            unrecorded = outcome.blocker.remedy.first_run if outcome.blocker else outcome.next_run
            outcome = outcome._replace(next_run=unrecorded or next_run_after(context.options.playbook, facts))
            outcome = outcome._replace(is_parked=is_parked(facts, context.options.drain, context.work.kinds))
        else:  # the blocker may come from the loss of the host
            outcome = outcome._replace(is_unavailable=True)
    for updates in context.installed:
        if context.broken_kernel.cause:
            updates["versions"]["kernel"] = context.start.boot.kernel
        updated = describe_changes(context.start.running_versions, updates)
        outcome = outcome._replace(updated=updated, update_warnings=" ".join(updates["warnings"]))
    return outcome._replace(
        not_back=context.losses.describe(),
        gpu_failures=sentences(*dict.fromkeys(context.gpu_test.failures)),
        unfit=context.gpu_test.unfit,
        reloaded=sorted(context.pause.reloaded),
        started_over=sorted(context.pause.started_over),
    )
