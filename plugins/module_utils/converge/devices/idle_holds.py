# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Idle holds outside a pass over the holds: release the expired ones for a unit, and say how to release the others."""

from __future__ import annotations

from collections.abc import Collection

from ...engine.host import Host
from ...engine.outcome import Advice, Outcome
from ...engine.predicted_host import deferred, is_known
from ...engine.state_files import StateFiles
from ...engine.writer_kinds import TASK
from ...holds.assignment import HOLD
from ...holds.idle import GIVES_WAY, advise_on_task, holds_on
from ...holds.probe import read_held
from ...holds.slices import read_slices
from ...holds.state import Held
from ...holds.users import Users
from .all_holds import release_for_unit


def read_expired(host: Host) -> list[Held]:
    """Return the holds that give way if they are idle; none if this account cannot tell."""
    return [held for held in _plain_holds(host) if held.has_expired(host.time(), host.boot_id())]


def release_expired(host: Host, records: StateFiles, gpus: Collection[str] | None) -> Outcome | None:
    """Release the expired, idle holds on these GPUs, or on any. Return the work, or None if no hold gives way."""
    names = _idle_among(host, read_expired(host), gpus)
    if not names:
        return None
    outcome = release_for_unit(names, host, records)
    left = {held.allocation for held in _plain_holds(host)}
    notes = tuple(Advice(GIVES_WAY.format(name)) for name in names if name not in left)
    work = outcome.superseded()._replace(notes=notes, step_notes=notes, warnings=(), diff=())  # it has env files
    return work if left.isdisjoint(names) else work._replace(state=outcome.state, failure=outcome.failure)


def advise_on_tasks_holds(host: Host, records: StateFiles, gpus: Collection[str] | None = None) -> list[str]:
    """Return, for each idle hold of a task on these GPUs, when it gives way or else how to release it."""
    holds = _plain_holds(host)
    asked = deferred(records.asked) if holds else None
    writers = asked.hold_writers if is_known(asked) and asked else {}
    of_tasks = {held.allocation: held for held in holds if writers.get(held.allocation) == TASK}
    idle = _idle_among(host, list(of_tasks.values()), gpus)
    return list(filter(None, (advise_on_task(of_tasks[name], host.time(), host.boot_id()) for name in idle)))


def _plain_holds(host: Host) -> list[Held]:
    holds = deferred(read_held, host)
    return [held for held in holds.values() if held.binding == HOLD and not held.error] if is_known(holds) else []


def _idle_among(host: Host, holds: list[Held], gpus: Collection[str] | None) -> list[str]:
    holds = holds if gpus is None else holds_on(gpus, holds)
    if not holds:
        return []
    users = Users(host, deferred(read_slices, host))
    uses = {held.allocation: deferred(users.describe_use, held) for held in holds}
    return [name for name, use in uses.items() if is_known(use) and not use]
