# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the waves of a rollout, reboot or reset, so that no pool exceeds its disruption budget.

A host's action is its "turn" in the plan. `reboot`, `change` and `reset` use the pool's budget. `prove` verifies
a host that was rebooted earlier, `release` uncordons one that an earlier run cordoned, and `roll back` restores one
that failed. These make nothing unavailable, so they always run, and first, because a failure there stops the pool.

The plan is a mapping of plain values, which the superseded filters return:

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
from itertools import chain, count, zip_longest
from typing import Any, Final, Literal, NamedTuple

from ...module_utils.formats.text import join_first
from .budget import Limit, allowed_hosts, parse_limit

REBOOT = "reboot"
CHANGE = "change"
RESET = "reset"
VERIFY = "prove"
UNCORDON = "release"
ROLL_BACK = "roll back"
PLAYBOOKS = {REBOOT: "reboot", CHANGE: "rollout", RESET: "reset"}  # the actions that use the budget
State = Literal["done", "failed", "stuck", "left out", "refused"]
DONE: Final = "done"
FAILED: Final = "failed"  # stops the pool
STUCK: Final = "stuck"  # verified, but not back in service
LEFT_OUT: Final = "left out"
REFUSED: Final = "refused"  # fails without stopping the pool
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
    rolled back. `has_jobs`: its drain may take hours, so it comes after the idle hosts.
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
    has_jobs: bool = False
    is_probed: bool = True

    @property
    def has_work(self) -> bool:
        """Whether a run may want to act on the host."""
        return self.is_due or self.cordoned or self.was_rebooted or self.goes_back


class Rollout(NamedTuple):
    """The plan of one pool."""

    waves: list[list[str]]
    turns: dict[str, str]
    left_out: dict[str, str]
    failed: dict[str, str]
    summary: dict[str, Any]


class Outcome(NamedTuple):
    """The result of a host's action. `is_unavailable` describes the host afterwards, and `remains` what it now has."""

    state: State
    reason: str = ""
    is_unavailable: bool = False
    is_rolled_back: bool = False
    remains: str = ""


class RolloutResult(NamedTuple):
    """The result of the whole run. `rebooted` also has the hosts that a rollout or a reset changed."""

    rebooted: list[str]
    verified: list[str]
    left_out: dict[str, str]
    failed: dict[str, str]
    ended: dict[str, str]  # pool -> the host that ended its rollout


def plan_waves(states: Iterable[HostState], action: str = REBOOT) -> dict[str, Any]:
    """Plan the waves for all hosts of the pools, including those outside the run, keeping their order.

    A pool's budget is the lowest that any of its hosts sets.
    """
    pools: dict[str, list[HostState]] = {}
    for state in states:
        pools.setdefault(state.pool, []).append(state)
    rollouts = {pool: _plan_pool(pool, hosts, action) for pool, hosts in pools.items()}
    waves = _side_by_side(rollout.waves for rollout in rollouts.values())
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


def _side_by_side(pools: Iterable[list[list[str]]]) -> list[list[str]]:
    """Join the first waves of all pools, then their second waves, and so on."""
    return [list(chain(*waves)) for waves in zip_longest(*pools, fillvalue=())]


def _plan_pool(pool: str, hosts: list[HostState], action: str) -> Rollout:
    budget = min(allowed_hosts(state.max_unavailable, len(hosts)) for state in hosts)
    targets = [state for state in hosts if state.is_target]
    stops = list(filter(_stops_pool, hosts))
    turns, left_out, failed = _sort_out(targets, action)
    still_unavailable = _still_unavailable(hosts, turns)
    if why := _pool_blocked_reason(pool, stops, still_unavailable, budget, action):
        left_out.update(dict.fromkeys(_cancel_turns(targets, turns, action), why))
    room = max(0, budget - len(still_unavailable))
    canary = _canary_size(targets, len(hosts))
    waves = _waves(targets, turns, wave_sizes(canary, room))
    summary = {
        "size": len(hosts),
        "allowed": budget,
        "room": room,
        "unavailable": {state.host: state.unavailable for state in hosts if state.unavailable},
        "cordoned": [state.host for state in targets if state.cordoned],
        "ended": stops[0].host if stops else "",
        **({"canary": canary} if canary else {}),
        "waves": waves,
    }
    return Rollout(waves, turns, left_out, failed, summary)


def _stops_pool(state: HostState) -> bool:
    return state.stops_pool or bool(state.is_target and state.error and not state.probe_error)


def _still_unavailable(hosts: list[HostState], turns: Mapping[str, str]) -> dict[str, str]:
    """Return the unavailable hosts that no turn brings back, with the reasons."""
    return {
        state.host: state.unavailable
        for state in hosts
        if state.unavailable and (state.stays_unavailable or state.host not in turns)
    }


def _canary_size(targets: list[HostState], pool_size: int) -> int:
    """Return the smallest canary that any host sets, or 0 if none does."""
    return min((allowed_hosts(parse_limit(state.canary), pool_size) for state in targets if state.canary), default=0)


def _sort_out(targets: list[HostState], action: str) -> tuple[dict[str, str], dict[str, str], dict[str, str]]:
    """Return the hosts' own actions, why some are left out, and why some have failed."""
    failed = {state.host: state.probe_error or state.error for state in targets if state.probe_error or state.error}
    turns = {}
    left_out = {}
    for state in targets:
        if state.host in failed and not state.goes_back:
            continue
        if turn := _action(state, action):
            turns[state.host] = turn
        if state.is_due and state.skip_reason:
            if state.is_refused:
                failed[state.host] = state.skip_reason
            else:
                left_out[state.host] = state.skip_reason
    return turns, left_out, failed


def _cancel_turns(targets: list[HostState], turns: dict[str, str], action: str) -> list[str]:
    """Take the action out of `turns`, and return the hosts that had it. An earlier run's cordon is still lifted."""
    due = [state for state in targets if turns.get(state.host) == action]
    for state in due:
        if state.cordoned:
            turns[state.host] = UNCORDON
        else:
            del turns[state.host]
    return [state.host for state in due]


def wave_sizes(canary: int, room: int) -> Iterator[int]:
    """Yield the size of each wave: from the canary's, doubling up to the budget that is left."""
    return (min(canary << min(number, 32), room) or room for number in count())


def _waves(targets: list[HostState], turns: Mapping[str, str], sizes: Iterator[int]) -> list[list[str]]:
    """Verifications, uncordons and rollbacks come first, then the unavailable hosts that are due, then the others."""
    waves = []
    if first := [host for host, turn in turns.items() if turn not in PLAYBOOKS]:
        waves.append(first)
    due = [state for state in targets if turns.get(state.host) in PLAYBOOKS]
    return waves + _budgeted_waves(due, sizes)


def _budgeted_waves(due: list[HostState], sizes: Iterator[int]) -> list[list[str]]:
    gone = _interleave_sites(state for state in due if state.unavailable)
    others = [
        host
        for kind in ((False, False), (False, True), (True, False), (True, True))
        for host in _interleave_sites(
            state for state in due if not state.unavailable and (state.is_harmless, state.has_jobs) == kind
        )
    ]
    return [*_chunks(gone, sizes), *_chunks(others, sizes)]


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
    if budget > len(still_unavailable):
        return ""
    return _describe_exhausted_budget(pool, still_unavailable, budget, action)


def _describe_exhausted_budget(pool: str, unavailable: Mapping[str, str], budget: int, action: str) -> str:
    """Describe an exhausted budget and the hosts that use it up."""
    named = join_first((f"{host} ({why})" for host, why in unavailable.items()), 5)
    noun = "host" if budget == 1 else "hosts"
    pronoun = "it" if len(unavailable) == 1 else "them"
    return (
        f"The disruption budget of {pool_label(pool)} ({budget} {noun}) is used up by {named}. "
        f"Bring {pronoun} back, or raise bcd_{PLAYBOOKS[action]}_max_unavailable."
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


def describe_lost_budget(pool: str, gone: Mapping[str, str]) -> str:
    """Describe a budget that was used up during the run."""
    named = ", ".join(f"{host} ({why.rstrip('.')})" for host, why in gone.items())
    return f"The disruption budget of {pool_label(pool)} is now used up by {named}. Restore the unavailable hosts."
