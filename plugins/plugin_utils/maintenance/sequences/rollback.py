# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What follows a failed change: stop the pool, keep the host out of service, and roll it back on request."""

from __future__ import annotations

from ....module_utils.system.maintenance import rollout_record as phases
from ....module_utils.system.maintenance.state import Maintenance, Records
from ...sentences import sentences
from ..decide.situation import Moment
from ..model.blocker import ROLLOUT_FAILED, Blocker, Effect
from ..model.options import Options
from ..model.outcome import Outcome
from ..model.results import Result
from ..remote.stops import Stop
from ..stages.change import change_drained_host, empty_for_change, finish_change
from ..stages.context import Context
from ..stages.drain import keep_out

ROLLBACK_FAILED = " The rollback failed too: "
AFTER_FAILURE = Maintenance(Records(phase=phases.FAILED)).next_run()  # for a host that cannot be probed


def fail_change(context: Context, cause: Blocker) -> Outcome:
    """Return the outcome of a host whose change has just failed."""
    failure = cause.with_effect(Effect.STOP_POOL)
    context.host.stop_pool(failure)
    is_recorded = _record_failure(context, failure)
    if not (is_recorded and context.options.change.rollback):
        return _failed(context, failure)
    closed = None if context.work.needs_drain else context.blocker_at(Moment.DISRUPTION)
    if closed:
        return _failed(context, failure.with_second_cause(closed, "The rollback needs a drain. "))
    return _roll_back(context.with_work(context.work.as_rollback()), failure)


def roll_back_earlier_failure(context: Context) -> Outcome:
    """Roll back a host that an earlier run has failed, unless this run lacks a setting for its tenants."""
    first_cause = context.start.stored.rollout.reason.partition(ROLLBACK_FAILED)[0]  # the record has one text for both
    failure = Blocker(ROLLOUT_FAILED, Effect.STOP_POOL, first_cause)
    context = context.with_work(context.work.as_rollback())
    if blocker := context.blocker_at(Moment.START):
        keep_out(context)
        return Outcome(failure.with_second_cause(blocker, "The rollback cannot begin: "), is_unavailable=True)
    return _roll_back(context, failure)


def _roll_back(context: Context, failure: Blocker) -> Outcome:
    context.host.say("Rolling back after a failure")
    try:
        empty_for_change(context)
        result = change_drained_host(context).result
        outcome = finish_change(context, phases.ROLLED_BACK)
    except Stop as stop:
        second = stop.blocker
        if second.cause == failure.cause:
            second = second._replace(cause="the same error remains.")
        failure = failure._replace(code="RollbackFailed").with_second_cause(second, ROLLBACK_FAILED.lstrip())
        _record_failure(context, failure)
        return _failed(context, failure)
    notes = (result.get("rollback_note", ""), _describe_added_units(context.options, result))
    return outcome._replace(blocker=_as_rolled_back(failure, sentences(*notes)), is_rolled_back=True)


def _as_rolled_back(failure: Blocker, notes: str) -> Blocker:
    """Return the failure of a host that works again. Its outage has ended, and its fix concerns only a retry."""
    outage = sentences("The host was rolled back and verified, so it no longer has that error.", notes)
    fix = failure.fix and f"If a retry fails that way too: {failure.fix}"
    return failure._replace(outage=outage, fix=fix).after_run(None)


def _describe_added_units(options: Options, result: Result) -> str:
    """Name the rollout's units that the earlier section lacks, and that stay on the host, or return ""."""
    restored = [unit["unit"] for unit in result["units"]]
    added = [unit for unit in options.section.units if options.section.selects(unit) and unit not in restored]
    if not added or options.change.remove_units:
        return ""
    return (
        f"What the rollout set with {', '.join(added)} stays in force, and bcd no longer manages it. To remove it, "
        "name that in bcd_converge_known and converge with the earlier section."
    )


def _record_failure(context: Context, failure: Blocker) -> bool:
    """Keep the host out of service, and return whether its failure could be recorded."""
    recorded = context.host.record_rollout(phases.FAILED, reason=failure.message)
    keep_out(context)
    return "rollout" in recorded


def _failed(context: Context, failure: Blocker) -> Outcome:
    return Outcome(failure, is_unavailable=True, remains=_describe_remains(context), next_run=AFTER_FAILURE)


def _describe_remains(context: Context) -> str:
    facts = context.probe()
    if not facts.is_probed:
        return "It may have the change, and does not answer."
    text = "It has all or part of the change"
    if context.cordons or context.has_slurm:
        text += ", and stays out of service"
    loaded = facts.nvidia.driver.loaded
    earlier = facts.stored.rollout.driver
    if earlier and earlier["version"] != loaded:
        return f"{text}. Its driver is {loaded or 'not loaded'}, and was {earlier['version']}."
    return f"{text}."
