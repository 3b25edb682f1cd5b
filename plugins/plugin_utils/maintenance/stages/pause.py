# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Wait until a drained host is idle, pause its GPU clients, and start them again."""

from __future__ import annotations

from functools import partial

from ....module_utils.formats.text import join_first
from ....module_utils.nvidia.clients import MIG_MANAGER_LABEL
from ...sentences import sentences
from ..decide.situation import Moment
from ..model.blocker import JOBS_RUNNING, RETURNED_TO_SERVICE, SCHEDULER_UNREACHABLE, Blocker, Effect
from ..model.facts import Facts
from ..model.names import MAX_WORKLOADS
from ..model.outcome import Outcome
from ..model.pause_plan import jobs_ended_by_pause
from ..model.results import Result, problem_of, reason_of
from ..remote.host import client_selection, readiness_timeouts
from ..remote.stops import Stop, stop_if
from .context import Context, raise_blocker

MAX_PAUSES = 3
RETRY_SECONDS = 30  # for a pause or its end, which need the API server and the container runtime


def await_idle(context: Context, moment: Moment = Moment.DRAINED, *, only_local_jobs: bool = False) -> Facts:
    """Return fresh facts once the rules of this moment pass. Raises Stop after the drain's timeout."""
    blocker_of = partial(context.blocker_at, moment, only_local_jobs=only_local_jobs)

    def awaited(facts: Facts) -> str:
        blocker = blocker_of(facts)
        if blocker is None or blocker.code in (RETURNED_TO_SERVICE, SCHEDULER_UNREACHABLE):
            return ""
        return blocker.headline

    missed: list[str] = []
    for _attempt in range(MAX_PAUSES):
        facts = context.poll_rules(
            moment, awaited, context.options.drain.drain_timeout, only_local_jobs=only_local_jobs
        )
        blocker = blocker_of(facts)
        if blocker and blocker.code == JOBS_RUNNING and context.start.stored.kept_drain:
            raise Stop(blocker._replace(fix_if_kept=blocker.text), jobs="jobs outside a scheduler")
        raise_blocker(blocker)
        note_clients(context, facts)
        # The pause has spared a workload whose job has ended since, or someone has started another.
        missed = [
            f"{client.kind} {client.name}" for client in facts.users.clients if client.is_workload and client.pauses
        ]
        if not (context.pause.is_active and missed):
            return facts
        pause_clients(context)
    cause = f"Jobs keep starting in {join_first(missed, MAX_WORKLOADS)}."
    raise Stop(Blocker("GpuInUse", Effect.SKIP, cause, "Run again when they have ended."))


def take_over_pause(context: Context) -> None:
    """Begin with the clients of the host's first probe, and with any pause that an earlier run has left."""
    context.pause.must_restore = bool(context.start.users.paused or context.start.error("paused"))
    note_clients(context, context.start)


def note_clients(context: Context, facts: Facts) -> None:
    """Remember what the next pause has to stop."""
    state = context.pause
    users = facts.users
    state.endangered = jobs_ended_by_pause(facts, users.clients)
    state.has_clients |= any(client.pauses or client.restarts for client in users.clients)
    state.has_clients |= context.work.pause.covers_workloads and bool(users.containers)
    plan = context.work.pause
    state.has_workloads |= any(client.pauses and client.is_workload for client in users.clients)
    state.has_workloads |= state.has_clients and bool(plan.services or plan.containers)
    names = (*users.paused, *(client.setting for client in users.clients))
    state.has_mig_manager |= any(MIG_MANAGER_LABEL in name for name in names)


def pause_clients(context: Context, timeout: int = RETRY_SECONDS) -> None:
    """Stop the known monitors and the clients that the site has named, also across a reboot. Raises Stop."""
    state = context.pause
    plan = context.work.pause
    state.is_active = True
    if not (state.has_clients or state.must_restore or plan.services or plan.containers):
        return
    state.must_restore = True
    state.is_retryable = True
    context.losses.expect(state.endangered)
    context.host.say("Pausing the workloads", prints=False)
    pause = partial(context.host.pause_clients, client_selection(context.options, plan), context.options.playbook)
    result = context.host.poll(pause, _retryable_problem, timeout)
    stop_if(problem_of(result), "PauseFailed", prefix="Cannot pause the workloads: ")


def pause_idle_host(context: Context, facts: Facts) -> Facts:
    """Pause the clients of a host that is idle by these facts. Return facts by which it still is. Raises Stop."""
    pause_clients(context)
    return await_idle(context) if context.pause.must_restore else facts  # a pause can take minutes


def restore_clients(context: Context, *, force: bool = False) -> None:
    """End this run's pause, or an earlier one's. `force` asks the host even if none is known. Raises Stop."""
    state = context.pause
    state.is_active = False
    state.must_restore |= force
    if not state.must_restore:
        return
    context.host.say("Starting the paused workloads, and checking that they stay up", prints=False)
    restore = partial(context.host.restore_clients, readiness_timeouts(context.options))
    result = context.host.poll(restore, _retryable_problem, RETRY_SECONDS)
    state.is_retryable = result.get("retryable") is not False
    if problem_of(result):
        cause, fix, _remedy = reason_of(result)
        lacks_hold = bool(result.get("lacks_hold"))
        if "fix" not in result:  # the host has not got as far as its workloads
            cause = f"Its workloads stay paused, because bcd cannot resume them: {cause}"
        state.failure = Blocker("ClientsNotRestored", Effect.FAIL, sentences(cause), fix, rules_out_kernel=lacks_hold)
        raise Stop(state.failure)
    state.must_restore = False
    state.reloaded.update(result["reloaded"])
    state.started_over.update(result["started_over"])
    if result["clients"]:
        context.host.say(f"Restored {join_first(result['clients'], MAX_WORKLOADS)}")


def _retryable_problem(result: Result) -> str:
    return "" if result.get("retryable") is False else problem_of(result)


def keep_paused(context: Context) -> None:
    """Leave the clients to the host, which starts them after its next boot."""
    context.pause.must_restore = False


def end_pause(context: Context, outcome: Outcome) -> Outcome:
    """Give the host its clients back at the end of its maintenance. One that has failed needs its monitors most."""
    reported = context.pause.failure
    if not context.pause.is_retryable:
        return outcome._replace(is_unavailable=True)
    try:
        restore_clients(context)
    except Stop as stop:
        blocker = outcome.blocker or stop.blocker
        if outcome.blocker and stop.blocker != reported:
            blocker = blocker.with_outage(stop.blocker.cause).with_fix(stop.blocker)
        if not (outcome.has_failed or outcome.is_partial or outcome.keeps_drain):
            blocker = blocker._replace(code=stop.blocker.code, effect=Effect.FAIL)
        return outcome._replace(blocker=blocker, is_unavailable=True)
    return outcome
