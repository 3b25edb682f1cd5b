# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The plan of a new hold allows for the units that the same run would change. A real pass checks each case."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.planned import planned_changes
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.mps import PIPE
from tests.unit.fakes.hold_host import assign
from tests.unit.fakes.vfio_host import VfioHost
from tests.unit.lived_in.playbooks import Site

pytestmark = [pytest.mark.slow, pytest.mark.sampled]

TOOLKIT = {"nvidia-driver": {"branch": "550"}, "container-toolkit": {}}
ABSENT = "GPU-99999999-0000-4000-8000-000000000009"


@pytest.fixture
def host():
    return VfioHost(gpus=2, driver=False)


def layout(first):
    return {**TOOLKIT, "mig-layout": {"layout": "off", "gpus": [{"select": {"index": 0}, "layout": first}]}}


OFF, HALVES, SEVENTHS = map(layout, ("off", "all-3g.40gb", "all-1g.10gb"))


def plan_and_converge(site: Site, units, *devices, **more):
    """Return what the plan and then a real pass report for one hold on each device."""
    holds = [{**assign(f"a{at}", **more), "devices": [{"id": device}]} for at, device in enumerate(devices)]
    options = {"assignments": holds, "planned_changes": planned_changes(site.admin.plan(units)["units"])}
    options["writer"] = "inventory"
    planned = site.run_module("cdi_holds", True, options)
    site.admin.converge(units)
    return outcomes(planned), outcomes(site.run_module("cdi_holds", False, options))  # which ignores the changes


def outcomes(result):
    found = dict.fromkeys(result["bound"], "bound")
    found.update({failure["allocation_id"]: failure["reason"] for failure in result["failures"]})
    found.update(step["action"].split(": ") for step in result["steps"] if "known_after" in step)
    return [found[name] for name in sorted(found)] or result["section"]["message"]


@pytest.mark.parametrize(
    ("before", "after", "device", "outcome"),
    [
        (OFF, HALVES, "0/gi1/ci0", "bound"),
        (SEVENTHS, HALVES, "0/gi1/ci0", "bound"),
        (HALVES, SEVENTHS, "0/gi1/ci0", "device-missing"),
        (HALVES, OFF, "0/gi1/ci0", "device-missing"),
        (HALVES, OFF, "0", "bound"),
        (HALVES, OFF, "0/s1", "bound"),
    ],
)
def test_a_hold_on_a_gpu_with_a_new_layout_is_known_after_it(site, before, after, device, outcome):
    site.admin.converge(before)
    assert plan_and_converge(site, after, device) == (["known after mig-layout"], [outcome])


@pytest.mark.parametrize(
    ("device", "outcome"),
    [
        ("1", "bound"),
        ("1/gi1/ci0", "device-missing"),
        (f"{ABSENT}/gi1/ci0", "device-missing"),
        ("0/s99", "device-missing"),
        ("0/gi1/ci0", "overlap"),
        ("0", "overlap"),
    ],
)
def test_an_outcome_that_the_layout_cannot_change_is_predicted(site, device, outcome):
    site.admin.converge(OFF)
    planned, real = plan_and_converge(site, HALVES, "0/gi1/ci0", device)
    assert planned == ["known after mig-layout", outcome]
    assert real == ["bound", outcome]


def test_a_layout_that_has_converged_excuses_no_hold(site):
    site.admin.converge(HALVES)
    assert plan_and_converge(site, HALVES, "0/gi1/ci0", "0/gi9/ci0") == (["bound", "device-missing"],) * 2


def test_a_host_without_a_driver(site):
    assert plan_and_converge(site, HALVES, "0/gi1/ci0") == (["known after nvidia-driver"], ["bound"])


def test_a_gpu_that_returns_from_vfio(site):
    site.admin.converge(TOOLKIT)
    gpu = site.host.machine.cards[1].uuid
    site.admin.converge({**TOOLKIT, "vfio": {"gpus": [{"index": 1}]}})
    assert plan_and_converge(site, {**TOOLKIT, "vfio": "absent"}, gpu) == (["known after vfio"], ["bound"])


def test_a_lost_cdi_spec(site):
    site.admin.converge(TOOLKIT)
    del site.host.files["/etc/cdi/nvidia.json"]
    assert plan_and_converge(site, TOOLKIT, "0") == (["known after container-toolkit"], ["bound"])


def test_a_stopped_mps_daemon(site):
    units = {**TOOLKIT, "gpu-sharing": {"mode": "mps", "replicas": 4}}
    site.host.put("/dev/shm/.keep", "")
    site.admin.converge(units)
    site.host.play(("systemctl", "stop", "bcd-mps.service"))
    site.host.files.pop(f"{PIPE}/control", None)
    assert plan_and_converge(site, units, "0/s1") == (["known after gpu-sharing"], ["bound"])


def test_huge_pages_that_are_not_reserved_yet(site):
    hold = {"binding": "BINDING_KUBERNETES", "limits": {"hugepages_2mi": 8}}
    site.admin.converge(TOOLKIT)
    units = {**TOOLKIT, "hugepages": {"pages2m": 8}}
    assert plan_and_converge(site, units, "0", **hold) == (["known after hugepages"], ["bound"])
