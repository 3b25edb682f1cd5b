# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""No unit blocks another, and a pass ends when nothing changes any more."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.order import (
    reconcile_selected,
    reconcile_units,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.result import render
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.summary import UnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome, Pending, StepResult
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import Plan, Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import Effect, run
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from tests.unit.fakes.fake_host import FakeHost, Program
from tests.unit.fakes.shelf import Shelf


@pytest.fixture
def shelf() -> Shelf:
    return Shelf()


def ask(*names: str, text: str = "x") -> list[UnitRequest]:
    return [UnitRequest(name, {"text": text}) for name in names]


def take(
    turns: list[UnitRequest], shelf: Shelf, host: FakeHost | PredictedHost, ceiling: str = "gpu"
) -> dict[str, Outcome]:
    return reconcile_units(turns, shelf, host, StateFiles(host), ceiling)


def states(outcomes: dict[str, Outcome]) -> dict[str, str]:
    return {name: outcome.state for name, outcome in outcomes.items()}


def changes(host: FakeHost) -> list[str]:
    """Return the changes, except those to state files."""
    return [call for call in host.calls if "bcd-hostconfig" not in call]


def test_a_converged_host_is_probed_once(shelf: Shelf) -> None:
    for name in "abc":
        shelf.keeper(name)
    host = FakeHost({"/etc/a": "x", "/etc/b": "x", "/etc/c": "x"})
    outcomes = take(ask("a", "b", "c"), shelf, host)
    assert shelf.looks == ["a", "b", "c"]
    assert states(outcomes) == dict.fromkeys("abc", "converged")
    assert not any(outcome.changed for outcome in outcomes.values())


def test_a_unit_sees_earlier_changes_and_is_not_probed_again(shelf: Shelf) -> None:
    shelf.keeper("a")
    shelf.keeper("b", needs="/etc/a")
    outcomes = take(ask("a", "b"), shelf, FakeHost())
    assert states(outcomes) == {"a": "converged", "b": "converged"}
    # Each unit is probed until its plan is empty. Then a is probed again, because b changed the host.
    assert shelf.looks == ["a", "a", "b", "b", "a"]


def test_a_unit_that_waited_for_a_later_one_converges_in_the_same_pass(shelf: Shelf) -> None:
    shelf.keeper("a", needs="/etc/b")
    shelf.keeper("b", needs="/etc/c")
    shelf.keeper("c")
    host = FakeHost()
    outcomes = take(ask("a", "b", "c"), shelf, host)
    assert states(outcomes) == dict.fromkeys("abc", "converged")
    assert changes(host) == ["write /etc/c", "write /etc/b", "write /etc/a"]
    assert [outcome.pending for outcome in outcomes.values()] == [(), (), ()]
    assert all(outcome.changed for outcome in outcomes.values())


def test_check_mode_follows_the_same_order_and_changes_nothing(shelf: Shelf) -> None:
    shelf.keeper("a", needs="/etc/b")
    shelf.keeper("b")
    host = FakeHost()
    outcomes = take(ask("a", "b"), shelf, PredictedHost(host))
    assert [outcome.steps for outcome in outcomes.values()] == [
        (StepResult("write /etc/a", "none", False),),
        (StepResult("write /etc/b", "none", False),),
    ]
    assert states(outcomes) == {"a": "progressing", "b": "progressing"}
    assert [len(outcome.diff) for outcome in outcomes.values()] == [1, 1]
    assert host.calls == []


def test_a_value_that_a_later_unit_may_provide_is_reported_as_unknown(shelf: Shelf) -> None:
    shelf.keeper("a", needs="/run/brought")
    shelf.caller("b", "bring", "/run/brought")
    outcomes = take(ask("a", "b"), shelf, PredictedHost(FakeHost()))
    assert outcomes["a"].steps == (StepResult("a: known after bring has run", "none", False, "bring has run"),)
    assert render(outcomes["a"])["steps"][0]["known_after"] == "bring has run"
    assert outcomes["a"].state == "progressing"
    assert outcomes["a"].changed is True


def setter(shelf: Shelf, name: str, asks: str, *poisons: str) -> None:
    """A unit that queries one program, runs another that makes some queries unknown, and waits for a reboot."""

    def look(host: Any, _settings: Any, _past: Any) -> str:
        return str(host.ask((asks,)).out)

    def plan(_settings: Any, now: str, _past: Any) -> Plan:
        effects = tuple(Effect("program", program, f"{name} has set it") for program in poisons)
        steps = () if now == "set" else (run(("set", name), f"set {name}", effects=effects),)
        return Plan(steps, (Pending("RebootRequired", f"{name}: reboot the node"),))

    shelf.units[name] = Unit(name, (), dict, look, plan, lambda _now, _past: Plan())


def asked(**said: str) -> PredictedHost:
    """A host on which each program says so."""
    return PredictedHost(FakeHost(programs={name: says(text) for name, text in said.items()}))


def says(text: str) -> Program:
    return lambda _host, _argv: Answer(0, text)


def test_a_unit_does_not_list_values_made_unknown_by_its_own_steps(shelf: Shelf) -> None:
    setter(shelf, "a", "ask-a", "ask-a")
    shelf.keeper("b")
    outcomes = take(ask("a", "b"), shelf, asked(**{"ask-a": "not set"}))
    assert outcomes["a"].steps == (StepResult("set a", "none", False),)
    assert [wait.message for wait in outcomes["a"].pending] == ["a: reboot the node"]
    assert outcomes["a"].state == "progressing"
    assert outcomes["a"].changed is True
    assert outcomes["b"].changed is True


def test_a_unit_lists_values_made_unknown_by_a_later_unit(shelf: Shelf) -> None:
    setter(shelf, "a", "ask-a", "ask-a")
    setter(shelf, "b", "ask-b", "ask-a", "ask-b")
    outcomes = take(ask("a", "b"), shelf, asked(**{"ask-a": "set", "ask-b": "not set"}))
    assert outcomes["a"].steps == (StepResult("a: known after b has set it", "none", False, "b has set it"),)
    assert outcomes["b"].steps == (StepResult("set b", "none", False),)


def test_a_failed_unit_blocks_no_other_and_is_not_retried(shelf: Shelf) -> None:
    shelf.caller("a", "broken", "/run/never")
    shelf.keeper("b")
    host = FakeHost(programs={"broken": lambda _host, _argv: Answer(1, "", "out of order")})
    outcomes = take([*ask("a"), UnitRequest("x", {}), UnitRequest("b", {"text": "no"}), *ask("c")], shelf, host)
    assert changes(host) == ["broken"]
    assert {name: outcome.failure and outcome.failure.reason for name, outcome in outcomes.items()} == {
        "a": "StepFailed",
        "x": "Refused",
        "b": "Refused",
        "c": "Refused",
    }
    shelf.keeper("c")
    outcomes = take([*ask("a"), *ask("b", "c")], shelf, host)
    assert states(outcomes) == {"a": "progressing", "b": "converged", "c": "converged"}
    assert changes(host) == ["broken", "broken", "write /etc/b", "write /etc/c"]


def test_refused_settings_fail_their_unit(shelf: Shelf) -> None:
    shelf.keeper("a")
    shelf.keeper("b")
    outcomes = take([UnitRequest("a", Refused("a: not JSON")), *ask("b")], shelf, FakeHost())
    assert outcomes["a"].failure is not None
    assert outcomes["a"].failure.message == "a: not JSON"
    assert outcomes["a"].state == "failed"
    assert outcomes["b"].state == "converged"


def test_units_that_undo_each_other_are_detected(shelf: Shelf) -> None:
    shelf.keeper("a", "/proc/sys/key")
    shelf.keeper("b", "/proc/sys/key")
    shelf.keeper("c")
    host = FakeHost()
    outcomes = take([*ask("a", text="0"), *ask("b", text="1"), *ask("c")], shelf, host)
    for one, other in (("a", "b"), ("b", "a")):
        failure = outcomes[one].failure
        assert failure is not None
        assert failure.message.startswith(
            f"{one}: Still changing after 5 rounds, because this unit and {other} overwrite each other's changes"
        )
        assert failure.retryable
    assert states(outcomes) == {"a": "progressing", "b": "progressing", "c": "converged"}
    assert len(changes(host)) == 11


def test_two_reconciles_of_a_unit_give_one_result(shelf: Shelf) -> None:
    """b overwrites a's /etc/a once, and a's second write is reported after its first."""
    shelf.keeper("a")
    shelf.keeper("b", "/etc/a")
    host = FakeHost()
    del shelf.units["b"]
    shelf.caller("b", "spoil", "/run/spoiled")

    def spoil(spoiled: FakeHost, _argv: tuple[str, ...]) -> Answer:
        spoiled.put("/etc/a", "spoiled")
        spoiled.put("/run/spoiled", "")
        return Answer(0, "")

    host.programs["spoil"] = spoil
    outcome = take(ask("a", "b"), shelf, host)["a"]
    assert outcome.steps == (StepResult("write /etc/a", "none", True),) * 2
    assert [(entry["before"], entry["after"]) for entry in outcome.diff] == [("", "x"), ("spoiled", "x")]
    assert outcome.state == "converged"
    assert outcome.changed is True
    assert outcome.differs is False


def test_a_held_back_step_is_reported_once(shelf: Shelf) -> None:
    shelf.keeper("a", disruption="service")
    shelf.keeper("b")
    outcome = take(ask("a", "b"), shelf, FakeHost(), "none")["a"]
    assert outcome.steps == (StepResult("write /etc/a", "service", False),)
    assert [wait.reason for wait in outcome.pending] == ["HeldBack"]
    assert outcome.state == "progressing"


# -- only


def only(shelf: Shelf, host: Any, *names: str) -> dict[str, Outcome]:
    turns = [UnitRequest("z", leaves=True), *ask("a", "b", "c")]
    return reconcile_selected(turns, names, shelf, host, StateFiles(host), "gpu")


@pytest.fixture
def some(shelf: Shelf) -> Shelf:
    for name in "abz":
        shelf.keeper(name)
    shelf.keeper("c", needs="/etc/a")
    return shelf


def test_only_the_named_units_are_applied_and_the_others_are_planned_over_them(some: Shelf) -> None:
    host = FakeHost({"/etc/z": "old"})
    outcomes = only(some, host, "b")
    assert changes(host) == ["write /etc/b"]
    assert [name for name, outcome in outcomes.items() if outcome.changed] == ["b"]
    assert {name: [line.done for line in outcome.steps] for name, outcome in outcomes.items()} == {
        "b": [True],
        "z": [False],
        "a": [False],
        "c": [False],
    }
    assert [entry["after_header"] for outcome in outcomes.values() for entry in outcome.diff] == ["/etc/b"]


def test_an_empty_only_applies_nothing(some: Shelf) -> None:
    host = FakeHost()
    outcomes = only(some, host)
    assert changes(host) == []
    assert not any(outcome.changed for outcome in outcomes.values())


def test_only_limits_the_changes_in_check_mode_too(some: Shelf) -> None:
    host = FakeHost()
    outcomes = only(some, PredictedHost(host), "b")
    assert host.calls == []
    assert [name for name, outcome in outcomes.items() if outcome.changed] == ["b"]


def test_only_records_other_units_that_are_converged_but_not_their_removal(some: Shelf) -> None:
    host = FakeHost({"/etc/a": "x"})
    StateFiles(host).apply("z", {"text": "old"})
    only(some, host, "b")
    assert StateFiles(host).applied() == {"a": {"text": "x"}, "b": {"text": "x"}, "z": {"text": "old"}}


def test_a_pending_removal_stays_pending_while_other_units_run(some: Shelf) -> None:
    host = FakeHost({"/etc/a": "x"})
    waits = Plan(pending=(Pending("Busy", "z is held"),))
    some.units["z"] = some.units["z"]._replace(absent=lambda _now, _past: waits)
    StateFiles(host).apply("z", {"text": "old"})
    outcomes = only(some, host, "b")
    assert [wait.reason for wait in outcomes["z"].pending] == ["Busy"]
    assert StateFiles(host).applied()["z"] == {"text": "old"}


def test_a_pending_reboot_without_steps_is_recorded_for_this_boot(some: Shelf) -> None:
    said = "a: CPUs 1 are isolated from the next boot: reboot the node"
    some.keeper("a", reboot=said)
    some.keeper("c", reboot="c: waits once its file is there: reboot the node")
    host = FakeHost({"/etc/a": "x", "/etc/b": "x"})
    StateFiles(host).need_reboot("b", "b: waited before: reboot the node")
    only(some, host)
    assert StateFiles(host).reboot_reasons() == {"a": said}
    host.put("/proc/sys/kernel/random/boot_id", "another\n")
    only(some, host)
    assert StateFiles(host).reboot_reasons() == {"a": said}
    assert StateFiles(host).rebooted_for() == {}
    host.calls.clear()
    only(some, host)
    assert host.calls == []


def test_an_unwritable_state_file_fails_its_unit(some: Shelf, monkeypatch: pytest.MonkeyPatch) -> None:
    host = FakeHost({"/etc/a": "x"})

    def full(*_given: object) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(host, "write", full)
    outcomes = only(some, host)
    assert outcomes["a"].failure is not None
    assert outcomes["a"].failure.message == (
        "Cannot write /var/lib/bcd-hostconfig/asked.json: No space left on device (free some disk space)."
    )
