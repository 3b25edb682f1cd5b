# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An entry of `gpus` that matches a GPU, but that no GPU uses."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import PlanBuilder
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.gpu import Gpu, Select, report_unused_entries
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.unit.fakes.mig_hosts import H100, host_of
from tests.unit.fakes.promises import converge_unit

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


@pytest.mark.parametrize("selects", [(MODEL, FIRST), (ALL, MODEL), (FIRST, FIRST), (MODEL, MODEL)])
def test_an_entry_behind_a_wider_one_with_another_value_waits(selects):
    (wait,) = converge("gpu-settings", selects, VALUES["gpu-settings"]).pending
    assert wait.message.startswith("gpu-settings: Ignored gpus[1]")


@pytest.mark.parametrize("unit", VALUES)
def test_an_entry_behind_a_wider_one_with_the_same_value_is_a_warning(unit):
    outcome = converge(unit, (MODEL, FIRST), [VALUES[unit][0]] * 2)
    assert outcome.state == "converged"
    assert outcome.warnings[0].startswith(f"{unit}: Ignored gpus[1]")


@pytest.mark.parametrize("unit", VALUES)
@pytest.mark.parametrize("selects", [(FIRST, MODEL), (FIRST, SECOND), (MODEL, ALL)])
def test_a_narrower_entry_first_and_a_fallback_for_other_hosts_are_quiet(unit, selects):
    assert warnings(unit, *selects) == ()


def test_an_entry_for_a_gpu_of_the_vfio_unit_is_a_warning():
    builder = PlanBuilder()
    remaining = Gpu(0, "GPU-a", "00000000:17:00.0", "NVIDIA L4")
    report_unused_entries(builder, "gpu-settings", (Select("index", 0), Select("index", 1)), [remaining], [])
    (warning,) = builder.plan().warnings
    assert warning.startswith("gpu-settings: Ignored gpus[1] (index 1), because the vfio unit")
