# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Null settings, as wrong indentation produces them, never remove a unit's files."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.wire import from_mapping
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.normalize import merge_units, normalize_units
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.policy import policy_units, profile_units

SWITCHES = ("iommu", "fabric-manager", "container-toolkit")
OTHERS = [unit for unit in ORDER if unit not in SWITCHES]


def explains_null(message):
    return "indentation" in message and "{}" in message


@pytest.mark.parametrize("unit", SWITCHES)
def test_null_enables_a_unit_whose_defaults_have_an_effect(unit):
    assert normalize_units({unit: None, "cpu": {}}) == {unit: {}, "cpu": {}}
    errors, units = profile_units({unit: None}, "$")
    assert errors == []
    assert units[unit].settings == {}


@pytest.mark.parametrize("section", [{unit: None} for unit in OTHERS] + [{unit: None, "stray": 1} for unit in ORDER])
def test_any_other_null_is_refused_for_that_unit(section):
    refusal = from_mapping(normalize_units(section))[next(iter(section))]
    assert isinstance(refusal, Refused)
    assert explains_null(refusal.message)


def test_overrides_do_not_hide_null_settings():
    assert merge_units({"sysctl": None}, {"sysctl": {"vm.swappiness": 1}}) == {"sysctl": None}
    assert merge_units({"sysctl": None}, {"sysctl": None}) == {}


@pytest.mark.parametrize("unit", OTHERS)
def test_a_profile_refuses_null_settings(unit):
    (error,), units = profile_units({unit: None}, "$")
    assert explains_null(error.text)
    assert not units


@pytest.mark.parametrize("key", ["cpu", "kernelModules", "gpu", "hugepages", "sharing"])
def test_a_policy_refuses_null_settings(key):
    (error,), units = policy_units({key: None}, "$")
    assert explains_null(error.text)
    assert not units
