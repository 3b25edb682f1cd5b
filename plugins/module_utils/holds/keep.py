# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Repair the existing holds that are still assigned, and provide the planning context that all hold steps share.

A hold never changes while it is held: plan.py replaces an edited one. A reboot removes its slice and env file,
however, and a new driver changes the edits that its CDI spec needs.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping

from ..engine.plan import PlanBuilder
from ..engine.step import record, write
from ..errors import NotKnownYet, NotReady, StepFailed
from ..formats.text import join_first
from ..nvidia.gpu import Card, parent_gpu
from . import cdi_spec, names, slices
from .assignment import HOLD, Assignment, Section, passthrough_name
from .cdi_edits import default_ceiling, require_usable, runtime_notes
from .conflicts import Failure, ResolvedDevice, by_uuid, resolve_devices
from .edits import changed_keys, fill_from_assignment
from .env_access import group_steps
from .env_file import env_error
from .env_privacy import PRIVATE_MODE, env_mode, env_path
from .events import Journal, bound_event, failed_event
from .kubernetes_releases import ReleaseOutcomes
from .offers import settled
from .record import DAMAGED_SUFFIX, HOLD_FILES, record_path
from .state import BINDING, BOUND, Expiry, Held, State

HOW_TO_CHANGE = (
    "To change the hold, stop its workload. Then give it a new allocation_id, or remove it from the list for one run."
)


class PlanContext:
    """The inputs and outputs of planning the holds. `notes` is an ordered set.

    `wanted` has the section's assignments by allocation. It omits those with a pending release that is not
    cancelled: they are bound again after the release has finished.
    """

    def __init__(
        self,
        builder: PlanBuilder,
        section: Section,
        observed: State,
        journal: Journal,
        wanted: dict[str, Assignment],
        releases: ReleaseOutcomes,
    ) -> None:
        self.builder = builder
        self.section = section
        self.observed = observed
        self.journal = journal
        self.wanted = wanted
        self.releases = releases
        self.notes: dict[str, None] = {}
        self.warnings: list[str] = []  # on input that is not applied, repeated in every pass
        self.failures: list[dict[str, str]] = []
        self.awaiting_pods: set[str] = set()  # the allocations that only a Kubernetes release holds up
        self._cards: Mapping[str, Card] | None = None

    def without(self, allocations: Collection[str]) -> PlanContext:
        """Return the context for a trial of the binds that would follow the release of these holds."""
        staying = {name: held for name, held in self.observed.held.items() if name not in allocations}
        observed = self.observed._replace(held=staying)
        section = settled(self.section, observed)
        return PlanContext(PlanBuilder(), section, observed, Journal(observed.events), dict(self.wanted), self.releases)

    def cards(self) -> Mapping[str, Card]:
        """Return the GPUs by UUID. Raise NotReady if the driver is missing or nvidia-smi fails."""
        if self._cards is None:
            try:
                self._cards = by_uuid(self.observed.cards)
            except StepFailed as error:
                raise NotReady(error.message) from None
        return self._cards

    def save_damaged(self, allocation: str) -> None:
        """Keep a copy of the hold's record, if it is damaged, before the plan replaces it."""
        held = self.observed.held.get(allocation)
        path = record_path(allocation)
        if held is not None and held.damaged_text is not None:
            self.builder.add(write(path + DAMAGED_SUFFIX, held.damaged_text, f"Back up {path}", mode=0o600))
            self.note(f"{path} is damaged and was saved as {path}{DAMAGED_SUFFIX}. Inspect the copy, then remove it.")

    def fail(self, allocation: str, failure: Failure) -> None:
        """Report a failed assignment, and journal its event in the current step group."""
        self.failures.append({"allocation_id": allocation, **failure._asdict()})
        if self.observed.root:  # other accounts cannot write the journal
            self.journal.add(self.builder, failed_event(allocation, self.section.generation, *failure))

    def wait_for_pods(self, allocation: str, cause: str) -> None:
        """Report that a new hold waits for the pods of a pending release."""
        self.awaiting_pods.add(allocation)
        self.builder.wait("NotReady", f"{allocation}: {cause}. It will be bound when they have terminated.")

    def note(self, *sentences: str) -> None:
        """Add notes that need attention. A note that applies to several holds appears once."""
        self.notes.update(dict.fromkeys(sentences))


def plan_kept_holds(context: PlanContext) -> None:
    """Plan the repairs of each kept hold in its own step group, in the section's order."""
    for allocation, assignment in context.wanted.items():
        held = context.observed.held.get(allocation)
        if held is not None and not held.error:
            with context.builder.group(held.allocation):
                _plan_kept_hold(context, fill_from_assignment(context.section, held, assignment), assignment)


def _plan_kept_hold(context: PlanContext, held: Held, assignment: Assignment) -> None:
    is_edited = _report_ignored_changes(context, held, assignment)
    _report_passthrough(context, held)
    if unsafe := env_error(held):  # bound by an earlier release
        context.note(f"{held.allocation}: {unsafe} The hold keeps its env file until it is released.")
    plan_slice(context, held)
    held = _plan_record(context, held, assignment)
    try:
        resolved = resolve_devices(held.devices, context.cards())
    except (NotKnownYet, NotReady):
        _restore_env(context, held)
        raise
    if isinstance(resolved, Failure):
        _restore_env(context, held)
        message = f"{held.allocation}: {resolved.message}. The hold is kept and waits for the device to return."
        context.builder.wait("NotReady", message)
        return
    if not is_edited:
        _report_unknown_devices(context, held, assignment)
    observed = context.observed
    visible = [device.visible for device in resolved]
    _ensure_env_file(context, held, cdi_spec.render_env_file(held, visible, observed.mps))
    text, ceiling = render_spec(context, held, resolved)
    path = cdi_spec.spec_path(held.allocation)
    try:
        require_usable(held, resolved, observed, ceiling, context.section)
    except StepFailed as error:
        context.builder.wait("NotReady", error.message)
        if held.spec_text is None or path in held.damaged_files:  # otherwise keep the old spec, which may still work
            _ensure_file(context, path, text, held.spec_text, held)
        if not observed.names.get(held.allocation):
            plan_name(context, held, text, ceiling)
        return
    _ensure_file(context, path, text, held.spec_text, held)
    plan_name(context, held, text, ceiling)
    if held.state == BINDING:
        finish_bind(context, held)


def expiry_of(context: PlanContext, assignment: Assignment) -> Expiry | None:
    """Return the wait for its workload that this pass starts for the assignment's hold."""
    return Expiry(assignment.expires, context.section.time, context.observed.boot_id) if assignment.expires else None


def _plan_record(context: PlanContext, held: Held, assignment: Assignment) -> Held:
    """Plan the state file, and return the hold as that has it. It is no change to extend a wait that still runs."""
    observed = context.observed
    path = record_path(held.allocation)
    is_renewed = held.allocation in context.section.listed and not changed_keys(held, assignment)
    kept = held._replace(expiry=expiry_of(context, assignment)) if is_renewed else held
    text = HOLD_FILES.render(kept)
    is_intact = HOLD_FILES.render(held) == held.record_text and path not in held.damaged_files
    is_running = held.expiry and not held.has_expired(observed.time, observed.boot_id)
    if kept == held or not is_intact:
        _ensure_file(context, path, text, held.record_text, held, mode=HOLD_FILES.mode)
    elif is_running and kept.expiry:
        context.builder.add(record(path, text)._replace(mode=HOLD_FILES.mode))
    else:
        effect = "waits for its workload anew" if kept.expiry else "no longer expires"
        context.builder.add(write(path, text, f"Update {path}: {held.allocation} {effect}", mode=HOLD_FILES.mode))
    return kept


def plan_name(context: PlanContext, held: Held, spec_text: str, ceiling: str | None) -> None:
    """Plan the hold's CDI name, if it has one."""
    if names.wants_name(held, context.section):
        names.plan_name(context.builder, context.observed, held.allocation, spec_text, ceiling)


def render_spec(context: PlanContext, held: Held, resolved: tuple[ResolvedDevice, ...]) -> tuple[str, str | None]:
    """Return the hold's CDI spec and its ceiling, and add the notes on it."""
    observed = context.observed

    def rendered(ceiling: str | None) -> str:
        return cdi_spec.render(held, resolved, observed.vendors, observed.mps, observed.wsl, ceiling)

    ceiling = context.section.ceiling or default_ceiling(held, resolved, observed, rendered)
    text = rendered(ceiling)
    limit = "max_cdi_version" if context.section.ceiling else "The installed runtimes' CDI version"
    context.note(
        *cdi_spec.spec_notes(held, resolved, observed.vendors, observed.wsl, ceiling, limit),
        *runtime_notes(text, held, observed),
    )
    return text, ceiling


def plan_slice(context: PlanContext, held: Held) -> None:
    """Plan the hold's slice, if it has one. Pods use the kubelet's slices."""
    if held.limits is not None and held.binding == HOLD:
        observed_slice = context.observed.slices.get(held.allocation)
        slices.plan_limits(context.builder, held.allocation, held.limits, observed_slice, context.observed.controllers)


def _ensure_file(
    context: PlanContext, path: str, text: str, current: str | None, held: Held, mode: int = 0o644
) -> None:
    """Plan to write one of the hold's files if it is missing or differs."""
    if text == current and path not in held.damaged_files:
        return
    verb = "Write" if current is None and path not in held.damaged_files else "Update"
    context.builder.add(write(path, text, f"{verb} {path}", mode=mode))


def _ensure_env_file(context: PlanContext, held: Held, text: str) -> None:
    """Plan the env file and its group. Without the group, the file stays with root and the other repairs go on."""
    path = env_path(held.allocation)
    _ensure_file(context, path, text, held.env_text, held, mode=env_mode(text))
    if env_mode(text) != PRIVATE_MODE:
        return
    is_rewritten = text != held.env_text or path in held.damaged_files
    try:
        context.builder.add(*group_steps(held.allocation, context.observed.env_access, is_rewritten=is_rewritten))
    except StepFailed as error:
        context.builder.wait("NotReady", f"{held.allocation}: {error.message}")


def finish_bind(context: PlanContext, held: Held) -> None:
    """Plan the last steps of a bind: journal its event, then mark the state file as bound."""
    context.journal.add(
        context.builder, bound_event(held, context.section, context.observed.boot_id, cdi_spec.cgroup_parent(held))
    )
    path = record_path(held.allocation)
    record = HOLD_FILES.render(held._replace(state=BOUND))
    context.builder.add(write(path, record, f"Write {path}: {held.allocation} is bound", mode=HOLD_FILES.mode))


def _restore_env(context: PlanContext, held: Held) -> None:
    """Restore the env file of a hold whose devices are not visible now, from its CDI spec if possible."""
    if held.env_text and env_path(held.allocation) not in held.damaged_files:
        _ensure_env_file(context, held, held.env_text)
        return
    visible = cdi_spec.parse_visible_devices(held.spec_text or "")
    if not visible and all(device.device_class != "gpu.mig" for device in held.devices):
        visible = tuple(parent_gpu(device.id) or device.id for device in held.devices)
    if visible:
        _ensure_env_file(context, held, cdi_spec.render_env_file(held, visible, context.observed.mps))
    elif held.env_text:
        _ensure_env_file(context, held, held.env_text)


def _report_ignored_changes(context: PlanContext, held: Held, wanted: Assignment) -> bool:
    """Return whether the assignment differs from a hold that stays, and report that."""
    changed = ", ".join(changed_keys(held, wanted))
    if not changed:
        return False
    if context.section.is_from_spec(held.allocation):
        message = f"The assignment changed its {changed}, but a bound hold stays as it is. {HOW_TO_CHANGE}"
        context.fail(held.allocation, Failure("hold-differs", message))
    elif held.allocation not in context.section.guarded:  # plan.py reports why the edit of a guarded one waits
        context.warnings.append(
            f"{held.allocation}: An earlier release has ignored the edit of its {changed}. To apply it, stop the "
            "workload, and run the play or task that lists the hold."
        )
    return True


def _report_unknown_devices(context: PlanContext, held: Held, wanted: Assignment) -> None:
    """Warn if the hold's devices are present, and yet the assignment's could not be bound."""
    try:
        resolved = resolve_devices(wanted.devices, context.cards(), context.section.slots)
    except (NotKnownYet, NotReady):  # a GPU of another hold does not answer
        return
    if not isinstance(resolved, Failure):
        return
    devices = join_first((device.id for device in held.devices), 3)
    outcome = f"{resolved.message}. The hold keeps {devices}. Correct the input, or release the hold."
    if held.allocation in context.section.guarded:
        context.fail(held.allocation, resolved._replace(message=outcome))
    else:
        context.warnings.append(f"{held.allocation}: The assignment is not applied: {outcome}")


def _report_passthrough(context: PlanContext, held: Held) -> None:
    for gpu, instance in context.section.passthrough.items():
        if not any(parent_gpu(device.id) == gpu for device in held.devices):
            continue
        message = (
            f"{held.allocation}: passthrough gives {gpu} to {instance}, but this hold keeps it. "
            "Release the hold, or remove the GPU from passthrough."
        )
        if held.allocation in context.section.guarded:
            with context.builder.group(passthrough_name(gpu)):
                context.builder.wait("Busy", message)
        else:
            context.warnings.append(message)
