# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide which host of a pool may get a kernel and a driver, from the hosts that have had those versions."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping

from ....module_utils.formats.text import join_first
from ..model.blocker import CANARY_FAILED, Blocker, Effect, Reason, Remedy
from ..model.canary_state import CanaryState
from ..model.names import MAX_HOSTS, first_names
from ..model.schedule import ALWAYS
from ..model.work import Request

Faults = dict[str, str]  # by host
WITHOUT_UPDATE = "If the update is the cause, wait for a newer one. A named request then needs a new name."


def judge_versions(canary_states: Mapping[str, CanaryState]) -> tuple[list[str], dict[str, Faults]]:
    """Return the versions that work, and those that have failed on half or more of their hosts."""
    received = Counter(canary_state.versions for canary_state in canary_states.values() if canary_state.is_evidence)
    faults: dict[str, Faults] = {}
    for host, canary_state in canary_states.items():
        if canary_state.fault:
            faults.setdefault(canary_state.versions, {})[host] = canary_state.fault
    failed = {versions: hosts for versions, hosts in faults.items() if 2 * len(hosts) >= received[versions]}
    return [versions for versions in received if versions not in failed], failed


def expected_versions(canary_states: Mapping[str, CanaryState], requests: Collection[str]) -> str:
    """Return the versions that the run's request has last brought, or "". They stand in for a prediction."""
    served = [canary_state for canary_state in canary_states.values() if canary_state.request in requests]
    return max(
        served, key=lambda canary_state: (canary_state.has_failed_patch, canary_state.updated_at), default=CanaryState()
    ).installed


def canary_dates(canary_states: Collection[CanaryState], requests: Collection[Request]) -> dict[str, float]:
    """Return the time of their first verification in this round of patches, by versions."""
    names = {request.name for request in requests if request.has_patch} - {""}
    cutoff = max(request.cutoff for request in requests)
    dates: dict[str, float] = {}
    for canary_state in sorted(canary_states, key=lambda canary_state: canary_state.updated_at):
        is_of_round = canary_state.request in names or cutoff == ALWAYS or 0 < cutoff <= canary_state.updated_at
        if is_of_round and canary_state.updated_at and canary_state.is_evidence and not canary_state.fault:
            dates.setdefault(canary_state.versions, canary_state.updated_at)
    return dates


def failed_versions_blocker(versions: str, faults: Faults, playbook: str) -> Blocker:
    """Return the blocker of a host that would get versions which have failed on others."""
    named = join_first((f"{host} ({fault})" for host, fault in faults.items()), MAX_HOSTS)
    blocker = Blocker(
        CANARY_FAILED,
        Effect.FAIL,
        f"No further host gets {versions}, because of {named}.",
        WITHOUT_UPDATE,
        canaries={host: f"It {fault}.\nNo further host gets {versions}." for host, fault in faults.items()},
    )
    return blocker.with_fix(advise_override(faults, playbook))


def failed_outside_blocker(hosts: list[str], playbook: str) -> Blocker:
    cause = f"The maintenance of {first_names(hosts)}, outside this run, failed or was interrupted."
    blocker = Blocker(CANARY_FAILED, Effect.FAIL, cause, "Finish it before you patch other hosts.")
    return blocker.with_fix(advise_override(hosts, playbook))


def advise_override(hosts: Collection[str], playbook: str) -> Reason:
    """Return the advice that lets a pool go on past these hosts."""
    override = f"bcd_{playbook}_ignore_failed={','.join(hosts)}"
    return Reason(
        fix=f"Add the extra variable {override} if the update is not the cause.", remedy=Remedy(override=override)
    )
