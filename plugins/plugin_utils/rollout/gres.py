# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Take a Slurm node through a change of its Gres in slurm.conf, which only the site can edit.

slurmctld ends the GPU jobs of a node whose Gres loses their type, and drains a node that registers with other GPUs
than it expects. So the edit must come while the node is drained, and after its change.
"""

from __future__ import annotations

from collections.abc import Collection

from ...module_utils.engine.unit_names import MIG_LAYOUT
from ...module_utils.system.kept_drain import KeptDrain
from ..sentences import sentences
from .facts import Facts
from .operations import Operations, problem_of, stop_if
from .options import Options
from .waves import PARTIAL, Outcome

TOO_EARLY = "Edit a node's Gres only when a run asks for it: before that, slurmctld would end its GPU jobs."
ROUNDS = (
    "A changed node stays drained until that edit and the next run. For one edit and two runs, drain the whole pool "
    "with bcd_rollout_max_unavailable=100%. For one run within the budget, raise bcd_rollout_ready_timeout, and make "
    "each edit while it waits."
)


def forecast_lines(ops: Operations, facts: Facts, options: Options, changing: Collection[str]) -> list[tuple[str, str]]:
    """Return the plan's lines for a node that needs another Gres after its change."""
    settings = options.settings.get(MIG_LAYOUT)
    if not (facts.slurm_node and settings and MIG_LAYOUT in changing):
        return []
    result = ops.module("_maintenance", layout=settings)
    if problem := problem_of(result):
        forecast = f"The node's Gres is known only after its change. {problem}"
    elif result["gres"] is None:
        return []
    else:
        forecast = f"The node will need Gres={result['gres'] or '(null)'} in slurm.conf."
    return [("New Gres", forecast), ("slurm.conf", sentences(TOO_EARLY, ROUNDS))]


def waits_for_edit(options: Options) -> bool:
    """Return whether the operator has allowed time to edit slurm.conf during the run."""
    return options.ready_timeout > Options().ready_timeout


def leave_for_edit(ops: Operations, facts: Facts, advice: str) -> Outcome:
    """End the turn of a changed node that needs only the edit and a verification. Raises Stop."""
    since = facts.kept_drain.since if facts.kept_drain else 0
    drain = KeptDrain("rollout", [], "its new Gres in slurm.conf", since)
    stop_if(problem_of(ops.module("_maintenance", kept_drain=drain._asdict())))
    return Outcome(PARTIAL, sentences(advice, TOO_EARLY), is_unavailable=True)
