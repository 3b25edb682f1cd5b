# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Return a host to service, or leave it drained for a later run."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from ....module_utils.system.maintenance.kept_drain import KeptDrain
from ...sentences import sentences
from ..model.blocker import JOBS_RUNNING, NEEDS_OTHER_RUN, Blocker, Effect
from ..model.outcome import Outcome
from ..model.results import Result, problem_of
from ..model.work import WorkKind
from ..remote.stops import Stop
from .context import Context
from .pause import restore_clients


class Returned(NamedTuple):
    """How a host has come back."""

    failure: Blocker | None = None
    stays_out: bool = False  # someone else, a health check or another run keeps it out of service
    rejected_pods: Sequence[str] = ()  # by its kubelet
    condition: Result | None = None


def return_to_service(
    context: Context, condition: Result | None = None, *, has_verified_reboot: bool = False
) -> Returned:
    """Undo the drain, unless the host needs another run. Only a verified host has a `condition`."""
    host = context.host
    save_return = partial(
        host.save_return,
        has_verified_reboot=has_verified_reboot,
        ends_kept_drain=context.work.unfinished_work.owns_drain,
    )
    returned = Returned(stays_out=True, condition=condition)
    try:
        # Under the cordon of an earlier run, converge may have changed the layout that a device plugin offers.
        restore_clients(context, force=any(client.is_outdated for client in context.start.users.clients))
        if context.needs_of_other_runs:
            if context.start.maintenance.is_verifiable:
                save_return()
            return returned
        was_changed_in_service = condition and not context.work.needs_drain
        if not was_changed_in_service:
            host.run_tasks("resume", context.options.verification.resume_tasks)
        returned = _rejoin_schedulers(context, condition)
        if not returned.failure:
            save_return()
    except Stop as stop:
        return returned._replace(failure=stop.blocker)
    return returned


def _rejoin_schedulers(context: Context, condition: Result | None) -> Returned:
    node, slurm = _undrain(context)
    is_quarantined = node.get("cordoned_by") == "health" or "health" in slurm.get("purposes", ())
    if is_quarantined and condition:  # the work may have recovered it, and only a check lifts that cordon
        context.host.check_health()
        node, slurm = _undrain(context)
    failure = None
    if problem := sentences(problem_of(node), problem_of(slurm)):
        failure = Blocker("NotBackInService", Effect.FAIL, f"The Node is not back in service: {problem}")
    if condition:
        results = {"Node": node, "Slurm node": slurm}
        ready = [f"{kind} {result['node']}" for kind, result in results.items() if result.get("node")]
        condition = {**condition, "ready": list({*condition["ready"], *ready})}
    counts_foreign_drain = context.options.drain.include_drained or context.options.drain.skip_drained
    has_foreign_drain = counts_foreign_drain and context.has_slurm and not context.drains_slurm
    has_cordon = node.get("cordoned_by") and (counts_foreign_drain or not context.borrows_cordon)
    stays_out = bool(has_cordon or slurm.get("drained_by") or has_foreign_drain)
    return Returned(failure, stays_out, node.get("rejected_pods") or (), condition)


def _undrain(context: Context) -> tuple[Result, Result]:
    """Wait until the schedulers have the host again, and return the results of kube_node and slurm_node."""
    host = context.host
    timeout = context.options.verification.ready_timeout
    node: Result = {}
    slurm: Result = {}
    was_rebooted = WorkKind.REBOOT in context.work.kinds  # so even without a cordon, its Node must be ready again
    if context.cordons or (was_rebooted and context.start.node):
        host.say("Waiting for the Node to be Ready" if context.borrows_cordon else "Uncordoning the Node")
        node = host.poll(partial(host.module, "kube_node", state="schedulable"), problem_of, timeout)
    if context.drains_slurm:
        host.say("Resuming the Slurm node")
        slurm = host.poll(partial(host.module, "slurm_node", state="resumed"), problem_of, timeout)
    return node, slurm


def release_unchanged(context: Context, blocker: Blocker | None, jobs: str = "") -> Outcome:
    """End the drain of a host that has had no work, or keep it for the `jobs` that have outlasted it."""
    if jobs and context.options.drain.keep_draining and not context.needs_of_other_runs:
        try:
            keep_draining(context, jobs, is_unchanged=True)
        except Stop as stop:
            blocker = stop.blocker
        else:
            fix = blocker.fix_if_kept if blocker else ""
            waiting = Blocker(JOBS_RUNNING, Effect.WAIT, f"It stays drained for {jobs}.", fix)
            return Outcome(waiting, is_unavailable=True, keeps_drain=True)
    returned = return_to_service(context)
    if failure := returned.failure:
        if blocker:
            failure = blocker._replace(code=failure.code).with_second_cause(failure)
        return Outcome(failure.with_effect(Effect.FAIL), is_unavailable=True)
    return Outcome(blocker, is_unavailable=returned.stays_out)


def keep_draining(context: Context, awaited: str, *, is_unchanged: bool) -> None:
    """Record that the drain outlasts this run. Raises Stop."""
    # The host dates the first record.
    since = context.start.stored.kept_drain.since if context.start.stored.kept_drain else 0
    windows = [window.text for window in context.options.pool.window]
    drain = KeptDrain(context.options.playbook, context.work.drain_settings, awaited, since, windows)
    context.host.keep_draining(drain, is_unchanged=is_unchanged)


def hand_over(context: Context, done: str, effect: Effect = Effect.SKIP) -> Outcome:
    """Return the outcome of a host that only another playbook can verify."""
    needs = ", then ".join(need.value for need in context.needs_of_other_runs)
    blocker = Blocker(NEEDS_OTHER_RUN, effect, done, outage=f"The host stays out of service, and needs {needs}.")
    return Outcome(blocker, is_unavailable=True, is_partial=not effect.is_failure)
