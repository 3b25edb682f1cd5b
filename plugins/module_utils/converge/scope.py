# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide which units a section sets, which it removes, and which it leaves alone. writers.py has the rules."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any, NamedTuple

from ..engine.host import Host
from ..engine.outcome import Outcome, Pending
from ..engine.predicted_host import PredictedHost
from ..engine.removals import OVERRIDDEN, removal_word
from ..engine.state_files import StateFiles
from ..engine.unit_names import IOMMU, K8S_JOIN, ORDER, VFIO, in_order
from ..errors import Refused
from .accepted_input import is_refused
from .merging import Merge
from .options import ANY_DISRUPTION, SectionOptions, Writer
from .order import Catalog, reconcile_unit
from .secrets import section_context
from .summary import UnitRequest, unit_requests
from .writers import Claims, writer_of


class Scope(NamedTuple):
    """The units of one pass."""

    named: Mapping[str, Any]  # the settings by unit, with those of other writers
    requests: Sequence[UnitRequest]  # in order, with the removals
    leaving: Collection[str]  # the units that the pass removes, or reduces to the settings of other writers
    kept: Collection[str] = ()  # the host's other units, which the pass leaves alone
    unconfirmed: Collection[str] = ()  # the removals that wait to be named if they may disturb workloads


def section_merge(options: SectionOptions, catalog: Catalog, host: Host, records: StateFiles) -> Merge:
    """Return the merge of a section. One that is set to replace settings counts as the host's, whoever passes it."""
    writer = writer_of(options)
    if writer == "task" and (options.keep_units is False or options.take_over):
        writer = "inventory"
    return Merge(writer, _replaced_writers(options, writer), catalog, host, records)


def _replaced_writers(options: SectionOptions, writer: Writer) -> set[Writer]:
    replaced: set[Writer] = set() if writer == "task" else {"fleet", "inventory"}
    if options.is_spec or options.take_over:
        replaced.add("spec")
    if options.is_spec or options.keep_units is False:
        replaced.add("task")
    if options.signed_spec is not None:  # nothing unsigned may extend it
        replaced.add("shared")
    return replaced


def replayed_scope(section: Mapping[str, Any], records: StateFiles) -> Scope:
    """Return the scope of accepted input, which is merged already. An applied unit that it lacks is being removed."""
    requests = unit_requests(section, records.applied())
    return Scope(section, requests, [request.unit for request in requests if request.leaves])


def find_scope(
    section: Mapping[str, Any], removals: Mapping[str, str], options: SectionOptions, merge: Merge, records: StateFiles
) -> Scope:
    """Return the scope of new input. `removals` has the word for each unit that it removes. Raises Refused."""
    accepted = records.accepted_units()
    present = {*accepted, *records.applied()}
    named = {unit: merge.set(unit, given) if unit in ORDER else given for unit, given in section.items()}
    for unit, given in (options.overridden_units or {}).items():
        merge.credit_overrides(unit, given)
    removed = {unit for unit, word in removals.items() if word != OVERRIDDEN or unit in present}
    for unit in sorted(removed):
        try:
            merge.remove(unit)
        except Refused as error:
            named[unit] = error

    kept, unconfirmed = [], []
    for unit in in_order({*present, *(options.known or ())} - {*section, *removed}):
        claims = merge.writers.get(unit)
        if not _drops(unit, claims, options):
            _refuse_selecting(unit, claims or {}, options)
            kept.append(unit)
        elif (rest := merge.drop(unit)) is None:
            removed.add(unit)
            if claims is not None and _needs_name(claims, options) and not _is_named(unit, options):
                unconfirmed.append(unit)
        elif rest == accepted[unit]:
            kept.append(unit)
        else:
            named[unit] = rest
    leaving = {*removed, *named} - section.keys()
    return Scope(named, unit_requests(named, removed), leaving, kept, unconfirmed)


def _drops(unit: str, claims: Claims | None, options: SectionOptions) -> bool:
    """Return whether the section takes its settings out of a unit that it lacks.

    `claims` is None for a unit that is not accepted: an earlier run has begun its removal, or `known` names it.
    """
    if unit in (options.known or ()) or options.is_spec or options.keep_units is False:
        return True
    if claims is None:
        return options.writer is not None
    if options.take_over and "spec" in claims:
        return True
    return options.writer == "fleet" and "fleet" in claims


def _needs_name(claims: Claims, options: SectionOptions) -> bool:
    if options.is_spec and not options.origin.is_replay:
        return False
    if options.is_spec or options.keep_units is False or options.take_over:
        return not claims.keys() & {"spec", "fleet", "inventory"}
    return True


def _is_named(unit: str, options: SectionOptions) -> bool:
    """A longer `only` does not count, because --skip-tags fills it with all other units."""
    if unit == K8S_JOIN and options.force_leave:
        return True
    return unit in (options.known or ()) or list(options.only or ()) == [unit]


def _refuse_selecting(unit: str, claims: Claims, options: SectionOptions) -> None:
    """Raise Refused if the run is for a unit that the inventory has dropped. It would succeed, and do nothing."""
    if "inventory" in claims and _is_named(unit, options) and not options.keep_units:
        raise Refused(
            f"{unit}: The run names this unit, but the section lacks it. Add its settings, or "
            f"{unit}: {removal_word(unit)} to remove it."
        )


def waiting_removals(scope: Scope, options: SectionOptions, catalog: Catalog, host: Host) -> dict[str, Outcome]:
    """Return the outcome of each removal that waits to be named. Changes nothing."""
    waiting: dict[str, Outcome] = {}
    for request in scope.requests:
        unit = request.unit
        if unit not in scope.unconfirmed:
            continue
        is_needed = unit == IOMMU and VFIO in (*waiting, *scope.kept, *scope.named)
        if is_needed or _may_disturb(request, options, catalog, host):
            message = (
                f"{unit}: The section lacks this unit, and its removal may disturb workloads. To keep it, add it to "
                f"the section. To remove it, set {unit}: {removal_word(unit)} in bcd_converge_overrides."
            )
            wait = Pending("HeldBack", message)
            waiting[unit] = Outcome(
                unit, changed=False, state="progressing", pending=(wait,), absent=True, removal="waiting"
            )
    return waiting


def _may_disturb(request: UnitRequest, options: SectionOptions, catalog: Catalog, host: Host) -> bool:
    """Predict the removal. One that fails or waits may hide steps, which the agent would take later."""
    predicted = PredictedHost(host)
    context = section_context(options)
    outcome = reconcile_unit(request, catalog, predicted, StateFiles(predicted), ANY_DISRUPTION, context)
    if is_refused(outcome):  # the pass reports that, and remembers nothing
        return False
    if outcome.failure or any(step.disruption != "none" or step.later for step in outcome.steps):
        return True
    return any(wait.reason != "RebootRequired" and not wait.by_rollout for wait in outcome.pending)
