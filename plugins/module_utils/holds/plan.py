# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan all holds of a host: the GPUs, MIG devices and slots that are handed to allocations.

The order is: pending Kubernetes releases, holds that are no longer assigned, leftover slices, kept holds, then new
holds and failures. Each allocation has its own step group. A new hold that needs a device released by the same plan
is bound after the next probe, so a section can move a GPU between allocations in any order.

A plain hold is released in the pass that finds it unassigned. Pods may still use a Kubernetes hold, so its release
is recorded first, the hold is then withdrawn, and the release is reported once no pod uses its devices.

Outside a NodeSpec, a plain hold's release waits for its workload, and so does an edit. An edit is a release and a bind,
and begins only if the bind would succeed.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from ..engine.plan import History, Plan, PlanBuilder
from ..engine.predicted_host import is_known, require_known
from ..engine.step import fail, remove, write
from . import kubernetes_releases, names, passthrough, slices
from .assignment import BINDINGS, KUBERNETES, Assignment, Device, Section
from .bind import Binder
from .cdi_spec import hold_from_spec, releasing_spec_path, spec_path
from .conflicts import Failure, unsupported_device
from .env_privacy import env_path
from .events import Journal, released_event
from .idle import GIVES_WAY
from .keep import PlanContext, plan_kept_holds
from .offers import settled
from .record import HOLD_FILES, record_path
from .rejected import as_assignment, with_rejected_holds
from .replacements import plan_replacements, waits_for_users
from .state import RELEASES, SLICES, Held, State

WELL_FORMED = (*BINDINGS, "BINDING_INSTANCE", "BINDING_NODE")  # the last two are unsupported, but not typos
NOT_COMPARED = "Without root, the host's holds are neither compared with the list nor released. Set become: true."


def plan(section: Section, observed: State, history: History) -> Plan:
    """Plan the steps from the observed state to the section.

    `extra_results` has `held` (the allocations), `releasing` and `failures`. For an account other than root it
    has no steps, and only reports why the new holds fail.
    """
    section = settled(with_rejected_holds(section, observed.held), observed)
    context = _new_context(section, observed)
    builder = context.builder
    journal = context.journal
    replaced = _plan_replacements(context, history) if observed.root and not section.only_releases else []
    for allocation in replaced:
        del context.wanted[allocation]
    leaving = _plan_existing_holds(context) if observed.root else {}
    for allocation, error in section.rejected.items():
        with builder.group(f"rejected {allocation}"):
            context.fail(allocation, Failure("invalid-assignment", error))
    has_new = any(assignment.allocation not in observed.held for assignment in section.assignments)
    # An edit was checked in the section's order, so no later hold may be bound before it.
    if not (replaced or section.only_releases) and (has_new or any(held.error for held in observed.held.values())):
        binder = Binder(context, leaving, history.failed)
        binder.rebind_unreadable()
        binder.bind_new()
    if observed.root:
        journal.settle(builder, section.acknowledge)
    for condition in observed.plugin_conditions:
        builder.condition(condition.type, condition.reason, condition.message)
    if observed.held and not observed.root:
        builder.warn(NOT_COMPARED)
    builder.warn(*context.warnings)
    builder.advise(*context.notes)
    builder.add_result("held", sorted(observed.held))
    builder.add_result("releasing", [release.allocation for release in observed.releases])
    builder.add_result("failures", context.failures)
    planned = builder.plan()
    waits = (wait._replace(by_release=wait.group in context.awaiting_pods) for wait in planned.pending)
    return planned._replace(pending=tuple(waits))


def _new_context(section: Section, observed: State) -> PlanContext:
    builder = PlanBuilder()
    wanted = {assignment.allocation: assignment for assignment in section.assignments}
    releases = kubernetes_releases.classify_releases(_without_unreadable_users(observed), wanted)
    for pending in (*releases.free, *releases.waiting):
        wanted.pop(pending.allocation, None)
    wanted.update(_protected_holds(section, observed, builder))
    return PlanContext(builder, section, observed, Journal(observed.events, observed.counted), wanted, releases)


def _plan_replacements(context: PlanContext, history: History) -> list[str]:
    """Return the holds that this plan releases although they are assigned."""
    edited, expired = plan_replacements(context, history)
    context.builder.note(*map(GIVES_WAY.format, expired))
    return [*edited, *expired]


def _without_unreadable_users(observed: State) -> State:
    """Return the state with no entries for the users that could not be read, so that using them does not raise."""
    if not is_known(observed.pods):
        observed = observed._replace(pods={})
    if not is_known(observed.unknown_users):
        observed = observed._replace(unknown_users="")
    return observed


def _protected_holds(section: Section, observed: State, builder: PlanBuilder) -> dict[str, Assignment]:
    """Return the unassigned holds to keep because a malformed new assignment names their devices.

    That assignment fails, and its id may be a typo of the hold's.
    """
    malformed = {
        device.id: entry.allocation
        for entry in section.assignments
        if entry.allocation not in observed.held
        and not section.is_from_spec(entry.allocation)  # where each assignment fails alone
        and (entry.binding not in WELL_FORMED or unsupported_device(entry.devices))
        for device in entry.devices
    }
    settled = {entry.allocation for entry in section.assignments} | {
        release.allocation for release in observed.releases
    }
    protected = {}
    for name, held in observed.held.items():
        culprit = next((malformed[device.id] for device in held.devices if device.id in malformed), None)
        if culprit and name not in settled and not held.error:
            builder.warn(f"Not releasing {name}: {culprit} names its device, but is malformed. Correct or remove that.")
            protected[name] = as_assignment(held)
    return protected


def _plan_existing_holds(context: PlanContext) -> Mapping[str, tuple[Device, ...]]:
    """Plan the existing holds, and return the devices that the plan frees, by allocation."""
    for held in context.observed.held.values():
        if held.damaged_text is not None and not held.error:  # its CDI spec stands in for the record
            with context.builder.group(held.allocation):
                context.save_damaged(held.allocation)
    names.remove_leftover_names(context.builder, context.observed, context.section)
    leaving = _plan_releases(context)
    _stop_leftover_slices(context)
    if context.section.passthrough or not is_known(context.observed.passed) or context.observed.passed:
        passthrough.plan_record(context.builder, context.section, context.observed)
    plan_kept_holds(context)
    return leaving


def _plan_releases(context: PlanContext) -> Mapping[str, tuple[Device, ...]]:
    """Plan every release, and return the devices that are free after the plan, by allocation."""
    pending = {release.allocation for release in context.observed.releases}
    leaving: dict[str, tuple[Device, ...]] = {}
    with context.builder.group(RELEASES):
        leaving.update(_plan_kubernetes_releases(context))
    for allocation, held in context.observed.held.items():
        if allocation in context.wanted:
            continue
        with context.builder.group(allocation):
            if held.error:
                context.builder.add(fail(f"Release {allocation}", held.error, retryable=False))
            elif held.binding == KUBERNETES or allocation in pending:
                leaving[allocation] = held.devices
                if allocation in pending:
                    _withdraw(context, held)
            elif waits_for_users(context, allocation, "released"):
                context.wanted[allocation] = as_assignment(held)  # so that it is still repaired
            else:
                leaving[allocation] = held.devices
                _release_plain_hold(context, held)
    return leaving


def _release_plain_hold(context: PlanContext, held: Held) -> None:
    """Remove the files, journal the event, stop the slice if it is empty, and remove the state file last.

    The release is unfinished for as long as the state file exists.
    """
    path = record_path(held.allocation)
    if held.record_text != HOLD_FILES.render(held):  # the event's data must outlive the CDI spec
        context.builder.add(HOLD_FILES.at(path).write_step(held, f"Restore {path} to release the hold"))
    _remove_files(context, held)
    context.journal.add(context.builder, released_event(held, context.section, context.observed.boot_id))
    _stop_slice(context, held.allocation)
    context.builder.add(remove(path, f"Remove {path}: {held.allocation} is released"))


def _withdraw(context: PlanContext, held: Held) -> None:
    """Remove a Kubernetes hold's files, so that device plugins stop advertising it. releasing.json keeps the claim.

    The runtime resolves a pod's CDI devices again whenever a container restarts, so the spec stays under another name.
    """
    path = record_path(held.allocation)
    kept = releasing_spec_path(held.allocation)
    if held.spec_text and not hold_from_spec(kept, held.spec_text, held.allocation).error:
        context.builder.add(write(kept, held.spec_text, f"Keep {kept} for the remaining pods", mode=0o644))
    _remove_files(context, held)
    _stop_slice(context, held.allocation)
    if held.record_text is not None or path in held.damaged_files:
        context.builder.add(remove(path, f"Remove {path}: {held.allocation} is withdrawn"))


def _remove_files(context: PlanContext, held: Held) -> None:
    env = env_path(held.allocation)
    spec = spec_path(held.allocation)
    if names.wants_name(held, context.section):
        names.remove_name(context.builder, context.observed, held.allocation)
    if held.env_text is not None or env in held.damaged_files:
        context.builder.add(remove(env, f"Remove {env}: {held.allocation} is no longer assigned"))
    if held.spec_text is not None or spec in held.damaged_files:
        context.builder.add(remove(spec, f"Remove {spec}: {held.allocation} is no longer assigned"))


def _stop_slice(context: PlanContext, allocation: str) -> None:
    observed_slice = context.observed.slices.get(allocation)
    if observed_slice is not None:
        slices.plan_stop(context.builder, allocation, observed_slice)


def _stop_leftover_slices(context: PlanContext) -> None:
    """Stop the slices whose workloads outlived their holds, once they are empty."""
    with context.builder.group(SLICES):
        for allocation in context.observed.slices:
            if allocation not in context.wanted and allocation not in context.observed.held:
                with context.builder.group(allocation):
                    _stop_slice(context, allocation)


def _plan_kubernetes_releases(context: PlanContext) -> Mapping[str, tuple[Device, ...]]:
    """Finish the pending releases that can end and begin new ones. Return the finished ones' devices."""
    builder = context.builder
    observed = context.observed
    unassigned = _unassigned_kubernetes_holds(context)
    has_releases = observed.releases or observed.releases_error or observed.lost_releases or observed.releasing_specs
    if not (unassigned or has_releases):
        return {}
    kubernetes_releases.report_conditions(builder, _without_unreadable_users(observed), context.releases.waiting)
    if kubernetes_releases.quarantine(builder, observed):
        return {}
    finished = _finish_releases(context)
    _update_release_files(context, finished, unassigned)
    for held in unassigned:  # later in the same group, so a hold is withdrawn only after its release is recorded
        _withdraw(context, held)
    kubernetes_releases.clear_lost_marker(builder, observed)
    if observed.releases:
        require_known(observed.pods)
    return finished


def _unassigned_kubernetes_holds(context: PlanContext) -> list[Held]:
    """Return the Kubernetes holds whose release has yet to be recorded."""
    settled = {*context.wanted, *(release.allocation for release in context.observed.releases)}
    return [
        held
        for held in context.observed.held.values()
        if held.binding == KUBERNETES and not held.error and held.allocation not in settled
    ]


def _finish_releases(context: PlanContext) -> dict[str, tuple[Device, ...]]:
    """Journal the releases whose devices are free. Return their devices and the cancelled ones', by allocation."""
    observed = context.observed
    outcomes = context.releases
    free = [release for release in outcomes.free if release.allocation not in observed.held]  # withdraw a hold first
    for release in free:
        context.journal.add(context.builder, released_event(release, context.section, observed.boot_id))
    unbound = kubernetes_releases.awaiting_bind(observed, outcomes)
    ended = (*outcomes.cancelled, *free)
    return {release.allocation: release.devices for release in ended if release.allocation not in unbound}


def _update_release_files(context: PlanContext, finished: Collection[str], unassigned: list[Held]) -> None:
    """Remove the finished releases' specs. Then drop those from releasing.json and add the new ones, in one write."""
    remaining = [release for release in context.observed.releases if release.allocation not in finished]
    _remove_releasing_specs(context, {release.allocation for release in remaining}, finished)
    if finished or unassigned:
        new = [kubernetes_releases.release_of(held, context.observed.time) for held in unassigned]
        context.builder.add(kubernetes_releases.write_releases([*remaining, *new]))


def _remove_releasing_specs(context: PlanContext, pending: Collection[str], finished: Collection[str]) -> None:
    """Remove the specs that no pod needs, before their devices are freed: runtimes reject a device in two specs."""
    for allocation in context.observed.releasing_specs:
        may_be_lost = context.observed.lost_releases and allocation not in (*finished, *context.observed.held)
        if allocation not in pending and not may_be_lost:
            path = releasing_spec_path(allocation)
            context.builder.add(remove(path, f"Remove {path}: the release of {allocation} has ended"))
