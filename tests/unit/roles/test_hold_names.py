# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A plain hold has a CDI name of its own."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.devices.holds_boot import restore_at_boot
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.maintenance import unheld_devices
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.claims import read_holds
from tests.unit.entry.helper.helped import stand_in
from tests.unit.fakes.hold_host import KUBERNETES, assign, generate, hold_host, uuids
from tests.unit.roles.hold_writers import (
    agent,
    inventory,
    node_spec,
    release,
    task,
    wanting,
)


@pytest.fixture
def host(monkeypatch):
    return stand_in(monkeypatch, hold_host())


NAME = "/etc/cdi/bcd.name.job.json"


def nodes(host):
    [device] = json.loads(host.text(NAME))["devices"]
    assert device["name"] == "job"
    return [node["path"] for node in device["containerEdits"]["deviceNodes"]]


def test_the_name_has_all_devices_claims_no_other_and_ends_with_the_hold(host):
    task(wanting("job", {"count": 2}))
    assert nodes(host) == ["/dev/nvidiactl", "/dev/nvidia0", "/dev/nvidia1"]
    assert "BCD_ALLOCATION_ID=job" in host.text(NAME)
    assert [(hold.allocation, hold.error) for hold in read_holds(host)] == [("job", "")]
    assert unheld_devices(host, ["--device bcd.dev/gpu=job", "bcd.dev/gpu=old_job"]) == ["old_job"]
    release("job")
    assert host.names("/etc/cdi") == ("nvidia.json",)


@pytest.mark.parametrize("damage", ["missing", "edited"])
def test_a_pass_adds_or_repairs_the_name(host, damage):
    inventory(wanting("job"))
    host.put(NAME, "{}")
    if damage == "missing":
        del host.files[NAME]
    assert agent(host)["kept"] == ["job"]
    assert nodes(host) == ["/dev/nvidiactl", "/dev/nvidia0"]


def test_a_boot_gives_the_name_the_new_drivers_edits(host):
    inventory(wanting("job"))
    generate(host)
    assert restore_at_boot(host) == 0
    assert "libcuda" in host.text(NAME)


def test_a_name_without_a_hold_is_removed(host):
    task(wanting("job"))
    text = host.text(NAME)
    release("job")
    host.put(NAME, text)
    inventory()
    assert not host.exists(NAME)


def test_a_node_specs_hold_and_a_kubernetes_hold_have_none(host):
    node_spec(assign("spec", uuids(host)[0]))
    task(wanting("pods", binding=KUBERNETES))
    restore_at_boot(host)
    assert host.names("/etc/cdi") == ("bcd-pods.json", "bcd-spec.json", "nvidia.json")


@pytest.mark.parametrize(("name", "ceiling"), [("_job", None), ("job_", None), ("7", "0.4.0")])
def test_an_id_that_is_no_cdi_name_works_without_one(host, name, ceiling):
    result = task(wanting(name), max_cdi_version=ceiling)
    assert result["cdi_devices"] == [f"bcd.dev/gpu={uuids(host)[0]}"]
    assert any("has no CDI name of its own" in note for note in result["notes"])
    assert host.names("/etc/cdi") == (f"bcd-{name}.json", "nvidia.json")
    assert not task(wanting(name))["changed"]


def test_no_id_can_be_the_name_of_a_device(host):
    assert "Invalid assignments[0].allocation_id" in task(wanting(uuids(host)[1]))["msg"]
