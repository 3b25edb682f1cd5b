# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Parsing and formatting of MIG layouts."""

from __future__ import annotations

from collections import Counter
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.mig.layout_syntax import (
    Layout,
    Profile,
    parse_layout,
    parse_profile,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.mig.model import (
    ComputeInstance,
    GpuInstance,
    count_devices,
    describe_layout,
    format_layout,
    format_profile,
    matches_layout,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout.settings import check

G1, G2, G3 = Profile(1, 1, 10, ""), Profile(2, 2, 20, ""), Profile(3, 3, 40, "")


def parse(given_layout: Any) -> Layout:
    return parse_layout(given_layout, "mig-layout: layout")


@pytest.mark.parametrize(
    ("text", "devices"),
    [
        ("3g.40gb,2g.20gb,1g.10gb:2", ((G3, 1), (G2, 1), (G1, 2))),
        ("3g.40gb+2g.20gb+1g.10gb:2", ((G3, 1), (G2, 1), (G1, 2))),
        ("1g.10gb, 3g.40gb ,1g.10gb", ((G3, 1), (G1, 2))),
        ("1g.10gb : 4", ((G1, 4),)),
        ({"1g.10gb": 4, "3g.40gb": 1}, ((G3, 1), (G1, 4))),
        ("1g.10gb+me,1g.10gb:3", ((G1, 3), (Profile(1, 1, 10, "+me"), 1))),
        ("1g.24gb+gfx:2", ((Profile(1, 1, 24, "+gfx"), 2),)),
        ("2g.48gb+me.all", ((Profile(2, 2, 48, "+me.all"), 1),)),
        ("1g.24gb-me:4", ((Profile(1, 1, 24, "-me"), 4),)),
        ({"1g.24gb-me": 1, "1g.24gb+me": 1}, ((Profile(1, 1, 24, "+me"), 1), (Profile(1, 1, 24, "-me"), 1))),
        ("1c.3g.40gb:2+3g.40gb", ((G3, 1), (Profile(3, 1, 40, ""), 2))),
        ("4c.7g.80gb,1c.7g.80gb:3", ((Profile(7, 4, 80, ""), 1), (Profile(7, 1, 80, ""), 3))),
    ],
)
def test_lists_and_mappings_are_parsed(text: Any, devices: tuple[tuple[Profile, int], ...]) -> None:
    assert parse(text) == Layout("listed", devices)


def test_layout_keywords_are_parsed() -> None:
    assert parse("off") == parse(False) == Layout("off")
    assert parse("empty") == Layout("empty")
    assert parse("all-1g.10gb") == Layout("all", ((G1, 0),))
    assert parse("all-1g.10gb+me") == Layout("all", ((Profile(1, 1, 10, "+me"), 0),))


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("", "is empty"),
        ("  ", "is empty"),
        ({}, "is empty"),
        (True, "Use a layout"),
        ("on", "invalid profile 'on'"),
        ("OFF", "invalid profile 'OFF'"),
        ("all", "invalid profile"),
        ("all-", "invalid profile"),
        ("all-1g.10gb:3", "invalid profile"),
        ("1g", "invalid profile"),
        ("1g.10GB", "invalid profile"),
        ("1g.10gb,", "invalid profile"),
        ("1g.10gb:", "Use <profile> or <profile>:<count>"),
        ("1g.10gb:0", "Use 1 to 999"),
        ("1g.10gb:-1", "Use <profile> or <profile>:<count>"),
        ("1g.10gb:1.5", "Use <profile> or <profile>:<count>"),
        ("1g.10gb:2:3", "Use <profile> or <profile>:<count>"),
        ("1g.10gb+xx", "invalid profile"),
        ("1g.10gb+me+2g.20gb", "Separate profiles with commas"),
        ("3g.40gb,1g.10gb+me+2g.20gb", "Separate profiles with commas"),
        ("1g.10gb+2g.20gb-me", "Separate profiles with commas"),
        ("0g.10gb", "invalid profile"),
        ("1g.0gb", "invalid profile"),
        ("2c.1g.10gb", "cannot have a compute instance of 2 slices"),
        ("3c.4g.40gb", "cannot have a compute instance of 3 slices"),
        ("5c.7g.80gb", "cannot have a compute instance of 5 slices"),
        ({"1g.10gb": 0}, "Use 1 to 999"),
        ({"1g.10gb": True}, "Use 1 to 999"),
        ({"1g.10gb": "2"}, "Use 1 to 999"),
        ({"1g.10gb:2": 1}, "invalid profile"),
        ({"off": 1}, "invalid profile"),
    ],
)
def test_an_invalid_layout_is_refused_by_name(text: Any, why: str) -> None:
    with pytest.raises(Refused) as refused:
        parse(text)
    assert why in refused.value.message
    assert refused.value.message.startswith("mig-layout: layout ")


PROFILES = st.builds(
    lambda slices, memory, attribute, compute: Profile(slices, min(compute, slices), memory, attribute),
    st.sampled_from((1, 2, 3, 4, 7)),
    st.integers(1, 300),
    st.sampled_from(("", "+me", "+gfx", "+me.all", "-me")),
    st.sampled_from((1, 2, 7)),
)


@given(PROFILES)
def test_a_profile_round_trips_through_its_name(profile: Profile) -> None:
    assert parse_profile(format_profile(profile)) == profile


@given(st.dictionaries(PROFILES, st.integers(1, 9), min_size=1, max_size=6))
def test_a_layout_round_trips_through_text_and_mapping(devices: dict[Profile, int]) -> None:
    layout = parse({format_profile(profile): count for profile, count in devices.items()})
    assert dict(layout.devices) == devices
    assert parse(format_layout(layout)) == layout
    assert parse(format_layout(layout).replace(",", " , ")) == layout
    if all(not profile.attribute for profile in devices):
        assert parse(format_layout(layout).replace(",", "+")) == layout


@pytest.mark.parametrize("text", ["off", "empty", "all-1g.10gb", "all-1c.3g.40gb", "3g.40gb,1c.2g.20gb:2,1g.10gb+me"])
def test_layouts_have_a_canonical_text(text: str) -> None:
    assert format_layout(parse(text)) == text


# -- what a GPU shows


def gi(number: int, name: str, start: int) -> GpuInstance:
    return GpuInstance(number, name, 19, start, 1)


def ci(number: int, name: str, which: int = 0) -> ComputeInstance:
    return ComputeInstance(number, which, name, 0, 0, 1)


def test_the_observed_instances_are_formatted_as_a_layout() -> None:
    gis = (gi(2, "3g.40gb", 4), gi(9, "1g.10gb", 2), gi(10, "1g.10gb", 3), gi(7, "1g.10gb+me", 0))
    cis = (ci(2, "1c.3g.40gb"), ci(2, "2c.3g.40gb", 1), ci(9, "1g.10gb"), ci(10, "1g.10gb"), ci(7, "1g.10gb+me"))
    assert describe_layout(True, gis, cis) == "2c.3g.40gb,1c.3g.40gb,1g.10gb:2,1g.10gb+me"
    assert describe_layout(True, (), ()) == "empty"
    assert describe_layout(False, (), ()) == "off"


def test_an_incomplete_instance_appears_in_the_layout_but_is_not_a_device() -> None:
    gis = (gi(2, "3g.40gb", 4), gi(9, "1g.10gb", 2))
    cis = (ci(9, "1g.10gb"),)
    assert describe_layout(True, gis, cis) == "3g.40gb,1g.10gb"
    assert count_devices(gis, cis) == Counter({G1: 1})
    assert not matches_layout(parse("3g.40gb,1g.10gb"), True, gis, cis)
    assert not matches_layout(parse("1g.10gb"), True, gis, cis)


def test_invalid_profile_names_are_errors() -> None:
    with pytest.raises(StepFailed, match=r"'9x\.1gb'"):
        describe_layout(True, (gi(1, "9x.1gb", 0),), ())
    with pytest.raises(StepFailed, match="GPU instance 5"):
        describe_layout(True, (gi(1, "1g.10gb", 0),), (ci(5, "1g.10gb"),))


# -- settings


def test_settings_name_layouts_by_selectors() -> None:
    settings = check(
        {
            "layout": "all-1g.10gb",
            "gpus": [
                {"select": {"index": 0}, "layout": False},
                {"select": {"model": "*A30"}, "layout": {"2g.12gb": 2}},
            ],
        }
    )
    assert settings.layout == parse("all-1g.10gb")
    assert [entry.layout for entry in settings.gpus] == [Layout("off"), Layout("listed", ((Profile(2, 2, 12, ""), 2),))]


@pytest.mark.parametrize(
    ("given_settings", "why"),
    [
        ({"from": "pool"}, "'from: pool' was not resolved. The control plane or a FleetConfig"),
        ({}, "Either layout or gpus is required"),
        ({"gpus": []}, "Either layout or gpus is required"),
        ({"layout": None}, "layout must be a string or a mapping or true or false, not null"),
        ({"layout": {"3g.40gb": None}}, "layout has the invalid count null for '3g.40gb'. Use 1 to"),
        ({"layout": ["1g.10gb"]}, "not a list (['1g.10gb'])"),
        ({"layout": 7}, "not an integer (7)"),
        ({"layuot": "off"}, "Unknown key 'layuot'"),
        ({"gpus": {"select": {"index": 0}}}, "gpus must be a list, not a mapping"),
        ({"gpus": [{"select": {"index": 0}}]}, "gpus[0] needs both select"),
        ({"gpus": [{"layout": "off"}]}, "gpus[0] needs both select"),
        ({"gpus": [{"select": {"index": 0, "uuid": "x"}, "layout": "off"}]}, "exactly one of"),
        ({"gpus": [{"select": {}, "layout": "off"}]}, "exactly one of"),
        ({"gpus": [{"select": {"index": "0"}, "layout": "off"}]}, "must be an integer"),
        ({"gpus": [{"select": {"slot": 1}, "layout": "off"}]}, "'gpus[0].select.slot'"),
        ({"gpus": [{"select": {"index": 0}, "layout": "1g"}]}, "gpus[0].layout has the invalid profile '1g'"),
        ({"layout": "1g.10gb:\u0663"}, "layout has the invalid item '1g.10gb:\u0663'"),  # a non-ASCII digit
        ({"layout": "\u0661g.10gb"}, "layout has the invalid profile '\u0661g.10gb'"),
    ],
)
def test_invalid_settings_are_refused(given_settings: dict[str, Any], why: str) -> None:
    with pytest.raises(Refused) as refused:
        check(given_settings)
    assert why in refused.value.message
