# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The devices among which the host chooses for `count`, and whether a hold's devices still serve its assignment."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence

from ..engine.predicted_host import is_known
from ..engine.unit_names import MIG_LAYOUT, VFIO
from ..formats.text import counted
from ..nvidia.gpu import GPU, MIG, is_atom, parent_gpu
from .assignment import SLOT, Assignment, Device, Request, Section
from .state import Offer, State

HOW_TO_NAME = (
    "Name a GPU by its UUID, index or PCI address, a MIG device as <gpu>/gi<g>/ci<c>, and a slot as <gpu>/s<k>. "
    "Or let the host choose, as with {count: 1} or {count: 1, profile: 2g.20gb}."
)


def serves(offer: Offer, request: Request) -> bool:
    return offer.device_class == request.device_class and request.profile in ("", offer.profile)


def by_specificity(requests: Iterable[Request]) -> list[Request]:
    """Put the requests with a profile first, so that one for any MIG device does not take theirs."""
    return sorted(requests, key=lambda request: not request.profile)


def describe_request(request: Request) -> str:
    """Return "2 whole GPUs" or "1 MIG device of 2g.20gb"."""
    devices = counted(request.number, {GPU: "whole GPU", MIG: "MIG device", SLOT: "slot"}[request.device_class])
    return f"{devices} of {request.profile}" if request.profile else devices


def describe_offers(offers: Sequence[Offer]) -> str:
    """Return a sentence on what the host has, whether or not that is free."""
    counts = Counter((offer.device_class, offer.profile) for offer in offers if not offer.error)
    parts = [describe_request(Request(number, *kind)) for kind, number in sorted(counts.items())]
    errors = [offer.error for offer in offers if offer.error]
    return " ".join((f"This host has {', '.join(parts) or 'no GPU to hold'}.", *errors))


def has_unknown_form(wanted: Assignment, section: Section) -> bool:
    """Return whether an assignment from no NodeSpec has an id that is no atom, after its aliases were resolved."""
    return wanted.allocation in section.guarded and not all(is_atom(device.id) for device in wanted.devices)


def changing_gpus(observed: State) -> set[str]:
    """Return the GPUs that check mode is known to repartition, or to move to vfio-pci."""
    return {change.gpu for change in observed.planned if change.gpu and change.unit in (MIG_LAYOUT, VFIO)}


def settled(section: Section, observed: State) -> Section:
    """Return the section in which each assignment with `count` has the devices of its hold, if those still serve.

    An assignment with `expires` is bound and edited only by a task that lists it. So one that has given way stays away,
    wherever that pass was killed.
    """
    if not any(wanted.requests or wanted.expires for wanted in section.assignments):
        return section
    current = {release.allocation: release.devices for release in observed.releases}
    current.update({name: held.devices for name, held in observed.held.items() if not held.error})
    assignments = []
    for wanted in section.assignments:
        devices = current.get(wanted.allocation, ())
        is_of_other_task = wanted.expires and wanted.allocation not in section.listed
        if is_of_other_task and wanted.allocation not in observed.held:
            continue
        may_keep = wanted.requests and devices and not _has_lapsed(wanted.allocation, observed)
        if (is_of_other_task and devices) or (may_keep and _still_serve(devices, wanted, observed)):
            assignments.append(wanted._replace(devices=devices, requests=()))
        else:
            assignments.append(wanted)
    return section._replace(assignments=tuple(assignments))


def _has_lapsed(allocation: str, observed: State) -> bool:
    """Return whether the hold has expired without a workload. Its devices may be sick or someone else's by now."""
    held = observed.held.get(allocation)
    workload = observed.users.get(allocation)
    return (
        held is not None and held.has_expired(observed.time, observed.boot_id) and is_known(workload) and workload == ""
    )


def _still_serve(devices: Sequence[Device], wanted: Assignment, observed: State) -> bool:
    named = {device.id for device in wanted.devices}
    chosen = [device for device in devices if device.id not in named]
    if len(devices) - len(chosen) != len(named) or len(chosen) != sum(request.number for request in wanted.requests):
        return False
    if not changing_gpus(observed).isdisjoint(parent_gpu(device.id) for device in chosen):
        return False
    if not is_known(observed.offers):  # a driver that is not ready yet takes nothing from a hold
        return True
    offers = {offer.id: offer for offer in observed.offers}
    if any(parent_gpu(device.id) == offer.gpu for offer in offers.values() if offer.error for device in chosen):
        return True
    return _serve_all(list(_as_offers(chosen, offers)), wanted.requests)


def _serve_all(left: list[Offer], requests: Iterable[Request]) -> bool:
    for request in by_specificity(requests):
        serving = [offer for offer in left if serves(offer, request)][: request.number]
        if len(serving) < request.number:
            return False
        left = [offer for offer in left if offer not in serving]
    return True


def _as_offers(devices: Iterable[Device], offers: Mapping[str, Offer]) -> Iterator[Offer]:
    """Yield the devices that are present. A slot is, for as long as its GPU is whole."""
    for device in devices:
        whole = parent_gpu(device.id) if device.device_class == SLOT else device.id
        if offer := offers.get(whole or ""):
            yield offer._replace(id=device.id, device_class=device.device_class)
