# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Converge or plan all units of a host in one pass, for the modules host_section and host_plan."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from ...engine import unit_names, wire
from ...engine.host import Host
from ...engine.outcome import Advice, Outcome
from ...engine.results import UnitResult
from ...engine.state_files import StateFiles
from ...engine.state_format import AGENT
from ...errors import BcdError, Refused, StepFailed
from ...limits import check_limits
from ...trust.config import config_warnings
from ...units.normalize import normalize_section_options
from . import accepted_input, guard, summary
from .agreement import agreed_generation, agreed_node, agreed_section
from .gate import apply_gate
from .numbering import with_numbering
from .options import Origin, SectionOptions
from .order import Catalog, check_precondition, reconcile_selected, reconcile_units
from .ownership import Ownership, owners_part, save_owners
from .repairs import take_report
from .result import as_removal, failed_outcome, render, render_unit
from .root_lists import with_allowed_sources
from .secrets import section_context
from .shared_settings import Sharing

HOSTNAME = "/proc/sys/kernel/hostname"


class SectionRun(NamedTuple):
    """The result of a pass: each unit's outcome in the order that they ran, or the error that came before any."""

    outcomes: tuple[Outcome, ...]
    error: BcdError | None
    state: str
    label: str
    observed: int | None
    inventory: dict[str, Any] | None = None  # the host's facts, if the pass changed it
    agent: dict[str, Any] | None = None  # the agent's unreported repairs
    declined: bool = False  # the precondition `if_converged` was not met
    warnings: tuple[str, ...] = ()
    health: dict[str, Any] | None = None  # the health check of a monitored host
    rollout: Mapping[str, Any] | None = None  # an unfinished or failed rollout
    only: Sequence[str] | None = None  # the units that the pass was limited to
    kept: Collection[str] = ()  # the applied units that the pass left alone, which have no outcome


def normalized(options: SectionOptions) -> SectionOptions:
    """Return the options with the units and their names in canonical form. Raises Refused."""
    check_limits("The section", [options.units, options.generation])
    return options._replace(**normalize_section_options(options._asdict()))


def reconcile_section(options: SectionOptions, catalog: Catalog, host: Host, records: StateFiles) -> SectionRun:
    """Reconcile every unit that the section names, and remove the applied units that it no longer names."""

    origin = options.origin if options.signed_spec is None else Origin.OPERATOR  # a signed spec needs no entry
    sharing = Sharing(catalog, host, records)
    catalog = with_numbering(with_allowed_sources(catalog, host, records, origin, sharing.inherited), records)
    warnings = config_warnings(host)
    observes = False  # a section that fails counts as observed, unless the run was refused for its signature or options
    try:
        records.require_readable()
        signed = _signed_section(options, catalog, host, records)
        observes = True
        options, named = (options, _requested_units(options)) if signed is None else signed
        listed = set(named)
        if not options.origin.is_replay:  # the agent's copy of the section is merged already
            named = sharing.for_section(named, signed is not None)
        ownership = Ownership(options, listed, catalog, records)
        kept = set(ownership.kept)
        requests = summary.unit_requests(named, {*records.applied(), *(options.known or ())} - kept)
        leaving = _leaving_units(requests, listed, records)
        if options.keep_units and options.only is None and leaving:
            options = options._replace(only=sorted(listed))
        if options.keep_units and signed is None:  # the agent still removes what a signed spec lacks
            kept |= {unit for unit in leaving if unit in records.accepted_units()} - set(options.only or ())
            requests = tuple(request for request in requests if request.unit not in kept)
        observes = False
        summary.check_only(options.only or (), [request.unit for request in requests])
        guard.refuse_older_section(options, named, catalog, records, kept)
        observes = True
        if signed is None and options.if_converged:
            declined = check_precondition(options.if_converged, requests, catalog, host, section_context(options))
            if declined is not None:
                return finish((), declined, options._replace(generation=None), host, records)._replace(declined=True)
        outcomes = _guarded_pass(requests, leaving, ownership, options, catalog, host, records)
        warnings += [unit_names.named(outcome.unit, warning) for outcome in outcomes for warning in outcome.warnings]
        warnings += sharing.finish({outcome.unit: outcome for outcome in outcomes})
        warnings += ownership.warnings(outcomes, sharing.warned_units())
        finished = finish(outcomes, None, options, host, records)._replace(kept=kept)
    except BcdError as error:
        finished = finish((), error, options if observes else options._replace(generation=None), host, records)
    return finished._replace(warnings=tuple(warnings))


def _leaving_units(requests: Sequence[summary.UnitRequest], listed: Collection[str], records: StateFiles) -> list[str]:
    """Return the units that the input no longer lists. A shared one among them only loses the section's keys."""
    unlisted = (request for request in requests if request.unit not in listed)
    return [it.unit for it in unlisted if it.leaves or not records.is_requested(it.unit, it.settings)]


def _guarded_pass(
    requests: Sequence[summary.UnitRequest],
    leaving: Collection[str],
    ownership: Ownership,
    options: SectionOptions,
    catalog: Catalog,
    host: Host,
    records: StateFiles,
) -> tuple[Outcome, ...]:
    """Reconcile the units, without the removals if any unit is refused, and remember what was accepted."""
    context, only, applied = section_context(options), options.only, records.applied()
    waiting = ownership.waiting_removals(requests, host)
    requests = [request for request in requests if request.unit not in waiting]
    leaving = [request.unit for request in requests if request.unit in leaving]
    is_accepted = options.origin.is_replay and options.signed_spec is None  # asked.json has accepted input only
    refused = guard.refused_units(requests, catalog, host, context) if leaving and not is_accepted else []
    withheld = [unit for unit in leaving if unit not in refused] if refused else []
    requests = [request for request in requests if request.unit not in withheld]
    remembers = not (host.predicted or options.origin.is_replay)
    if remembers:
        records.options(
            lambda unit: {
                **accepted_input.unit_options(options.max_disruption, [unit], records, options),
                **owners_part(records, ownership.claims([unit])),
            }
        )
    if only is None:
        outcomes = reconcile_units(requests, catalog, host, records, options.max_disruption, context)
    else:
        outcomes = reconcile_selected(requests, only, catalog, host, records, options.max_disruption, context)
    accepted = [it for it in requests if accepted_input.is_accepted(it, outcomes[it.unit], records)]
    try:
        if (accepted or not requests) and not host.predicted:
            requested = [it.unit for it in accepted if records.is_requested(it.unit, it.settings)]
            save_owners(records, ownership.claims(requested))
        if remembers and not refused and len(accepted) == len(requests):
            held = [it.unit for it in requests if accepted_input.is_left_to_rollout(it, outcomes[it.unit], records)]
            units = [unit for unit in outcomes if unit not in held]
            _remember(options, units, [*ownership.kept, *waiting], only is None and not held, records)
    except StepFailed as error:
        failure = failed_outcome("host", error)
        for unit, outcome in outcomes.items():
            outcomes[unit] = outcome._replace(state=failure.state, failure=outcome.failure or failure.failure)
    for unit in (request.unit for request in requests if request.leaves):
        outcomes[unit] = as_removal(outcomes[unit], unit in applied, records, host.predicted)
    if withheld:
        first = outcomes[refused[0]]
        outcomes[first.unit] = first._replace(notes=(*first.notes, Advice(guard.withheld_note(withheld, refused))))
    return (*waiting.values(), *(outcomes[request.unit] for request in requests))


def with_repairs(finished: SectionRun, options: SectionOptions, host: Host) -> SectionRun:
    """Add the agent's unreported repairs. They count as reported only after the run's last pass over the host."""
    if not host.exists(AGENT):
        return finished

    goes_on = options.fail_on_secrets and any(outcome.needs for outcome in finished.outcomes)
    is_last = not (finished.error or goes_on or options.origin.is_replay) and options.only is None
    return finished._replace(agent=take_report(host, is_last))


def _remember(
    options: SectionOptions, units: Collection[str], staying: Collection[str], is_whole: bool, records: StateFiles
) -> None:
    """Remember the options of an accepted run: for the whole host, or for the selected ones of these units."""
    if is_whole:
        accepted_input.remember_section(options, units, staying, guard.resets_generation(options), records)
    elif selected := _selected(options, units):
        accepted_input.remember_units(options.max_disruption, selected, records, options)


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

    return apply_gate(host, options.signed_spec, lambda intent: _options_from_spec(options, intent), admit)


def _options_from_spec(options: SectionOptions, intent: Any) -> tuple[SectionOptions, Mapping[str, Any]]:

    agreed_node(intent.node_id, options.node_id)
    is_given = options.units is not None or options.wire_units is not None
    units = agreed_section(intent.host, _requested_units(options) if is_given else None)
    generation = agreed_generation(intent.generation, options.generation)
    return options._replace(units=units, wire_units=None, generation=generation), units


def _requested_units(options: SectionOptions) -> dict[str, Any]:

    if options.wire_units is not None:
        return dict(wire.from_list(options.wire_units))
    if options.units is None:
        raise Refused("units is null. Set it to the host's units, or to {} to remove all of them.")
    return dict(wire.from_mapping(options.units))


def finish(
    outcomes: tuple[Outcome, ...], error: BcdError | None, options: SectionOptions, host: Host, records: StateFiles
) -> SectionRun:
    """Complete the result. An error before the first unit counts as the failure of every unit that was named."""
    if error is not None:
        names = options.units or {entry["unit"] for entry in options.wire_units or ()}
        outcomes = tuple(failed_outcome(unit, error) for unit in unit_names.in_order(names))
    state = summary.state_of(_deciding_results(outcomes, error))
    label = options.label or (host.read(HOSTNAME) or "").strip() or "localhost"
    observed = _observe_generation(options.generation, state, records)
    return SectionRun(outcomes, error, state, label, observed, only=options.only)


def _deciding_results(outcomes: tuple[Outcome, ...], error: BcdError | None) -> list[UnitResult]:
    """Return the unit results that decide the section's state."""
    return [render(outcome) for outcome in (outcomes if error is None else (failed_outcome("host", error),))]


def _observe_generation(generation: int | None, state: str, records: StateFiles) -> int | None:
    """Record the generation unless the section is still progressing, and return the recorded one."""
    try:
        if generation is not None and state != summary.PROGRESSING:
            records.observe(generation)
        return records.generation()
    except (BcdError, OSError):  # every unit has reported that state files cannot be written
        return None


def report(
    finished: SectionRun,
    fail_on: str,
    only: Sequence[str] | None = None,
    may_change: bool = True,
    for_secrets: bool = False,
) -> dict[str, Any]:
    """Return the result keys. `msg` is set, and fails the task, as `fail_on` says.

    With `for_secrets`, a unit that waits for a secret fails the task too. A failing result has no `ansible_facts`,
    because Ansible would drop them and print them.
    """
    by_unit = {outcome.unit: render_unit(outcome) for outcome in finished.outcomes}
    results = [by_unit[unit] for unit in unit_names.in_order(by_unit)]
    deciding = results if finished.error is None else _deciding_results(finished.outcomes, finished.error)
    reasons = summary.reboot_reasons(results)
    message = summary.message_of(deciding) if finished.error is None else finished.error.message
    applied = (
        deciding if only is None or finished.error is not None else [one for one in deciding if one["unit"] in only]
    )
    needed = _needed_secrets(finished.outcomes, {one["unit"] for one in applied})
    health = finished.health or {"changed": False, "conditions": []}
    status: dict[str, Any] = {
        "changed": may_change and any(result["changed"] for result in (*results, health)),
        "units": results,
        "unconverged": [result["unit"] for result in results if result["state"] != "converged"],
        "todo": [unit for unit, result in by_unit.items() if summary.steps_left(result)],
        "removed": [result["unit"] for result in results if result["removal"] in ("done", "planned")],
        "removing": [result["unit"] for result in results if result["removal"] in ("waiting", "failed")],
        "secrets_needed": needed,
        "reboot_required": bool(reasons),
        "section": {
            "state": finished.state,
            "message": message,
            "observed_generation": finished.observed,
            "conditions": [*summary.conditions_of(results), *health["conditions"]],
        },
    }
    more = {
        "inventory": finished.inventory,
        "agent": finished.agent,
        "declined": finished.declined or None,
        "health": finished.health,
        "rollout": finished.rollout,
    }
    status.update({key: value for key, value in more.items() if value is not None})
    failure_message = message if applied is deciding else summary.message_of(applied)
    if summary.fails(applied, fail_on):
        status["msg"] = failure_message
    elif for_secrets and needed:
        status["msg"] = (
            f"This task stopped so that the next one can supply {', '.join(needed)} and continue. {failure_message}"
        )
    return {
        **status,
        "diff": [entry for result in results for entry in result["diff"]],
        **({} if "msg" in status else {"ansible_facts": {"bcd_converge_status": status}}),
        "ansible_stats": _stats(finished.label, reasons),
    }


def _stats(label: str, reasons: dict[str, str]) -> dict[str, Any]:
    """Add only hosts that wait for a reboot, because Ansible copies the whole mapping for each addition."""
    waiting = {label: reasons} if reasons else {}
    return {"data": {"bcd_converge_reboot_required": waiting}, "per_host": False, "aggregate": True}


def _needed_secrets(outcomes: Iterable[Outcome], units: Collection[str]) -> list[str]:
    """Return the references of the secrets that these units wait for."""
    return sorted({need for outcome in outcomes if outcome.unit in units for need in outcome.needs})
