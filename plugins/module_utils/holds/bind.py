# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Check and bind new holds in the section's order."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager

from ..engine.outcome import Advice
from ..engine.predicted_host import is_known
from ..engine.step import fail, write
from ..engine.unit_names import CONTAINER_TOOLKIT, GPU_SHARING, HUGEPAGES, NVIDIA_DRIVER, VFIO
from ..errors import NotKnownYet, NotReady, StepFailed
from ..formats.text import join_first
from ..health.assessment import affects
from ..health.description import describe
from ..nvidia.claims import UNREADABLE_RELEASES
from ..nvidia.gpu import GPU, Card, is_slot, parent_gpu
from ..tenants import model as tenancy
from ..tenants.table import Action, Verdict, with_verdict
from . import cdi_spec, names, slices
from .admission import Ledger
from .assignment import BINDINGS, KUBERNETES, SLOT_ID, Assignment, Device, Limits
from .cdi_edits import require_readable, require_usable
from .conflicts import Claims, Failure, ResolvedDevice, resolve_devices, unsupported_device
from .edits import fill_from_assignment
from .env_access import group_steps
from .env_file import env_error, env_notes
from .env_privacy import env_mode, env_path
from .idle import advise_on_idle
from .keep import PlanContext, expiry_of, finish_bind, plan_name, plan_slice, render_spec
from .kubernetes_releases import awaiting_bind
from .offers import HOW_TO_NAME, describe_offers, has_unknown_form
from .passthrough import passthrough_owners
from .planned import first_planned, is_missing_instance, split_awaited, split_devices, waiting_for
from .record import HOLD_FILES, record_path
from .state import BINDING, RELEASES, Awaited, Held, Outage, State

UNPRIVILEGED = (
    "bcd node runs without root and without [helper]: it cannot write /etc/cdi or create hold slices "
    "(run bcd node as root, or under bcd helper)"
)

UNREADABLE_MEMORY = "host memory unreadable; binding without host-side admission"


class Binder:
    """Plans new holds. Each is checked against the claims and bookings so far, and then added to them.

    `leaving` has the devices that this plan releases. A hold that needs one is bound after the next probe, so a
    failed release never leaves a device with two holders. `failed` has the step groups that failed in this run.
    """

    def __init__(
        self, context: PlanContext, leaving: Mapping[str, tuple[Device, ...]], failed: Collection[str]
    ) -> None:
        self._context = context
        self._leaving = Claims()
        observed = context.observed
        self._lost_releases_remain = _has_lost_releases(observed) and not (
            _handles_lost_releases(observed) and RELEASES not in failed
        )
        if _has_lost_releases(observed) and not self._lost_releases_remain:
            self._leaving.add_every(UNREADABLE_RELEASES)
        for allocation, devices in leaving.items():
            self._leaving.add(allocation, devices)
        self._leaving_devices = leaving
        self._cancelled = awaiting_bind(observed, context.releases)
        self._claims: Claims | None = None
        self._unreadable: list[str] = []  # unreadable holds, which claim every GPU
        self._booking = Booking(context, leaving)

    def rebind_unreadable(self) -> None:
        """Bind again, from the section, each assigned hold whose files are unreadable.

        If that is not possible, the hold keeps claiming every GPU and its step group fails.
        """
        unreadable: list[str] = []
        for wanted in self._context.wanted.values():
            held = self._context.observed.held.get(wanted.allocation)
            if held is None or not held.error:
                continue
            unreadable.append(wanted.allocation)
            with self._context.builder.group(wanted.allocation):
                failure = self._bind(wanted)
                if failure is None:
                    self._leaving.add_every(unreadable.pop())
                    self._context.note(
                        f"{wanted.allocation}: Its state file and CDI spec were unreadable, so it is bound again "
                        "from the section."
                    )
                else:
                    message = f"{held.error} It cannot be bound again: {failure.message.rstrip('.')}."
                    self._context.builder.add(fail(f"Bind {wanted.allocation} again", message, retryable=False))
        self._unreadable = unreadable
        if self._claims is not None:
            for allocation in unreadable:
                self._claims.add_every(allocation)

    def bind_new(self) -> None:
        """Plan the holds that do not exist yet, or their failures."""
        context = self._context
        for wanted in context.section.assignments:
            if wanted.allocation in context.observed.held:
                continue
            with context.builder.group(wanted.allocation):
                if wanted.allocation not in context.wanted:
                    context.wait_for_pods(wanted.allocation, "Pods still use the devices of its pending release")
                    continue
                failure = self._bind(wanted)
                if failure is not None:
                    context.fail(wanted.allocation, failure)

    def _bind(self, wanted: Assignment) -> Failure | None:
        """Plan one hold or its wait, or return the failure of the first check that it does not pass."""
        if failure := self._unsupported(wanted):
            return failure
        with self._unknown_until(NVIDIA_DRIVER, VFIO):
            cards = self._context.cards()
        chosen = self._choose(wanted) if wanted.requests else ()
        if isinstance(chosen, Failure):
            return chosen
        return self._bind_devices(wanted._replace(devices=(*wanted.devices, *chosen), requests=()), cards)

    def _bind_devices(self, wanted: Assignment, cards: Mapping[str, Card]) -> Failure | None:
        """Continue `_bind` for an assignment that names all its devices."""
        devices, planned_unit = split_devices(wanted.devices, cards, self._context.observed)
        is_new = wanted.allocation not in self._context.observed.held and wanted.allocation not in self._cancelled
        awaited = self._context.observed.awaited if is_new else Awaited()
        devices, waiting_unit = split_awaited(devices, cards, awaited)
        resolved = resolve_devices(devices, cards, self._context.section.slots)
        if isinstance(resolved, Failure):
            return self._with_right_form(wanted, resolved)
        if failure := self._beyond_replicas(wanted):
            return failure
        if waiting_unit == VFIO:  # until then, the GPU counts as passed through
            self._wait_for_unit(wanted, VFIO)
        conflict = self._conflict(wanted)
        if conflict and self._only_awaits_pods(wanted):
            self._leaving.add(wanted.allocation, wanted.devices)
            self._context.wait_for_pods(wanted.allocation, f"{conflict}, and pods still use it")
            return None
        if conflict:
            return Failure("overlap", conflict + self._idle_advice(wanted))
        if is_new and (sickness := self._sickness(resolved) or self._outage(wanted).failure):
            return Failure("device-unhealthy", sickness)
        if waiting_unit:
            self._wait_for_unit(wanted, waiting_unit)
        if is_new and self._wait_for_users(wanted, resolved):
            return None
        return self._book_and_bind(wanted, resolved, planned_unit, is_new=is_new)

    def _choose(self, wanted: Assignment) -> tuple[Device, ...] | Failure:
        from .choice import choose_devices  # most sites name their devices

        context = self._context
        named = Claims()
        for other in context.section.assignments:
            if other.allocation not in context.observed.held and other is not wanted:
                named.add(other.allocation, [device for device in other.devices if parent_gpu(device.id)])

        def is_wanted(device: Device) -> bool:
            return bool(named.conflict([device]) or self._leaving.conflict([device]))

        return choose_devices(wanted, context.section, context.observed, self._firm_claims(), is_wanted)

    def _with_right_form(self, wanted: Assignment, failure: Failure) -> Failure:
        """Add the host's devices and how to name them, if the assignment has an id that names none."""
        cards = self._context.cards()
        missing = [it for it in wanted.devices if is_missing_instance(it, cards)]
        if missing and wanted.allocation in self._context.section.guarded:
            parts = [f"gi{gi}/ci{ci}" for gi, ci in cards[parent_gpu(missing[0].id) or ""].mig]
            hint = f"It has {', '.join(parts) or 'none'}. With profile in place of id, the host finds the device."
            return failure._replace(message=f"{failure.message}. {hint}")
        offers = self._context.observed.offers
        if not has_unknown_form(wanted, self._context.section) or not is_known(offers):
            return failure
        return failure._replace(message=f"{failure.message}. {describe_offers(offers)} {HOW_TO_NAME}")

    def _idle_advice(self, wanted: Assignment) -> str:
        context = self._context
        if wanted.allocation not in context.section.guarded:
            return ""
        advice = advise_on_idle([device.id for device in wanted.devices], context.section, context.observed)
        return advice and f".{advice}"

    def _beyond_replicas(self, wanted: Assignment) -> Failure | None:
        """Return the failure of a new hold with a slot that gpu-sharing does not provide."""
        section = self._context.section
        observed = self._context.observed
        if not section.replicas or wanted.allocation not in section.guarded or wanted.allocation in observed.held:
            return None
        for device in wanted.devices:
            if (slot := SLOT_ID.fullmatch(device.id)) and int(slot[2]) >= section.replicas:
                if first_planned(observed, GPU_SHARING):
                    self._postpone(wanted, GPU_SHARING)
                message = (
                    f"{slot[1]} has no slot s{slot[2]}: gpu-sharing has {section.replicas} replicas. Use a lower slot, "
                    "or set more replicas."
                )
                return Failure("device-missing", message)
        return None

    def _book_and_bind(
        self, wanted: Assignment, resolved: tuple[ResolvedDevice, ...], planned_unit: str, *, is_new: bool
    ) -> Failure | None:
        """Continue `_bind` for a hold that may have its devices."""
        obstacle: str | Failure = self._leaving.conflict(wanted.devices)
        error = "" if obstacle else slices.cpulist_error(wanted.limits)
        if error:  # a later pass may succeed, so keep its devices claimed
            self._firm_claims().add(wanted.allocation, wanted.devices)
            raise StepFailed(f"{wanted.allocation}: {error}")
        obstacle = obstacle or self._booking.admit(wanted.limits)
        if isinstance(obstacle, Failure):
            if first_planned(self._context.observed, HUGEPAGES):  # its pools also decide how much memory is left
                self._postpone(wanted, HUGEPAGES)
            if wanted.allocation in self._context.observed.awaited.short_of_pages:
                self._wait_for_unit(wanted, HUGEPAGES)
            return obstacle
        if obstacle:
            self._leaving.add(wanted.allocation, wanted.devices)
            self._booking.wait(wanted.limits)
            self._context.builder.wait(
                "NotReady", f"{wanted.allocation}: {obstacle}. It will be bound after that release finishes."
            )
            return None
        if planned_unit:
            self._postpone(wanted, planned_unit)
        self._firm_claims().add(wanted.allocation, wanted.devices)
        if is_new and wanted.binding != KUBERNETES:
            with self._unknown_until(CONTAINER_TOOLKIT):
                self._require_runtime(wanted)
        self._plan_steps(wanted, resolved)
        return None

    def _wait_for_unit(self, wanted: Assignment, unit: str) -> None:
        """Claim the hold's devices on known GPUs, and raise NotReady."""
        self._firm_claims().add(wanted.allocation, [device for device in wanted.devices if parent_gpu(device.id)])
        raise waiting_for(unit, wanted.allocation)

    def _postpone(self, wanted: Assignment, unit: str) -> None:
        """Claim the hold's devices on known GPUs, and raise NotKnownYet."""
        self._firm_claims().add(wanted.allocation, [device for device in wanted.devices if parent_gpu(device.id)])
        raise NotKnownYet(unit)

    @contextmanager
    def _unknown_until(self, *units: str) -> Iterator[None]:
        """Turn a wait or a retryable error into NotKnownYet if one of these units has a planned change."""
        try:
            yield
        except (NotReady, StepFailed) as error:
            unit = first_planned(self._context.observed, *units)
            if unit and (isinstance(error, NotReady) or error.retryable):
                raise NotKnownYet(unit) from None
            raise

    def _require_runtime(self, wanted: Assignment) -> None:
        """Raise NotReady if no container could use the hold."""
        observed = self._context.observed
        if observed.docker_obstacle and not observed.has_other_runtime:
            raise NotReady(
                f"{wanted.allocation}: No container could use it yet. {observed.docker_obstacle} If the hold is not "
                "for Docker, set the runtimes of container-toolkit to a list without docker."
            )

    def _only_awaits_pods(self, wanted: Assignment) -> bool:
        """Return whether the hold's conflicts end with the pending releases. A NodeSpec's hold fails meanwhile."""
        releases = {release.allocation: release.devices for release in self._context.releases.waiting}
        if wanted.allocation not in self._context.section.guarded or wanted.allocation in self._context.observed.held:
            return False
        is_claimed = self._read_claims(self._leaving_devices).conflict(wanted.devices)
        return bool(is_claimed) and not self._read_claims({**self._leaving_devices, **releases}).conflict(
            wanted.devices
        )

    def _conflict(self, wanted: Assignment) -> str:
        """Return the first conflict with a firm claim other than the allocation's own cancelled release, or ""."""
        own = self._cancelled.get(wanted.allocation)
        if own is None:
            return self._firm_claims().conflict(wanted.devices)
        others = self._read_claims({**self._leaving_devices, own.allocation: own.devices})
        released = {device.id for device in own.devices}
        added = [device for device in wanted.devices if device.id not in released]
        return others.conflict(wanted.devices) or self._firm_claims().conflict(added)

    def _sickness(self, resolved: tuple[ResolvedDevice, ...]) -> str:
        """Describe the worst finding on the devices' GPUs, or return "". Raise if the health is unknown."""
        cards = [self._context.cards()[device.gpu] for device in resolved]
        findings = self._context.observed.findings
        sick = (
            describe(finding) for finding in findings if any(affects(finding, card.uuid, card.pci) for card in cards)
        )
        return next(sick, "")

    def _outage(self, wanted: Assignment) -> Outage:
        """Return the host's outage as far as it concerns this hold. A cordon keeps pods from a Kubernetes hold."""
        outage = self._context.observed.outage
        if wanted.binding == KUBERNETES:
            return Outage(failure=outage.failure)
        if not outage.awaited.isdisjoint((wanted.allocation, *(device.id for device in wanted.devices))):
            return Outage()
        if self._context.section.ignore_rollout:
            return Outage(failure=outage.failure)
        return outage

    def _wait_for_users(self, wanted: Assignment, resolved: tuple[ResolvedDevice, ...]) -> bool:
        """Return whether maintenance or running work has one of the devices, and if so wait for it."""
        if self._leaving.conflict(wanted.devices):  # it waits for that release, and is checked after it
            return False
        if work := self._outage(wanted).work:
            event = (
                f"the host's {work} has finished. The status playbook shows what is left. To bind it now, set "
                "ignore_rollout: true (role: bcd_devices_ignore_rollout=true)"
            )
        elif users := self._users(wanted, resolved, Verdict.BLOCK):
            event = f"its devices are free: {users}"
        else:
            return False
        self._leaving.add(wanted.allocation, wanted.devices)
        self._booking.wait(wanted.limits)
        self._context.builder.wait("Busy", f"{wanted.allocation}: It will be bound once {event}.")
        return True

    def _users(self, wanted: Assignment, resolved: tuple[ResolvedDevice, ...], verdict: Verdict) -> str:
        """Describe the devices' tenants that have this verdict. The holds are not among them: see `_conflict`."""
        action = Action.BIND_FOR_PODS if wanted.binding == KUBERNETES else Action.BIND
        devices = [
            name for entry in resolved for name in (entry.device.id, self._context.cards()[entry.gpu].pci) if name
        ]
        return tenancy.describe(with_verdict(self._context.observed.tenants, action, verdict, devices))

    def _firm_claims(self) -> Claims:
        """Return the claims that hold however this plan ends. Raise if the virtual machines could not be probed."""
        if self._claims is None:
            self._claims = self._read_claims(self._leaving_devices)
        return self._claims

    def _read_claims(self, leaving: Mapping[str, tuple[Device, ...]]) -> Claims:
        claims = _lasting_claims(self._context, leaving)
        for allocation in (*self._unreadable, *((UNREADABLE_RELEASES,) if self._lost_releases_remain else ())):
            claims.add_every(allocation)
        return claims

    def _unsupported(self, wanted: Assignment) -> Failure | None:
        """Return the failure of an assignment that cannot be bound, whichever devices the host has."""
        if wanted.binding not in BINDINGS:
            return Failure("unsupported-binding", f"binding {wanted.binding} is not supported")
        if not self._context.observed.root:
            return Failure("node-unprivileged", UNPRIVILEGED)
        if wanted.allocation not in self._context.observed.held and (unsafe := env_error(wanted)):
            return Failure("unsupported-env", unsafe)
        is_new = wanted.allocation not in self._context.observed.held and wanted.allocation not in self._cancelled
        if is_new and wanted.allocation in self._context.section.guarded and (lost := _lost_to_pods(wanted)):
            return Failure("invalid-assignment", lost)
        return unsupported_device(wanted.devices)

    def _plan_steps(self, wanted: Assignment, resolved: tuple[ResolvedDevice, ...]) -> None:
        """Plan the slice, state file, CDI spec, env file, CDI name, event and final state file, in that order.

        Raise StepFailed before adding a step if the hold would be unusable.
        """
        context = self._context
        observed = self._context.observed
        held = Held(
            wanted.allocation,
            wanted.devices,
            wanted.binding,
            wanted.reservation,
            context.section.generation,
            wanted.limits,
            wanted.env,
            context.journal.free_time(wanted.allocation, context.section.generation, observed.time),
            BINDING,
            expiry=expiry_of(context, wanted),
        )
        for_slots = [GPU_SHARING] if any(is_slot(device.id) for device in held.devices) else []
        with self._unknown_until(*for_slots, CONTAINER_TOOLKIT, NVIDIA_DRIVER):
            spec, ceiling = render_spec(context, held, resolved)
            require_usable(held, resolved, observed, ceiling, context.section)
        if held.allocation in context.section.guarded:
            require_readable(spec, held, observed)
        env = cdi_spec.render_env_file(held, [device.visible for device in resolved], observed.mps)
        name = held.allocation
        sharing = group_steps(name, observed.env_access, is_rewritten=True) if held.env else []
        plan_slice(context, held)
        context.save_damaged(name)
        unchecked = f" ({UNREADABLE_MEMORY})" if observed.memory is None and books_memory(held.limits) else ""
        has_chosen = context.wanted[name].requests
        chosen = f" to {join_first((device.id for device in held.devices), 8)}" if has_chosen else ""
        files = (
            (record_path(name), HOLD_FILES.render(held), HOLD_FILES.mode, f"binding {name}{chosen}{unchecked}"),
            (cdi_spec.spec_path(name), spec, 0o644, f"CDI spec of {name}"),
            (env_path(name), env, env_mode(env), f"env file of {name}"),
        )
        steps = [write(path, text, f"Write {path}: {purpose}", mode=mode) for path, text, mode, purpose in files]
        others = self._users(wanted, resolved, Verdict.NOTE)
        if held.binding != KUBERNETES and observed.docker_obstacle:
            steps[0] = steps[0]._replace(warning=f"Docker cannot use {name} yet. {observed.docker_obstacle}")
        context.builder.add(
            steps[0]._replace(note=others and Advice(f"{name} is bound although {others}.")), *steps[1:], *sharing
        )
        plan_name(context, held, spec, ceiling)
        finish_bind(context, held)
        context.note(*env_notes(wanted))
        if names.wants_name(held, context.section) and (error := names.name_error(name, ceiling)):
            context.note(f"{name} has no CDI name of its own: {error}. Use the names in cdi_devices.")
        if lost := _lost_to_pods(wanted):
            context.note(f"{name}: {lost}")


def _lost_to_pods(wanted: Assignment) -> str:
    """Name the parts of a Kubernetes assignment that reach no pod. Its other limits still book memory."""
    limits = wanted.limits or Limits()
    given = {"cpus": limits.cpus, "cpu_millis": limits.cpu_millis, "env": wanted.env}
    keys = [key for key, value in given.items() if value]
    if wanted.binding != KUBERNETES or not keys:
        return ""
    return f"Pods do not get the hold's {', '.join(keys)}. Use the pod's own spec instead."


class Booking:
    """The memory bookings of one plan, in which the holds in `leaving` are being released.

    Their memory is unavailable until the release has finished. A hold that needs it waits, and so do all later holds
    that book memory, which preserves the section's order.
    """

    def __init__(self, context: PlanContext, leaving: Iterable[str]) -> None:
        self._context = context
        held = context.observed.held
        self._frees_memory = any(books_memory(held[name].limits) for name in leaving if name in held)
        self._has_waiting_hold = False
        self._ledger: Ledger | None = None

    def wait(self, limits: Limits | None) -> None:
        """Record that a hold with these limits is waiting."""
        self._has_waiting_hold = self._has_waiting_hold or books_memory(limits)

    def admit(self, limits: Limits | None) -> str | Failure:
        """Book the limits and return "". Otherwise return a reason to wait, or the failure."""
        if limits is None or not books_memory(limits):
            return ""
        if self._has_waiting_hold:
            return "An earlier assignment is waiting for a release to free memory"
        refusal = self._refusal(limits)
        if refusal and self._frees_memory:
            return refusal
        return Failure("resources-exhausted", refusal) if refusal else ""

    def _refusal(self, limits: Limits) -> str:
        observed = self._context.observed
        if observed.memory is None:
            self._context.note(UNREADABLE_MEMORY, *filter(None, (observed.memory_error,)))
        if self._ledger is None:
            self._ledger = Ledger(
                observed.memory, self._booked(), observed.slices, observed.domains, self._context.section.instances
            )
        return self._ledger.admit(limits)

    def _booked(self) -> Mapping[str, Held]:
        """Return the existing holds, except those that are being bound again and so make their own booking."""
        wanted = self._context.wanted
        held = self._context.observed.held
        completed = {
            name: fill_from_assignment(self._context.section, hold, wanted[name])
            for name, hold in held.items()
            if name in wanted
        }
        return {name: completed.get(name, hold) for name, hold in held.items() if not (hold.error and name in wanted)}


def _lasting_claims(context: PlanContext, leaving: Mapping[str, tuple[Device, ...]]) -> Claims:
    """Return the claims of virtual machines, Slurm, kept holds and releases that still wait."""
    observed = context.observed
    claims = Claims(passthrough_owners(context.section, observed))
    for slurm in (tenant for tenant in observed.tenants if tenant.kind is tenancy.Kind.SLURM):
        if slurm.devices is None:
            raise StepFailed(f"{slurm.description}.", retryable=False)
        claims.add(slurm.name, [Device(atom, GPU) for atom in slurm.devices])
    for held in observed.held.values():
        if held.error and held.allocation not in context.wanted:
            claims.add_every(held.allocation)
        elif not held.error and held.allocation not in leaving:
            claims.add(held.allocation, held.devices)
    for release in observed.releases:
        if release.allocation not in leaving:
            claims.add(release.allocation, release.devices)
    return claims


def _has_lost_releases(observed: State) -> bool:
    """Return whether any pending releases are unreadable."""
    return bool(observed.releases_error or observed.lost_releases)


def _handles_lost_releases(observed: State) -> bool:
    """Return whether this plan quarantines the releases file or clears its marker. The next probe then decides."""
    return bool(observed.releases_error) or (is_known(observed.unknown_users) and not observed.unknown_users)


def books_memory(limits: Limits | None) -> bool:
    """Return whether the limits book memory or huge pages, the only resources subject to admission."""
    return limits is not None and any((limits.memory_bytes, limits.hugepages_2mi, limits.hugepages_1gi))
