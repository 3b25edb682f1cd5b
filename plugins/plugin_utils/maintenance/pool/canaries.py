# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide which host of a pool may get a kernel and a driver, from the hosts that have had that pair."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping

from ....module_utils.formats.text import join_first
from ..model.blocker import CANARY_FAILED, Blocker, Effect, Reason, Remedy
from ..model.names import MAX_HOSTS, first_names
from ..model.schedule import ALWAYS
from ..model.trial import Trial
from ..model.work import Request

Faults = dict[str, str]  # by host
WITHOUT_UPDATE = "If the update is the cause, wait for a newer one. A named request then needs a new name."


def judge_pairs(trials: Mapping[str, Trial]) -> tuple[list[str], dict[str, Faults]]:
    """Return the pairs that work, and those that have failed on half or more of their hosts."""
    received = Counter(trial.pair for trial in trials.values() if trial.pair)
    faults: dict[str, Faults] = {}
    for host, trial in trials.items():
        if trial.fault:
            faults.setdefault(trial.pair, {})[host] = trial.fault
    failed = {pair: hosts for pair, hosts in faults.items() if 2 * len(hosts) >= received[pair]}
    return [pair for pair in received if pair not in failed], failed


def expected_pair(trials: Mapping[str, Trial], requests: Collection[str]) -> str:
    """Return the pair that the run's request has last brought, or "". It stands in where nothing predicts one."""
    served = [trial for trial in trials.values() if trial.request in requests]
    return max(served, key=lambda trial: (trial.has_failed_patch, trial.updated_at), default=Trial()).installed


def canary_dates(trials: Collection[Trial], requests: Collection[Request]) -> dict[str, float]:
    """Return when each pair was first verified in this round of patches."""
    names = {request.name for request in requests if request.has_patch} - {""}
    cutoff = max(request.cutoff for request in requests)
    dates: dict[str, float] = {}
    for trial in sorted(trials, key=lambda trial: trial.updated_at):
        is_of_round = trial.request in names or cutoff == ALWAYS or 0 < cutoff <= trial.updated_at
        if is_of_round and trial.updated_at and trial.pair and not trial.fault:
            dates.setdefault(trial.pair, trial.updated_at)
    return dates


def failed_pair_blocker(pair: str, faults: Faults, playbook: str) -> Blocker:
    """Return the blocker of a host that would get a pair which has failed on others."""
    named = join_first((f"{host} ({fault})" for host, fault in faults.items()), MAX_HOSTS)
    blocker = Blocker(
        CANARY_FAILED,
        Effect.FAIL,
        f"No further host gets {pair}, because of {named}.",
        WITHOUT_UPDATE,
        canaries={host: f"It {fault}.\nNo further host gets {pair}." for host, fault in faults.items()},
    )
    return blocker.with_fix(advise_override(faults, playbook))


def failed_outside_blocker(hosts: list[str], playbook: str) -> Blocker:
    cause = f"The maintenance of {first_names(hosts)}, outside this run, failed or was interrupted."
    blocker = Blocker(CANARY_FAILED, Effect.FAIL, cause, "Finish it before you patch other hosts.")
    return blocker.with_fix(advise_override(hosts, playbook))


def advise_override(hosts: Collection[str], playbook: str) -> Reason:
    """Return the advice that lets a pool go on past these hosts."""
    override = f"bcd_{playbook}_ignore_failed={','.join(hosts)}"
    return Reason(fix=f"Add -e {override} if the update is not the cause.", remedy=Remedy(override=override))
