# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Nothing is removed, released or repartitioned because of a refused, partial or older input."""

from __future__ import annotations

import json
from contextlib import nullcontext

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.guard import refuse_older_section
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Pending
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import Plan
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.rollout_plan import (
    Change,
    Mark,
    save_mark,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.pki import ControlPlane
from tests.unit.converge.guarded import MIG, STATE, UNITS, GuardedHost
from tests.unit.fakes.asked import edit_asked
from tests.unit.fakes.fake_host import FakeHost, Killed
from tests.unit.fakes.hold_host import uuids

ASKED = f"{STATE}/asked.json"
X, Y = {"text": "x"}, {"text": "y"}
ALL = dict.fromkeys(UNITS, X)
INTACT = dict.fromkeys(UNITS, "x")
WITHOUT_JOIN = {"sysctl": X, MIG: X}
each_route = pytest.mark.parametrize("route", ["module", "helper"])


@pytest.fixture
def host(monkeypatch):
    """A host that has accepted generation 10 of three units and two holds."""
    host = GuardedHost(monkeypatch)
    host.section(units=ALL, generation=10)
    host.devices("module", host.assignments(["a0", "a1"]), generation=10)
    return host


@pytest.fixture
def sign(host):
    """Pin a control plane on the host, and return a function that signs a spec for it."""
    plane = ControlPlane()
    host.machine.put(CONFIG, plane.config())
    host.section(signed_spec=plane.desired_state("node-1", 10, host=ALL))
    return lambda generation, **sections: plane.desired_state("node-1", generation, **sections)


SLIPS = {
    "unknown name": {"units": {**WITHOUT_JOIN, "k8s-jion": X}},
    "invalid settings": {"units": {"sysctl": {"text": "no"}, MIG: X}},
    "settings that the host cannot have": {"units": {"sysctl": X, MIG: {"text": "unfit"}}},
    "undecodable text": {"wire_units": [{"unit": "sysctl", "settings": "{"}]},
    "unit named twice": {"wire_units": [{"unit": "sysctl", "settings": json.dumps(X)}] * 2},
    "unknown name in known": {"units": WITHOUT_JOIN, "known": ["k8s-jion"]},
    "unknown name in only": {"units": WITHOUT_JOIN, "only": ["k8s-join", "sysclt"]},
    "removal selected by only": {"units": {"sysctl": {"text": "no"}, MIG: X}, "only": ["k8s-join", "sysctl"]},
}


@each_route
@pytest.mark.parametrize("slip", SLIPS)
def test_refused_section_removes_nothing_and_is_not_remembered(host, slip, route):
    before = host.machine.text(ASKED)
    assert host.section(route, check=True, **SLIPS[slip])["removed"] == []
    result = host.section(route, generation=99, node_id="other", max_disruption="service", **SLIPS[slip])
    assert result["section"]["state"] == "FAILED"
    assert result["removed"] == []
    assert host.machine.text(ASKED) == before
    assert host.agent() == 0
    assert host.units() == INTACT
    assert host.section(route, units=WITHOUT_JOIN, generation=11)["removed"] == ["k8s-join"]


def test_valid_units_of_a_refused_section_are_applied_and_kept(host):
    result = host.section(units={"sysctl": Y, MIG: X, "k8s-jion": X})
    assert result["units"][-1]["notes"][0].startswith("Not removing k8s-join while k8s-jion is refused: ")
    assert host.agent() == 0
    assert host.units() == {**INTACT, "sysctl": "y"}


@pytest.mark.parametrize(
    "run",
    [
        {"units": {**ALL, MIG: Y, "sysctl": Y}, "only": ["sysctl"]},
        {"units": {**ALL, MIG: Y}, "only": []},
        {"units": {**ALL, MIG: {"text": "no"}, "sysctl": Y}},
        {"units": {**ALL, MIG: {"text": "unfit"}, "sysctl": Y}},
        {"units": {**ALL, MIG: Y}, "generation": 9},
    ],
    ids=["only", "only nothing", "invalid", "unfit", "older"],
)
def test_remembered_limit_survives(host, run):
    host.section(units={**ALL, MIG: Y}, max_disruption="none")
    host.section(**run)
    host.agent()
    assert host.units()[MIG] == "x"


def test_killed_run_does_not_lift_the_limit_for_settings_that_it_has_not_replaced(host):
    host.section(units={**ALL, MIG: Y}, max_disruption="none")
    host.machine.kill_at = len(host.machine.calls) + 2
    with pytest.raises(Killed):
        host.section(units={**ALL, "sysctl": Y})
    host.agent()
    assert host.units() == {**INTACT, "sysctl": "y"}


@pytest.mark.parametrize("run", [{"units": {**ALL, MIG: Y}, "only": [MIG]}, {"units": {MIG: Y, "k8s-jion": X}}])
def test_new_settings_are_remembered_with_their_limit(host, run):
    host.section(max_disruption="none", **run)
    host.agent()
    assert host.units() == INTACT


def test_only_does_not_remember_a_unit_that_it_left_out(host):
    real = host.shelf.units[MIG]
    host.shelf.units[MIG] = real._replace(plan=lambda *_state: Plan(pending=(Pending("Busy", "GPU 0 is in use"),)))
    host.section(units={"sysctl": X, MIG: Y}, only=["sysctl"])
    host.shelf.units[MIG] = real
    assert host.agent() == 0
    assert host.units() == INTACT


def test_node_labels_are_remembered_with_k8s_join_only(host):
    host.section(units={**ALL, "k8s-join": Y}, only=["k8s-join"], node_id="node-1")
    host.section(units={**ALL, "sysctl": Y}, only=["sysctl"])
    assert json.loads(host.machine.text(ASKED))["host"]["node_id"] == "node-1"


@each_route
@pytest.mark.parametrize(
    ("units", "loss"),
    [
        (WITHOUT_JOIN, "remove k8s-join"),
        ({**ALL, MIG: Y}, "change mig-layout"),
        ({**ALL, "sysctl": {}}, "remove sysctl text"),
    ],
)
def test_older_section_that_would_remove_or_repartition_is_refused(host, route, units, loss):
    before = host.remembered()
    for check in (True, False):
        result = host.section(route, check, units=units, generation=9)
        assert result["msg"] == (
            f"Generation 9 is older than generation 10, which this host has accepted, and would {loss}: "
            "use the newest input, or set allow_older_generation for one run."
        )
    assert host.remembered() == before
    assert host.units() == INTACT


@pytest.mark.parametrize("unit", ORDER)
def test_older_section_adds_no_shipped_unit_that_can_take_a_gpu(unit):
    host = FakeHost()
    edit_asked(host, units={}, host={"generation": 10})
    takes_gpus = unit in ("vfio", "nvidia-driver", "mig-layout", "gpu-sharing")
    with pytest.raises(Refused, match=f"would change {unit}") if takes_gpus else nullcontext():
        refuse_older_section(SectionOptions(generation=9), {unit: {}}, registry.unit, StateFiles(host), (), ())


@pytest.mark.parametrize("generation", [9, None])
def test_harmless_run_is_applied_and_keeps_the_newest_generation(host, generation):
    assert "msg" not in host.section(units={**ALL, "sysctl": Y}, generation=generation)
    assert "msg" not in host.devices("module", host.assignments(["a0", "a1"]), generation=generation)
    assert host.agent() == 0
    assert host.units()["sysctl"] == "y"
    assert "older than generation 10" in host.section(units={}, generation=9)["msg"]
    assert "older than generation 10" in host.devices("module", [], generation=9)["msg"]


def test_generation_is_recorded_on_acceptance_even_if_the_run_never_ends(host):
    host.section(units={**ALL, MIG: Y}, generation=12, max_disruption="none")
    assert "older than generation 12" in host.section(units={}, generation=11)["msg"]


@each_route
def test_older_assignments_that_would_release_are_refused(host, route):
    before = host.remembered()
    moved = [{**host.assignments(["a0"])[0], "allocation_id": "other"}, *host.assignments(["a1"])]
    for check in (True, False):
        result = host.devices(route, moved, check, generation=9)
        assert result["reason"] == "Refused"
        assert result["released"] == []
        assert result["section"]["observed_generation"] == 10
        assert "would release a0: " in result["msg"]
    assert host.remembered() == before
    assert host.agent() == 0
    assert host.holds() == {"a0", "a1"}


def test_older_assignments_do_not_free_a_passed_through_gpu(host):
    gpu = uuids(host.machine)[0]
    host.devices("module", [], generation=11, passthrough=[{"gpu": gpu, "instance": "vm-1"}])
    assert f"would release {gpu}: " in host.devices("module", host.assignments(["a0"]), generation=10)["msg"]


@each_route
def test_allow_older_generation_applies_it_and_restarts_the_count(host, route):
    assert host.section(route, units=WITHOUT_JOIN, generation=2, allow_older_generation=True)["removed"] == ["k8s-join"]
    result = host.devices(route, host.assignments(["a0"]), generation=2, allow_older_generation=True)
    assert result["released"] == ["a1"]
    assert "allow_older_generation" not in host.machine.text(ASKED)
    assert "older than generation 2" in host.section(route, units={}, generation=1)["msg"]
    assert "older than generation 2" in host.devices(route, [], generation=1)["msg"]
    assert host.section(route, units={}, generation=3)["removed"] == ["sysctl", MIG]
    assert host.devices(route, [], generation=3)["released"] == ["a0"]


@pytest.mark.parametrize(("binding", "held"), [("BINDING_HLOD", {"a0"}), ("BINDING_INSTANCE", set())])
def test_malformed_assignment_keeps_the_hold_whose_device_it_names(host, binding, held):
    wrong = {**host.assignments(["a0"])[0], "allocation_id": "aO", "binding": binding}
    result = host.devices("module", [wrong], generation=11)
    assert [failure["reason"] for failure in result["failures"]] == ["unsupported-binding"]
    host.agent()
    assert host.holds() == held


@pytest.mark.parametrize("slip", ["only", "section", "unit", "assignments"])
def test_signed_spec_of_a_refused_run_is_not_remembered(host, sign, slip):
    path = f"{STATE}/helper-intent.json"
    before = host.machine.text(path)
    invalid = sign(11, host={"sysctl": {"text": "no"}}, devices=[{"binding": "BINDING_HOLD"}])
    result = {
        "only": lambda: host.section(signed_spec=sign(11, host=WITHOUT_JOIN), only=["sysclt"]),
        "section": lambda: host.section(signed_spec=invalid),
        "unit": lambda: host.unit("module", "sysctl", {}, signed_spec=invalid),
        "assignments": lambda: host.devices("module", None, signed_spec=invalid),
    }[slip]()
    assert result["msg"]
    assert host.machine.text(path) == before
    assert host.agent() == 0
    assert host.units() == INTACT


def test_agent_removes_nothing_for_a_signed_spec_with_a_refused_unit(host, sign):
    host.section(signed_spec=sign(11, host={"sysctl": Y, MIG: {"text": "unfit"}}))
    assert host.agent() == 1
    assert host.units() == {**INTACT, "sysctl": "y"}


def test_neither_a_run_nor_the_agent_applies_a_signed_change_that_a_rollout_has_planned(host, sign):
    save_mark(host.machine, Mark({MIG: Change(Y, StateFiles(host.machine).accepted_units()[MIG], False)}, ""))
    spec = sign(11, host={**dict.fromkeys(UNITS, Y), "k8s-join": {"text": INTACT["k8s-join"]}})
    assert host.section(signed_spec=spec)["unconverged"] == [MIG]
    assert host.agent() == 0
    assert host.units() == {**INTACT, "sysctl": "y"}
    assert StateFiles(host.machine).generation() == 10


def test_limit_is_remembered_before_the_signed_spec(host, sign):
    host.machine.kill_at = len(host.machine.calls) + 3
    with pytest.raises(Killed):
        host.section(signed_spec=sign(11, host={**ALL, "sysctl": Y, MIG: Y}), max_disruption="none")
    host.agent()
    assert host.units() == {**INTACT, "sysctl": "y"}


def test_allow_older_generation_does_not_apply_to_signed_specs(host, sign):
    assert "Rollbacks are refused" in host.section(signed_spec=sign(9, host={}), allow_older_generation=True)["msg"]


@pytest.mark.parametrize("text", ['{"version": 3, "units": {}}', "{"], ids=["newer", "damaged"])
@pytest.mark.parametrize("name", ["asked", "reboot"])
def test_unreadable_record_is_refused_and_left_alone(host, name, text):
    path = f"{STATE}/{name}.json"
    host.machine.put(path, text)
    host.machine.calls.clear()
    results = [host.section(units={"sysctl": Y}), host.section(check=True, units={}), host.unit("module", MIG, Y)]
    results += [host.devices("module", [])] if name == "asked" else []
    problem = "is not a valid state file of version" if text == "{" else "was written by a newer release"
    assert [result["msg"].startswith(f"{path} {problem}") for result in results] == [True] * len(results)
    assert host.machine.calls == []
    assert host.agent() == 1
    assert host.machine.text(path) == text
