# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Settle a NodeSpec's waits that no retry can end. Its sender repeats it for as long as it is PROGRESSING.

A planner gives each wait the state that it has under a NodeSpec, as `Pending.in_spec`:

* "converged" if the specification asks for no more. It compares the settings with the host as it is now, so a value
  that the next boot loses has converged. The wait becomes a warning.
* "failed" if a setting is not in effect, and only a person or another spec can change that.
* "progressing" if a retry can end the wait, or the specification retries it.
"""

from __future__ import annotations

from ..errors import join_texts
from .outcome import Failure, Outcome
from .plan import Plan


def with_waits_as_warnings(plan: Plan) -> Plan:
    """Return a NodeSpec's plan with a warning in place of each wait that the specification counts as converged."""
    warnings = tuple(wait.message for wait in plan.pending if wait.in_spec == "converged")
    pending = tuple(wait for wait in plan.pending if wait.in_spec != "converged")
    return plan._replace(pending=pending, warnings=(*plan.warnings, *warnings))


def with_waits_as_failure(outcome: Outcome) -> Outcome:
    """Return a NodeSpec's outcome as a terminal failure if nothing is left but waits that no retry can end.

    This comes after the whole pass, because a later unit may end such a wait, and a failed unit is not repeated.
    """
    if not (outcome.settles and outcome.pending):
        return outcome
    has_work_left = outcome.differs or outcome.extra_results.get("deferred")
    if outcome.failure or has_work_left or any(wait.in_spec != "failed" for wait in outcome.pending):
        return outcome
    message = join_texts(*dict.fromkeys(wait.message for wait in outcome.pending))
    return outcome._replace(
        state="failed",
        pending=(),
        failure=Failure("StepFailed", message, retryable=False),
        removal=outcome.removal and "failed",
    )
