# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Compute how a GPU reaches a layout: which instances it keeps, destroys and creates, and where."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from functools import lru_cache
from itertools import combinations
from typing import TYPE_CHECKING, NamedTuple

from ...engine.unit_names import MIG_LAYOUT as UNIT
from ...errors import Refused, StepFailed
from ...nvidia.mig.layout_syntax import ALL, Layout, Profile, parse_profile
from ...nvidia.mig.model import (
    ComputeInstance,
    GpuInstance,
    OfferedProfile,
    Placements,
    format_layout,
    format_profile,
    require_profile,
)
from .placement import GpuProfile, Grid, cells, creation_order, grid_of, max_instances, place, too_many

if TYPE_CHECKING:  # the controller loads this file for the MIG gate, and needs none of the probes behind the state
    from .state import Instance

# The memory in a profile's name differs by a few percent between firmware versions (7g.79gb, 7g.80gb). Two profiles
# with the same slices on one GPU differ by half or more (1g.10gb, 1g.20gb).
MEMORY_TOLERANCE = 0.1

Sizes = tuple[int, ...]  # of compute instances, in slices, the largest first
WantedInstance = tuple[GpuProfile, Sizes]  # a GPU instance with its compute instances


class ExistingInstance(NamedTuple):
    """An existing GPU instance with its profile and compute instances."""

    gi: GpuInstance
    kind: GpuProfile
    cis: tuple[ComputeInstance, ...] = ()

    @property
    def sizes(self) -> Sizes:
        """The slices of its compute instances."""
        return _descending(require_profile(ci.profile_name).compute for ci in self.cis)


class KeptInstance(NamedTuple):
    """A GPU instance that stays, with the ids of the compute instances to drop and the sizes of those to add."""

    gi: GpuInstance
    kind: GpuProfile
    drop: tuple[int, ...] = ()
    add: Sizes = ()
    sizes: Sizes = ()  # its compute instances afterwards


class NewInstance(NamedTuple):
    """A GPU instance to create."""

    kind: GpuProfile
    start: int
    sizes: Sizes


class Goal(NamedTuple):
    """The changes that reach a layout. `forced` has the ids of wanted instances that are cleared to make room."""

    keep: tuple[KeptInstance, ...] = ()
    clear: tuple[ExistingInstance, ...] = ()
    create: tuple[NewInstance, ...] = ()
    forced: tuple[int, ...] = ()

    @property
    def reached(self) -> bool:
        """Whether nothing has to change."""
        return not (self.clear or self.create or any(kept.drop or kept.add for kept in self.keep))


def find_goal(
    layout: Layout,
    kinds: tuple[GpuProfile, ...],
    existing: list[ExistingInstance],
    gpu: str,
    explicit_starts: bool = True,
) -> Goal:
    """Return the goal that keeps the most instances. Raise Refused if the layout cannot fit on the GPU.

    `gpu` names it in messages. Without `explicit_starts` the driver places the instances, so the goal has a creation
    order in which all of them fit.
    """
    devices = requested_devices(layout, kinds, gpu)
    counts = tuple((kind, tuple(sorted(sizes.items()))) for kind, sizes in devices.items())
    result = _search(counts, kinds, tuple(existing), explicit_starts)
    if result is not None:
        return result
    raise Refused(f"{UNIT}: Layout {format_layout(layout)} does not fit on {gpu}. {_explain_misfit(devices, kinds)}")


def restoring_goal(
    layout: Layout,
    kinds: tuple[GpuProfile, ...],
    existing: list[ExistingInstance],
    former: Iterable[Instance],
    gpu: str,
) -> Goal | None:
    """Return the goal that puts the former instances back in their places, so that their devices keep their ids.

    Return None unless they make up the layout, and the GPU has nothing else.
    """
    missing: dict[int, NewInstance] = {}
    devices: dict[GpuProfile, Counter[int]] = {}
    for instance in former:
        profile = parse_profile(instance.name)
        kind = next((kind for kind in kinds if profile and profiles_match(kind.profile, profile)), None)
        if kind is None or instance.start is None or instance.start not in kind.starts:
            return None
        sizes = _descending(require_profile(name).compute for name in instance.compute_instances or (kind.name,))
        missing[instance.start] = NewInstance(kind, instance.start, sizes)
        devices.setdefault(kind, Counter()).update(sizes)
    if devices != requested_devices(layout, kinds, gpu):
        return None
    keep = []
    for present in existing:
        wanted = missing.pop(present.gi.start, None)
        if wanted is None or wanted.kind != present.kind:
            return None
        keep.append(_kept_instance(present, wanted.sizes))
    return None if any(kept.drop for kept in keep) else Goal(tuple(keep), create=tuple(missing.values()))


def _explain_misfit(devices: dict[GpuProfile, Counter[int]], kinds: tuple[GpuProfile, ...]) -> str:
    """Name a profile that is requested too often or, if there is none, the placements that overlap."""
    for kind, sizes in devices.items():
        needed = len(_pack_first_fit(sizes.elements(), kind.profile.slices, []))
        limit = max_instances(kind, grid_of(kinds))
        if needed > limit:
            return f"The GPU fits at most {limit} {kind.name} instance(s), but the layout needs {needed}."
    placements = "; ".join(
        f"{kind.name} has size {kind.size} and can start at {', '.join(map(str, kind.starts))}" for kind in devices
    )
    return f"Its instances would overlap in the GPU's memory slices: {placements}. Use fewer or smaller instances."


def requested_devices(layout: Layout, kinds: tuple[GpuProfile, ...], gpu: str) -> dict[GpuProfile, Counter[int]]:
    """Return the layout's MIG devices on this GPU: for each profile, the count by size in compute slices."""
    devices: dict[GpuProfile, Counter[int]] = {}
    for profile, count in layout.devices:
        kind = resolve_profile(profile, kinds, gpu)
        maximum = max_instances(kind, grid_of(kinds)) * (profile.slices // profile.compute)
        devices.setdefault(kind, Counter())[profile.compute] += maximum if layout.kind == ALL else count
    return devices


def resolve_profile(profile: Profile, kinds: tuple[GpuProfile, ...], gpu: str) -> GpuProfile:
    """Return the GPU's profile with the same slices and attribute and the nearest memory. Raise Refused if it has
    none.
    """
    fitting = [kind for kind in kinds if profiles_match(kind.profile, profile)]
    if not fitting:
        offers = ", ".join(kind.name for kind in kinds)
        raise Refused(f"{UNIT}: {gpu} has no profile {format_profile(profile)}. Use one of {offers}.")
    return min(fitting, key=lambda kind: abs(kind.profile.memory_gb - profile.memory_gb))


def profiles_match(first: Profile, other: Profile) -> bool:
    """Return whether the two may be the same profile under different firmware versions."""
    return (first.slices, first.attribute) == (other.slices, other.attribute) and (
        abs(first.memory_gb - other.memory_gb) < MEMORY_TOLERANCE * max(first.memory_gb, other.memory_gb)
    )


@lru_cache(maxsize=64)
def _search(
    counts: tuple[tuple[GpuProfile, tuple[tuple[int, int], ...]], ...],
    kinds: tuple[GpuProfile, ...],
    existing: tuple[ExistingInstance, ...],
    explicit_starts: bool,
) -> Goal | None:
    """Return the best goal, or None. It is cached because the search is slow and a pass repeats it for identical
    GPUs.
    """
    instances = list(existing)
    for wants in _groupings({kind: Counter(dict(sizes)) for kind, sizes in counts}, instances):
        result = (
            None
            if too_many(kind for kind, _sizes in wants)
            else _search_grouping(wants, instances, grid_of(kinds), explicit_starts)
        )
        if result is not None:
            return result
    return None


def _groupings(devices: dict[GpuProfile, Counter[int]], existing: list[ExistingInstance]) -> list[list[WantedInstance]]:
    """Return the ways to group the devices into GPU instances: as they are now, then into as few as possible."""
    as_is = []
    fewest = []
    for kind, counts in devices.items():
        candidates = sorted(
            (instance for instance in existing if instance.kind == kind),
            key=lambda instance: instance.sizes,
            reverse=True,
        )
        as_is += [(kind, sizes) for sizes in _grouping_from_existing(kind, counts, candidates)]
        fewest += [
            (kind, _descending(instance)) for instance in _pack_first_fit(counts.elements(), kind.profile.slices, [])
        ]
    return [as_is] if Counter(as_is) == Counter(fewest) else [as_is, fewest]


def _grouping_from_existing(kind: GpuProfile, counts: Counter[int], existing: list[ExistingInstance]) -> list[Sizes]:
    """Group a profile's devices into GPU instances, keeping the existing compute instances that are still wanted."""
    left = Counter(counts)
    bins: list[list[int]] = []
    for instance in existing:
        staying = []
        for size in instance.sizes:
            if left[size]:
                left[size] -= 1
                staying.append(size)
        if staying:
            bins.append(staying)
    return [_descending(instance) for instance in _pack_first_fit(left.elements(), kind.profile.slices, bins)]


def _descending(sizes: Iterable[int]) -> Sizes:
    return tuple(sorted(sizes, reverse=True))


def _pack_first_fit(sizes: Iterable[int], slices: int, bins: list[list[int]]) -> list[list[int]]:
    """Put each size, largest first, into the first bin with room, and add bins as needed."""
    for size in _descending(sizes):
        target = next((group for group in bins if sum(group) + size <= slices), None)
        if target is None:
            target = []
            bins.append(target)
        target.append(size)
    return bins


def _search_grouping(
    wants: list[WantedInstance], existing: list[ExistingInstance], grid: Grid, explicit_starts: bool
) -> Goal | None:
    """Return the goal that keeps the most GPU instances, and then the most compute instances, while the rest fits."""
    wanted = Counter(kind for kind, _sizes in wants)
    candidates = [instance for instance in existing if wanted[instance.kind]]
    for count in range(len(candidates), -1, -1):
        ways = [
            (_unchanged_count(kept), kept, rest, starts)
            for staying in combinations(candidates, count)
            if not Counter(instance.kind for instance in staying) - wanted
            for kept, rest in [_match_instances(staying, wants)]
            for starts in _place_remaining(rest, staying, grid, explicit_starts)
        ]
        if ways:
            _score, kept, rest, starts = max(ways, key=lambda result: result[0])
            return _build_goal(kept, _new_instances(rest, starts), existing, wanted)
    return None


def _unchanged_count(kept: tuple[KeptInstance, ...]) -> int:
    return sum(len(instance.sizes) - len(instance.add) for instance in kept)


def _match_instances(
    staying: tuple[ExistingInstance, ...], wants: list[WantedInstance]
) -> tuple[tuple[KeptInstance, ...], list[WantedInstance]]:
    """Pair each existing instance with a wanted one, exact matches first. Also return the unmatched wanted
    instances.
    """
    rest = list(wants)
    kept: list[KeptInstance] = []
    waiting = list(staying)
    while waiting:
        instance, want = max(
            ((instance, want) for instance in waiting for want in rest if want[0] == instance.kind),
            key=lambda pair: (pair[0].sizes == pair[1][1], _common_count(pair[0].sizes, pair[1][1])),
        )
        waiting.remove(instance)
        rest.remove(want)
        kept.append(_kept_instance(instance, want[1]))
    return tuple(sorted(kept, key=lambda item: item.gi.id)), rest


def _common_count(first: Sizes, other: Sizes) -> int:
    return sum((Counter(first) & Counter(other)).values())


def _kept_instance(instance: ExistingInstance, sizes: Sizes) -> KeptInstance:
    """Return the changes within a kept instance. Only single slices are certain to fit into a partly filled one."""
    surplus = Counter(instance.sizes) - Counter(sizes)
    add = _descending((Counter(sizes) - Counter(instance.sizes)).elements())
    drop = []
    for ci in instance.cis:
        size = require_profile(ci.profile_name).compute
        if surplus[size]:
            surplus[size] -= 1
            drop.append(ci.id)
    if add and add[0] > 1 and len(drop) < len(instance.cis):
        return KeptInstance(instance.gi, instance.kind, tuple(ci.id for ci in instance.cis), sizes, sizes)
    return KeptInstance(instance.gi, instance.kind, tuple(drop), add, sizes)


def _place_remaining(
    rest: list[WantedInstance], staying: tuple[ExistingInstance, ...], grid: Grid, explicit_starts: bool
) -> Iterator[tuple[tuple[GpuProfile, int], ...]]:
    """Yield at most one placement of the remaining instances beside those that stay."""
    taken = frozenset().union(*(cells(instance.gi.start, instance.gi.size) for instance in staying))
    wanted = tuple(kind for kind, _sizes in rest)
    if explicit_starts:
        starts = place(wanted, taken, grid)
        placement = None if starts is None else tuple(zip(wanted, starts))
    else:
        placement = creation_order(wanted, taken, grid)
    if placement is not None:
        yield placement


def _build_goal(
    kept: tuple[KeptInstance, ...],
    create: tuple[NewInstance, ...],
    existing: list[ExistingInstance],
    wanted: Counter[GpuProfile],
) -> Goal:
    stays = {item.gi.id for item in kept}
    clear = tuple(instance for instance in existing if instance.gi.id not in stays)
    lacking = wanted - Counter(item.kind for item in kept)
    forced = tuple(instance.gi.id for instance in clear if lacking[instance.kind])
    return Goal(kept, clear, create, forced)


def _new_instances(rest: list[WantedInstance], starts: tuple[tuple[GpuProfile, int], ...]) -> tuple[NewInstance, ...]:
    """Return the instances to create, in creation order, each with its start and compute instances."""
    left = list(rest)
    created = []
    for kind, start in starts:
        want = next(want for want in left if want[0] == kind)
        left.remove(want)
        created.append(NewInstance(kind, start, want[1]))
    return tuple(created)


def is_filled_by_one(want: WantedInstance) -> bool:
    """Return whether a single compute instance fills the GPU instance."""
    return want[1] == (want[0].profile.slices,)


def gpu_profiles(
    offered: Iterable[OfferedProfile], placements: Iterable[Placements], gpu: str
) -> tuple[GpuProfile, ...]:
    """Return a GPU's profiles with their placements.

    Raise StepFailed if the two listings have different profiles. Drivers list the same ones in both, so one was
    truncated, possibly between rows, and must not be the basis for refusing a layout or destroying an instance.
    """
    profiles = {item.id: item for item in offered}
    by_id = {item.profile_id: item for item in placements}
    if profiles.keys() != by_id.keys():
        ids = ", ".join(map(str, sorted(profiles.keys() ^ by_id.keys())))
        raise StepFailed(
            f"nvidia-smi mig -lgip and -lgipp list different profiles for {gpu}: only one has ID {ids}. Run again, and "
            "update the driver if this persists."
        )
    return tuple(
        GpuProfile(item.name, item.profile, by_id[item.id].starts, by_id[item.id].size, item.total)
        for item in profiles.values()
    )


def existing_instances(
    gis: Iterable[GpuInstance], cis: Iterable[ComputeInstance], kinds: tuple[GpuProfile, ...], gpu: str
) -> list[ExistingInstance]:
    """Return the GPU's instances. Raise StepFailed if one has a profile that the GPU does not offer."""
    by_name = {kind.name: kind for kind in kinds}
    listed = tuple(cis)
    existing = []
    for gi in gis:
        if gi.profile_name not in by_name:
            raise StepFailed(
                f"{gpu} has a {gi.profile_name} instance, but nvidia-smi mig -lgip does not list that profile."
            )
        compute_instances = tuple(ci for ci in listed if ci.gi == gi.id)
        existing.append(ExistingInstance(gi, by_name[gi.profile_name], compute_instances))
    return existing
