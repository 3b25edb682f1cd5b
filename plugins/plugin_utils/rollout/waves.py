# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan and replay the waves of a reboot or rollout, so that no pool exceeds its disruption budget.

A host's action is its "turn" in the plan. `reboot`, or `change` in a rollout, uses the pool's budget. `prove` verifies
a host that was rebooted earlier, `release` uncordons one that an earlier run cordoned, and `roll back` restores one
that failed. These make nothing unavailable, so they always run, and first, because a failure there stops the pool.

The plan is a mapping of plain values, since it is kept as a fact between two plays:

    waves      hosts by wave, in order; queue, the same in one list; sizes, how many each wave has
    turns      host in the queue -> its turn
    pool_of    host in the queue -> its pool
    pools      pool -> size, allowed, room (the budget left), unavailable (host -> why), cordoned (by bcd),
               ended (by host), waves, and in a rollout canary (the size of the first wave)
    left_out   host that is due -> why it has no turn
    failed     host -> its error
    looked     how many hosts of this run were probed
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import count, islice
from typing import Any, NamedTuple

from .budget import Limit, allowed_hosts, parse_limit

REBOOT, CHANGE, VERIFY, UNCORDON, ROLL_BACK = "reboot", "change", "prove", "release", "roll back"
PLAYBOOKS = {REBOOT: "reboot", CHANGE: "rollout"}  # the actions that use the budget
DONE, FAILED, STUCK, LEFT_OUT = "done", "failed", "stuck", "left out"  # outcomes
REFUSED = "refused"  # the outcome of a host that stays up and fails, without stopping its pool
NO_ANSWER = "The host did not respond."


class HostState(NamedTuple):
    """A host's state before the reboots. Each string is a reason, or "" if it does not apply.

    `is_target`: this run may change the host. `unavailable`: why it counts against the budget now. `probe_error`:
    why it could not be probed. `error`: why it stops its pool's rollout. `skip_reason`: why it is left out although
    a reboot is due. `stays_unavailable`: this run cannot bring it back. `cordoned`: an earlier run recorded that it
    cordoned the Node. `is_due`: it needs a reboot or change. `was_rebooted`: a reboot has yet to be verified.
    `is_refused`: the skip also fails the host.

    Only in a rollout: `canary`: the first wave, as hosts or a percentage. `is_harmless`: its change needs no
    drain, so it is a poor canary. `stops_pool`: its error counts even from outside the run. `goes_back`: it is
    rolled back.
    """

    host: str
    pool: str
    site: str = ""
    is_target: bool = True
    unavailable: str = ""
    probe_error: str = ""
    error: str = ""
    skip_reason: str = ""
    stays_unavailable: bool = False
    cordoned: bool = False
    is_due: bool = False
    was_rebooted: bool = False
    max_unavailable: Limit = Limit(1)
    is_refused: bool = False
    canary: int | str = 0
    is_harmless: bool = False
    stops_pool: bool = False
    goes_back: bool = False


class Rollout(NamedTuple):
    """The plan of one pool."""

    waves: list[list[str]]
    turns: dict[str, str]
    left_out: dict[str, str]
    failed: dict[str, str]
    summary: dict[str, Any]


class Outcome(NamedTuple):
    """The result of a host's action. `is_unavailable` describes the host afterwards."""

    state: str
    reason: str = ""
    is_unavailable: bool = False


class Turn(NamedTuple):
    """A host's action in its wave, or "" for none, and the reason if it is left out. The field names are result
    keys.
    """

    turn: str
    reason: str = ""


def plan_waves(states: Iterable[HostState], action: str = REBOOT) -> dict[str, Any]:
    """Plan the waves for all hosts of the pools, including those outside the run, keeping their order.

    A pool's budget is the lowest that any of its hosts sets.
    """
    pools: dict[str, list[HostState]] = {}
    for state in states:
        pools.setdefault(state.pool, []).append(state)
    rollouts = {
        pool: _plan_pool(pool, hosts, min(allowed_hosts(state.max_unavailable, len(hosts)) for state in hosts), action)
        for pool, hosts in pools.items()
    }
    depth = max((len(rollout.waves) for rollout in rollouts.values()), default=0)
    waves = [
        [host for rollout in rollouts.values() if index < len(rollout.waves) for host in rollout.waves[index]]
        for index in range(depth)
    ]
    targets = [state for hosts in pools.values() for state in hosts if state.is_target]
    return {
        "waves": waves,
        "queue": [host for wave in waves for host in wave],
        "sizes": [len(wave) for wave in waves],
        "turns": {host: turn for rollout in rollouts.values() for host, turn in rollout.turns.items()},
        "pool_of": {state.host: state.pool for state in targets},
        "pools": {pool: rollout.summary for pool, rollout in rollouts.items()},
        "left_out": {host: why for rollout in rollouts.values() for host, why in rollout.left_out.items()},
        "failed": {host: why for rollout in rollouts.values() for host, why in rollout.failed.items()},
        "looked": len(targets),
    }


def _plan_pool(pool: str, hosts: list[HostState], budget: int, action: str) -> Rollout:
    """Plan one pool: verifications and uncordons first, then the unavailable hosts that are due, then the others."""
    targets = [state for state in hosts if state.is_target]
    failed = {state.host: state.probe_error or state.error for state in targets if state.probe_error or state.error}
    stops = [
        state for state in hosts if state.stops_pool or (state.is_target and state.error and not state.probe_error)
    ]
    turns = {state.host: _action(state, action) for state in targets if state.host not in failed or state.goes_back}
    left_out = {
        state.host: state.skip_reason for state in targets if state.host in turns and state.is_due and state.skip_reason
    }
    failed.update(
        {state.host: left_out.pop(state.host) for state in targets if state.is_refused and state.host in left_out}
    )
    returning = {host for host, turn in turns.items() if turn}  # if unavailable, their own action brings them back
    still_unavailable = {
        state.host: state.unavailable
        for state in hosts
        if state.unavailable and (state.stays_unavailable or state.host not in returning)
    }
    room = max(0, budget - len(still_unavailable))
    why = _pool_blocked_reason(pool, stops, still_unavailable, budget, action)
    if why:
        for state in targets:
            if turns.get(state.host) == action:
                left_out[state.host] = why
                turns[state.host] = UNCORDON if state.cordoned else ""
    first = [state.host for state in targets if turns.get(state.host) in (VERIFY, UNCORDON, ROLL_BACK)]
    due = [state for state in targets if turns.get(state.host) == action]
    gone = _interleave_sites(state for state in due if state.unavailable)
    others = _interleave_sites(state for state in due if not state.unavailable and not state.is_harmless)
    others += _interleave_sites(state for state in due if not state.unavailable and state.is_harmless)
    canary = min((allowed_hosts(parse_limit(state.canary), len(hosts)) for state in targets if state.canary), default=0)
    sizes = (min(canary * 2**number, room) or room for number in count())
    waves = [*([first] if first else []), *_chunks(gone, sizes), *_chunks(others, sizes)]
    summary = {
        "size": len(hosts),
        "allowed": budget,
        "room": room,
        "unavailable": {state.host: state.unavailable for state in hosts if state.unavailable},
        "cordoned": [state.host for state in targets if state.cordoned],
        "ended": stops[0].host if stops else "",
        **({"canary": canary} if canary else {}),
        "waves": [wave for wave in waves if wave],
    }
    return Rollout(waves, {host: turn for host, turn in turns.items() if turn}, left_out, failed, summary)


def _action(state: HostState, action: str) -> str:
    if state.goes_back:
        return ROLL_BACK
    if state.is_due and not state.skip_reason:
        return action
    if state.was_rebooted and not state.is_due:
        return VERIFY
    return UNCORDON if state.cordoned and not state.stays_unavailable else ""  # none while it is going down


def _pool_blocked_reason(
    pool: str, stops: list[HostState], still_unavailable: Mapping[str, str], budget: int, action: str
) -> str:
    """Return why no host of the pool may take the action, or "" if one may."""
    if stops:
        return (
            f"{action.capitalize()}s in {pool_label(pool)} are blocked until {stops[0].host} is fixed: {stops[0].error}"
        )
    return (
        "" if budget > len(still_unavailable) else _describe_exhausted_budget(pool, still_unavailable, budget, action)
    )


def _describe_exhausted_budget(pool: str, unavailable: Mapping[str, str], budget: int, action: str) -> str:
    """Describe an exhausted budget and the hosts that use it up."""
    named = [f"{host} ({why})" for host, why in list(unavailable.items())[:5]]
    more = f" and {len(unavailable) - 5} more" if len(unavailable) > 5 else ""
    return (
        f"The disruption budget of {pool_label(pool)} ({budget} host{'' if budget == 1 else 's'}) is used up by "
        f"{', '.join(named)}{more}. Bring {'it' if len(unavailable) == 1 else 'them'} back, or raise "
        f"bcd_{PLAYBOOKS[action]}_max_unavailable."
    )


def pool_label(pool: str) -> str:
    """Name a pool in a message. Hosts without bcd_pool count as one default pool."""
    return f"pool {pool}" if pool else "the default pool"


def _interleave_sites(hosts: Iterable[HostState]) -> list[str]:
    """Interleave hosts by site, so that one wave does not take down a whole site."""
    sites: dict[str, list[str]] = {}
    for state in hosts:
        sites.setdefault(state.site, []).append(state.host)
    rows = [sites[site] for site in sorted(sites)]
    return [row[index] for index in range(max(map(len, rows), default=0)) for row in rows if index < len(row)]


def _chunks(hosts: list[str], sizes: Iterator[int]) -> Iterator[list[str]]:
    while hosts:
        size = next(sizes, len(hosts))
        yield hosts[:size]
        hosts = hosts[size:]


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
            pool, before = plan["pool_of"][host], plan["pools"][plan["pool_of"][host]]["unavailable"].get(host, "")
            idle = Outcome(LEFT_OUT, before, bool(before))
            outcome = outcomes.get(host, Outcome(FAILED, NO_ANSWER, True)) if turn.turn else idle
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
        pool, turn = plan["pool_of"][host], plan["turns"][host]
        gone = unavailable.get(pool, {})
        if turn not in PLAYBOOKS:
            actions[host] = Turn(turn)
        elif pool in ended:
            culprit, why = ended[pool]
            actions[host] = _leave_out(
                plan, pool, host, f"The rollout of {pool_label(pool)} stopped at {culprit}: {why}"
            )
        elif begun.get(pool, 0) >= plan["pools"][pool]["room"] - len(gone):
            actions[host] = _leave_out(plan, pool, host, _describe_lost_budget(pool, gone))
        elif turn == CHANGE and pool not in proven and begun.get(pool, 0) >= plan["pools"][pool]["canary"]:
            why = f"No canary of {pool_label(pool)} had passed before this host's wave. Run the playbook again."
            actions[host] = _leave_out(plan, pool, host, why)
        else:
            begun[pool] = begun.get(pool, 0) + 1
            actions[host] = Turn(turn)
    return actions


def _describe_lost_budget(pool: str, gone: Mapping[str, str]) -> str:
    named = ", ".join(f"{host} ({why.rstrip('.')})" for host, why in gone.items())
    return f"The disruption budget of {pool_label(pool)} is now used up by {named}. Restore the unavailable hosts."


def _leave_out(plan: Mapping[str, Any], pool: str, host: str, why: str) -> Turn:
    """Leave a host out, but uncordon it if an earlier run cordoned it."""
    return Turn(UNCORDON if host in plan["pools"][pool]["cordoned"] else "", why)


class RolloutResult(NamedTuple):
    """The result of the whole run. `rebooted` also has the hosts that a rollout changed."""

    rebooted: list[str]
    verified: list[str]
    left_out: dict[str, str]
    failed: dict[str, str]
    ended: dict[str, str]  # pool -> the host that ended its rollout


def rollout_result(plan: Mapping[str, Any], outcomes: Mapping[str, Outcome]) -> RolloutResult:
    """Compute the run's result by replaying the decisions that were made for each wave."""
    left_out, failed = dict(plan["left_out"]), dict(plan["failed"])
    rebooted: list[str] = []
    verified: list[str] = []
    ended = {pool: summary["ended"] for pool, summary in plan["pools"].items() if summary["ended"]}
    for actions in _replay(plan, outcomes):
        for host, (turn, why) in actions.items():
            if why:
                left_out[host] = why
            if not turn:
                continue
            outcome = outcomes.get(host, Outcome(FAILED, NO_ANSWER, True))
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
