# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""With if_converged, a pass runs only where the MIG layout has already converged."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import (
    SectionOptions,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.cached_host import CachedHost, StateFileHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import section
from tests.unit.fakes.whole_host import UNITS, WholeHost

SWAPPINESS = "/proc/sys/vm/swappiness"
DIVIDED = {name: UNITS[name] for name in ("nvidia-driver", "mig-layout")}
MORE = {**DIVIDED, "sysctl": {"vm.swappiness": 10}}
PREMISE: dict[str, Any] = {"if_converged": "mig-layout"}


def run_cached_pass(host: WholeHost, units: dict[str, Any], check: bool = False, **more: Any) -> dict[str, Any]:
    """Run a pass with cached queries, as a module does."""
    host.calls.clear()
    host.asked.clear()
    cached = CachedHost(host)
    seen = PredictedHost(cached) if check else cached
    records = StateFiles(seen if check else StateFileHost(host, cached))
    return section.report(section.converge_section(SectionOptions(units=units, **more), seen, records), "failed")


def of_gpus(host: WholeHost) -> list[tuple[str, ...]]:
    return [argv for argv in host.asked if argv[0] == "nvidia-smi"]


@pytest.fixture
def host() -> WholeHost:
    """With eight GPUs, which have their layouts by generation 4."""
    made = WholeHost(gpus=8)
    assert run_cached_pass(made, DIVIDED, generation=4)["unconverged"] == []
    return made


@pytest.mark.slow
@pytest.mark.parametrize("check", [False, True])
def test_the_check_runs_no_extra_command(host: WholeHost, check: bool) -> None:
    without, asked = run_cached_pass(host, DIVIDED, check), of_gpus(host)
    assert run_cached_pass(host, DIVIDED, check, **PREMISE) == without
    assert of_gpus(host) == asked
    assert 0 < len(asked) <= 4


@pytest.mark.slow
def test_other_units_are_converged(host: WholeHost) -> None:
    result = run_cached_pass(host, MORE, **PREMISE)
    assert "declined" not in result
    assert result["unconverged"] == []
    assert host.text(SWAPPINESS) == "10\n"


def declined(host: WholeHost, units: dict[str, Any], check: bool) -> None:
    before = dict(host.files)
    result = run_cached_pass(host, units, check, generation=5, **PREMISE)
    assert result["declined"] is True
    assert result["changed"] is False
    assert result["section"]["observed_generation"] == 4
    assert "Omit if_converged" in result["msg"]
    assert host.calls == []
    assert host.files == before


@pytest.mark.parametrize("check", [False, True])
def test_another_layout_is_declined_without_a_probe(host: WholeHost, check: bool) -> None:
    declined(host, {**MORE, "mig-layout": {"layout": "7g.80gb"}}, check)
    assert of_gpus(host) == []


@pytest.mark.parametrize("check", [False, True])
def test_a_host_that_has_lost_its_layout_declines(host: WholeHost, check: bool) -> None:
    for words in ("mig -dci -i 0", "mig -dgi -i 0"):
        assert host.programs["nvidia-smi"](host, ("nvidia-smi", *words.split())).rc == 0
    host.sync()  # what the driver shows of that
    declined(host, MORE, check)
