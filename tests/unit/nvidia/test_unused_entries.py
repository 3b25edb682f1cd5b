# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An entry of `gpus` that matches a GPU, but that no GPU uses."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.unit.fakes.mig_hosts import H100, host_of
from tests.unit.fakes.promises import converge_unit
from tests.unit.fakes.vfio_host import VfioHost

ALL = {"model": "*"}
MODEL = {"model": "*H100*"}
FIRST = {"index": 0}
SECOND = {"index": 1}
VALUES = {
    "gpu-settings": [{"powerLimitWatts": 500}, {"powerLimitWatts": 300}],
    "mig-layout": [{"layout": "off"}, {"layout": "empty"}],
}


def converge(unit, selects, values):
    entries = [{"select": select, **value} for select, value in zip(selects, values)]
    return converge_unit(registry.unit(unit), host_of(H100, H100), {"gpus": entries})


def warnings(unit, *selects):
    outcome = converge(unit, selects, VALUES[unit])
    assert outcome.state == "converged"
    return outcome.warnings


@pytest.mark.parametrize("unit", VALUES)
@pytest.mark.parametrize("selects", [(MODEL, FIRST), (ALL, MODEL), (FIRST, FIRST), (MODEL, MODEL)])
def test_an_entry_behind_a_wider_one_with_another_value_waits(unit, selects):
    (wait,) = converge(unit, selects, VALUES[unit]).pending
    assert wait.message.startswith(f"{unit}: Ignored gpus[1]")


@pytest.mark.parametrize("unit", VALUES)
def test_an_entry_behind_a_wider_one_with_the_same_value_is_a_warning(unit):
    outcome = converge(unit, (MODEL, FIRST), [VALUES[unit][0]] * 2)
    assert outcome.state == "converged"
    assert outcome.warnings[0].startswith(f"{unit}: Ignored gpus[1]")


@pytest.mark.parametrize("unit", VALUES)
@pytest.mark.parametrize("selects", [(FIRST, MODEL), (FIRST, SECOND), (MODEL, ALL)])
def test_a_narrower_entry_first_and_a_fallback_for_other_hosts_are_quiet(unit, selects):
    assert warnings(unit, *selects) == ()


@pytest.mark.parametrize(
    ("unit", "value", "state"),
    [
        ("gpu-settings", {"powerLimitWatts": 400}, "progressing"),
        ("mig-layout", {"layout": "empty"}, "progressing"),
        ("mig-layout", {"layout": "off"}, "converged"),
    ],
)
def test_an_entry_for_a_gpu_of_the_vfio_unit_waits_if_it_asks_for_something(unit, value, state):
    host = VfioHost()
    converge_unit(registry.unit("vfio"), host, {"gpus": [{"select": FIRST}]})
    outcome = converge_unit(registry.unit(unit), host, {"gpus": [{"select": FIRST, **value}]})
    assert outcome.state == state
    (message,) = (*outcome.warnings, *(wait.message for wait in outcome.pending))
    assert message.startswith(f"{unit}: Ignored gpus[0] (index 0), because the vfio unit")
    assert converge_unit(registry.unit(unit), host, {"gpus": [{"select": SECOND, **value}]}).pending == ()


def test_a_new_entry_may_not_drop_a_setting_of_the_wider_one():
    host = host_of(H100, H100)
    unit = registry.unit("gpu-settings")
    every = {"select": ALL, "powerLimitWatts": 500}
    converge_unit(unit, host, {"gpus": [every]})

    refused = converge_unit(unit, host, {"gpus": [{"select": FIRST, "ecc": True}, every]})
    assert "Set powerLimitWatts in the entry for index 0 too" in refused.failure.message
    assert not refused.changed

    both = {"select": FIRST, "ecc": True, "powerLimitWatts": 500}
    assert converge_unit(unit, host, {"gpus": [both, every]}).state == "converged"


def test_an_entry_may_lack_a_setting_from_the_start():
    host = host_of(H100, H100)
    unit = registry.unit("gpu-settings")
    entries = [{"select": FIRST, "ecc": True}, {"select": ALL, "powerLimitWatts": 500}]
    for _pass in range(2):
        assert converge_unit(unit, host, {"gpus": entries}).state == "converged"
