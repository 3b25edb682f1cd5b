# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Secrets and other run context reach the units, and a missing secret is reported."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.option_records import from_params
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.policy import Policy
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.secrets import section_context
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, Plan, PlanBuilder, Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.secret import SLOT, RunContext, Secret
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import Effect, run
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import section
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.single_unit import unit_context
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.shelf import Shelf

TOKEN = "abcdef.0123456789abcdef"
REFERENCE = "vault:kubernetes/gpu-pool"
DOOR = "/etc/kubernetes/door"
NAMES = (
    "units",
    "wire_units",
    "known",
    "generation",
    "signed_spec",
    "secrets",
    "node_id",
    "site",
    "only",
    "label",
    "fail_on_secrets",
)


class Gates(FakeHost):
    """A host with a gate that accepts the token and records its input."""

    def __init__(self) -> None:
        super().__init__()
        self.heard: list[str] = []
        self.programs["gate"] = lambda _host, argv: self._gate(argv)

    def _gate(self, argv: tuple[str, ...]) -> Answer:
        self.heard.append(" ".join((*argv[1:], self.stdin)))
        if self.stdin != TOKEN:
            return Answer(1, "", f"{self.stdin} opens nothing")
        self.put(DOOR, "open")
        return Answer(0, "")


@pytest.fixture(autouse=True)
def units(monkeypatch: pytest.MonkeyPatch) -> None:
    """k8s-join opens the gate. kernel-modules writes a file, which makes the pass reconcile it again."""
    shelf = Shelf()
    shelf.keeper("kernel-modules", needs=DOOR)
    shelf.keeper("sysctl")

    def plan(settings: Any, opened: bool, history: History) -> Plan:
        todo = PlanBuilder()
        if not opened:
            argv = ("gate", history.given.node_id, history.given.site)
            effects = (Effect("file", DOOR, "open"),)
            todo.add(run(argv, "open the gate", stdin=SLOT, secret=settings["reference"], effects=effects))
        return todo.plan()

    shelf.units["k8s-join"] = Unit(
        "k8s-join", (), lambda given: given, lambda host, _s, _p: host.exists(DOOR), plan, lambda _now, _past: Plan()
    )
    monkeypatch.setattr(registry, "SHIPPED", {name: lambda name=name: shelf.units[name] for name in shelf.units})


SECTION = {"sysctl": {"text": "x"}, "k8s-join": {"reference": REFERENCE}}


def converge(host: Host, for_secrets: bool = False, **given: Any) -> dict[str, Any]:
    """The result of a pass."""
    params = {**dict.fromkeys(NAMES), "max_disruption": "gpu", "fail_on": "failed", "units": SECTION, **given}
    ended = section.converge_section(from_params(SectionOptions, params), host, StateFiles(host))
    return section.report(ended, params["fail_on"], params["only"], for_secrets=for_secrets)


def of(result: dict[str, Any], unit: str) -> dict[str, Any]:
    (found,) = [entry for entry in result["units"] if entry["unit"] == unit]
    return dict(found)


# -- a whole host


def test_a_section_lists_its_missing_secrets_and_applies_the_rest() -> None:
    host = Gates()
    waits = converge(host)
    assert waits["secrets_needed"] == [REFERENCE]
    assert waits["unconverged"] == ["k8s-join"]
    (wait,) = of(waits, "k8s-join")["pending"]
    assert wait["message"] == (
        f"k8s-join: Step 'open the gate' needs the secret {REFERENCE!r}, which was not given. Set secrets "
        "(bcd_converge_join_token in the role) and run again."
    )
    assert "msg" not in waits
    assert host.text("/etc/sysctl") == "x"
    assert host.heard == []


def test_a_section_converges_with_its_secret_and_never_shows_it() -> None:
    host = Gates()
    done = converge(host, secrets={REFERENCE: TOKEN, "other": "something else"}, node_id="node_01", site="fra")
    assert done["section"]["state"] == "CONVERGED"
    assert done["secrets_needed"] == []
    assert host.heard == [f"node_01 fra {TOKEN}"]
    assert TOKEN not in repr((done, host.files, host.calls))
    again = converge(host)  # and needs none any more
    assert again["changed"] is False
    assert again["secrets_needed"] == []
    assert len(host.heard) == 1


def test_whitespace_around_a_secret_is_stripped() -> None:
    host = Gates()
    assert converge(host, secrets={REFERENCE: f" {TOKEN}\r\n"})["section"]["state"] == "CONVERGED"
    assert unit_context({"token": f"{TOKEN}\n"}).secrets == {"token": Secret(TOKEN)}


def test_a_plan_reports_a_needed_secret_without_waiting() -> None:
    host = Gates()
    for units in (SECTION, {**SECTION, "kernel-modules": {"text": "y"}}):  # there it has a second turn
        plan = converge(PredictedHost(host), units=units, fail_on="progressing")
        assert plan["secrets_needed"] == [REFERENCE]
        assert "msg" not in plan
        join = of(plan, "k8s-join")
        assert [step["action"] for step in join["steps"]] == ["open the gate"]
        assert join["pending"] == []
        assert [REFERENCE in note for note in join["notes"]] == [True]
    assert host.calls == []


def test_an_unselected_unit_needs_no_secret() -> None:
    some = converge(Gates(), only=["sysctl"])
    assert some["secrets_needed"] == []
    assert some["todo"] == ["k8s-join"]
    assert converge(Gates(), only=["k8s-join"])["secrets_needed"] == [REFERENCE]


def test_a_task_can_fail_on_missing_secrets_alone() -> None:
    fails = converge(Gates(), for_secrets=True, fail_on="never")
    begins = f"This task stopped so that the next one can supply {REFERENCE} and continue. "
    assert fails["msg"] == begins + fails["section"]["message"]
    assert "ansible_facts" not in fails
    assert "msg" not in converge(Gates(), for_secrets=True, units={"sysctl": {"text": "x"}})
    assert "msg" not in converge(Gates(), for_secrets=True, secrets={REFERENCE: TOKEN})


@pytest.mark.parametrize(
    ("value", "said"),
    [
        (None, "null"),
        ("", "empty"),
        (" \n", "empty"),
        (123456789, "an integer"),
        ({"data": TOKEN}, "a mapping"),
        ([TOKEN], "a list"),
    ],
)
def test_a_secret_is_a_string(value: Any, said: str) -> None:
    host = Gates()
    refused = converge(host, secrets={REFERENCE: value})
    assert refused["msg"] == (
        f"Invalid secrets: {REFERENCE!r} is {said}. Each secret must be a non-empty string; check its lookup."
    )
    assert {unit["reason"] for unit in refused["units"]} == {"Refused"}
    assert TOKEN not in json.dumps(refused)
    assert host.calls == []


# -- one unit


def test_the_token_of_a_module_is_the_secret_that_its_settings_name() -> None:
    bare = {"token": TOKEN, "join_token_ref": None, "node_id": None, "site": None}
    assert unit_context(bare) == RunContext({"token": Secret(TOKEN)}, "", "", "token")
    named = {"token": TOKEN, "join_token_ref": REFERENCE, "node_id": "node_01", "site": "fra"}
    assert unit_context(named) == RunContext({REFERENCE: Secret(TOKEN)}, "node_01", "fra", "token")


@pytest.mark.parametrize("params", [{}, {"token": None, "join_token_ref": REFERENCE}, {"token": ""}])
def test_a_module_without_a_token_gives_none(params: dict[str, Any]) -> None:
    assert unit_context(params).secrets == {}


def test_a_section_without_secrets_provides_none() -> None:
    assert section_context(SectionOptions(), Policy()) == RunContext()
