# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""MIG placement, checked for each product against an exhaustive search over the vendor's placements."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from functools import cache

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.mig.layout_syntax import parse_layout
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.mig.model import (
    ComputeInstance,
    GpuInstance,
    OfferedProfile,
    Placements,
    require_profile,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout.goal import (
    Goal,
    existing_instances,
    find_goal,
    gpu_profiles,
    resolve_profile,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout.placement import (
    creation_order,
    grid_of,
    preferred_starts,
)
from tests.gpu.products import products
from tests.unit.examples import examples
from tests.unit.fakes.sweeps import sample, sweep

pytestmark = [pytest.mark.slow, pytest.mark.sampled]

MIG = tuple(key for key, product in products().items() if product.mig)
Multiset = tuple[str, ...]  # sorted names of profiles


def test_all_fifteen_products_are_covered() -> None:
    assert len(MIG) == 15


# -- the oracle: every way to lay instances on the units, without any of the planner's code


@cache
def arrangements(key: str) -> frozenset[tuple[tuple[str, int], ...]]:
    """Return all sets of (profile, start) that do not overlap and respect the maximum counts."""
    profiles = products()[key].profiles
    found: set[tuple[tuple[str, int], ...]] = {()}
    frontier: list[tuple[tuple[str, int], ...]] = [()]
    sizes = {one.name: one.size for one in profiles}
    while frontier:
        there = frontier.pop()
        units = {unit for name, start in there for unit in range(start, start + sizes[name])}
        for one in profiles:
            if sum(name == one.name for name, _start in there) == one.most:
                continue
            for start in one.starts:
                if units.isdisjoint(range(start, start + one.size)):
                    more = tuple(sorted((*there, (one.name, start))))
                    if more not in found:
                        found.add(more)
                        frontier.append(more)
    return frozenset(found)


@cache
def feasible(key: str) -> frozenset[Multiset]:
    """The multisets of profiles that some arrangement has."""
    return frozenset(tuple(sorted(name for name, _start in one)) for one in arrangements(key))


def one_too_many(key: str, layouts: Iterable[Multiset]) -> list[Multiset]:
    """Return each multiset that does not fit and has one instance more than one of the layouts."""
    larger = {tuple(sorted((*names, one.name))) for names in layouts for one in products()[key].profiles}
    return sorted(larger - feasible(key))


# -- the planner, over what nvidia-smi would list


def listed(key: str) -> tuple[tuple[OfferedProfile, ...], tuple[Placements, ...]]:
    profiles = products()[key].profiles
    return (
        tuple(OfferedProfile(one.id, require_profile(one.name), one.name, 0, one.most) for one in profiles),
        tuple(Placements(one.id, one.starts, one.size) for one in profiles),
    )


def planned(key: str, names: Multiset, there: tuple[tuple[str, int], ...] = (), told: bool = True) -> Goal | None:
    """Return the goal that reaches a layout from existing instances, or None if it is refused."""
    kinds = gpu_profiles(*listed(key), "GPU 0")
    profiles = {one.name: one for one in products()[key].profiles}
    gis = [
        GpuInstance(at, name, profiles[name].id, start, profiles[name].size) for at, (name, start) in enumerate(there)
    ]
    cis = [ComputeInstance(at, 0, name, 0, 0, profiles[name].compute) for at, (name, _start) in enumerate(there)]
    try:
        return find_goal(
            parse_layout(dict(Counter(names)), "layout"),
            kinds,
            existing_instances(gis, cis, kinds, "GPU 0"),
            "GPU 0",
            told,
        )
    except Refused:
        return None


def final_instances(way: Goal) -> tuple[tuple[str, int], ...]:
    """Return the GPU's instances after the change."""
    kept = [(one.gi.profile_name, one.gi.start) for one in way.keep]
    return tuple(sorted((*kept, *((one.kind.name, one.start) for one in way.create))))


def multisets(key: str) -> st.SearchStrategy[Multiset]:
    names = [one.name for one in products()[key].profiles]
    return st.lists(st.sampled_from(names), min_size=1, max_size=8).map(lambda some: tuple(sorted(some)))


@pytest.mark.parametrize("key", MIG)
def test_random_multisets_fit_exactly_when_some_arrangement_has_them(key: str) -> None:
    @given(multisets(key))
    @settings(max_examples=examples(40))
    def agrees(names: Multiset) -> None:
        way = planned(key, names)
        assert (way is not None) == (names in feasible(key)), names
        if way is not None:
            assert final_instances(way) in arrangements(key)
            assert tuple(sorted(name for name, _start in final_instances(way))) == names

    agrees()


@pytest.mark.parametrize("key", MIG)
def test_every_layout_that_fits_is_planned(key: str) -> None:
    for names in sorted(feasible(key) - {()}):
        way = planned(key, names)
        assert way is not None, names
        assert final_instances(way) in arrangements(key)


@sweep(3)
@pytest.mark.parametrize("key", MIG)
def test_a_layout_with_one_instance_more_is_refused(key: str, stride: int) -> None:
    for names in sample(one_too_many(key, feasible(key)), stride, MIG.index(key)):
        assert planned(key, names) is None, names


@pytest.mark.parametrize("key", ["A30-24GB", "H100-80GB", "RTX-PRO-6000-Blackwell"])
def test_as_many_existing_instances_as_possible_are_kept(key: str) -> None:
    """The expected maximum comes from trying every subset against every arrangement."""

    @given(st.sampled_from(sorted(arrangements(key))), multisets(key))
    @settings(max_examples=examples(60))
    def keeps_the_most(there: tuple[tuple[str, int], ...], names: Multiset) -> None:
        way = planned(key, names, there)
        if names not in feasible(key):
            assert way is None
            return
        assert way is not None
        ends = [one for one in arrangements(key) if tuple(sorted(name for name, _start in one)) == names]
        most = max(len(set(one) & set(there)) for one in ends)
        assert final_instances(way) in ends
        assert len(way.keep) == most
        assert {(one.gi.profile_name, one.gi.start) for one in way.keep} <= set(there)
        assert len(way.keep) + len(way.clear) == len(there)
        wanted = Counter(names)
        lacking = wanted - Counter(one.gi.profile_name for one in way.keep)
        assert set(way.forced) == {one.gi.id for one in way.clear if lacking[one.gi.profile_name]}

    keeps_the_most()


@pytest.mark.parametrize(
    ("key", "names", "starts"),
    [
        # As real boards put them: seven of a kind on an H100, a mix on an H100, and on an RTX PRO 6000.
        ("H100-80GB", ["1g.10gb"] * 7, [6, 4, 5, 0, 1, 2, 3]),
        ("H100-80GB", ["3g.40gb", "2g.20gb", "1g.10gb", "1g.10gb"], [4, 0, 2, 3]),
        ("RTX-PRO-6000-Blackwell", ["2g.48gb", "1g.24gb", "1g.24gb"], [0, 6, 9]),
        ("A30-24GB", ["1g.6gb", "1g.6gb", "2g.12gb"], [0, 1, 2]),
    ],
)
def test_the_driver_chooses_the_smallest_block_by_default(key: str, names: list[str], starts: list[int]) -> None:
    kinds = gpu_profiles(*listed(key), "GPU 0")
    by_name = {kind.name: kind for kind in kinds}
    taken: frozenset[int] = frozenset()
    found = []
    for name in names:
        start = preferred_starts(by_name[name], taken, grid_of(kinds))[0]
        found.append(start)
        taken |= frozenset(range(start, start + by_name[name].size))
    assert found == starts


@pytest.mark.parametrize("key", MIG)
def test_an_order_is_found_for_every_layout_that_fits_where_the_driver_chooses(key: str) -> None:
    kinds = gpu_profiles(*listed(key), "GPU 0")
    by_name = {kind.name: kind for kind in kinds}
    for names in sorted(feasible(key)):
        order = creation_order(tuple(by_name[name] for name in names), frozenset(), grid_of(kinds))
        assert order is not None, names
        assert tuple(sorted((kind.name, start) for kind, start in order)) in arrangements(key)


@pytest.mark.parametrize("key", ["A30-24GB", "A100-40GB", "RTX-PRO-6000-Blackwell"])
def test_an_order_is_found_beside_existing_instances_too(key: str) -> None:
    @given(st.sampled_from(sorted(arrangements(key))), st.sampled_from(sorted(feasible(key) - {()})))
    @settings(max_examples=examples(60))
    def finds_one(there: tuple[tuple[str, int], ...], names: Multiset) -> None:
        way = planned(key, names, there, told=False)
        assert way is not None
        assert final_instances(way) in arrangements(key)

    finds_one()


# -- names


def test_one_profile_under_two_firmwares_is_one_profile() -> None:
    offered = (
        OfferedProfile(19, require_profile("1g.10gb"), "1g.10gb", 0, 7),
        OfferedProfile(15, require_profile("1g.20gb"), "1g.20gb", 0, 4),
        OfferedProfile(20, require_profile("1g.10gb+me"), "1g.10gb+me", 0, 1),
        OfferedProfile(0, require_profile("7g.79gb"), "7g.79gb", 0, 1),
    )
    kinds = gpu_profiles(offered, tuple(Placements(one.id, (0,), 1) for one in offered), "GPU 0")
    assert resolve_profile(require_profile("7g.80gb"), kinds, "GPU 0").name == "7g.79gb"
    assert resolve_profile(require_profile("1g.10gb"), kinds, "GPU 0").name == "1g.10gb"
    assert resolve_profile(require_profile("1g.20gb"), kinds, "GPU 0").name == "1g.20gb"
    assert resolve_profile(require_profile("1g.19gb"), kinds, "GPU 0").name == "1g.20gb"
    assert resolve_profile(require_profile("1g.10gb+me"), kinds, "GPU 0").name == "1g.10gb+me"
    for name in ("1g.5gb", "7g.40gb", "7g.80gb+me", "1g.10gb-me", "2g.20gb"):
        with pytest.raises(Refused, match="GPU 0 has no profile"):
            resolve_profile(require_profile(name), kinds, "GPU 0")


@pytest.mark.parametrize("key", MIG)
def test_inconsistent_profile_listings_are_an_error(key: str) -> None:
    offered, placements = listed(key)
    assert len(gpu_profiles(offered, placements, "GPU 0")) == len(offered)
    for at in range(len(offered)):
        for some in ((offered[:at], placements), (offered, placements[:at])):
            with pytest.raises(StepFailed, match="-lgip and -lgipp list different profiles for GPU 0") as caught:
                gpu_profiles(*some, "GPU 0")
            assert caught.value.retryable
