# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A section's wire form is read as strictly as on a host."""

from __future__ import annotations

import json
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.errors import InvalidInput
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.wire_section import from_section


def entry(unit: Any, settings: Any = "{}") -> dict[str, Any]:
    return {"unit": unit, "settings": settings}


@pytest.mark.parametrize(
    ("section", "paths"),
    [
        (None, ["$"]),
        ({}, ["$"]),
        ([5, None], ["$[0]", "$[1]"]),
        ([{"unit": "cpu"}], ["$[0]"]),
        ([{"settings": "{}"}], ["$[0]"]),
        ([entry(5)], ["$[0].unit"]),
        ([entry("cpu", {})], ["$[0].settings"]),
        ([{**entry("cpu"), "when": ""}], ["$[0].when"]),
        ([entry("cpu"), entry("iommu"), entry("cpu")], ["$[0].unit", "$[2].unit"]),
        ([entry("cpu", '{"isolate":"1","isolate":"2"}')], ["$[0].settings"]),
        ([entry("cpu", '{"a":{"b":1,"b":1}}')], ["$[0].settings"]),
        ([entry("cpu", "{} {}")], ["$[0].settings"]),
        ([entry("cpu", "{}x")], ["$[0].settings"]),
        ([entry("cpu", "[]")], ["$[0].settings"]),
        ([entry("cpu", "null")], ["$[0].settings"]),
        ([entry("cpu", "")], ["$[0].settings"]),
        ([entry("cpu", '{"a":NaN}')], ["$[0].settings"]),
        ([entry("cpu", "[" * 100000)], ["$[0].settings"]),
        ([entry("cpu", "{} "), entry("iommu", "{"), 5], ["$[1].settings", "$[2]"]),
    ],
)
def test_all_undecodable_units_are_refused_together(section: Any, paths: list[str]) -> None:
    with pytest.raises(InvalidInput) as raised:
        from_section(section)
    assert [error.path for error in raised.value.errors] == paths


def test_a_section_is_read_in_any_order() -> None:
    section = [entry("sysctl", '{ "vm.swappiness" : 10 }'), entry("cpu")]
    assert list(from_section(section).items()) == [("cpu", {}), ("sysctl", {"vm.swappiness": 10})]


VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(1 - 10**30, 10**30 - 1) | st.text(st.characters(codec="utf-8")),
    lambda inside: (
        st.lists(inside, max_size=3) | st.dictionaries(st.text(st.characters(codec="utf-8")), inside, max_size=3)
    ),
    max_leaves=8,
)
UNITS = st.dictionaries(
    st.sampled_from(["cpu", "sysctl", "mig-layout"]),
    st.dictionaries(st.text(st.characters(codec="utf-8")), VALUES, max_size=3),
)


@pytest.mark.slow
@given(UNITS)
def test_a_section_survives_a_round_trip(units: dict[str, Any]) -> None:
    assert from_section([entry(unit, json.dumps(settings)) for unit, settings in units.items()]) == units
