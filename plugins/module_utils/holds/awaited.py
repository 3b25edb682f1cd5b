# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the devices and huge pages that unfinished units will provide, so that a new hold waits instead of failing.

A pass compares the host with the units' accepted settings. In a plan the host has not accepted the new ones, so the
option `planned_changes` stands in for them. It lacks the settings, so a plan may wait where the pass then fails.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from ..engine.host import Host
from ..engine.plan import History
from ..engine.predicted_host import deferred, is_known
from ..engine.state_files import StateFiles
from ..engine.unit_names import HUGEPAGES, MIG_LAYOUT, VFIO
from ..errors import BcdError, NotKnownYet
from ..nvidia.gpu import parent_gpu
from ..nvidia.mig.layout_syntax import Layout
from ..nvidia.vfio import wants_vfio
from ..system.kernel.memory import node_ids
from ..system.kernel.page_pools import SIZE_1G, SIZE_2M, count_file
from ..system.maintenance.rollout_plan import read_mark
from .assignment import Assignment, Limits, Section
from .conflicts import by_uuid
from .offers import changing_gpus, serves
from .planned import is_missing_instance
from .state import Awaited, State


def read_awaited(host: Host, records: StateFiles, section: Section, observed: State) -> Awaited:
    """Return what the section's new holds may wait for. Nothing is awaited on a host that cannot be read."""
    new = [entry for entry in section.assignments if entry.allocation not in observed.held or entry.requests]
    with suppress(BcdError, NotKnownYet):
        if host.predicted and section.planned:
            return _from_plan(section, observed, new)._replace(layouts=_accepted_layouts(host, records, observed))
        return _from_settings(host, _wanted_units(host, records), section, observed, new)
    return Awaited()


def _from_plan(section: Section, observed: State, new: Sequence[Assignment]) -> Awaited:
    waiting = {(change.unit, change.gpu) for change in section.planned if change.waits}
    gpus = frozenset(card.uuid for card in observed.cards if waiting & {(MIG_LAYOUT, ""), (MIG_LAYOUT, card.uuid)})
    with_pages = frozenset(entry.allocation for entry in new if _books_pages(entry.limits))
    return Awaited(
        partitioned=gpus,
        vacated=gpus & _vacated_gpus(section, observed),
        returning=observed.taken if (VFIO, "") in waiting else (),
        short_of_pages=with_pages if (HUGEPAGES, "") in waiting else frozenset(),
    )


def _accepted_layouts(host: Host, records: StateFiles, observed: State) -> dict[str, Layout]:
    """Return the planned layouts that the host knows, as it does once the unit has run and found its GPUs held."""
    changing = changing_gpus(observed)
    settings = _wanted_units(host, records).get(MIG_LAYOUT) if changing else None
    layouts = {} if settings is None else _pending_layouts(host, settings)
    return {gpu: layout for gpu, layout in layouts.items() if gpu in changing}


def _wanted_units(host: Host, records: StateFiles) -> dict[str, Any]:
    """Return the accepted settings by unit, with those that are left to a rollout."""
    units = records.enforced_units()
    if mark := read_mark(host):
        units.update({unit: change.target for unit, change in mark.units.items()})
    return {unit: settings for unit, settings in units.items() if settings is not None}


def _from_settings(
    host: Host, units: Mapping[str, Any], section: Section, observed: State, new: Sequence[Assignment]
) -> Awaited:
    cards = by_uuid(observed.cards)
    vacated = _vacated_gpus(section, observed)
    devices = [device for entry in new for device in entry.devices]
    may_need_layout = any(parent_gpu(device.id) in vacated or is_missing_instance(device, cards) for device in devices)
    requests = [request for entry in new for request in entry.requests]
    may_need_layout |= any(
        vacated or sum(serves(offer, request) for offer in observed.offers) < request.number for request in requests
    )
    layouts = {}
    if may_need_layout and MIG_LAYOUT in units:
        layouts = _pending_layouts(host, units[MIG_LAYOUT])
    return Awaited(
        partitioned=frozenset(gpu for gpu, layout in layouts.items() if layout.devices),
        vacated=frozenset(layouts) & vacated,
        returning=tuple(gpu for gpu in observed.taken if not wants_vfio(units, gpu)),
        short_of_pages=frozenset(entry.allocation for entry in new if _awaits_pages(host, units, entry.limits)),
        layouts=layouts,
    )


def _vacated_gpus(section: Section, observed: State) -> set[str | None]:
    """Return the GPUs that the section's releases leave without a hold."""
    staying = {entry.allocation for entry in section.assignments}.union(section.rejected)
    claims = {release.allocation: release.devices for release in observed.releases}
    claims.update({name: held.devices for name, held in observed.held.items()})
    claimed = {parent_gpu(device.id) for devices in claims.values() for device in devices}
    return claimed - {parent_gpu(device.id) for name in staying for device in claims.get(name, ())}


def _pending_layouts(host: Host, given: dict[str, Any]) -> dict[str, Layout]:
    """Return the layout of each GPU that differs from it, by UUID. Raises Refused if one cannot fit."""
    from ..units.mig_layout.plan import needs_change  # most binds need none of the unit
    from ..units.mig_layout.probe import probe
    from ..units.mig_layout.settings import check

    settings = check(given)
    layouts = {}
    for gpu, mig in probe(host, settings, History()).gpus:
        layout = settings.of(gpu)
        if layout and is_known(mig) and deferred(needs_change, gpu, layout, mig) is True:
            layouts[gpu.uuid] = layout
    return layouts


def _books_pages(limits: Limits | None) -> bool:
    return bool(limits and (limits.hugepages_2mi or limits.hugepages_1gi))


def _awaits_pages(host: Host, units: Mapping[str, Any], limits: Limits | None) -> bool:
    """Return whether the limits book pages of a pool that is below its target, and fit into that target."""
    if limits is None or not _books_pages(limits) or HUGEPAGES not in units:
        return False
    from ..units.hugepages.settings import check

    settings = check(units[HUGEPAGES])
    is_short = False
    for size, count in ((SIZE_2M, limits.hugepages_2mi), (SIZE_1G, limits.hugepages_1gi)):
        if not count or size not in settings.counts:
            continue
        targets = settings.targets(size, node_ids(host))
        if count > sum(targets.values()):
            return False
        is_short |= any(int(host.read(count_file(size, node)) or 0) < target for node, target in targets.items())
    return is_short
