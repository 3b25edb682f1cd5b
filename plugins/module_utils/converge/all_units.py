# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Converge or plan all units of a host in one pass, for host_section and host_plan. A unit's module has one."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from ..engine import unit_names
from ..engine.asked import Asked
from ..engine.host import Host
from ..engine.outcome import Advice, Outcome
from ..engine.secret import RunContext
from ..engine.spec_defaults import with_spec_defaults
from ..engine.state_files import StateFiles
from ..engine.state_format import AGENT
from ..engine.writer_kinds import SECTIONS, SPEC
from ..errors import BcdError, Refused, StepFailed
from ..limits import check_limits
from ..trust.config import config_warnings
from ..units.normalize import normalize_section_options
from . import accepted_input, guard, summary
from .merging import Merge
from .numbering import with_numbering
from .options import Origin, SectionOptions
from .order import Catalog, check_precondition, reconcile_selected, reconcile_units
from .policy import Policy, check_names, includes
from .repairs import take_report
from .result import as_removal, failed_outcome
from .root_lists import with_allowed_sources
from .scope import Scope, find_scope, replayed_scope, waiting_removals
from .secrets import section_context
from .section_report import SectionRun, deciding_results
from .section_source import requested_units, selected_units, signed_section
from .settlement import Settlement
from .success import unmet_units
from .summary import UnitRequest

HOSTNAME = "/proc/sys/kernel/hostname"


def normalized(options: SectionOptions) -> SectionOptions:
    """Return the options with the units and their names in canonical form. Raises Refused."""
    check_limits("The section", [options.units, options.generation, options.overridden_units, options.removed_settings])
    check_names(options)
    for parts in (options.removed_settings or {}).values():
        if not (isinstance(parts, list) and all(isinstance(part, dict) for part in parts)):
            raise Refused("Invalid removed_settings: use a list of settings for each unit.")
    return options._replace(**normalize_section_options(options._asdict()))


def reconcile_section(
    options: SectionOptions, policy: Policy, catalog: Catalog, host: Host, records: StateFiles
) -> SectionRun:
    """Reconcile every unit that the section names, and remove those that scope.py allows."""
    return _SectionPass(options, policy, catalog, host, records).run()


class _SectionPass:
    """One pass over a section. A signed spec and `keep_units` update `options` before the first unit runs."""

    def __init__(
        self, options: SectionOptions, policy: Policy, catalog: Catalog, host: Host, records: StateFiles
    ) -> None:
        self.options = options
        self.policy = policy
        self.host = host
        self.records = records
        self.plain_catalog = catalog
        self.inherited: dict[str, dict[str, Any]] = {}
        origin = Origin.OPERATOR if policy.is_signed else options.origin  # a signed spec needs no entry in root's lists
        self.catalog = with_numbering(with_allowed_sources(catalog, host, records, origin, self.inherited), records)
        self.merge: Merge | None = None  # for new input
        self.others: list[dict[str, Any]] = []

    def run(self) -> SectionRun:
        warnings = config_warnings(self.host)
        try:
            scope = self._admit(*self._read_section())
            if unmet := self._unmet_precondition(scope):
                self._disregard_generation()
                return self._finish((), unmet)._replace(declined=True)
            older = guard.older_warnings(self.options, "host", self.records)
            outcomes = self._reconcile_guarded(scope)
            for outcome in outcomes:
                warnings += [
                    it if self.policy.is_module else unit_names.named(outcome.unit, it) for it in outcome.warnings
                ]
            warnings += older
            finished = self._finish(outcomes, None)._replace(
                kept=scope.kept, dropped=scope.dropped, others=self.others, settings=scope.named
            )
        except BcdError as error:
            finished = self._finish((), error)._replace(declined=self.policy.needs_control_plane)
        finally:
            self.records.with_accepted = None
        return finished._replace(warnings=tuple(warnings))

    def _finish(self, outcomes: tuple[Outcome, ...], error: BcdError | None) -> SectionRun:
        return finish(outcomes, error, self.options, self.host, self.records)

    def _disregard_generation(self) -> None:
        """A section that fails counts as observed, but not a run that is refused for its signature or options."""
        self.options = self.options._replace(generation=None)

    # Before the first unit

    def _read_section(self) -> tuple[Mapping[str, Any], Mapping[str, str]]:
        """Return the settings and the removals by unit, from the signed spec if there is one."""
        try:
            self.records.require_readable()
            signed = signed_section(self.options, self.policy, self.catalog, self.host, self.records)
        except BcdError:
            self._disregard_generation()
            raise
        if signed is not None:
            self.options, self.policy = signed
        return requested_units(self.options)

    def _admit(self, section: Mapping[str, Any], removals: Mapping[str, str]) -> Scope:
        """Return the scope of the pass. Raises Refused for input that is stale, or whose options do not fit it."""
        policy = self.policy
        try:
            if guard.is_ordered_by_node(self.options, policy):
                from .node_spec.generations import admit_units

                self.options = admit_units(self.options, section, self.records)
            if not policy.is_module and guard.may_have_control_plane(policy, self.records):
                from .node_spec.spec_record import admit

                admit("host", section.keys(), self.options, policy, self.records)
            scope = self._find_scope(section, removals)
            summary.check_only(self.options.only or (), [request.unit for request in scope.requests])
            guard.refuse_older_section(self.options, scope.named, self.catalog, self.records, scope.kept, policy.known)
        except BcdError:
            self._disregard_generation()
            raise
        return scope

    def _find_scope(self, section: Mapping[str, Any], removals: Mapping[str, str]) -> Scope:
        if self.policy.has_spec_defaults:
            section = with_spec_defaults(section)
        if self.policy.is_replay and not self.policy.is_signed:
            scope = replayed_scope(section, self.records)
        else:
            self.merge = Merge(self.policy, self.plain_catalog, self.host, self.records)
            scope = find_scope(section, removals, self.options, self.merge, self.records)
            self.inherited.update(self.merge.inherited)
        if self.policy.keeps_units:
            return self._keep_unlisted(scope, {*section, *removals})
        return scope

    def _keep_unlisted(self, scope: Scope, listed: Collection[str]) -> Scope:
        """Limit the pass to the listed units, and let the others keep their accepted input."""
        unlisted = [unit for unit in scope.leaving if unit not in listed]
        if self.options.only is None and unlisted:
            self.options = self.options._replace(only=sorted(listed))
        if self.policy.is_signed:  # the agent still removes what a signed spec lacks
            return scope
        accepted = {unit for unit in unlisted if unit in self.records.accepted_units()}
        kept = {*scope.kept, *accepted.difference(self.options.only or ())}
        return scope._replace(requests=_without(scope.requests, kept), kept=kept)

    def _unmet_precondition(self, scope: Scope) -> Refused | None:
        unit = self.options.if_converged
        if self.policy.is_signed or not unit:
            return None
        return check_precondition(unit, scope.requests, self.catalog, self.host, self._context())

    # The units

    def _context(self) -> RunContext:
        context = section_context(self.options, self.policy)
        if self.policy.is_replay and self.records.asked().units_of(SPEC):
            return context._replace(is_spec=True)
        return context

    def _reconcile_guarded(self, scope: Scope) -> tuple[Outcome, ...]:
        """Reconcile the units, without the removals if any unit is refused, and remember what was accepted."""
        self._keep_node_identity()
        context = self._context()
        applied = self.records.applied()
        waiting = waiting_removals(scope, context, self.catalog, self.host)
        requests = _without(scope.requests, waiting)
        refused, withheld = self._predict_refusals(requests, scope.leaving, context)
        requests = _without(requests, withheld)

        settlement = self.merge and Settlement(self.merge, scope, self.host, self.records)
        outcomes = self._reconcile(requests, context)
        accepted = _accepted_requests(requests, outcomes, self.records)
        try:
            if not refused and len(accepted) == len(requests):
                self._remember_options(requests, outcomes, staying=[*scope.kept, *waiting])
            if settlement:
                outcomes = settlement.finish(outcomes, self._unmet(outcomes), context)
                self.others = settlement.others()
        except StepFailed as error:
            outcomes = _all_failed(outcomes, error)

        for request in requests:
            if request.leaves:
                unit = request.unit
                outcomes[unit] = as_removal(outcomes[unit], unit in applied, self.records, self.host.predicted)
        if withheld:
            first = outcomes[refused[0]]
            outcomes[first.unit] = first._replace(notes=(*first.notes, Advice(guard.withheld_note(withheld, refused))))
        return (*waiting.values(), *(outcomes[request.unit] for request in requests))

    def _predict_refusals(
        self, requests: Sequence[UnitRequest], leaving: Collection[str], context: RunContext
    ) -> tuple[list[str], list[str]]:
        """If the pass has removals, return the units that it would refuse and the removals that this withholds."""
        removals = [request.unit for request in requests if request.unit in leaving]
        if self.merge is None or not removals:  # asked.json has accepted input only
            return [], []
        refused = guard.refused_units(requests, self.catalog, self.host, context)
        if not refused:
            return [], []
        return refused, [unit for unit in removals if unit not in refused]

    def _reconcile(self, requests: Sequence[UnitRequest], context: RunContext) -> dict[str, Outcome]:
        only = self.options.only
        limit = self.options.max_disruption
        if self._remembers_options:
            self.records.with_accepted = self._with_accepted
        if only is None:
            return reconcile_units(requests, self.catalog, self.host, self.records, limit, context)
        return reconcile_selected(requests, only, self.catalog, self.host, self.records, limit, context)

    # The accepted input

    @property
    def _remembers_options(self) -> bool:
        return not (self.host.predicted or self.policy.is_replay)

    def _with_accepted(self, asked: Asked, unit: str) -> Asked:
        """Return the record with all that is saved in one write with the unit's settings."""
        asked = accepted_input.with_unit_options(asked, [unit], self.options, self.policy)
        return self.merge.with_claims(asked, unit) if self.merge else asked

    def _unmet(self, outcomes: Mapping[str, Outcome]) -> list[str]:
        return unmet_units([*outcomes.values()], self.records, self.options.only) if self.policy.judges_waits else []

    def _keep_node_identity(self) -> None:
        """A task that omits the node's id and site keeps those of the other writers, like any setting."""
        policy = self.policy
        asked = self.records.asked()
        has_others = bool(asked.writers.get(unit_names.K8S_JOIN, {}).keys() - {policy.writer})
        is_adding = policy.is_task and not policy.replaced
        if self.merge and (is_adding or (policy.is_module and policy.is_signed) or (policy.is_named and has_others)):
            node_id = self.options.node_id or asked.host.node_id
            self.options = self.options._replace(node_id=node_id, site=self.options.site or asked.host.site)

    def _remember_options(
        self, requests: Sequence[UnitRequest], outcomes: Mapping[str, Outcome], staying: Collection[str]
    ) -> None:
        """Remember the options of an accepted run: for the whole host, or for the units that it has reconciled."""
        if not self._remembers_options:
            return
        options = self.options
        held = [it.unit for it in requests if accepted_input.is_left_to_rollout(it, outcomes[it.unit], self.records)]
        units = selected_units(options, (unit for unit in outcomes if unit not in held))
        is_whole = options.only is None and not held and self._speaks_for_host(staying)

        def edit(asked: Asked) -> Asked:
            if is_whole and asked.units is not None:
                for unit in asked.units.keys() - {*units, *staying}:
                    asked = accepted_input.with_settings(asked, unit, None)
                asked = accepted_input.with_host_options(
                    asked, options, staying, resets=guard.resets_generation(options)
                )
            return accepted_input.with_unit_options(asked, units, options, self.policy) if units else asked

        accepted_input.remember(self.records, edit)

    def _speaks_for_host(self, staying: Collection[str]) -> bool:
        """Return whether the run's options become the host's. Those of a writer that outranks the run's stay."""
        policy = self.policy
        if policy.is_module or policy.is_spec:
            return not policy.is_module
        above = SECTIONS if policy.is_task or policy.is_named else (SPEC,)
        writers = self.records.asked().writers
        return not any(includes(above, writers.get(unit, {}).keys() - {policy.writer}) for unit in staying)


def _without(requests: Iterable[UnitRequest], units: Collection[str]) -> list[UnitRequest]:
    return [request for request in requests if request.unit not in units]


def _accepted_requests(
    requests: Iterable[UnitRequest], outcomes: Mapping[str, Outcome], records: StateFiles
) -> list[UnitRequest]:
    return [request for request in requests if accepted_input.is_accepted(request, outcomes[request.unit], records)]


def _all_failed(outcomes: Mapping[str, Outcome], error: StepFailed) -> dict[str, Outcome]:
    """Return the outcomes after an error of the whole host. A unit's own failure takes precedence."""
    failed = failed_outcome("host", error)
    return {
        unit: outcome._replace(state=failed.state, failure=outcome.failure or failed.failure)
        for unit, outcome in outcomes.items()
    }


def with_repairs(finished: SectionRun, options: SectionOptions, host: Host) -> SectionRun:
    """Add the agent's unreported repairs. They count as reported only after the run's last pass over the host."""
    if not host.exists(AGENT):
        return finished

    goes_on = options.fail_on_secrets and any(outcome.needs for outcome in finished.outcomes)
    is_last = not (finished.error or goes_on or options.origin.is_replay) and options.only is None
    return finished._replace(agent=take_report(host, is_last))


def finish(
    outcomes: tuple[Outcome, ...], error: BcdError | None, options: SectionOptions, host: Host, records: StateFiles
) -> SectionRun:
    """Complete the result. An error before the first unit counts as the failure of every unit that was named."""
    if error is not None:
        names = options.units or {entry["unit"] for entry in options.wire_units or ()}
        outcomes = tuple(failed_outcome(unit, error) for unit in unit_names.in_order(names))
    state = summary.state_of(deciding_results(outcomes, error))
    label = options.label or (host.read(HOSTNAME) or "").strip() or "localhost"
    observed = _observe_generation(options.generation, state, records)
    return SectionRun(outcomes, error, state, label, observed, only=options.only)


def _observe_generation(generation: int | None, state: str, records: StateFiles) -> int | None:
    """Record the generation unless the section is still progressing, and return the recorded one."""
    try:
        if generation is not None and state != summary.PROGRESSING:
            records.observe(generation)
        return records.generation()
    except (BcdError, OSError):  # every unit has reported that state files cannot be written
        return None
