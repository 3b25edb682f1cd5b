# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Drain or resume this machine's Slurm node, and wait for its jobs, for the module slurm_node."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from ..converge.result import failed_outcome, render
from ..converge.session import open_host
from ..engine import host as machine
from ..engine.codes import UnitState
from ..engine.outcome import Outcome, merge_outcomes
from ..engine.polling import poll
from ..engine.reconcile import Goal, converge
from ..errors import BcdError, Refused, StepFailed
from ..formats.text import join_first
from ..system.slurm.drain import DRAINED, JOBS_GROUP, MAX_LISTED_JOBS, NAME, UNIT, probe
from ..system.slurm.model import OTHERS, US
from .undrained import fail_undrained

NEEDS_ROOT = "slurm-node: Only root can drain or resume a node. Set become: true for this task."
MAX_POLL_SECONDS = 15.0  # slurmctld serves every node that waits
MAX_OUTAGE_SECONDS = 60.0  # a wait outlasts a restart of slurmctld


def slurm_result(params: Mapping[str, Any], check_mode: bool) -> dict[str, Any]:
    """Return the module's result. The helper has no request for this, so it needs root."""
    goal = Goal(UNIT, {name: params[name] for name in ("state", "purpose", "comment")})
    try:
        if params["timeout"] < 0:
            raise Refused(f"Invalid timeout {params['timeout']}: use 0 or more seconds.")
        if not check_mode and machine.open_machine().uid() != 0:
            raise StepFailed(NEEDS_ROOT, retryable=False)
    except BcdError as error:
        outcome = failed_outcome(NAME, error)
    else:
        outcome = _converge(goal, check_mode)
    if any(wait.group == JOBS_GROUP for wait in outcome.pending) and not outcome.failure:
        if check_mode:
            note = f"A real run waits up to {params['timeout']} seconds for the node's jobs to end."
            state: UnitState = "progressing" if outcome.differs else "converged"
            outcome = outcome._replace(state=state, pending=(), notes=(*outcome.notes, note))
        else:
            _wait_for_jobs(machine.open_machine(), params["timeout"])
            last = _converge(goal, check_mode)
            outcome = merge_outcomes(last, [outcome.superseded(), last])
    outcome = outcome._replace(is_new=True)  # each task is a request of its own
    result: dict[str, Any] = {"node": None, "drained_by": None, "purposes": [], "jobs": [], **render(outcome)}
    if check_mode or params["state"] != DRAINED:
        return result
    if result["drained_by"] != OTHERS:
        return fail_undrained(result)
    if result["jobs"]:
        return fail_undrained(result, f"Jobs still run on it: {join_first(result['jobs'], MAX_LISTED_JOBS)}.")
    return result


def _converge(goal: Goal, check_mode: bool) -> Outcome:
    try:
        with open_host(check_mode, NAME, outside=True) as (host, records):
            return converge(goal, host, records)
    except BcdError as error:
        return failed_outcome(NAME, error)


def _wait_for_jobs(host: machine.Host, timeout: int) -> None:
    """Wait without the host's lock, because jobs can run for days and other passes must go on."""
    answered = host.clock()
    for _waited in poll(host, timeout, 1, growth=1.5, max_pause=MAX_POLL_SECONDS):
        try:
            node = probe(host).node
        except StepFailed:
            if host.clock() - answered >= MAX_OUTAGE_SECONDS:
                return
            continue
        if not (node and node.busy and node.drained_by == US):
            return
        answered = host.clock()
