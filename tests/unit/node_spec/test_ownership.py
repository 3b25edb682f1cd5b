# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Input that is no newer spec, on a host that a control plane owns."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.variables import InvalidVariable
from tests import pki
from tests.compat.control_planes import WrittenFor13, WrittenFor14
from tests.node_spec_proto import STYLES, protojson
from tests.unit.converge.guarded import STATE
from tests.unit.node_spec.driven import DrivenHost, wire

UNITS = wire(sysctl="x", k8s_join="x")
OWN_UNIT = {"mig-layout": {"text": "own"}}


@pytest.fixture
def fresh(monkeypatch, tmp_path):
    return DrivenHost(monkeypatch, tmp_path)


@pytest.fixture
def node(fresh):
    fresh.send({"generation": 41, "host": UNITS, "devices": [fresh.hold("a0")]})
    return fresh


def present(node):
    return {unit for unit, text in node.units().items() if text} | node.holds()


def assert_intact(node):
    node.agent()
    assert present(node) == {"sysctl", "k8s-join", "a0"}


def drop_record(node):
    """Leave the keys that release 1.3.0 writes."""
    asked = json.loads(node.machine.text(f"{STATE}/asked.json"))
    asked.update(version=1, owners=dict.fromkeys(asked["units"], "section"))
    del asked["from_spec"], asked["writers"]
    node.machine.put(f"{STATE}/asked.json", json.dumps(asked))


@pytest.mark.parametrize("inventory", [{}, {"bcd_converge_units": {}}, {"bcd_converge_wire_units": []}])
def test_an_inventory_without_units_plans_and_repairs_the_accepted_ones(node, inventory):
    before = node.remembered()
    assert not node.role("host", check=True, **inventory)["changed"]

    node.machine.files.pop("/etc/sysctl")
    result = node.role("host", **inventory)

    assert result["changed"]
    assert result["section"]["state"] == "CONVERGED"
    assert result["section"]["observed_generation"] == 41
    assert node.remembered() == before
    assert_intact(node)


@pytest.mark.parametrize("route", ["module", "helper"])
def test_the_host_protects_itself_from_any_caller(node, route):
    node.section(route, units={}, known=["k8s-join"], force_leave=True, generation=99)
    assert node.section(route, units=None, node_spec="expected")["section"]["state"] == "CONVERGED"
    node.devices(route, [], generation=99)
    assert_intact(node)
    assert node.send({"generation": 42})["state"] == "CONVERGED"
    assert present(node) == set()


def test_an_inventory_adds_and_removes_only_its_own(node):
    units = node.role("host", bcd_converge_units=OWN_UNIT)
    node.role("devices", bcd_devices_assignments=[node.hold("a1")])
    assert present(node) == {"sysctl", "k8s-join", "mig-layout", "a0", "a1"}
    assert units["unlisted"] == ["sysctl", "k8s-join"]
    assert "bcd_converge_take_over" in node.role("host", bcd_converge_units={"k8s-join": "absent"})["msg"]

    node.role("host", bcd_converge_units={"sysctl": {"text": "x"}, "mig-layout": "unmanaged"})
    node.role("devices", bcd_devices_assignments=[])
    assert_intact(node)


@pytest.mark.parametrize("has_record", [True, False])
def test_the_advised_variables_hand_the_host_to_the_inventory_for_good(node, has_record):
    if not has_record:
        drop_record(node)
    switch = {"bcd_node_spec_complete": True}
    node.role("host", bcd_converge_units={"sysctl": {"text": "x"}}, bcd_converge_take_over=True, **switch)
    node.role("devices", bcd_devices_assignments=[], bcd_devices_take_over=True, **switch)
    assert present(node) == {"sysctl"}

    node.role("host", bcd_converge_units={"sysctl": "absent"}, **switch)
    assert present(node) == set()


def test_overrides_alone_do_not_replace_the_settings_of_a_spec(fresh):
    inventory = {"bcd_converge_units": {}, "bcd_converge_overrides": OWN_UNIT, "bcd_node_spec_complete": True}
    fresh.role("host", **inventory)
    assert present(fresh) == {"mig-layout"}

    fresh.send({"generation": 1, "host": wire(mig_layout="x")})
    assert not fresh.role("host", **inventory)["changed"]


def test_the_switch_protects_a_host_without_the_record(node):
    drop_record(node)
    node.role("host", bcd_converge_units={}, bcd_converge_keep_units=False, bcd_node_spec_complete=True)
    node.role("devices", bcd_devices_assignments=[], bcd_node_spec_complete=True)
    assert_intact(node)


@pytest.mark.parametrize("switch", [True, False])
def test_an_ordinary_host_beside_them_still_follows_its_inventory(fresh, switch):
    fresh.role("host", bcd_converge_units=OWN_UNIT, bcd_node_spec_complete=switch)
    with pytest.raises(InvalidVariable, match="bcd_converge_units is not defined"):
        fresh.role("host", bcd_node_spec_complete=switch)
    assert present(fresh) == {"mig-layout"}

    fresh.role("host", bcd_converge_units={"mig-layout": "unmanaged"}, bcd_node_spec_complete=switch)
    assert present(fresh) == set()


def test_a_host_that_its_last_spec_emptied_is_an_ordinary_one(node):
    node.send({"generation": 42})
    node.role("host", bcd_converge_units={"sysctl": {"text": "own"}})
    node.role("host", bcd_converge_units={"sysctl": "absent"})
    assert present(node) == set()


def test_a_removal_that_a_refused_unit_withholds_is_not_finished_by_the_inventory(node):
    node.send({"generation": 42, "host": wire(sysctl="no"), "devices": [node.hold("a0", env=["bad"])]})
    node.role("host", bcd_converge_units={"sysctl": {"text": "x"}})
    node.role("devices", bcd_devices_assignments=[])
    assert_intact(node)


def test_a_host_that_requires_signatures_repairs_its_signed_units_and_takes_no_others(fresh):
    plane = pki.ControlPlane()
    fresh.machine.put("/etc/bcd/config.toml", plane.config())
    body = protojson(node_id="node-1", generation=1, host=wire(sysctl="x"), complete=True)
    fresh.send(pki.envelope(body, pki.DESIRED_STATE, plane.worker), complete=False)
    fresh.machine.files.pop("/etc/sysctl")

    assert fresh.role("host", bcd_converge_units={})["section"]["state"] == "CONVERGED"
    assert fresh.role("host", bcd_converge_units=OWN_UNIT, bcd_converge_take_over=True)["failed"]
    assert present(fresh) == {"sysctl"}


# Acknowledgements, and the same generation again


@pytest.mark.parametrize("has_record", [True, False])
@pytest.mark.parametrize("more", [{}, {"complete": True}, *({"generation": number} for number in (40, 41))])
def test_an_acknowledgement_removes_only_its_events(node, more, has_record):
    [event] = node.send({"acknowledge": []})["events"]
    if not has_record:
        drop_record(node)

    status = node.send({"acknowledge": [event["id"]], **more})

    assert status["state"] == "CONVERGED"
    assert status["events"] == []
    assert [hold["allocation_id"] for hold in status["holds"]] == ["a0"]
    assert_intact(node)


@pytest.mark.parametrize("advised", [{}, {"host": [], "acknowledge": []}])
def test_an_acknowledgement_with_a_new_generation_says_how_to_empty_the_node(node, advised):
    status = node.send({"generation": 42, "acknowledge": []})
    assert status["observed_generation"] is None
    assert 'without acknowledge, or with "host": []' in status["warnings"][0]

    assert node.send({"generation": 42, **advised})["observed_generation"] == 42
    assert present(node) == set()


@pytest.mark.parametrize("has_record", [True, False])
@pytest.mark.parametrize("check", [False, True])
def test_an_acknowledgement_with_a_new_generation_is_progressing(node, check, has_record):
    [event] = node.send({"acknowledge": []})["events"]
    if not has_record:
        drop_record(node)

    status = node.send(protojson(generation=42, acknowledge=[event["id"]]), check=check)

    assert status["state"] == "PROGRESSING"
    assert status["reason"] == "OnlyAcknowledged"
    assert status["events"] == ([event] if check else [])
    assert [hold["allocation_id"] for hold in status["sections"]["devices"]["holds"]] == ["a0"]
    assert_intact(node)
    assert node.send({"generation": 41, "host": UNITS, "devices": [node.hold("a0")]})["state"] == "CONVERGED"


@pytest.mark.parametrize("style", STYLES)
@pytest.mark.parametrize("program", [WrittenFor13, WrittenFor14])
def test_a_control_plane_on_protobuf_empties_a_node(fresh, program, style):
    plane = program(fresh.send, style)
    plane.apply(host=UNITS, devices=[fresh.hold("a0")])
    assert_intact(fresh)

    status = plane.apply()

    assert present(fresh) == set()
    assert status["state"] == "CONVERGED"
    assert status["observed_generation"] == 2
    assert plane.stored == ["AllocationBound", "AllocationReleased"]


@pytest.mark.slow
def test_an_acknowledgement_does_not_call_an_unfinished_removal_converged(node):
    unfinished = node.send(protojson(generation=42), bcd_converge_only=["sysctl"])
    events = [event["id"] for event in unfinished["events"]]

    assert node.send(protojson(generation=42, acknowledge=events))["reason"] == "OnlyAcknowledged"
    assert present(node) == {"k8s-join"}
    assert node.send(protojson(generation=42))["state"] == "CONVERGED"
    assert node.send(protojson(generation=42, acknowledge=events))["state"] == "CONVERGED"


def test_a_node_with_only_the_inventorys_units_is_emptied_too(fresh):
    plane = WrittenFor13(fresh.send)
    plane.apply(devices=[fresh.hold("a0")])
    fresh.role("host", bcd_converge_units=OWN_UNIT)
    assert plane.apply()["state"] == "CONVERGED"
    assert present(fresh) == set()


@pytest.mark.parametrize(("fail_on", "fails"), [("progressing", True), ("failed", False)])
def test_an_unapplied_generation_is_a_wait_for_fail_on(node, fail_on, fails):
    spec = node.folder / "spec.json"
    spec.write_bytes(protojson(generation=42, acknowledge=["stored"], complete=True))
    paths = {"bcd_node_spec_file": str(spec), "bcd_node_status_dir": str(node.folder)}
    assert node.role("devices", bcd_devices_fail_on=fail_on, **paths).get("failed", False) is fails


def test_a_signed_spec_empties_a_node_while_it_acknowledges(fresh):
    plane = pki.ControlPlane()
    fresh.machine.put("/etc/bcd/config.toml", plane.config())
    for generation, units in ((1, ["sysctl"]), (2, [])):
        body = protojson(node_id="node-1", generation=generation, host=wire(**dict.fromkeys(units, "x")), complete=True)
        status = fresh.send({**pki.envelope(body, pki.DESIRED_STATE, plane.worker), "acknowledge": ["stored"]})
        assert status["observed_generation"] == generation
        assert present(fresh) == set(units)


def test_protobuf_releases_the_last_hold_of_a_node_without_units_while_it_acknowledges(fresh):
    [event] = fresh.send({"generation": 1, "devices": [fresh.hold("a0")]})["events"]
    fresh.send({"generation": 1, "acknowledge": []})
    assert fresh.holds() == {"a0"}

    status = fresh.send({"generation": 2, "acknowledge": [event["id"]]})

    assert status["observed_generation"] == 2
    assert [event["type"] for event in status["events"]] == ["AllocationReleased"]


@pytest.mark.parametrize("has_record", [True, False])
@pytest.mark.parametrize("content", [{}, {"devices": []}, {"host": wire(sysctl="x")}])
def test_other_content_at_the_accepted_generation_needs_the_override(node, content, has_record):
    if not has_record:
        drop_record(node)
    spec = {"generation": 41, **content}
    for _retry in range(2):
        status = node.send(spec)
        assert status["state"] == "FAILED"
        assert status["reason"] == "StaleGeneration"
        assert status["message"].count("another spec") == 1
    assert_intact(node)

    allow = {f"bcd_{role}_allow_older_generation": True for role in ("converge", "devices")}
    assert all(name in status["message"] for name in allow)
    assert node.send(spec, **allow)["state"] == "CONVERGED"
    assert present(node) <= {"sysctl"}


def test_the_same_spec_again_finishes_its_removals(node):
    spec = {"generation": 42, "host": wire(sysctl="x")}
    node.task("host", spec, bcd_converge_keep_units=True)
    assert_intact(node)
    assert node.send(spec)["state"] == "CONVERGED"
    assert present(node) == {"sysctl"}


@pytest.mark.parametrize("generation", [{"generation": 42}, {}])
def test_a_partial_spec_changes_only_its_section_in_spite_of_the_switch(node, generation):
    assert node.send({**generation, "complete": False, "devices": [node.hold("a1")]})["state"] == "CONVERGED"
    node.role("devices", bcd_devices_assignments=[])
    assert present(node) == {"sysctl", "k8s-join", "a1"}


def test_a_check_run_returns_the_gpus(fresh):
    status = fresh.send({"acknowledge": []}, check=True)
    assert status["inventory"]["gpus"][0]["uuid"] == fresh.hold("a0")["devices"][0]["id"]
