# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Converge a host's holds to its assignments, for the module cdi_holds."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from functools import partial
from typing import Any, NamedTuple, NoReturn

from ...engine.asked import Asked
from ...engine.codes import STALE_GENERATION
from ...engine.host import Host
from ...engine.outcome import Advice, Outcome, Pending
from ...engine.plan import Plan, Unit
from ...engine.predicted_host import deferred, is_known
from ...engine.reconcile import Goal, converge
from ...engine.settings import wire_settings
from ...engine.state_files import StateFiles
from ...engine.state_format import STATE, StateFile
from ...engine.unit_names import GPU_SHARING
from ...engine.writer_kinds import INVENTORY, NAMED, SPEC, TASK
from ...errors import BcdError, NotKnownYet, Refused, StepFailed, join_texts
from ...formats.redaction import hide_value
from ...holds.aliases import Selections, resolve_aliases, resolve_passthrough
from ...holds.assignment import FIELDS, HOLD, KUBERNETES, RESERVED_VARIABLES, SLOT, SPEC_FIELDS, InvalidDevices, Section
from ...holds.assignment import check as check_assignments
from ...holds.events import failed_event as event
from ...holds.offers import describe_offers
from ...holds.options import normalize_options
from ...holds.plan import NOT_COMPARED
from ...holds.probe import read_cards, read_offers
from ...holds.probe import read_held as read_holds
from ...holds.rejected import split_assignments
from ...holds.state import BOUND, Event, Held, State
from ...holds.unit import ACKNOWLEDGEMENT_UNIT as ACKNOWLEDGEMENT
from ...holds.unit import UNIT
from ...limits import check_limits
from ...nvidia.claims import ENV_FILES
from ...nvidia.gpu import is_slot
from .. import guard, summary
from ..accepted_input import SaveWhenAccepted, confirm, is_refused, remember, with_generation
from ..node_spec.agreement import agreed_devices, agreed_generation, agreed_node
from ..node_spec.gate import apply_gate
from ..node_spec.journal import Signing, count_dropped, of_holds, only_waiting, trim, visible_events
from ..options import HoldsOptions, Origin
from ..policy import Policy, check_names, holds_policy
from ..result import failed_outcome, render
from ..root_lists import accept_signing_key, allowed_signing_key
from ..session import condition_journal
from ..writers import list_claims
from .hold_writers import Merged, changed_names, kept_selections, merge_holds, with_merged
from .holds_service import with_boot_service
from .holds_success import is_predicted_to_fail, is_unmet, undone_names, withheld_names, without_others
from .hooks import AddEarlierState, RecordRounds
from .own_events import OwnEvents

OBSERVED = f"{STATE}/devices.json"  # has the observed generation
MAX_HELPER_ENTRIES = 4096
AS_ROOT = "Only root can change holds. Set become: true."

FILE: StateFile[int] = StateFile(
    OBSERVED,
    shape={"observed_generation": int},
    decode=lambda fields: fields["observed_generation"],
    encode=lambda generation: {"observed_generation": generation},
    if_lost="observed_generation is null until then",
)


class HoldsRun(NamedTuple):
    """The result of a pass: its outcome, the first and last observed state (None without a probe), and the journal.

    `partial`: events were only acknowledged. `broken`: the host could not be opened. `root`: the pass could write.
    `signed`: events were signed; `unsigned` says why others were not.
    """

    outcome: Outcome
    partial: bool = False
    broken: bool = False
    first: State | None = None
    last: State | None = None
    events: tuple[Event, ...] = ()
    observed: int | None = None
    root: bool = True
    signed: bool = False
    unsigned: str = ""
    agent: Mapping[str, Any] | None = None  # the agent's unreported repairs
    dropped: int = 0  # undelivered events that the journal has ever dropped
    warnings: tuple[str, ...] = ()
    is_stale: bool = False  # it was refused for its generation
    is_unapplied: bool | None = None  # set for a bare spec that only acknowledged
    is_unmet: bool = False  # it fails a task that does not set `fail_on`
    others: Sequence[Mapping[str, Any]] = ()  # in check mode, the holds of other writers, from `list_claims`
    chosen: Mapping[str, list[str]] = {}  # the devices of the input's holds with `count`, also in check mode


def normalized(options: HoldsOptions) -> HoldsOptions:
    """Return the options in canonical form. Raises Refused."""
    check_limits("The input of cdi_holds", options._asdict())
    check_names(options)
    options = options._replace(**normalize_options(options._asdict()))
    if holds_policy(options).is_spec or not isinstance(options.assignments, list):
        return options
    return options._replace(assignments=list(map(_with_default_binding, options.assignments)))


def _with_default_binding(entry: Any) -> Any:
    return {**entry, "binding": HOLD} if isinstance(entry, Mapping) and entry.get("binding") is None else entry


def with_signed_options(options: HoldsOptions, host: Host) -> HoldsOptions:
    """Return the options with the signed spec's values in their place. Raises Refused.

    Acknowledging events needs no signature, because it changes no hold.
    """
    if options.signed_spec is None and options.assignments is None:
        return options

    signed = apply_gate(
        host,
        options.signed_spec,
        lambda intent: _options_from_spec(options, intent),
        lambda agreed: _admit(agreed, host),
        options.origin.is_replay,
    )
    return options if signed is None else signed


def _admit(options: HoldsOptions, host: Host) -> bool:
    """Return whether the pass will accept the options of a new signed spec."""
    try:
        settings = wire_settings(FIELDS, options._asdict())
        check_assignments(settings, SPEC_FIELDS)
        Signing(options.signing_key, host).prepare(settings)
    except Refused:
        return False
    return True


def _options_from_spec(options: HoldsOptions, intent: Any) -> HoldsOptions:

    node_id = agreed_node(intent.node_id, options.node_id)
    assignments = agreed_devices(intent.devices, options.assignments)
    generation = agreed_generation(intent.generation, options.generation)
    is_complete = holds_policy(options).is_complete or intent.complete
    assignments, rejected = split_assignments(assignments)
    spelled = normalize_options({"assignments": assignments, "signed_spec": options.signed_spec})["assignments"]
    return options._replace(
        assignments=spelled, generation=generation, node_id=node_id, complete=is_complete, rejected=rejected or None
    )


def converge_holds(options: HoldsOptions, host: Host, records: StateFiles, root: bool = True) -> HoldsRun:
    """Run one pass. Without `assignments` it only deletes the acknowledged events.

    If `root` is false, the host is a predicted one. Raises Refused for an invalid signing key or a stale
    NodeSpec, before any hold changes.
    """
    policy = holds_policy(options)
    is_bare = policy.is_bare and options.assignments is not None
    if is_bare and (acknowledged := _acknowledge_bare_spec(options, policy, host, records, root)):
        return acknowledged
    return _run_pass(options, policy, host, records, root)


def _acknowledge_bare_spec(
    options: HoldsOptions, policy: Policy, host: Host, records: StateFiles, root: bool
) -> HoldsRun | None:
    """Return the pass that only acknowledges, or None if the spec's empty list of holds applies."""
    from ..node_spec.bare_spec import is_unapplied, only_acknowledges, unapplied_message

    if not only_acknowledges(options, policy, records):
        return None
    journal = HoldsOptions(acknowledge=options.acknowledge or [], signing_key=options.signing_key)
    finished = converge_holds(journal._replace(origin=options.origin), host, records, root)
    if not is_unapplied(options, policy, records, read_observed(host)):
        return finished._replace(is_unapplied=False)
    return finished._replace(is_unapplied=True, warnings=(*finished.warnings, unapplied_message(options.generation)))


def _run_pass(options: HoldsOptions, policy: Policy, host: Host, records: StateFiles, root: bool) -> HoldsRun:
    is_partial = options.assignments is None
    if not is_partial:
        _admit_generation(options, policy, records)
    merged, unit = _merge(options, policy, host, records)
    older = [] if is_partial else guard.older_warnings(_as_ordered(options, merged), "devices", records)
    if policy.is_replay:
        options = options._replace(signing_key=allowed_signing_key(options.signing_key, host, records))
    rounds = RecordRounds()
    finished = _reconcile(unit, options, merged, rounds, host, records, root)
    if is_refused(finished.outcome):
        finished = finished._replace(is_stale=bool(older))
    else:
        warnings = filter(None, (*finished.warnings, merged.warning, *older))
        finished = finished._replace(warnings=tuple(dict.fromkeys(warnings)))
        if not (is_partial or policy.is_replay):
            finished = _judged(finished, options, policy, host, records)
            finished = _settled(finished, options, policy, merged, rounds, host, records)
    covers_generation = merged.options.generation == options.generation and not _is_prelude(options)
    return _with_observed_generation(finished, options.generation if covers_generation else None, host)


def release_for_unit(allocations: Sequence[str], host: Host, records: StateFiles) -> Outcome:
    """Release these holds ahead of a unit, and bind none."""
    leaving = [{"allocation_id": name} for name in allocations]
    options = HoldsOptions(assignments=leaving, state="absent", writer="inventory", fail_on="never")
    return converge_holds(options, host, records).outcome


def _is_prelude(options: HoldsOptions) -> bool:
    """Return whether the run only releases holds, ahead of a unit. See roles/releases.py."""
    return options.state == "absent" and not holds_policy(options).is_task


def _reconcile(
    unit: Unit,
    options: HoldsOptions,
    merged: Merged,
    rounds: RecordRounds,
    host: Host,
    records: StateFiles,
    root: bool,
) -> HoldsRun:
    """Apply the input of all writers, and journal and sign the events."""
    settings = wire_settings(unit.fields, merged.options._asdict())
    signing = Signing(options.signing_key, host)
    signing.prepare(settings)
    is_reader = _reads_journal(options)
    own_events = None if is_reader or options.signing_key is not None else OwnEvents(host)
    events = visible_events(host) if host.predicted and not own_events else ()  # before the prediction adds any
    conditions = condition_journal(host, records)
    warnings = list(conditions.recover()) if conditions else []
    unit = rounds.watching(unit.with_hook(own_events) if own_events else unit)
    whole = converge(Goal(unit, settings), host, records, "none")
    whole = _with_earlier_plans(whole, rounds.plans)
    outcome = without_others(whole, merged.others, rounds.plans, rounds.failed)
    outcome = with_boot_service(outcome, rounds.last, host, records)
    warnings += outcome.warnings
    if not host.predicted:
        if not is_refused(outcome):
            _sign_events(signing, options, host, records)
        if conditions and options.assignments is not None:
            observed = outcome._replace(failure=outcome.failure or whole.failure, pending=whole.pending)
            warnings += conditions.observe_holds(observed, _has_pods(merged.options))
        events, note = (own_events.finish(), "") if own_events else _trimmed_events(rounds.first, host)
        if note and is_reader:
            outcome = outcome._replace(notes=(*outcome.notes, Advice(note)))
    elif own_events and rounds.first:
        events = only_waiting(rounds.first.events)
    if not is_reader:
        events = _of_input(events, merged, rounds.first)
    return HoldsRun(
        outcome,
        partial=options.assignments is None,
        first=rounds.first,
        last=rounds.last,
        events=signing.allowed(events) if root else _unjournaled_events(outcome, merged.options.generation),
        root=root,
        signed=signing.done,
        unsigned=signing.error,
        dropped=count_dropped(host) if is_reader else 0,
        warnings=tuple(dict.fromkeys(warnings)),
        chosen=_chosen_devices(options, rounds.last),
    )


def _has_pods(options: HoldsOptions) -> bool:
    return any(entry.get("binding") == KUBERNETES for entry in options.assignments or ())


def _reads_journal(options: HoldsOptions) -> bool:
    """Return whether the run gets every event: it answers for all holds, or acknowledges what it has read."""
    policy = holds_policy(options)
    return policy.is_spec or policy.is_exclusive or options.assignments is None or options.acknowledge is not None


def _of_input(events: Sequence[Event], merged: Merged, first: State | None) -> tuple[Event, ...]:
    """Return the events of the allocations that the run's input lists or releases."""
    present = [*first.held, *(release.allocation for release in first.releases)] if first else []
    own = merged.listed.union(present) - merged.others
    return tuple(event for event in events if event.allocation in own)


def _chosen_devices(options: HoldsOptions, last: State | None) -> dict[str, list[str]]:
    if last is None or options.state == "absent":
        return {}
    entries = (entry for entry in options.assignments or () if entry["allocation_id"] in last.held)
    names = (entry["allocation_id"] for entry in entries if any(it.get("id") is None for it in entry["devices"]))
    return {name: [device.id for device in last.held[name].devices] for name in names}


def _judged(finished: HoldsRun, options: HoldsOptions, policy: Policy, host: Host, records: StateFiles) -> HoldsRun:
    """Decide whether the pass fails a task that does not set `fail_on`."""
    if not policy.judges_waits:
        return finished
    outcome = finished.outcome
    if finished.root and host.predicted:
        return finished._replace(is_unmet=is_predicted_to_fail(outcome))
    if not finished.root and finished.last and finished.last.held and not _failures(outcome):
        outcome = outcome._replace(pending=(*outcome.pending, Pending("NotReady", NOT_COMPARED)))
        return finished._replace(outcome=outcome, is_unmet=True)
    return finished._replace(
        is_unmet=bool(finished.unsigned) or is_unmet(outcome, options, policy, finished.last, host, records)
    )


def _settled(
    finished: HoldsRun,
    options: HoldsOptions,
    policy: Policy,
    merged: Merged,
    rounds: RecordRounds,
    host: Host,
    records: StateFiles,
) -> HoldsRun:
    """Update the record under the pass's lock, so that the agent never binds an assignment whose task has failed."""
    if host.predicted:
        others = {name: writer for name, writer in merged.writers.items() if name in merged.others}
        return finished._replace(others=[it for it in list_claims({}, others) if not policy.is_own(it["writer"])])
    if not merged.writers:
        return finished
    undone: set[str] = set()
    if policy.is_task:
        fails = finished.is_unmet or options.fail_on == "progressing"
        undone = undone_names(finished.outcome, options, finished.last, rounds.failed, fails)
        if fails and undone >= {entry["allocation_id"] for entry in options.assignments or ()}:
            undone |= {name for name in changed_names(merged) if name.startswith("option ")}  # they served no hold
    held = finished.last.held if finished.last else None
    try:
        confirm(records, lambda asked: with_merged(asked, merged, undone, held))
    except StepFailed as error:
        failed = failed_outcome(finished.outcome.unit, error)
        outcome = finished.outcome._replace(state=failed.state, failure=finished.outcome.failure or failed.failure)
        return finished._replace(outcome=outcome, is_unmet=policy.judges_waits)
    return finished


def _admit_generation(options: HoldsOptions, policy: Policy, records: StateFiles) -> None:
    """Record a NodeSpec's generation. Raises Refused if a control plane's earlier specs do not allow the input."""
    if not guard.may_have_control_plane(policy, records):
        return
    from ..node_spec.generations import admit_holds
    from ..node_spec.spec_record import admit

    if guard.is_ordered_by_node(options, policy):
        admit_holds(options, records)
    entries = [*(options.assignments or ()), *(options.rejected or ())]
    admit("devices", [str(entry.get("allocation_id")) for entry in entries], options, policy, records)


def _sign_events(signing: Signing, options: HoldsOptions, host: Host, records: StateFiles) -> None:
    signing.sign()
    if options.assignments is not None:
        accept_signing_key(options.signing_key, host, records)


def _trimmed_events(before: State | None, host: Host) -> tuple[tuple[Event, ...], str]:
    """Limit the journal after a pass. Return its events, and a note if any were dropped."""
    events = visible_events(host)
    # Only a pass that adds events drops any, so a backlog from before the limit can still be delivered.
    if before is None or {event.id for event in of_holds(events)} <= {event.id for event in before.events}:
        return events, ""
    return trim(host, events)


def _with_observed_generation(finished: HoldsRun, generation: int | None, host: Host) -> HoldsRun:
    if finished.partial:
        return finished
    if is_refused(finished.outcome):  # refused options are not remembered
        generation = None
    try:
        return finished._replace(observed=_observe(host, generation, state_of(finished)))
    except StepFailed as error:
        return finished._replace(outcome=finished.outcome._replace(notes=(*finished.outcome.notes, error.message)))


def _resolved(options: HoldsOptions, host: Host, selections: Selections) -> HoldsOptions:
    """Return the options with atoms in place of aliases."""
    if options.signed_spec is None:
        options = options._replace(
            assignments=resolve_aliases(options.assignments, host, lambda: deferred(read_cards, host), selections)
        )
    return options._replace(passthrough=resolve_passthrough(options.passthrough, host, selections))


def _merge(options: HoldsOptions, policy: Policy, host: Host, records: StateFiles) -> tuple[Merged, Unit]:
    """Return the input of all writers, and the unit that applies it, or else reports why the input is not accepted."""
    if options.assignments is None:
        return Merged(options), ACKNOWLEDGEMENT
    selections = Selections(lambda: records.asked().selections)
    options = _resolved(options, host, selections)
    try:
        held = read_holds(host, host.uid() == 0)
        merged = merge_holds(options, policy, held, records)
        _refuse_too_many(merged.options, held)
    except InvalidDevices as error:
        offers = deferred(read_offers, host)
        refusal = Refused(f"{error.message} {describe_offers(offers)}") if is_known(offers) else error
        return Merged(options), UNIT._replace(check=partial(_raise, refusal))
    except BcdError as error:
        return Merged(options), UNIT._replace(check=partial(_raise, error))
    if merged.others:
        selections.current.update({**kept_selections(merged, selections.earlier()), **selections.current})
        merged = merged._replace(options=_resolved(merged.options, host, selections))  # their GPUs may be new
    unit = UNIT._replace(check=partial(_check, _as_ordered(options, merged), merged, held, records, host.time()))
    unit = unit.with_hook(AddEarlierState(host, records))
    if host.predicted:
        return merged, unit
    return merged, unit.with_hook(SaveWhenAccepted(partial(_accept, options, policy, merged, selections, records)))


def _accept(
    options: HoldsOptions,
    policy: Policy,
    merged: Merged,
    selections: Selections,
    records: StateFiles,
    plan: Plan | None,
) -> None:
    """Remember the input before its first step. A killed task leaves only the releases that nothing withholds."""
    chosen: dict[str, Mapping[str, str]] = dict(selections.current)
    if policy.is_replay:  # it has the GPUs in place of the selectors that were resolved
        chosen = {**selections.earlier(), **chosen}
    if policy.is_task and not policy.is_replay:
        releases = merged.earlier.keys() - merged.others if plan is None else withheld_names(plan.pending)
        undone = changed_names(merged).union(releases) - merged.others
        records.if_killed = lambda asked: with_merged(asked, merged, undone)

    def edit(asked: Asked) -> Asked:
        asked = with_generation(asked, "devices", merged.options.generation, resets=guard.resets_generation(options))
        accepted = with_merged(asked._replace(selections=chosen), merged)
        return asked._replace(devices=accepted.devices, selections=chosen) if policy.is_replay else accepted

    remember(records, edit)


def _raise(error: BcdError, _given: dict[str, Any]) -> NoReturn:
    raise error


def _refuse_too_many(options: HoldsOptions, held: Collection[str]) -> None:
    """Keep an account from filling the disk with one hold after another. The limit must not block a release."""
    names = {entry["allocation_id"] for entry in options.assignments or ()}
    has_too_many = len(names) > MAX_HELPER_ENTRIES and options.state == "present" and bool(names.difference(held))
    others = max(len(options.passthrough or ()), len(options.instances or ()))
    if options.origin is Origin.HELPER and (has_too_many or others > MAX_HELPER_ENTRIES):
        raise Refused(
            f"bcd helper accepts at most {MAX_HELPER_ENTRIES} holds or virtual machines on a host. Release some, or "
            "run as root."
        )


def _as_ordered(options: HoldsOptions, merged: Merged) -> HoldsOptions:
    """Return the merged options with the generation by which the run is ordered. Beside a NodeSpec, it has none."""
    is_own = merged.options.generation == options.generation
    return merged.options._replace(generation=options.generation if is_own else None)


def _check(
    ordered: HoldsOptions, merged: Merged, held: Collection[str], records: StateFiles, time: int, given: dict[str, Any]
) -> Section:
    """Return the section with its writers. Refuses an older generation that releases anything."""
    section = check_assignments(given)
    if guard.is_older(ordered, "devices", records):
        guard.refuse_older_holds(ordered, held, records)
    section = section._replace(
        from_spec=merged.written_by(SPEC),
        guarded=merged.written_by(INVENTORY, NAMED, TASK),
        of_tasks=merged.written_by(TASK),
        listed=merged.listed,
        time=time,
        only_releases=_is_prelude(ordered),
    )
    has_slots = any(is_slot(device.id) for entry in section.assignments for device in entry.devices)
    has_slots |= any(request.device_class == SLOT for entry in section.assignments for request in entry.requests)
    return section._replace(replicas=_replicas(records)) if has_slots and "slot_count" not in given else section


def _replicas(records: StateFiles) -> int | None:
    """Return the replicas of gpu-sharing that are in effect, or None if the host has no such unit."""
    settings = records.before_waiting().get(GPU_SHARING) or records.applied().get(GPU_SHARING)
    if not settings:
        return None
    from ...units.gpu_sharing.settings import check

    return check(settings).replicas


def _with_earlier_plans(outcome: Outcome, plans: list[Plan]) -> Outcome:
    """Add the notes of earlier plans, and keep each assignment's first failure reason.

    The first reason is the one in the event. A later plan sees later binds and may find another.
    """
    notes = tuple(dict.fromkeys((*(note for plan in plans for note in plan.notes), *outcome.notes)))
    first_failures: dict[str, dict[str, str]] = {}
    for plan in plans:
        for failure in plan.extra_results.get("failures", ()):
            first_failures.setdefault(failure["allocation_id"], failure)
    failures = [first_failures.get(failure["allocation_id"], failure) for failure in _failures(outcome)]
    found = {**outcome.extra_results, "failures": failures} if failures else outcome.extra_results
    return outcome._replace(notes=notes, extra_results=found)


def _unjournaled_events(outcome: Outcome, generation: int | None) -> tuple[Event, ...]:
    """Return events for the failures when no journal can be written. Their ids are stable across runs."""

    return tuple(
        event(failure["allocation_id"], generation or 0, failure["reason"], failure["message"])
        for failure in _failures(outcome)
    )


def state_of(finished: HoldsRun) -> str:
    """Return PROGRESSING while a retry may help, FAILED if an assignment or step failed, and otherwise CONVERGED."""
    failure = finished.outcome.failure
    if finished.outcome.pending or finished.unsigned or (failure is not None and failure.retryable):
        return summary.PROGRESSING
    if failure is not None or _failures(finished.outcome):
        return summary.FAILED
    return summary.PROGRESSING if finished.outcome.differs else summary.CONVERGED


def _failures(outcome: Outcome) -> list[dict[str, str]]:
    return list(outcome.extra_results.get("failures", ()))


def _message(finished: HoldsRun) -> str:
    """Return one line with every failed assignment and everything else that is not converged."""
    texts = [f"{failure['allocation_id']}: {failure['message']}" for failure in _failures(finished.outcome)]
    if finished.outcome.failure is not None:
        texts.append(finished.outcome.failure.message)
    if finished.unsigned:
        texts.append(finished.unsigned)
    texts += [wait.message for wait in finished.outcome.pending]
    left = [step.action for step in finished.outcome.steps if not step.done]
    if left and not texts:
        texts = [summary.describe_steps_left(left)]
    return join_texts(*dict.fromkeys(texts))


def _observe(host: Host, generation: int | None, state: str) -> int | None:
    """Record the generation unless the section is still progressing, and return the recorded one."""
    recorded = read_observed(host)
    if generation is None or state == summary.PROGRESSING or generation == recorded or host.predicted:
        return recorded
    try:
        FILE.save(host, generation)
    except BcdError:  # the next pass tries again
        return recorded
    return generation


def read_observed(host: Host) -> int | None:
    """Return the observed generation, or None if there is none or it cannot be read."""
    try:
        text = host.read(OBSERVED)
    except (StepFailed, NotKnownYet):
        return None
    return None if text is None else FILE.parse(text)


def report(finished: HoldsRun) -> dict[str, Any]:
    """Return the result keys. With `msg`, the task fails."""
    outcome = finished.outcome
    result: dict[str, Any] = dict(render(outcome._replace(extra_results={})))
    if not (finished.broken or is_refused(outcome)):
        result.pop("msg", None)
    if finished.unsigned:
        result.update(reason="StepFailed", retryable=True)
    if not finished.root:
        result.update(changed=False, diff=[], notes=[*result["notes"], AS_ROOT])
    state = state_of(finished)
    result["changed"] = result["changed"] or finished.signed
    result["state"] = state.lower()
    # State files are of no use in a diff.
    diff = [entry for entry in result["diff"] if not entry["after_header"].startswith(STATE + "/")]
    result["diff"] = [_hide_env_values(entry) for entry in diff]
    result["events"] = [_event(event) for event in finished.events]
    if finished.dropped:
        result["journal"] = {"waiting": len(finished.events), "dropped": finished.dropped}
    if finished.agent is not None:
        result["agent"] = finished.agent
    if finished.others:
        result["others"] = list(finished.others)
    if finished.is_unapplied is not None:
        result["unapplied"] = finished.is_unapplied
    if not finished.partial:
        result.update(_section(finished, state, result["conditions"]))
    if finished.is_unmet:
        result["msg"] = result["section"]["message"]
    return result


def _section(finished: HoldsRun, state: str, conditions: list[dict[str, str]]) -> dict[str, Any]:
    return {
        **_allocation_changes(finished),
        "holds": _holds(finished),
        **({"chosen": finished.chosen} if finished.chosen else {}),
        "failures": _failures(finished.outcome),
        "section": {
            "state": state,
            "message": _message(finished),
            "observed_generation": finished.observed,
            "conditions": conditions,
            **({"reason": STALE_GENERATION} if finished.is_stale else {}),
        },
    }


def _holds(finished: HoldsRun) -> list[dict[str, Any]]:
    """Return the holds after the run, or in check mode before it."""
    done = any(step.done for step in finished.outcome.steps)
    state = finished.last if done else finished.first
    if state is None:
        return []
    return [_hold(held) for held in state.held.values()]


def _hold(held: Held) -> dict[str, Any]:
    entry: dict[str, Any] = {
        "allocation_id": held.allocation,
        "binding": held.binding,
        "devices": [device.id for device in held.devices],
        "generation": held.generation,
    }
    if held.error:
        entry.update(binding=None, generation=None)
    return entry


def _hide_env_values(entry: Mapping[str, str]) -> dict[str, str]:
    """Return a diff entry with the values of an assignment's `env` hidden."""

    if not entry["after_header"].startswith(ENV_FILES + "/"):
        return dict(entry)
    return {**entry, **{key: "".join(map(_hide_env_value, entry[key].splitlines(True))) for key in ("before", "after")}}


def _hide_env_value(line: str) -> str:

    key, equals, _value = line.partition("=")
    return line if key in RESERVED_VARIABLES or not equals else f"{hide_value(line)}\n"


def _event(event: Event) -> dict[str, str]:
    fields = {"id": event.id, "type": event.type, "body": event.body}
    return {**fields, "signature": event.signature, "key_id": event.key_id} if event.signature else fields


def _allocation_changes(finished: HoldsRun) -> dict[str, list[str]]:
    """Return the allocations that the run bound, kept and released, and those whose release waits.

    A bind or release that an earlier pass began counts for the pass that completes it.
    """
    first = finished.first
    last = finished.last if finished.root else finished.first
    if first is None or last is None:
        return {"bound": [], "kept": [], "released": [], "releasing": []}
    before, after = ({name for name, held in state.held.items() if held.state == BOUND} for state in (first, last))
    reported = {event.id for event in first.events}
    newly_released = {
        event.allocation for event in last.events if event.type == "AllocationReleased" and event.id not in reported
    }
    waiting = {release.allocation for release in last.releases}
    gone = {name for name in first.held if name not in last.held} - waiting
    edited = after & before & newly_released
    return {
        "bound": sorted((after - before) | edited),
        "kept": sorted((after & before) - edited),
        "released": sorted(gone | (newly_released - edited)),
        "releasing": sorted(waiting),
    }
