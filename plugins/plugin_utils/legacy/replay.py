# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide each wave from the outcomes of the earlier ones, for the superseded filters. The playbooks use schedule.py."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import islice
from typing import Any, NamedTuple

from .waves import (
    CHANGE,
    DONE,
    FAILED,
    LEFT_OUT,
    NO_ANSWER,
    PLAYBOOKS,
    REBOOT,
    STUCK,
    UNCORDON,
    VERIFY,
    Outcome,
    RolloutResult,
    describe_lost_budget,
    pool_label,
)


class Turn(NamedTuple):
    """A host's action in its wave, or "" for none, and the reason if it is left out. The field names are result
    keys.
    """

    turn: str
    reason: str = ""


def wave_turns(plan: Mapping[str, Any], outcomes: Mapping[str, Outcome], index: int) -> dict[str, Turn]:
    """Return the action of each host in the wave at `index`, given the outcomes of the earlier waves."""
    return next(islice(_replay(plan, outcomes), index, None))


def _replay(plan: Mapping[str, Any], outcomes: Mapping[str, Outcome]) -> Iterator[dict[str, Turn]]:
    """Yield the actions of each wave, given the outcomes of the earlier ones.

    A host with an action but no outcome counts as failed, because its state is unknown. A host without an action
    stays unavailable if it was before.
    """
    ended: dict[str, tuple[str, str]] = {}  # pool -> the host that ended its rollout, and why
    unavailable: dict[str, dict[str, str]] = {}
    proven: set[str] = set()  # the pools in which a canary has passed
    for wave in plan["waves"]:
        actions = _decide_wave(plan, wave, ended, unavailable, proven)
        yield actions
        for host, turn in actions.items():
            pool = plan["pool_of"][host]
            before = plan["pools"][plan["pool_of"][host]]["unavailable"].get(host, "")
            idle = Outcome(LEFT_OUT, before, is_unavailable=bool(before))
            outcome = outcomes.get(host, Outcome(FAILED, NO_ANSWER, is_unavailable=True)) if turn.turn else idle
            if outcome.state == FAILED:
                ended.setdefault(pool, (host, outcome.reason))
            if outcome.state == DONE and turn.turn == CHANGE:
                proven.add(pool)
            if outcome.is_unavailable:
                unavailable.setdefault(pool, {})[host] = outcome.reason


def _decide_wave(
    plan: Mapping[str, Any],
    wave: Iterable[str],
    ended: Mapping[str, tuple[str, str]],
    unavailable: Mapping[str, Mapping[str, str]],
    proven: set[str],
) -> dict[str, Turn]:
    """Return the actions of one wave. Each pool's remaining budget goes to its hosts in order."""
    actions: dict[str, Turn] = {}
    begun: dict[str, int] = {}
    for host in wave:
        pool = plan["pool_of"][host]
        turn = plan["turns"][host]
        gone = unavailable.get(pool, {})
        if turn not in PLAYBOOKS:
            actions[host] = Turn(turn)
        elif pool in ended:
            culprit, why = ended[pool]
            actions[host] = _leave_out(
                plan, pool, host, f"The rollout of {pool_label(pool)} stopped at {culprit}: {why}"
            )
        elif begun.get(pool, 0) >= plan["pools"][pool]["room"] - len(gone):
            actions[host] = _leave_out(plan, pool, host, describe_lost_budget(pool, gone))
        elif turn == CHANGE and pool not in proven and begun.get(pool, 0) >= plan["pools"][pool]["canary"]:
            why = f"No canary of {pool_label(pool)} had passed before this host's wave. Run the playbook again."
            actions[host] = _leave_out(plan, pool, host, why)
        else:
            begun[pool] = begun.get(pool, 0) + 1
            actions[host] = Turn(turn)
    return actions


def _leave_out(plan: Mapping[str, Any], pool: str, host: str, why: str) -> Turn:
    """Leave a host out, but uncordon it if an earlier run cordoned it."""
    return Turn(UNCORDON if host in plan["pools"][pool]["cordoned"] else "", why)


def rollout_result(plan: Mapping[str, Any], outcomes: Mapping[str, Outcome]) -> RolloutResult:
    """Compute the run's result by replaying the decisions that were made for each wave."""
    left_out = dict(plan["left_out"])
    failed = dict(plan["failed"])
    rebooted: list[str] = []
    verified: list[str] = []
    ended = {pool: summary["ended"] for pool, summary in plan["pools"].items() if summary["ended"]}
    for actions in _replay(plan, outcomes):
        for host, (turn, why) in actions.items():
            if why:
                left_out[host] = why
            if not turn:
                continue
            outcome = outcomes.get(host, Outcome(FAILED, NO_ANSWER, is_unavailable=True))
            if outcome.state == LEFT_OUT:
                left_out[host] = outcome.reason
            elif outcome.state != DONE:
                failed[host] = outcome.reason
            if outcome.state == FAILED:
                ended.setdefault(plan["pool_of"][host], host)
            if outcome.state in (DONE, STUCK) and turn in PLAYBOOKS:
                rebooted.append(host)
            if outcome.state in (DONE, STUCK) and turn in (REBOOT, VERIFY):
                verified.append(host)
    return RolloutResult(rebooted, verified, left_out, failed, ended)


def outcomes(hosts: Iterable[str], variables: Mapping[str, Any]) -> dict[str, Outcome]:
    """Return each host's outcome, from its fact bcd_reboot_outcome."""
    by_host = {}
    for host in hosts:
        fact = variables[host].get("bcd_reboot_outcome")
        if isinstance(fact, Mapping) and fact:
            reason = " ".join(str(fact["reason"]).split())
            by_host[host] = Outcome(fact["state"], reason, is_unavailable=bool(fact["away"]))
    return by_host
