# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Reconcile several units in order, and repeat those that a later unit may have affected."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import Any

from ..engine.codes import Disruption
from ..engine.host import Host
from ..engine.outcome import Outcome, StepResult, merge_outcomes
from ..engine.plan import Unit
from ..engine.predicted_host import PredictedHost
from ..engine.reconcile import Goal, converge
from ..engine.secret import RunContext
from ..engine.state_files import StateFiles
from ..engine.unit_names import CONTAINER_TOOLKIT, KERNEL_MODULES, NVIDIA_DRIVER, WITH_BOOT_ARGUMENTS, WITH_SHARED_STEP
from ..errors import BcdError, Refused, StepFailed
from .accepted_input import remember_unit, remembering_unit
from .result import failed_outcome
from .summary import UnitRequest
from .without_gpu import fit_to_host

Catalog = Callable[[str], Unit]  # by wire name; raises Refused

MAX_ROUNDS = 5  # how often one pass may reconcile a unit
EMPTY_CONTEXT = RunContext()


class _OwnClauses:
    """In check mode, tracks which "known after ..." clauses each unit's own steps introduced.

    When a unit is reconciled again, it does not report as unknown what follows from its own steps.
    """

    def __init__(self, host: Host) -> None:
        self._host = host
        self._known = self._clauses()
        self._own: dict[str, set[str]] = {}

    def filter(self, outcome: Outcome, earlier: Outcome | None) -> Outcome:
        """Return the latest outcome without the lines that follow from the unit's `earlier` steps."""
        clauses = self._clauses()
        own = self._own.setdefault(outcome.unit, set())
        if earlier is not None:
            outcome = _without_own_unknowns(outcome, earlier, own)
        own |= clauses - self._known
        self._known = clauses
        return outcome

    def _clauses(self) -> set[str]:
        return set(self._host.clauses) if isinstance(self._host, PredictedHost) else set()


def reconcile_units(
    requests: Sequence[UnitRequest],
    catalog: Catalog,
    host: Host,
    records: StateFiles,
    max_disruption: Disruption,
    context: RunContext = EMPTY_CONTEXT,
) -> dict[str, Outcome]:
    """Return each unit's outcome by name. One unit's failure does not stop the others.

    After a unit changes the host, the units before it are reconciled again, unless they failed for a reason
    that it cannot have removed. A shared step that another unit may need too runs in the second round, in the first
    unit that reached it, because check mode cannot always predict the later unit.
    """
    context = _with_section(context, requests)
    outcomes: dict[str, Outcome] = {}
    due = {request.unit for request in requests}
    sharing = due.intersection(WITH_SHARED_STEP)  # until their first reconcile
    changed: set[str] = set()
    own = None
    if host.predicted:
        own = _OwnClauses(host)
    for _round in range(MAX_ROUNDS):
        changed = set()
        for request in requests:
            if request.unit not in due:
                continue
            due.discard(request.unit)
            may_share = request.unit in sharing
            sharing.discard(request.unit)
            context = context._replace(postpones_shared=may_share and bool(sharing or context.postponed))
            outcome = reconcile_unit(request, catalog, host, records, max_disruption, context)
            if outcome.postponed:
                if outcome.failure is None or not context.postponed:  # else the earlier unit runs the step
                    due.add(request.unit)
                context = context._replace(postponed={**context.postponed, request.unit: outcome.postponed})
            earlier = outcomes.get(request.unit)
            if own is not None:
                outcome = own.filter(outcome, earlier)
            if _has_changed(outcome, earlier, host.predicted):
                changed.add(request.unit)
                due |= {
                    unit for unit, seen in outcomes.items() if unit != request.unit and _may_repeat(seen, request.unit)
                }
            outcomes[request.unit] = outcome if earlier is None else _after_repeat(earlier, outcome, host.predicted)
        if not due:
            return outcomes
    for unit in changed:
        outcomes[unit] = _fail_oscillation(outcomes[unit], sorted(changed | due))
    return outcomes


def _with_section(context: RunContext, requests: Sequence[UnitRequest]) -> RunContext:
    """Add what a unit may know of the others in the run. A unit's own module cannot know which tasks follow."""
    if context.option:
        return context
    driver = _driver_settings(requests)
    context = context._replace(units=_staying(requests), driver=driver or context.driver)
    return context._replace(writes_cdi_spec=any(map(_writes_cdi_spec, requests)), open_driver=driver.get("open"))


def _staying(requests: Sequence[UnitRequest]) -> frozenset[str]:
    return frozenset(request.unit for request in requests if not request.leaves)


def _writes_cdi_spec(request: UnitRequest) -> bool:
    if request.unit != CONTAINER_TOOLKIT or request.leaves or not isinstance(request.settings, Mapping):
        return False
    return request.settings.get("cdi") is not False


def _driver_settings(requests: Sequence[UnitRequest]) -> Mapping[str, Any]:
    for request in requests:
        if request.unit == NVIDIA_DRIVER and not request.leaves and isinstance(request.settings, Mapping):
            return request.settings
    return {}


def reconcile_unit(
    request: UnitRequest,
    catalog: Catalog,
    host: Host,
    records: StateFiles,
    max_disruption: Disruption,
    context: RunContext,
) -> Outcome:
    """Reconcile one unit."""
    try:
        unit = catalog(request.unit)
        if isinstance(request.settings, Refused):
            raise request.settings
    except Refused as error:
        return failed_outcome(request.unit, error)

    settings = None if request.leaves else request.settings
    if settings is not None:
        unit = fit_to_host(unit, settings, host, records, context)
    if not host.predicted:
        unit = remembering_unit(unit, settings, records)
    loop: Callable[..., Outcome] = unit.converge or converge
    return loop(Goal(unit, settings, context), host, records, max_disruption)


def _may_repeat(outcome: Outcome, changed: str) -> bool:
    """The driver's packages may bring a module that kernel-modules could not load, or that a new menu lacked."""
    if outcome.failure is None:
        return True
    return changed == NVIDIA_DRIVER and outcome.unit in (KERNEL_MODULES, *WITH_BOOT_ARGUMENTS)


def _has_changed(outcome: Outcome, earlier: Outcome | None, predicted: bool) -> bool:
    """Return whether the host changed. A prediction repeats its unknown lines, which is no change."""
    if earlier is None or not predicted:
        return outcome.changed
    return outcome.changed and any(line not in earlier.steps for line in outcome.steps)


def _after_repeat(earlier: Outcome, outcome: Outcome, predicted: bool) -> Outcome:
    """Merge two outcomes of one unit: every step taken, and the later outcome's view of the rest."""
    kept = [line for line in earlier.steps if _still_applies(line, predicted) or line in outcome.steps]
    added = tuple(line for line in outcome.steps if line.done or line not in kept)
    before = earlier.superseded()._replace(steps=tuple(kept))
    if predicted:  # the later probe may have been unknowable
        before = before._replace(warnings=earlier.warnings)
    if predicted and earlier.needs:  # the secrets of steps that were predicted earlier
        before = before._replace(needs=earlier.needs, notes=earlier.notes)
    joined = merge_outcomes(outcome, [before, outcome._replace(steps=added)])
    if predicted and not earlier.is_new:  # the later probe saw the predicted repairs
        joined = joined._replace(conditions=earlier.conditions)
    return joined._replace(state="progressing") if joined.state == "converged" and joined.differs else joined


def _still_applies(line: StepResult, predicted: bool) -> bool:
    """Return whether an earlier step was taken, or was predicted as taken."""
    return line.done or (predicted and not line.later)


def _fail_oscillation(outcome: Outcome, competing_units: Sequence[str]) -> Outcome:
    others = ", ".join(unit for unit in competing_units if unit != outcome.unit)
    error = StepFailed(
        f"{outcome.unit}: Still changing after {MAX_ROUNDS} rounds, because this unit and {others} overwrite each "
        "other's changes. Check their settings for a conflict."
    )
    failure = failed_outcome(outcome.unit, error)
    return outcome._replace(state=failure.state, failure=failure.failure)


def reconcile_selected(
    requests: Sequence[UnitRequest],
    only: Collection[str],
    catalog: Catalog,
    host: Host,
    records: StateFiles,
    max_disruption: Disruption,
    context: RunContext = EMPTY_CONTEXT,
) -> dict[str, Outcome]:
    """Reconcile the units in `only`, then plan the others.

    Another unit that is already converged is recorded as applied. A removal, or settings that still wait, are not
    recorded, because the agent would then carry out what the run left out.
    """
    selected = [request for request in requests if request.unit in only]
    others = [request for request in requests if request.unit not in only]
    context = context._replace(driver=_driver_settings(requests))
    beside_others = context._replace(unselected=_staying(others))
    outcomes = reconcile_units(selected, catalog, host, records, max_disruption, beside_others)
    predicted = host if host.predicted else PredictedHost(host)
    planned = reconcile_units(others, catalog, predicted, StateFiles(predicted), max_disruption, context)
    for request in others:
        outcome = planned[request.unit]._replace(changed=False, diff=())
        if request.leaves:  # they would describe a removal that does not happen
            outcome = outcome._replace(warnings=())
        outcomes[request.unit] = _record_unselected(request, outcome, records)
    return outcomes


def _record_unselected(request: UnitRequest, outcome: Outcome, records: StateFiles) -> Outcome:
    if outcome.failure is None and not outcome.steps:
        try:
            if not request.leaves and outcome.state == "converged":
                # In this order, because the agent removes a unit that is applied but not requested.
                remember_unit(records, request.unit, request.settings)
                records.apply(request.unit, request.settings)
            records.save_reboot_waits(request.unit, outcome.pending)
        except BcdError as error:
            return failed_outcome(request.unit, error)
    return outcome


def _without_own_unknowns(outcome: Outcome, earlier: Outcome, own: set[str]) -> Outcome:
    steps = tuple(line for line in outcome.steps if line in earlier.steps or line.known_after not in own)
    if steps == outcome.steps:
        return outcome
    if not steps and outcome.failure is None:  # the probe could not run, so the earlier outcome holds
        return earlier._replace(diff=())
    return outcome._replace(steps=steps)


def check_precondition(
    unit: str, requests: Sequence[UnitRequest], catalog: Catalog, host: Host, context: RunContext
) -> Refused | None:
    """Check the option `if_converged`: return an error unless the unit has these settings and needs no step.

    Changes nothing. Raises StepFailed.
    """
    if all(_is_converged(request, catalog, host, context) for request in requests if request.unit == unit):
        return None
    return Refused(
        f"{unit} has not converged to these settings, so nothing was changed. Omit if_converged to apply them."
    )


def _is_converged(request: UnitRequest, catalog: Catalog, host: Host, context: RunContext) -> bool:
    predicted = host if host.predicted else PredictedHost(host)
    records = StateFiles(predicted)
    if records.applied().get(request.unit) != request.settings:  # new settings: no need to query the host
        return False
    outcome = reconcile_unit(request, catalog, predicted, records, "none", context)
    return outcome.state == "converged" and not outcome.steps
