# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A new hold waits for the unit that will provide its device, and binds when the same input is sent again."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.planned import planned_changes
from tests.unit.fakes.hold_host import assign
from tests.unit.fakes.vfio_host import VfioHost
from tests.unit.lived_in.test_planned_holds import ABSENT, HALVES, OFF, SEVENTHS, TOOLKIT, layout

pytestmark = [pytest.mark.slow, pytest.mark.sampled]
THIRDS = layout("2g.20gb:3")


@pytest.fixture
def host():
    return VfioHost(gpus=2, driver=False)


def send(site, units, holds, check=False, limit="gpu", **more):
    """Plan or converge both sections, and return the outcome of the hold b. `holds` has each one's device."""
    assignments = [{**assign(name, **more), "devices": [{"id": device}]} for name, device in holds.items()]
    options = {"assignments": assignments, "writer": "inventory"}
    section = site.admin.converge(units, check, max_disruption=limit)
    if check:
        options["planned_changes"] = planned_changes(section["units"])
    result = site.run_module("cdi_holds", check, options)
    if result["failures"]:
        return result["failures"][0]["reason"]
    assert "AllocationFailed" not in [event["type"] for event in result["events"]]
    if "b" in result["bound"]:
        return "bound"
    return result["section"]["state"]


@pytest.mark.parametrize(
    ("before", "held", "after", "device"),
    [
        pytest.param(HALVES, "0/gi1/ci0", THIRDS, "0/gi3/ci0", id="another layout"),
        pytest.param(OFF, "0", HALVES, "0/gi1/ci0", id="into MIG mode"),
        pytest.param(HALVES, "0/gi1/ci0", OFF, "0", id="out of MIG mode"),
        pytest.param(HALVES, "0/gi2/ci0", layout("4g.40gb"), "0/gi1/ci0", id="an id of both layouts"),
    ],
)
def test_one_input_releases_a_hold_changes_the_layout_and_binds(site, before, held, after, device):
    assert send(site, before, {"a": held}) == "CONVERGED"

    assert send(site, after, {"b": device}, check=True) == "PROGRESSING"
    assert send(site, after, {"b": device}) == "PROGRESSING"

    assert send(site, after, {"b": device}) == "bound"
    assert site.admin.plan(after)["section"]["state"] == "CONVERGED"


@pytest.mark.parametrize(
    ("device", "outcome"),
    [
        ("0/gi9/ci0", "PROGRESSING"),
        ("0/gi2/ci0", "bound"),
        ("0/gi1/ci0", "overlap"),
        ("0/s99", "device-missing"),
        (f"{ABSENT}/gi9/ci0", "device-missing"),
        ("MIG-99999999-0000-4000-8000-000000000009", "device-missing"),
        ("1/gi9/ci0", "device-missing"),
    ],
)
def test_beside_a_hold_that_keeps_the_layout_waiting(site, device, outcome):
    send(site, HALVES, {"a": "0/gi1/ci0"})
    for check in (True, False):
        assert send(site, SEVENTHS, {"a": "0/gi1/ci0", "b": device}, check) == outcome


@pytest.mark.parametrize(
    ("after", "at_first"), [(THIRDS, "PROGRESSING"), (OFF, "device-missing"), (layout("3g.40gb:3"), "device-missing")]
)
def test_a_device_that_the_layout_does_not_create_fails(site, after, at_first):
    send(site, HALVES, {"a": "0/gi1/ci0"})
    assert send(site, after, {"b": "0/gi9/ci0"}) == at_first
    assert send(site, after, {"b": "0/gi9/ci0"}) == "device-missing"


def test_a_layout_that_is_held_back(site):
    send(site, OFF, {})
    for check in (True, False):
        assert send(site, HALVES, {"b": "0/gi1/ci0"}, check, limit="none") == "PROGRESSING"
    assert send(site, HALVES, {"b": "0/gi1/ci0"}) == "bound"


def test_a_layout_that_is_left_to_a_rollout(site):
    site.host.settle = lambda: None  # it has no workloads to start
    send(site, OFF, {"a": "0"})
    site.run("rollout", section=HALVES)
    assert site.host.exists("/var/lib/bcd-hostconfig/rollout-plan.json")
    for check in (True, False):
        assert send(site, HALVES, {"b": "0/gi1/ci0"}, check) == "PROGRESSING"

    assert not site.run("rollout", section=HALVES).has_failed
    assert send(site, HALVES, {"b": "0/gi1/ci0"}) == "bound"


@pytest.mark.parametrize("by_index", [False, True])
def test_a_gpu_that_has_yet_to_return_from_vfio(site, by_index):
    send(site, TOOLKIT, {})
    holds = {"b": "1" if by_index else site.host.machine.cards[1].uuid}
    taken = {**TOOLKIT, "vfio": {"gpus": [{"index": 1}]}}
    send(site, taken, {})
    assert send(site, taken, holds, check=True) == "device-missing"

    returned = {**TOOLKIT, "vfio": "absent"}
    for check in (True, False):
        assert send(site, returned, holds, check, limit="none") == "PROGRESSING"
    assert send(site, returned, holds) == "bound"


@pytest.mark.parametrize(
    ("pages", "at_first", "at_last"), [(8, "PROGRESSING", "bound"), (9, "resources-exhausted", "resources-exhausted")]
)
def test_huge_pages_that_the_kernel_has_yet_to_find(site, pages, at_first, at_last):
    hold = {"binding": "BINDING_KUBERNETES", "limits": {"hugepages_2mi": pages}}
    units = {**TOOLKIT, "hugepages": {"pages2m": 8}}
    pool = "/sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages"
    resize = site.host.kernel[pool]
    site.host.kernel[pool] = lambda host, path, _count: resize(host, path, "2")

    send(site, units, {})
    assert send(site, units, {"b": "0"}, check=True, **hold) == "PROGRESSING"  # a plan lacks the pool's target
    assert send(site, units, {"b": "0"}, **hold) == at_first

    site.host.kernel[pool] = resize
    assert send(site, units, {"b": "0"}, **hold) == at_last
