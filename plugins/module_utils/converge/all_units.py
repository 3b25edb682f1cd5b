# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Converge or plan all units of a host in one pass, for the modules host_section and host_plan."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from ..engine import unit_names, wire
from ..engine.host import Host
from ..engine.outcome import Advice, Outcome
from ..engine.removals import split_removals
from ..engine.secret import RunContext
from ..engine.spec_defaults import with_spec_defaults
from ..engine.state_files import StateFiles
from ..engine.state_format import AGENT
from ..errors import BcdError, Refused, StepFailed
from ..limits import check_limits
from ..trust.config import config_warnings
from ..units.normalize import normalize_section_options
from . import accepted_input, guard, summary
from .merging import Merge
from .node_spec.agreement import agreed_generation, agreed_node, agreed_section
from .node_spec.gate import apply_gate
from .numbering import with_numbering
from .options import Origin, SectionOptions, Writer
from .order import Catalog, check_precondition, reconcile_selected, reconcile_units
from .repairs import take_report
from .result import as_removal, failed_outcome
from .root_lists import with_allowed_sources
from .scope import Scope, find_scope, replayed_scope, section_merge, waiting_removals
from .secrets import section_context
from .section_report import SectionRun, deciding_results
from .success import describe_unmet, judges_waits
from .summary import UnitRequest
from .writers import units_of, writer_of

HOSTNAME = "/proc/sys/kernel/hostname"


def normalized(options: SectionOptions) -> SectionOptions:
    """Return the options with the units and their names in canonical form. Raises Refused."""
    check_limits("The section", [options.units, options.generation])
    return options._replace(**normalize_section_options(options._asdict()))


def reconcile_section(options: SectionOptions, catalog: Catalog, host: Host, records: StateFiles) -> SectionRun:
    """Reconcile every unit that the section names, and remove those that scope.py allows."""
    return _SectionPass(options, catalog, host, records).run()


class _SectionPass:
    """One pass over a section. A signed spec and `keep_units` update `options` before the first unit runs."""

    def __init__(self, options: SectionOptions, catalog: Catalog, host: Host, records: StateFiles) -> None:
        self.options = options
        self.host = host
        self.records = records
        self.plain_catalog = catalog
        self.inherited: dict[str, dict[str, Any]] = {}
        origin = options.origin
        if options.signed_spec is not None:  # it needs no entry in root's lists
            origin = Origin.OPERATOR
        self.catalog = with_numbering(with_allowed_sources(catalog, host, records, origin, self.inherited), records)
        self.is_signed = False
        self.merge: Merge | None = None  # for new input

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
                warnings += [unit_names.named(outcome.unit, warning) for warning in outcome.warnings]
            warnings += older
            finished = self._finish(outcomes, None)._replace(kept=scope.kept, settings=scope.named)
        except BcdError as error:
            finished = self._finish((), error)._replace(declined=self.options.needs_control_plane)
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
            signed = _signed_section(self.options, self.catalog, self.host, self.records)
        except BcdError:
            self._disregard_generation()
            raise
        if signed is None:
            return _requested_units(self.options)
        self.is_signed = True
        self.options, section = signed
        return section, {}

    def _admit(self, section: Mapping[str, Any], removals: Mapping[str, str]) -> Scope:
        """Return the scope of the pass. Raises Refused for input that is stale, or whose options do not fit it."""
        try:
            if guard.is_ordered_by_node(self.options):
                from .node_spec.generations import admit_units

                self.options = admit_units(self.options, section, self.records)
            if guard.may_have_control_plane(self.options, self.records):
                from .node_spec.spec_record import admit

                admit("host", section.keys(), self.options, self.records)
            scope = self._find_scope(section, removals)
            summary.check_only(self.options.only or (), [request.unit for request in scope.requests])
            guard.refuse_older_section(self.options, scope.named, self.catalog, self.records, scope.kept)
        except BcdError:
            self._disregard_generation()
            raise
        return scope

    def _find_scope(self, section: Mapping[str, Any], removals: Mapping[str, str]) -> Scope:
        options = self.options
        if writer_of(options) in ("spec", "fleet"):
            section = with_spec_defaults(section)
        if options.origin.is_replay and not self.is_signed:
            scope = replayed_scope(section, self.records)
        else:
            self.merge = section_merge(options, self.plain_catalog, self.host, self.records)
            scope = find_scope(section, removals, options, self.merge, self.records)
            self.inherited.update(self.merge.inherited)
        if options.keep_units:
            return self._keep_unlisted(scope, {*section, *removals})
        return scope

    def _keep_unlisted(self, scope: Scope, listed: Collection[str]) -> Scope:
        """Limit the pass to the listed units, and let the others keep their accepted input."""
        unlisted = [unit for unit in scope.leaving if unit not in listed]
        if self.options.only is None and unlisted:
            self.options = self.options._replace(only=sorted(listed))
        if self.is_signed:  # the agent still removes what a signed spec lacks
            return scope
        accepted = {unit for unit in unlisted if unit in self.records.accepted_units()}
        kept = {*scope.kept, *accepted.difference(self.options.only or ())}
        return scope._replace(requests=_without(scope.requests, kept), kept=kept)

    def _unmet_precondition(self, scope: Scope) -> Refused | None:
        unit = self.options.if_converged
        if self.is_signed or not unit:
            return None
        return check_precondition(unit, scope.requests, self.catalog, self.host, section_context(self.options))

    # The units

    def _reconcile_guarded(self, scope: Scope) -> tuple[Outcome, ...]:
        """Reconcile the units, without the removals if any unit is refused, and remember what was accepted."""
        self._keep_node_identity()
        context = section_context(self.options)
        if self.options.origin.is_replay and units_of(self.records, ["spec"]):
            context = context._replace(is_spec=True)
        applied = self.records.applied()
        waiting = waiting_removals(scope, self.options, self.catalog, self.host)
        requests = _without(scope.requests, waiting)
        refused, withheld = self._predict_refusals(requests, scope.leaving, context)
        requests = _without(requests, withheld)

        outcomes = self._reconcile(requests, context)
        accepted = _accepted_requests(requests, outcomes, self.records)
        try:
            if not refused and len(accepted) == len(requests):
                self._remember_options(requests, outcomes, staying=[*scope.kept, *waiting])
            if self.merge:
                self.merge.finish(outcomes, may_wait=self._may_wait(outcomes), kept=scope.kept)
                outcomes = {unit: self.merge.with_advice(outcome) for unit, outcome in outcomes.items()}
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
        # asked.json has accepted input only.
        is_accepted = self.options.origin.is_replay and self.options.signed_spec is None
        if is_accepted or not removals:
            return [], []
        refused = guard.refused_units(requests, self.catalog, self.host, context)
        if not refused:
            return [], []
        return refused, [unit for unit in removals if unit not in refused]

    def _reconcile(self, requests: Sequence[UnitRequest], context: RunContext) -> dict[str, Outcome]:
        only = self.options.only
        limit = self.options.max_disruption
        if self._remembers_options:
            self.records.options(self._options_of_unit)
        if only is None:
            return reconcile_units(requests, self.catalog, self.host, self.records, limit, context)
        return reconcile_selected(requests, only, self.catalog, self.host, self.records, limit, context)

    # The accepted input

    @property
    def _remembers_options(self) -> bool:
        return not (self.host.predicted or self.options.origin.is_replay)

    def _options_of_unit(self, unit: str) -> dict[str, Any]:
        """Return the parts of asked.json that are saved in one write with the unit's settings."""
        return {
            **accepted_input.unit_options(self.options.max_disruption, [unit], self.records, self.options),
            **(self.merge.record_part([unit]) if self.merge else {}),
        }

    def _may_wait(self, outcomes: Mapping[str, Outcome]) -> bool:
        return not (
            judges_waits(self.options) and describe_unmet([*outcomes.values()], self.records, self.options.only)
        )

    def _keep_node_identity(self) -> None:
        """A task that omits the node's id and site keeps those of the other writers, like any setting."""
        if self.merge and writer_of(self.options) == "task" and self.options.keep_units is not False:
            stored = self.records.accepted_input().get("host", {})
            node_id = self.options.node_id or stored.get("node_id")
            self.options = self.options._replace(node_id=node_id, site=self.options.site or stored.get("site"))

    def _remember_options(
        self, requests: Sequence[UnitRequest], outcomes: Mapping[str, Outcome], staying: Collection[str]
    ) -> None:
        """Remember the options of an accepted run: for the whole host, or for the units that it has reconciled."""
        if not self._remembers_options:
            return
        options = self.options
        records = self.records
        held = [
            request.unit
            for request in requests
            if accepted_input.is_left_to_rollout(request, outcomes[request.unit], records)
        ]
        units = [unit for unit in outcomes if unit not in held]
        if options.only is None and not held and self._speaks_for_host(staying):
            accepted_input.remember_section(options, units, staying, guard.resets_generation(options), records)
        elif selected := _selected(options, units):
            accepted_input.remember_units(options.max_disruption, selected, records, options)

    def _speaks_for_host(self, staying: Collection[str]) -> bool:
        """Return whether the run's options become the host's. Those of a writer that outranks the run's stay."""
        above: tuple[Writer, ...] = ("spec", "fleet", "inventory") if writer_of(self.options) == "task" else ("spec",)
        return self.options.is_spec or not set(staying).intersection(units_of(self.records, above))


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


def _selected(options: SectionOptions, units: Iterable[str]) -> list[str]:
    return [unit for unit in units if options.only is None or unit in options.only]


def _signed_section(
    options: SectionOptions, catalog: Catalog, host: Host, records: StateFiles
) -> tuple[SectionOptions, Mapping[str, Any]] | None:
    """Return the options and the section of a signed spec, or None if nothing is signed. Raises Refused."""

    def admit(candidate: tuple[SectionOptions, Mapping[str, Any]]) -> bool:
        units = candidate[1]
        summary.check_only(options.only or (), units)
        return guard.admit_signed(
            options.max_disruption, {unit: units[unit] for unit in _selected(options, units)}, catalog, records
        )

    return apply_gate(
        host, options.signed_spec, lambda intent: _options_from_spec(options, intent), admit, options.origin.is_replay
    )


def _options_from_spec(options: SectionOptions, intent: Any) -> tuple[SectionOptions, Mapping[str, Any]]:

    agreed_node(intent.node_id, options.node_id)
    is_given = options.units is not None or options.wire_units is not None
    units = agreed_section(intent.host, _requested_units(options)[0] if is_given else None)
    generation = agreed_generation(intent.generation, options.generation)
    is_complete = options.complete or intent.complete
    return options._replace(units=units, wire_units=None, generation=generation, complete=is_complete), units


def _requested_units(options: SectionOptions) -> tuple[dict[str, Any], dict[str, str]]:
    """Return the settings and the removals in the options, by unit. Raises Refused."""
    if options.wire_units is not None:
        return split_removals(wire.from_list(options.wire_units))
    if options.units is None:
        raise Refused("units is null. Set it to the host's units.")
    return split_removals(wire.from_mapping(options.units))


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
