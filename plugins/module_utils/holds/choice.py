# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Choose the devices for `count`: healthy ones that nobody has or uses, on one NUMA node if possible."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from ..engine.unit_names import GPU_SHARING, MIG_LAYOUT, NVIDIA_DRIVER, VFIO
from ..errors import NotKnownYet
from ..formats.text import join_first
from ..health.assessment import affects
from ..health.description import describe
from ..nvidia.gpu import GPU, MIG, is_slot, parent_gpu
from ..nvidia.mig.layout_syntax import ALL, MIG_OFF, Layout
from ..nvidia.mig.model import format_layout, format_profile
from ..tenants import model as tenancy
from ..tenants.table import LOCAL_WORK
from .assignment import DEFAULT_SLOT_COUNT, KUBERNETES, SLOT, Assignment, Device, Request, Section
from .conflicts import Claims, Failure
from .idle import advise_on_idle
from .offers import by_specificity, changing_gpus, describe_offers, describe_request, serves
from .planned import first_planned, waiting_for
from .state import Offer, State

MAX_OBSTACLES = 8  # in one message
MAX_MIG_DEVICES = 7  # of one GPU


def choose_devices(
    wanted: Assignment, section: Section, observed: State, claims: Claims, is_wanted: Callable[[Device], bool]
) -> tuple[Device, ...] | Failure:
    """Return the devices for the assignment's requests, or why there are too few.

    `claims` are firm. A device that `is_wanted` by another assignment, or is still being released, is taken last.
    Raise NotReady or NotKnownYet if a unit is yet to provide the devices.
    """
    changing = changing_gpus(observed) | observed.awaited.vacated
    if any(change.unit == MIG_LAYOUT and not change.gpu for change in observed.planned):
        raise NotKnownYet(MIG_LAYOUT)
    offers = [offer for offer in _candidates(wanted, section, observed) if offer.gpu not in changing]
    earlier = {device.id for device in observed.earlier.get(wanted.allocation, ())}
    obstacles = {offer: _obstacle(offer, wanted, observed, claims, is_own=offer.id in earlier) for offer in offers}
    free = _spread([offer for offer in offers if obstacles[offer] is None], offers)
    kept = [offer for offer in free if offer.id in earlier]
    others = [offer for offer in free if offer.id not in earlier]
    uncontested = [offer for offer in others if not is_wanted(_device(offer))]
    for pool in (*_by_node(uncontested, wanted, observed, earlier), uncontested, others):
        if chosen := _take(wanted, [*kept, *pool]):
            return tuple(map(_device, chosen))
    _await_units(wanted, observed, offers, changing, may_serve=_layouts_serve(wanted, section, observed, free))
    return _shortage(wanted, section, observed, obstacles)


def _device(offer: Offer) -> Device:
    return Device(offer.id, offer.device_class)


def _candidates(wanted: Assignment, section: Section, observed: State) -> Iterator[Offer]:
    """Yield the devices that serve one of the requests."""
    slots = section.replicas or section.slots
    held_slots = sum(is_slot(device.id) for held in observed.held.values() for device in held.devices)
    needed = sum(request.number for request in wanted.requests if request.device_class == SLOT)
    for offer in observed.offers:
        if any(serves(offer, request) for request in wanted.requests):
            yield offer
        if needed and offer.device_class == GPU:
            for slot in range(min(slots, held_slots + needed + len(section.assignments))):
                yield offer._replace(id=f"{offer.gpu}/s{slot}", device_class=SLOT)


def _obstacle(offer: Offer, wanted: Assignment, observed: State, claims: Claims, *, is_own: bool) -> Failure | None:
    """Return why the device is not free. Work on an edited hold's own device, or beside held slots, belongs there."""
    ignored = {tenancy.Kind.PLUGIN} if wanted.binding == KUBERNETES else set()
    if is_own or (offer.device_class == SLOT and claims.has_slots(offer.gpu)):
        ignored |= LOCAL_WORK | ({tenancy.Kind.POD} if wanted.binding == KUBERNETES else set())
    ids = [name for name in (offer.id, offer.pci) if name]
    users = tenancy.describe(it for it in observed.tenants if it.kind not in ignored and it.has_any(ids))
    if conflict := claims.conflict([_device(offer)]):
        return Failure("overlap", f"{conflict}, and {users}" if users else conflict)
    findings = (describe(finding) for finding in observed.findings if affects(finding, offer.gpu, offer.pci))
    if sickness := offer.error or next(findings, ""):
        return Failure("device-unhealthy", sickness.removesuffix("."))
    return Failure("overlap", users) if users else None


def _spread(free: list[Offer], offers: Sequence[Offer]) -> list[Offer]:
    """Order the slots so that the GPU with the fewest taken ones is next. Other devices keep their order."""
    unused = set(free)
    loads: dict[str, int] = {}
    for offer in offers:
        loads[offer.gpu] = loads.get(offer.gpu, 0) + (offer.device_class == SLOT and offer not in unused)
    ranks = dict.fromkeys(free, 0)
    for offer in free:
        if offer.device_class == SLOT:
            ranks[offer] = loads[offer.gpu]
            loads[offer.gpu] += 1
    return sorted(free, key=ranks.__getitem__)


def _by_node(free: Sequence[Offer], wanted: Assignment, observed: State, earlier: set[str]) -> list[list[Offer]]:
    """Group the devices by NUMA node. The node with the fewest comes first, which leaves room for larger holds.

    A node that already has a part of the hold comes even before it. One slot goes wherever it is least crowded.
    """
    if wanted.requests == (Request(1, SLOT),) and not wanted.devices:
        return []
    own = {observed.nodes.get(parent_gpu(atom) or "") for atom in (*earlier, *(it.id for it in wanted.devices))}
    pools: dict[int | None, list[Offer]] = {}
    for offer in free:
        pools.setdefault(observed.nodes.get(offer.gpu), []).append(offer)
    return [pools[node] for node in sorted(pools, key=lambda node: (node not in own, len(pools[node])))]


def _take(wanted: Assignment, pool: Sequence[Offer]) -> list[Offer]:
    """Return the first devices that serve all requests, or []."""
    own = Claims()
    own.add(wanted.allocation, wanted.devices)
    taken: list[Offer] = []
    for request in by_specificity(wanted.requests):
        serving = [offer for offer in pool if serves(offer, request) and not own.conflict([_device(offer)])]
        if len(serving) < request.number:
            return []
        taken += serving[: request.number]
        own.add(wanted.allocation, map(_device, serving[: request.number]))
    return taken


def _await_units(
    wanted: Assignment, observed: State, offers: Sequence[Offer], changing: set[str], *, may_serve: bool
) -> None:
    """Raise if a unit may provide what is missing. A layout that is not known yet may provide anything."""
    layouts = observed.awaited.layouts
    is_unknown = not (changing | observed.awaited.partitioned) <= layouts.keys()
    wants_whole = any(request.device_class != MIG for request in wanted.requests)
    units = [NVIDIA_DRIVER]
    units += [MIG_LAYOUT] if may_serve or is_unknown else []
    units += [VFIO] if wants_whole and observed.taken else []
    units += [GPU_SHARING] if any(offer.device_class == SLOT for offer in offers) else []
    if planned := first_planned(observed, *units):
        raise NotKnownYet(planned)
    awaits_layout = may_serve or not (observed.awaited.vacated | observed.awaited.partitioned) <= layouts.keys()
    if awaits_layout or (wants_whole and observed.awaited.returning):
        unit = MIG_LAYOUT if awaits_layout else VFIO
        raise waiting_for(unit, wanted.allocation)


def _layouts_serve(wanted: Assignment, section: Section, observed: State, free: Sequence[Offer]) -> bool:
    """Return whether the pending layouts leave enough for each request, beside the other new holds' like it."""
    layouts = observed.awaited.layouts
    staying = [offer for offer in free if offer.gpu not in layouts]
    unbound = [it for entry in section.assignments if entry.allocation not in observed.held for it in entry.requests]

    def has_enough(request: Request) -> bool:
        alike = (it for it in unbound if (it.device_class, it.profile) == (request.device_class, request.profile))
        provided = sum(_provided(layout, request) for layout in layouts.values())
        return provided + sum(serves(offer, request) for offer in staying) >= sum(it.number for it in alike)

    return bool(layouts) and all(map(has_enough, wanted.requests))


def _provided(layout: Layout, request: Request) -> int:
    """Return the most devices that a GPU with this layout can give to the request."""
    if layout.kind == MIG_OFF:
        return {GPU: 1, MIG: 0, SLOT: DEFAULT_SLOT_COUNT}[request.device_class]
    if request.device_class != MIG:
        return 0
    return sum(
        MAX_MIG_DEVICES // profile.compute if layout.kind == ALL else count
        for profile, count in layout.devices
        if request.profile in ("", format_profile(profile))
    )


def _shortage(wanted: Assignment, section: Section, observed: State, obstacles: dict[Offer, Failure | None]) -> Failure:
    needs = " and ".join(map(describe_request, wanted.requests))
    if not _take(wanted, list(obstacles)):
        sentences = [f"It needs {needs}.", describe_offers(observed.offers)]
        if any(request.device_class == SLOT for request in wanted.requests):
            sentences.append(f"A whole GPU has {section.replicas or section.slots} slots.")
        if layouts := dict.fromkeys(map(format_layout, observed.awaited.layouts.values())):
            sentences.append(f"{MIG_LAYOUT} is to apply {join_first(layouts, MAX_OBSTACLES, '; ')}.")
        return Failure("device-missing", " ".join(sentences))
    found = dict.fromkeys(failure for failure in obstacles.values() if failure)
    is_sick = all(failure.reason == "device-unhealthy" for failure in found)
    others = join_first((failure.message for failure in found), MAX_OBSTACLES, "; ")
    taken = [offer.id for offer, failure in obstacles.items() if failure]
    message = f"It needs {needs}, and too few are free: {others}.{advise_on_idle(taken, section, observed)}"
    return Failure("device-unhealthy" if is_sick else "overlap", message)
