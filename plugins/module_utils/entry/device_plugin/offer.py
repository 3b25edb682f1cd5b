# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Decide which devices the kubelet is offered, and what a container gets for them. Nothing here does I/O."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from ...engine.codes import ConditionReason
from ...engine.outcome import Condition
from ...errors import BcdError, Refused
from ...health.assessment import affects
from ...health.description import describe
from ...health.record import Finding
from ...holds.assignment import KUBERNETES, Device
from ...holds.cdi_edits import find_vendor_entry
from ...holds.cdi_spec import NO_DEVICES, VISIBLE_DEVICES, cdi_name, spec_path
from ...holds.conflicts import Failure, resolve_devices
from ...holds.state import BOUND, Held, Vendor
from ...nvidia.cdi.spec import VENDOR_KIND
from ...nvidia.cdi.validation import spec_errors
from ...nvidia.claims import spec_devices
from ...nvidia.gpu import Card
from ...tenants import model as tenant_model
from ...tenants.model import Tenant
from ...tenants.table import Action, blockers

UNAVAILABLE: Final = "KubernetesDevicesUnavailable"


class Holds(NamedTuple):
    """The devices of the usable Kubernetes holds, and a message for each hold that was skipped."""

    devices: tuple[Device, ...] = ()
    errors: tuple[str, ...] = ()
    allocations: Mapping[str, str] = {}  # by atom id


class Traits(NamedTuple):
    """What a pod can choose a device by. A slot has its GPU's memory, and only a MIG device has a `profile`."""

    product: str = ""
    memory_mib: int = 0
    profile: str = ""


class Pods(NamedTuple):
    """The tenants that matter to an offer. `given` has the pod UID, resource and id of each device of this plugin.

    `renamed` has the resource and id of those that pods got under a name that the plugin no longer uses for them.
    """

    tenants: tuple[Tenant, ...] = ()
    given: frozenset[tuple[str, str, str]] = frozenset()
    renamed: frozenset[tuple[str, str]] = frozenset()


class Gpus(NamedTuple):
    """The host's GPUs. `numa` has their NUMA nodes by UUID, and `error` is set if they could not be read.

    Only for DRA, `traits` has those of each GPU and its MIG devices, by the GPU's UUID and then by their own.
    """

    cards: tuple[Card, ...] = ()
    numa: Mapping[str, int] = {}
    vendors: tuple[Vendor, ...] = ()
    findings: tuple[Finding, ...] = ()
    error: str = ""
    traits: Mapping[str, Mapping[str, Traits]] = {}


class Offer(NamedTuple):
    """An advertised atom. `visible` is the driver's UUID for it. It is unhealthy if it has a `problem`.

    `is_sick` marks a health finding. With `is_kept` it is listed as healthy, but is not allocated to another pod.
    """

    id: str
    visible: str = ""
    numa: int | None = None
    problem: str = ""
    reason: ConditionReason = "DeviceUnhealthy"
    is_sick: bool = False
    is_kept: bool = False
    resource: str = ""  # if it is not the one for its kind of atom
    traits: Traits = Traits()


class Grant(NamedTuple):
    """The CDI devices and variables of one container."""

    cdi_devices: tuple[str, ...]
    env: Mapping[str, str]


def usable_holds(holds: Iterable[Held], releasing: Collection[str]) -> Holds:
    """Select the bound Kubernetes holds that are not being released and whose CDI spec a runtime would accept."""
    devices: dict[Device, str] = {}
    errors = []
    for held in holds:
        if held.error:
            errors.append(f"Skipped {held.allocation}: {held.error}")
        elif held.binding != KUBERNETES or held.state != BOUND or held.allocation in releasing:
            continue
        elif _has_valid_spec(held):
            devices.update(dict.fromkeys(held.devices, held.allocation))
        else:
            path = spec_path(held.allocation)
            errors.append(f"Skipped {held.allocation}: {path} is missing or damaged. Converge the host to restore it.")
    return Holds(tuple(devices), tuple(errors), {device.id: allocation for device, allocation in devices.items()})


def _has_valid_spec(held: Held) -> bool:
    try:
        spec = json.loads(held.spec_text or "")
    except (ValueError, RecursionError):
        return False
    return set(spec_devices(spec) or ()) == {device.id for device in held.devices} and not spec_errors(spec)


def offers_of(devices: Iterable[Device], gpus: Gpus) -> tuple[Offer, ...]:
    """Return an offer for each device. One that a container could not use is unhealthy."""
    cards = {card.uuid: card for card in gpus.cards}
    return tuple(
        Offer(device.id, problem=gpus.error) if gpus.error else _offer(device, cards, gpus) for device in devices
    )


def _offer(device: Device, cards: Mapping[str, Card], gpus: Gpus) -> Offer:
    try:
        resolved = resolve_devices((device,), cards)
        if isinstance(resolved, Failure):
            return Offer(device.id, problem=f"{resolved.message}. Check nvidia-smi -L.")
        card = cards[resolved[0].gpu]
        visible = resolved[0].visible
        if not gpus.vendors:
            return Offer(
                device.id,
                problem=f"This host has no CDI spec for {VENDOR_KIND}. Converge container-toolkit with cdi: true.",
            )
        find_vendor_entry(visible, gpus.vendors, wsl=False)
        traits = gpus.traits[card.uuid][visible] if gpus.traits else Traits()
    except BcdError as error:
        return Offer(device.id, problem=error.message)
    problem = next((describe(finding) for finding in gpus.findings if affects(finding, card.uuid, card.pci)), "")
    return Offer(device.id, visible, gpus.numa.get(card.uuid), problem, is_sick=bool(problem), traits=traits)


def withhold(offers: Iterable[Offer], pods: Pods, cdi_problem: str = "") -> tuple[Offer, ...]:
    """Give a problem to each offer that the runtime cannot apply, or that overlaps a device of another owner's pod.

    The kubelet keeps pods apart only if they have the same id under the same resource name.
    """
    checked = []
    for offer in offers:
        users = blockers(pods.tenants, Action.OFFER, (offer.id,))
        others = tenant_model.describe(user for user in users if (user.pod, user.resource, offer.id) not in pods.given)
        problem = cdi_problem or (others and f"It is withheld, because {others}.")
        is_new = problem and not offer.problem
        reason: ConditionReason = "RuntimeWithoutCdi" if cdi_problem else "DeviceInUse"
        checked.append(offer._replace(problem=problem, reason=reason) if is_new else offer)
    return tuple(checked)


def keep_given(offers: Iterable[Offer], pods: Pods, are_withdrawn: bool) -> tuple[Offer, ...]:
    """Return the offers for a starting kubelet, which fails each pod whose devices are not listed as healthy.

    A pod keeps a device that is being released, is withdrawn or is not ready yet. It is better off elsewhere only if
    its GPU is sick.
    """
    known = {offer.id: offer for offer in offers}
    listed = {} if are_withdrawn else dict(known)
    for _pod, _resource, atom in sorted(pods.given):
        offer = known.get(atom, Offer(atom))
        if not offer.is_sick and (offer.problem or atom not in listed):
            listed[atom] = offer._replace(problem=offer.problem or "It is no longer offered.", is_kept=True)
    return tuple(listed.values())


def renamed_offers(offers: Iterable[Offer], pods: Pods, at_start: bool) -> tuple[Offer, ...]:
    """Return the devices that pods have under an old name. Their containers restart only while that name is served."""
    sick = {offer.id for offer in offers if offer.is_sick}
    return tuple(
        Offer(atom, problem="Its resource was renamed.", is_kept=at_start and atom not in sick, resource=resource)
        for resource, atom in sorted(pods.renamed)
    )


def unavailable_conditions(
    holds: Holds, offers: Iterable[Offer], deprived: Sequence[str] = (), advice: Sequence[str] = ()
) -> tuple[Condition, ...]:
    """Report the skipped holds, the unhealthy devices and the containers without theirs as one condition, if any."""
    unhealthy: dict[str, list[str]] = {}
    reasons: list[ConditionReason] = ["HoldUnreadable"] if holds.errors else []
    for offer in offers:
        if offer.problem:
            unhealthy.setdefault(offer.problem, []).append(offer.id)
            reasons.append(offer.reason)
    messages = [*holds.errors, *(f"Marked {', '.join(ids)} unhealthy: {text}" for text, ids in unhealthy.items())]
    if deprived:
        reasons.append("RuntimeWithoutCdi")
    return (Condition(UNAVAILABLE, "true", reasons[0], " ".join((*messages, *advice, *deprived))),) if reasons else ()


def grant(ids: Sequence[str], offers: Iterable[Offer], holds: Holds) -> Grant:
    """Return what a container gets. Raise Refused unless each device is offered, healthy and still in `holds`.

    The hold's CDI device has only variables and MPS mounts. NVIDIA's adds the device nodes and libraries.
    """
    held = {device.id for device in holds.devices}
    available = {offer.id: offer for offer in offers if offer.id in held}
    for atom in ids:
        if atom not in available:
            raise Refused(f"Device {atom!r} is not offered to Kubernetes on this node. Run bcd status there.")
        if available[atom].problem:
            raise Refused(f"Device {atom} is unhealthy: {available[atom].problem}")
    visible = dict.fromkeys(available[atom].visible for atom in ids)
    names = (*(f"{VENDOR_KIND}={uuid}" for uuid in visible), *map(cdi_name, ids))
    return Grant(names, {VISIBLE_DEVICES: ",".join(visible) or NO_DEVICES})
