# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The rules that need a whole pool: which unreachable hosts a run may go past, and which long drains end."""

from __future__ import annotations

from collections.abc import Mapping

from ....module_utils.system.maintenance.pool_notes import Note
from ....module_utils.system.maintenance.state import REBOOTING, RESET
from ...sentences import sentences
from ..model.blocker import DRAIN_ENDED, Blocker, Effect
from ..model.outcome import WORK
from .canaries import advise_override
from .member import Member
from .order import canary_candidates
from .waves import pool_budget

LOST = "It went down during its maintenance, which may do the same to other hosts."
ALL_DOWN = "No other host of its pool answers either."


def judge_unreachable(members: list[Member], notes: Mapping[str, Note], playbook: str) -> list[Member]:
    """Fail the hosts that skip_unreachable would skip, unless the pool can tell that bcd was not working on them."""
    is_all_down = not any(member.is_probed for member in members)
    judged = []
    for member in members:
        blocker = member.blocker
        if blocker and member.is_skipped_unreachable:
            if notes.get(member.host, Note()).is_in_maintenance:
                effect = Effect.FAIL if playbook == RESET else Effect.STOP_POOL
                blocker = Blocker("LostInMaintenance", effect, sentences(LOST, blocker.cause), "Restore it.")
                if playbook in REBOOTING:
                    blocker = blocker.with_fix(advise_override([member.host], playbook))
            elif is_all_down:
                blocker = blocker.with_effect(Effect.FAIL).with_outage(ALL_DOWN if len(members) > 1 else "")
        judged.append(member._replace(blocker=blocker))
    return judged


def end_long_drains(members: list[Member], playbook: str, now: float) -> list[Member]:
    """End the drains that have reached max_drain_days, as far as other hosts wait for them."""
    leaving = _choose_drains_to_end(members, now)
    message = (
        f"Its jobs have outlasted bcd_{playbook}_max_drain_days, so it returns to service and other hosts go first."
    )
    blocker = Blocker(DRAIN_ENDED, Effect.WAIT, message)
    return [member._replace(blocker=blocker) if member.host in leaving else member for member in members]


def _choose_drains_to_end(members: list[Member], now: float) -> set[str]:
    ready = [member for member in members if member.is_target and member.operation == WORK]
    draining = [member for member in ready if member.unavailable and member.has_jobs]
    draining.sort(key=lambda member: member.drain_ends_at)
    stuck = [member.host for member in draining if 0 < member.drain_ends_at <= now]
    queued = _queued_hosts(members, ready)
    control_nodes = {member.host for member in members if member.is_control}

    leaving = set()
    wanted_places = len(queued - control_nodes)
    if queued & control_nodes:
        awaited = {member.host for member in draining} & {*control_nodes, *canary_candidates(members)}
        leaving = awaited.intersection(stuck)
        wanted_places += 0 if awaited else 1  # they go one at a time
    if _is_budget_used_up(members):
        leaving.update(stuck[:wanted_places])
    return leaving


def _queued_hosts(members: list[Member], ready: list[Member]) -> set[str]:
    """Return the hosts that wait for a place in the disruption budget."""
    in_service = {member.host for member in ready if not member.unavailable}
    return in_service | {member.host for member in members if member.claims_place}


def _is_budget_used_up(members: list[Member]) -> bool:
    return sum(1 for member in members if member.unavailable) >= pool_budget(members)
