# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the waves of a run, so that no pool exceeds its disruption budget."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Mapping
from itertools import chain

from ....module_utils.formats.text import counted, join_first
from ..model.blocker import BUDGET_USED_UP, POOL_BLOCKED, Blocker, Effect
from ..model.budget import allowed_hosts, parse_limit
from ..model.names import MAX_HOSTS, pool_label
from ..model.outcome import UNCORDON, WORK, Operation
from .member import Member
from .order import canary_candidates, order_waves, wave_sizes
from .plan import Plan, PoolPlan

WORK_NOUNS = {"rollout": "change", "patch": "patch", "reboot": "reboot", "reset": "reset"}
EMPTY_IT = "Or end the workloads of the skipped host: it is out of service already."


def plan_waves(members: Iterable[Member], playbook: str) -> Plan:
    """Plan the waves for all hosts of the pools, including those outside the run, keeping their order."""
    pools: dict[str, list[Member]] = {}
    for member in members:
        pools.setdefault(member.pool, []).append(member)
    plan = Plan(playbook)
    for name, hosts in pools.items():
        _add_pool(plan, name, hosts)
    hosts = list(chain(*pools.values()))
    plan.control_nodes = {member.host: member.role for member in hosts if member.is_control}
    hosts.sort(key=lambda member: member.goes_last)
    plan.alone = [member.host for member in hosts if member.goes_alone and member.host in plan.operations]
    plan.waves = _merge_pools([pool.waves for pool in plan.pools.values()], plan.alone)
    return plan


def _merge_pools(pools: list[list[list[str]]], alone: list[str]) -> list[list[str]]:
    """Put the pools' waves side by side. The hosts `alone` follow in their order, when no other host is next."""
    queues = [deque(waves) for waves in pools]
    merged = []
    while waiting := [queue for queue in queues if queue]:
        together = [queue for queue in waiting if queue[0][0] not in alone]
        chosen = together or [min(waiting, key=lambda queue: alone.index(queue[0][0]))]
        merged.append([host for queue in chosen for host in queue.popleft()])
    return merged


def pool_budget(members: list[Member]) -> int:
    """Return how many hosts of a pool may be unavailable. The lowest setting applies."""
    return min(allowed_hosts(member.max_unavailable, len(members)) for member in members)


def _add_pool(plan: Plan, name: str, members: list[Member]) -> None:
    targets = [member for member in members if member.is_target]
    budget = pool_budget(members)
    culprit = next((member for member in members if member.stops_pool), None)
    lasting = _lasting_outages(members)
    of_pool = None
    if culprit and culprit.blocker:
        of_pool = _blocked_by(culprit, culprit.blocker)
    elif len(lasting) >= budget:
        of_pool = budget_used_up(name, lasting, budget, plan.playbook)

    operations = _assign_operations(plan, targets, of_pool, allows_exempt=culprit is None)
    free_budget = budget - len(lasting)
    if free_budget < 1:  # exempt hosts go one at a time
        free_budget = 1 if WORK in operations.values() else 0
    canary = _canary_size(targets, len(members))
    plan.pools[name] = PoolPlan(
        size=len(members),
        allowed=budget,
        free_budget=free_budget,
        unavailable={member.host: member.unavailable for member in members if member.unavailable},
        releasable=[member.host for member in targets if member.unfinished_work.needs_release],
        reserved=[member.host for member in members if member.claims_place],
        culprit=culprit.host if culprit else "",
        canary=canary,
        canary_candidates=canary_candidates(targets),
        waves=order_waves(targets, operations, wave_sizes(canary, free_budget)),
    )


def _assign_operations(
    plan: Plan, targets: list[Member], of_pool: Blocker | None, *, allows_exempt: bool
) -> dict[str, Operation]:
    """Add each host's operation and blocker to the plan, and return the operations. `of_pool` blocks work."""
    operations: dict[str, Operation] = {}
    for member in targets:
        operation = member.operation
        is_exempt = allows_exempt and member.is_exempt_from_budget
        if of_pool and operation == WORK and not is_exempt:
            advice = EMPTY_IT if allows_exempt and member.is_stranded else ""
            plan.blockers[member.host] = of_pool.with_fix(advice)
            operation = UNCORDON if member.unfinished_work.needs_release else None
        elif member.blocker and (member.is_due or member.has_error or member.is_unfit or member.effect is Effect.ABORT):
            plan.blockers[member.host] = member.blocker
        if operation:
            operations[member.host] = operation
        plan.pool_of[member.host] = member.pool
    plan.operations.update(operations)
    return operations


def _lasting_outages(members: list[Member]) -> dict[str, str]:
    """Return the unavailable hosts that this run does not bring back, with the reasons."""
    return {it.host: it.unavailable for it in members if it.unavailable and not it.returns_to_service}


def _canary_size(targets: list[Member], pool_size: int) -> int:
    """Return the smallest canary that any host sets, or 0 if none does."""
    limits = [parse_limit(member.canary) for member in targets if member.canary]
    return min((allowed_hosts(limit, pool_size) for limit in limits), default=0)


def _blocked_by(culprit: Member, blocker: Blocker) -> Blocker:
    return Blocker(POOL_BLOCKED, Effect.SKIP, f"{culprit.host} stopped the pool: {blocker.cause}", blocker.fix)


def budget_used_up(pool: str, unavailable: Mapping[str, str], budget: int, playbook: str) -> Blocker:
    """Return the blocker of a host for which these `unavailable` ones, each with its reason, leave no place."""
    named = join_first((f"{host} ({why})" for host, why in unavailable.items()), MAX_HOSTS)
    pronoun = "it" if len(unavailable) == 1 else "them"
    return Blocker(
        BUDGET_USED_UP,
        Effect.SKIP,
        f"The disruption budget of {pool_label(pool)} ({counted(budget, 'host')}) is used up by {named}.",
        f"Bring {pronoun} back, or set bcd_{playbook}_max_unavailable: {len(unavailable) + 1} for the pool.",
    )
