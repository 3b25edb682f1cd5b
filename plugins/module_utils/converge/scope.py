# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide which units a section sets, which it removes, and which it leaves alone. policy.py has the rules."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.outcome import Outcome, Pending
from ..engine.predicted_host import PredictedHost
from ..engine.removals import OVERRIDDEN, removal_word
from ..engine.secret import RunContext
from ..engine.state_files import StateFiles
from ..engine.unit_names import IOMMU, K8S_JOIN, ORDER, VFIO, in_order
from ..engine.writer_kinds import INVENTORY, Claims
from ..errors import Refused
from .accepted_input import is_refused
from .merging import Merge
from .options import ANY_DISRUPTION, SectionOptions
from .order import Catalog, reconcile_unit
from .policy import EVERYONE, Policy, includes
from .summary import UnitRequest, unit_requests


class Scope(NamedTuple):
    """The units of one pass."""

    named: Mapping[str, Any]  # the settings by unit, with those of other writers
    requests: Sequence[UnitRequest]  # in order, with the removals
    leaving: Collection[str]  # the units that the pass removes, or reduces to the settings of other writers
    kept: Collection[str] = ()  # the host's other units, which the pass leaves alone
    unconfirmed: Collection[str] = ()  # the removals that wait to be named if they may disturb workloads
    dropped: Collection[str] = ()  # those of `kept` that the run's writer has set


def replayed_scope(section: Mapping[str, Any], records: StateFiles) -> Scope:
    """Return the scope of accepted input. An applied unit that it lacks is being removed, unless that is dropped."""
    dropped = records.accepted_units().keys() - records.enforced_units().keys() - section.keys()
    requests = unit_requests(section, records.applied().keys() - dropped)
    return Scope(section, requests, [request.unit for request in requests if request.leaves], kept=dropped)


def find_scope(
    section: Mapping[str, Any], removals: Mapping[str, str], options: SectionOptions, merge: Merge, records: StateFiles
) -> Scope:
    """Return the scope of new input. `removals` has the word for each unit that it removes. Raises Refused."""
    present = {*records.accepted_units(), *records.applied()}
    named, removed = _merge_listed(section, removals, options, merge, present)
    listed = {*named, *removed}
    kept, unconfirmed = [], []
    for unit in in_order({*present, *merge.policy.known} - listed):
        claims = merge.claims(unit)
        if not _removes(unit, claims, merge.policy):
            _refuse_selecting(unit, claims or {}, options, merge.policy)
            kept.append(unit)
        elif (rest := merge.drop(unit)) is None:
            removed.add(unit)
            if claims is not None and not (_is_trusted(claims, merge.policy) or _is_named(unit, options, merge.policy)):
                unconfirmed.append(unit)
        elif rest == records.accepted_units()[unit]:
            kept.append(unit)
        else:
            named[unit] = rest
    leaving = {*removed, *named} - section.keys() - (options.removed_settings or {}).keys()
    dropped = [unit for unit in kept if _is_dropped(unit, options, merge)]
    return Scope(named, unit_requests(named, removed), leaving, kept, unconfirmed, dropped)


def _merge_listed(
    section: Mapping[str, Any],
    removals: Mapping[str, str],
    options: SectionOptions,
    merge: Merge,
    present: Collection[str],
) -> tuple[dict[str, Any], set[str]]:
    """Return the merged settings of the units that the input names, and those that it removes."""
    parts = options.removed_settings or {}
    named = {
        unit: merge.set(unit, given, parts.get(unit, ())) if unit in ORDER else given for unit, given in section.items()
    }
    for unit, given in (options.overridden_units or {}).items():
        merge.credit_overrides(unit, given)
    leaving = {unit: None for unit, word in removals.items() if word != OVERRIDDEN or unit in present}
    reduced = parts if merge.policy.is_module else {}  # a section's parts come with the unit's settings
    removed = set()
    for unit, own_parts in {**reduced, **leaving}.items():
        try:
            rest: Any = merge.remove(unit, own_parts)
        except Refused as error:
            rest = error
        if rest is None:
            removed.add(unit)
        else:
            named[unit] = rest
    return named, removed


def _removes(unit: str, claims: Claims | None, policy: Policy) -> bool:
    """Return whether the section takes its settings out of a unit that it lacks.

    `claims` is None for a unit that is not accepted: an earlier run has begun its removal, or `known` names it.
    """
    if unit in policy.known or policy.removed == EVERYONE:
        return True
    return policy.finishes_removals if claims is None else includes(policy.removed, claims)


def _is_trusted(claims: Claims, policy: Policy) -> bool:
    return policy.trusted == EVERYONE or includes(policy.trusted, claims)


def _is_named(unit: str, options: SectionOptions, policy: Policy) -> bool:
    """A longer `only` does not count, because --skip-tags fills it with all other units."""
    if unit == K8S_JOIN and options.force_leave:
        return True
    return unit in policy.known or list(options.only or ()) == [unit]


def _is_dropped(unit: str, options: SectionOptions, merge: Merge) -> bool:
    """Return whether the run's writer has set this unit, which it now lacks. A run for other units does not say.

    In a unit of other writers, it has dropped only the settings that it has there.
    """
    policy = merge.policy
    if (
        policy.is_task
        or policy.is_spec
        or policy.keeps_units
        or (options.only is not None and unit not in options.only)
    ):
        return False
    claims = merge.claims(unit) or {}
    own = list(filter(policy.is_own, claims))
    return bool(own) and (len(own) == len(claims) or any(claims[writer] for writer in own))


def _refuse_selecting(unit: str, claims: Claims, options: SectionOptions, policy: Policy) -> None:
    """Raise Refused if the run is for a unit that the inventory has dropped. It would succeed, and do nothing."""
    was_listed = INVENTORY in claims or (policy.is_named and policy.writer in claims)
    if was_listed and _is_named(unit, options, policy) and not policy.keeps_units:
        raise Refused(
            f"{unit}: The run names this unit, but the section lacks it. Add its settings, or "
            f"{unit}: {removal_word(unit)} to remove it."
        )


def waiting_removals(scope: Scope, context: RunContext, catalog: Catalog, host: Host) -> dict[str, Outcome]:
    """Return the outcome of each removal that waits to be named. Changes nothing."""
    waiting: dict[str, Outcome] = {}
    for request in scope.requests:
        unit = request.unit
        if unit not in scope.unconfirmed:
            continue
        is_needed = unit == IOMMU and VFIO in (*waiting, *scope.kept, *scope.named)
        if is_needed or _may_disturb(request, context, catalog, host):
            message = (
                f"{unit}: The section lacks this unit, and its removal may disturb workloads. To keep it, add it to "
                f"the section. To remove it, set {unit}: {removal_word(unit)} in bcd_converge_overrides."
            )
            wait = Pending("HeldBack", message)
            waiting[unit] = Outcome(
                unit, changed=False, state="progressing", pending=(wait,), absent=True, removal="waiting"
            )
    return waiting


def _may_disturb(request: UnitRequest, context: RunContext, catalog: Catalog, host: Host) -> bool:
    """Predict the removal. One that fails or waits may hide steps, which the agent would take later."""
    predicted = PredictedHost(host)
    outcome = reconcile_unit(request, catalog, predicted, StateFiles(predicted), ANY_DISRUPTION, context)
    if is_refused(outcome):  # the pass reports that, and remembers nothing
        return False
    if outcome.failure or any(step.disruption != "none" or step.later for step in outcome.steps):
        return True
    return any(wait.reason != "RebootRequired" and not wait.by_rollout for wait in outcome.pending)
