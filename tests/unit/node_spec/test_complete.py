# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A control plane that speaks protobuf, retries, and carries many tenants."""

from __future__ import annotations

import json
import tempfile
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge import session
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import PlanBuilder
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import node as describing
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import status as host_status
from tests import pki
from tests.node_spec_proto import STYLES, protojson
from tests.unit.entry.helper import helped
from tests.unit.examples import examples
from tests.unit.fakes import sick_host
from tests.unit.fakes.hold_host import uuids
from tests.unit.node_spec.driven import DrivenHost, wire

STALE = "StaleGeneration"


@pytest.fixture
def node(monkeypatch, tmp_path):
    return DrivenHost(monkeypatch, tmp_path)


@pytest.fixture
def sign(node):
    """Make the host require signatures, and return a function that signs what protobuf writes."""
    plane = pki.ControlPlane()
    node.machine.put("/etc/bcd/config.toml", plane.config())

    def signed(style=STYLES[0], **fields):
        return pki.envelope(protojson(style, node_id="node-1", **fields), pki.DESIRED_STATE, plane.worker)

    return signed


def held(status):
    return {hold["allocation_id"]: hold["devices"] for hold in status["holds"]}


def failed_events(status):
    bodies = [json.loads(event["body"]) for event in status["events"] if event["type"] == "AllocationFailed"]
    return {body["allocation_id"]: body["reason"] for body in bodies}


# Proto3 JSON


@pytest.mark.parametrize("style", STYLES)
def test_the_last_hold_and_unit_go_although_protobuf_omits_empty_lists(node, style):
    status = node.send(protojson(style, generation=1, host=wire(sysctl="x"), devices=[node.hold("a0")]))
    assert status["state"] == "CONVERGED"
    assert status["skipped"] == []
    assert node.holds() == {"a0"}

    status = node.send(protojson(style, generation=2, instances=[{"id": "vm1", "memory_bytes": 2**30}]))
    assert status["state"] == "CONVERGED"
    assert status["skipped"] == ["instances"]
    assert status["holds"] == []
    assert not node.holds()
    assert not any(node.units().values())
    assert node.requests == ["host_section", "cdi_holds", "host_info"] * 2


@pytest.mark.parametrize("style", STYLES)
@pytest.mark.parametrize("has_switch", [True, False])
def test_a_signed_body_says_itself_that_it_is_complete(node, sign, style, has_switch):
    first = sign(style, generation=1, host=wire(sysctl="x"), devices=[node.hold("a0", limits={"memory_bytes": 2**30})])
    assert node.send(first, complete=has_switch)["state"] == "CONVERGED"
    assert node.holds() == {"a0"}
    assert node.send(sign(style, generation=2, complete=True), complete=has_switch)["state"] == "CONVERGED"
    assert not node.holds()
    assert not any(node.units().values())


def test_the_switch_does_not_widen_a_signature(node, sign):
    node.send(sign(generation=1, host=wire(sysctl="x"), devices=[node.hold("a0")]))
    spec = sign(generation=2, host=wire(sysctl="y"))
    status = node.send(spec)
    assert node.holds() == {"a0"}
    assert '"complete": true' in status["warnings"][0]
    assert node.send({**spec, "complete": True})["error"]["reason"] == "InvalidSpec"
    assert node.holds() == {"a0"}


def test_rejected_assignments_beside_a_signed_spec_keep_no_hold(node, sign):
    node.send(sign(generation=1, devices=[node.hold("a0")]))
    rejected = [{"allocation_id": "a0", "message": "Keep it."}]
    node.devices("module", None, signed_spec=sign(generation=2, complete=True), rejected=rejected)
    assert not node.holds()


@pytest.mark.parametrize(
    "spec",
    [
        *(protojson(style) for style in STYLES),
        b"",
        b'{"generation": "2", "devi',
        {"host": [], "devices": []},
        {"generation": 2, "device": []},
        {"generation": 2, "devices": None},
        {"generation": 2, "devices": [{"alocationId": "a0"}]},
    ],
)
def test_an_empty_or_damaged_spec_changes_nothing_and_gets_the_hosts_state(node, spec):
    node.send({"generation": 1, "host": wire(sysctl="x"), "devices": [node.hold("a0")]})
    before = node.remembered()
    status = node.send(spec)
    assert status["reason"] == "InvalidSpec"
    assert node.remembered() == before
    assert list(held(status)) == ["a0"]
    assert [event["type"] for event in status["events"]] == ["AllocationBound"]


def test_a_mistyped_switch_is_refused(node):
    assert "use true or false" in node.send({"generation": 1}, complete="maybe")["message"]


# Generations


@pytest.mark.safeguard
@pytest.mark.parametrize("is_signed", [False, True])
@pytest.mark.parametrize("check", [False, True])
def test_an_older_generation_changes_nothing(node, request, is_signed, check):
    write = request.getfixturevalue("sign") if is_signed else protojson
    old = write(generation=10, host=wire(sysctl="x"), devices=[node.hold("a0"), node.hold("a1")])
    node.send(old)
    node.send(write(generation=11, host=wire(sysctl="y"), devices=[node.hold("a1")]))
    before = node.remembered()
    status = node.send(old, check=check)
    assert status["state"] == "FAILED"
    assert status["reason"] == STALE
    assert [section["reason"] for section in status["sections"].values()] == [STALE, STALE]
    assert node.remembered() == before
    assert held(status) == {"a1": [uuids(node.machine)[1]]}
    assert len(status["events"]) == 3


@pytest.mark.parametrize("newer", ["host", "devices"])
@pytest.mark.parametrize("text", ["y", "no"])
def test_one_section_of_a_newer_spec_outdates_both_even_if_it_is_refused(node, newer, text):
    node.task(newer, {"generation": 11, "host": wire(sysctl=text)}, run="newer")
    status = node.send({"generation": 10, "host": wire(sysctl="x"), "devices": [node.hold("a0")]})
    assert status["reason"] == STALE
    assert not node.holds()
    assert node.units()["sysctl"] != "x"


def test_the_advised_variables_start_the_generations_over(node):
    node.send({"generation": 11, "host": wire(sysctl="y")})
    spec = {"generation": 1, "devices": [node.hold("a0")]}
    message = node.send(spec)["message"]
    allow = {f"bcd_{role}_allow_older_generation": True for role in ("converge", "devices")}
    assert all(name in message for name in allow)
    assert message.count("is older than") == 1
    assert node.send(spec, **allow)["state"] == "CONVERGED"
    assert node.send({"generation": 2})["state"] == "CONVERGED"


@pytest.mark.slow
def test_without_the_switch_an_older_spec_is_stale_too(node):
    old = {"generation": 10, "host": wire(sysctl="x"), "devices": [node.hold("a0")]}
    assert node.send(old, complete=False)["warnings"] == []
    node.send({"generation": 11, "host": wire(sysctl="y")}, complete=False)
    assert node.holds() == {"a0"}
    node.send({"generation": 11, "devices": []}, complete=False)
    status = node.send(old, complete=False)
    assert status["reason"] == STALE
    assert node.holds() == set()
    for section in ("host", "devices"):
        assert node.send({"generation": 9, section: []}, complete=False)["reason"] == STALE


def test_maintenance_outlasts_newer_specs_that_have_its_units(node):
    def rollout():
        return node.section(wire_units=wire(sysctl="x"), generation=10, complete=True, ignore_rollout=True)["section"]

    node.send({"generation": 11, "host": wire(sysctl="x")})
    assert rollout()["observed_generation"] == 11
    assert rollout()["state"] == "CONVERGED"
    node.send({"generation": 12, "host": wire(sysctl="y")})
    assert rollout()["reason"] == STALE


def test_the_helper_decides_too(node):
    node.section("helper", units={}, generation=11, complete=True)
    result = node.devices("helper", node.assignments(["a0"]), generation=10, complete=True)
    assert result["section"]["reason"] == STALE


STATES = st.tuples(st.sampled_from(["", "x", "y"]), st.lists(st.booleans(), min_size=2, max_size=2))


@pytest.mark.slow
@settings(max_examples=examples(25), deadline=None)
@given(st.lists(STATES, min_size=2, max_size=5), st.data())
def test_the_host_ends_at_the_newest_spec_that_arrived(states, data):
    """Specs are repeated, reordered and dropped, the runs' tasks interleave, and the agent runs between them."""
    with pytest.MonkeyPatch.context() as patch, tempfile.TemporaryDirectory() as folder:
        node, specs, holders = DrivenHost(patch, Path(folder)), {}, ["", ""]
        for generation, (text, is_held) in enumerate(states, 1):
            holders = [(holders[gpu] or f"a{gpu}_{generation}") if is_held[gpu] else "" for gpu in (0, 1)]
            devices = [node.hold(name) for name in holders if name]
            specs[generation] = {"host": wire(sysctl=text) if text else [], "devices": devices}
        arrivals = data.draw(st.lists(st.sampled_from(list(specs)), min_size=1, max_size=6))
        files = [protojson(data.draw(st.sampled_from(STYLES)), generation=it, **specs[it]) for it in arrivals]
        started, holds, released, newest = set(), set(), set(), 0
        for run in data.draw(st.permutations([*range(len(arrivals))] * 2 + ["agent"])):
            if run == "agent":
                node.agent()
            else:
                status = node.task("devices" if run in started else "host", files[run], run=str(run))
                started.add(run)
                newest = max(newest, arrivals[run])
                assert (status["reason"] == STALE) == (arrivals[run] < newest)
            now = {name[4:-5] for name in node.machine.names("/etc/cdi") if name.startswith("bcd-")}
            assert not now & released
            released |= holds - now
            holds = now
        text = states[newest - 1][0]
        assert holds == {entry["allocation_id"] for entry in specs[newest]["devices"]}
        assert (node.units()["sysctl"] or "").strip() == text


# One assignment fails alone

INVALID = [
    {"env": ["NVIDIA_VISIBLE_DEVICES=5ecret"]},
    {"env": ["5ecret"]},
    {"env": {"A": "5ecret"}},
    {"envs": ["A=5ecret"]},
    {"devices": []},
    {"devices": [{"deviceClass": "gpu"}]},
    {"limits": {"memoryBytes": "-1"}},
    {"reservationId": "a\nb"},
]


@pytest.mark.safeguard
@pytest.mark.parametrize("fault", INVALID)
@pytest.mark.parametrize("is_bound", [False, True])
@pytest.mark.parametrize("is_signed", [False, True])
def test_an_invalid_assignment_fails_alone_and_keeps_its_hold(node, fault, is_bound, is_signed):
    plane = pki.ControlPlane()
    if is_signed:
        node.machine.put("/etc/bcd/config.toml", plane.config())

    def send(**spec):
        return node.send(plane.desired_state(**spec) if is_signed else spec)

    send(generation=1, devices=[node.hold("b0"), *([node.hold("a1")] if is_bound else [])])
    status = send(generation=2, devices=[node.hold("a1", **fault), node.hold("a0")])
    assert status["state"] == "FAILED"
    assert status["observed_generation"] == 2
    assert failed_events(status) == {"a1": "invalid-assignment"}
    assert "5ecret" not in json.dumps(status)
    expected = {"a0", "a1"} if is_bound else {"a0"}
    assert set(held(status)) == expected
    node.machine.files.pop("/etc/cdi/bcd-a0.json")
    node.agent()
    assert node.holds() == expected
    assert send(generation=3, devices=[node.hold("a1")])["state"] == "CONVERGED"


@pytest.mark.parametrize("name", ["job-42", "../../x", "x" * 300, "a1"])
@pytest.mark.parametrize("complete", [True, False])
def test_an_invalid_or_repeated_id_fails_alone(node, name, complete):
    odd = {**node.hold("a1"), "allocation_id": name}
    status = node.send({"generation": 1, "devices": [odd, node.hold("a0"), odd]}, complete=complete)
    assert failed_events(status) == {name: "invalid-assignment"}
    assert list(held(status)) == ["a0"]


@pytest.mark.parametrize("style", STYLES)
def test_an_assignment_without_a_binding_does_not_delay_anothers_release(node, style):
    node.send({"generation": 1, "devices": [node.hold("a0")]})
    status = node.send(protojson(style, generation=2, devices=[node.hold("b0", binding=0)]))
    assert list(failed_events(status)) == ["b0"]
    assert not node.holds()


# The status


@pytest.mark.parametrize("change", [{"gpu": 1}, {"env": ["A=b"]}, {"binding": "BINDING_KUBERNETES"}])
@pytest.mark.parametrize("complete", [True, False])
def test_a_changed_assignment_shows_the_devices_that_it_really_has(node, change, complete):
    node.send({"generation": 1, "devices": [node.hold("a0")]})
    status = node.send({"generation": 2, "devices": [node.hold("a0", **change)]}, complete=complete)
    assert held(status) == {"a0": [uuids(node.machine)[0]]}
    assert status["state"] == "FAILED"
    assert failed_events(status) == {"a0": "hold-differs"}


@pytest.mark.parametrize("spec", [{"host": wire(sysctl="x")}, {"devices": "same"}, {"acknowledge": []}])
@pytest.mark.parametrize("check", [False, True])
def test_the_status_is_whole_whichever_section_was_sent(node, spec, check):
    devices = [node.hold("a0")]
    node.send({"generation": 1, "host": wire(sysctl="x"), "devices": devices})
    node.machine.put(sick_host.KMSG, "")
    sick_host.check()
    sick_host.xid(node.machine, 1, 79)
    node.requests.clear()
    status = node.send({"devices": devices} if "devices" in spec else spec, complete=False, check=check)
    assert list(held(status)) == ["a0"]
    assert [condition["type"] for condition in status["conditions"]] == ["GpuUnhealthy"]
    assert [event["type"] for event in status["events"]] == ["AllocationBound"]
    assert node.requests.count("cdi_holds") == 1


@pytest.mark.parametrize("spec", [{"generation": 2, "devices": []}, {"generation": 1, "host": []}, {"host": 5}])
def test_a_units_condition_is_reported_beside_a_partial_refused_or_invalid_spec(node, spec):
    def wait_for_reboot(*_state):
        builder = PlanBuilder()
        builder.wait("RebootRequired", "reboot the node")
        return builder.plan()

    node.shelf.units["sysctl"] = node.shelf.units["sysctl"]._replace(plan=wait_for_reboot)
    node.send({"generation": 2, "host": wire(sysctl="x")})
    assert [condition["type"] for condition in node.send(spec, complete=False)["conditions"]] == ["RebootRequired"]


def test_an_account_without_root_gets_the_holds_and_conditions_from_the_helper(node, monkeypatch):
    node.send({"generation": 1, "devices": [node.hold("a0")]})
    node.machine.put(sick_host.KMSG, "")
    sick_host.check()
    sick_host.xid(node.machine, 1, 79)
    as_root = describing.with_node({})["node"]
    monkeypatch.undo()
    helped.stand_in(monkeypatch, node.machine)
    monkeypatch.setattr(describing, "needs_helper", lambda: True)
    monkeypatch.setattr(describing, "call_helper", lambda op: helped.ask({"op": op}))
    assert describing.with_node({})["node"] == as_root
    assert list(held(as_root)) == ["a0"]
    assert [condition["type"] for condition in as_root["conditions"]] == ["GpuUnhealthy"]


def test_a_locked_host_still_reports_its_holds_and_events(node, monkeypatch):
    def locked(*_arguments):
        raise StepFailed("Another pass has the lock.")

    spec = {"generation": 1, "devices": [node.hold("a0")]}
    node.send(spec)
    monkeypatch.setattr(session, "host_lock", locked)
    status = node.send(spec)
    assert status["state"] == "PROGRESSING"
    assert [event["type"] for event in status["events"]] == ["AllocationBound"]
    assert list(held(status)) == ["a0"]


@pytest.mark.slow
@pytest.mark.parametrize("section", ["host", "devices"])
def test_a_signed_spec_with_one_section_leaves_the_agent_repairing_the_other(node, sign, section):
    both = {"host": wire(sysctl="x"), "devices": [node.hold("a0")]}
    first = sign(generation=1, **both)
    node.send(first, complete=False)
    newer = {"host": wire(sysctl="y"), "devices": [node.hold("a1")]}
    for generation in (2, 3):
        node.send(sign(generation=generation, **{section: newer[section]}), complete=False)
    units, holds = node.units(), node.holds()
    node.machine.files.pop("/etc/sysctl" if section == "devices" else "/etc/cdi/bcd-a0.json")
    assert host_status._plan_sections(host_status.PredictedHost(node.machine))["state"] == "progressing"
    node.agent()
    assert node.units() == units
    assert node.holds() == holds
    status = node.send(first, complete=False)
    assert [part["reason"] for part in status["sections"].values()] == [STALE, STALE]


def test_a_host_that_kept_no_spec_for_its_units_is_not_called_converged(node, sign):
    """Release 1.2.0 kept only the last envelope."""
    node.send(sign(generation=1, host=wire(sysctl="x")), complete=False)
    node.send(sign(generation=2, devices=[node.hold("a0")]), complete=False)
    path = "/var/lib/bcd-hostconfig/helper-intent.json"
    record = json.loads(node.machine.text(path))
    del record["earlier"]
    node.machine.put(path, json.dumps(record))
    status = host_status._plan_sections(host_status.PredictedHost(node.machine))
    assert status["state"] == "unknown"
    assert "Sign one with host" in status["kept"]

    node.send(sign(generation=3, host=wire(sysctl="x")), complete=False)
    assert host_status._plan_sections(host_status.PredictedHost(node.machine))["state"] == "converged"


def test_the_agent_verifies_the_earlier_spec_against_the_current_roots(node, sign):
    node.send(sign(generation=1, host=wire(sysctl="x")))
    other = pki.ControlPlane()
    node.machine.put("/etc/bcd/config.toml", other.config())
    node.send(other.desired_state(generation=2, devices=[]))
    node.machine.files.pop("/etc/sysctl")
    assert node.agent() != 0
    assert node.units()["sysctl"] is None
