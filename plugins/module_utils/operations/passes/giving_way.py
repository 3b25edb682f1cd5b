# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Release the expired, idle holds that are in a unit's way, and try the unit again."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from ...converge.order import Catalog
from ...engine.codes import Disruption
from ...engine.host import Host
from ...engine.outcome import Advice, Outcome, merge_outcomes
from ...engine.plan import Unit
from ...engine.reconcile import Goal, converge
from ...engine.state_files import StateFiles


def with_expired_holds_released(catalog: Catalog) -> Catalog:
    """Return a catalog whose units wait for no hold that gives way."""

    def load(name: str) -> Unit:
        unit = catalog(name)
        return unit._replace(converge=partial(_converge, unit.converge or converge))

    return load


def _converge(
    loop: Callable[..., Outcome], goal: Goal, host: Host, records: StateFiles, max_disruption: Disruption
) -> Outcome:
    outcome = loop(goal, host, records, max_disruption)
    if not any(wait.by_hold for wait in outcome.pending):
        return outcome
    from ...converge.devices import idle_holds  # not for a converged pass

    if release := idle_holds.release_expired(host, records, _held_gpus(outcome)):
        second = loop(goal, host, records, max_disruption)._replace(is_new=outcome.is_new)
        outcome = merge_outcomes(second, [outcome.superseded(), release, second])
    advice = idle_holds.advise_on_tasks_holds(host, records, _held_gpus(outcome))
    return outcome._replace(notes=(*outcome.notes, *map(Advice, advice)))


def _held_gpus(outcome: Outcome) -> list[str] | None:
    """Return the GPUs on which the unit waits for a hold, or None for all."""
    waits = [wait for wait in outcome.pending if wait.by_hold]
    return [gpu for wait in waits for gpu in wait.gpus or ()] if all(wait.gpus for wait in waits) else None
