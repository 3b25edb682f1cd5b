# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The replay of a plan's waves by the released filters."""

from __future__ import annotations

from typing import Any

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.legacy.budget import Limit
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.legacy.host_state import other_pool_hosts
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.legacy.replay import rollout_result, wave_turns
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.legacy.waves import (
    DONE,
    FAILED,
    LEFT_OUT,
    STUCK,
    HostState,
    Outcome,
    RolloutResult,
    plan_waves,
)


def due(name: str, **more: Any) -> HostState:
    return HostState(name, more.pop("pool", "p"), is_due=True, **more)


def planned(hosts: list[HostState], most: Limit) -> dict[str, Any]:
    """The plan where every host gives the same limit."""
    return plan_waves([one._replace(max_unavailable=most) for one in hosts])


def test_a_failure_ends_the_pools_rollout_and_the_others_go_on() -> None:
    hosts = [due("a1", pool="a"), due("a2", pool="a"), due("b1", pool="b"), due("b2", pool="b")]
    plan = planned(hosts, Limit(1))
    came = {"a1": Outcome(FAILED, "still required after the reboot: cpu: x", is_unavailable=True), "b1": Outcome(DONE)}
    second = wave_turns(plan, came, 1)
    assert second["b2"] == ("reboot", "")
    assert second["a2"] == ("", "The rollout of pool a stopped at a1: still required after the reboot: cpu: x")
    assert rollout_result(plan, {**came, "b2": Outcome(DONE)}) == RolloutResult(
        rebooted=["b1", "b2"],
        verified=["b1", "b2"],
        left_out={"a2": "The rollout of pool a stopped at a1: still required after the reboot: cpu: x"},
        failed={"a1": "still required after the reboot: cpu: x"},
        ended={"a": "a1"},
    )


def test_a_node_that_stays_cordoned_uses_the_budget_and_does_not_end_the_rollout() -> None:
    plan = planned([due(name) for name in ("one", "two", "three", "four")], Limit(2))
    assert plan["waves"] == [["one", "two"], ["three", "four"]]
    came = {"one": Outcome(STUCK, "its Node is not back", is_unavailable=True), "two": Outcome(DONE)}
    taken = wave_turns(plan, came, 1)
    assert taken["three"] == ("reboot", "")
    assert taken["four"].turn == ""
    assert "is now used up by one (its Node is not back)" in taken["four"].reason


def test_a_host_skipped_for_lack_of_budget_does_not_end_the_rollout() -> None:
    plan = planned([due(name) for name in ("one", "two", "three", "four", "five", "six")], Limit(2))
    came = {
        "one": Outcome(STUCK, "its Node is not back", is_unavailable=True),
        "two": Outcome(DONE),
        "three": Outcome(DONE),
    }
    last = wave_turns(plan, came, 2)
    assert last["five"] == ("reboot", "")
    assert last["six"].reason == wave_turns(plan, came, 1)["four"].reason
    end = rollout_result(plan, {**came, "five": Outcome(DONE)})
    assert end.ended == {}
    assert list(end.failed) == ["one"]
    assert list(end.left_out) == ["four", "six"]


def test_a_skipped_host_that_was_already_unavailable_still_uses_the_budget() -> None:
    unready = [due(name, unavailable="its Node is not ready") for name in ("one", "two", "three", "four")]
    plan = planned([*unready, *(due(name) for name in ("five", "six", "seven"))], Limit(2))
    assert plan["waves"][:3] == [["one", "two"], ["three", "four"], ["five", "six"]]
    came = {
        "one": Outcome(STUCK, "its Node is not back", is_unavailable=True),
        "two": Outcome(DONE),
        "three": Outcome(DONE),
    }
    assert [turn.turn for turn in wave_turns(plan, came, 1).values()] == ["reboot", ""]
    assert [turn.turn for turn in wave_turns(plan, came, 2).values()] == ["", ""]  # away are one and four
    assert (
        "used up by one (its Node is not back), four (its Node is not ready)"
        in wave_turns(plan, came, 2)["five"].reason
    )


def test_a_host_that_bcd_cordoned_is_uncordoned_if_the_rollout_stops_early() -> None:
    closed = [
        due(name, cordoned=True, unavailable="its Node was cordoned by an earlier run") for name in ("one", "two")
    ]
    plan = planned(closed, Limit(1))
    assert wave_turns(plan, {"one": Outcome(FAILED, "no return", is_unavailable=True)}, 1)["two"] == (
        "release",
        "The rollout of pool p stopped at one: no return",
    )


def test_the_summary_reports_the_outcome_of_each_host() -> None:
    plan = planned(
        [due("one"), due("two"), HostState("three", "p", was_rebooted=True), HostState("four", "p", cordoned=True)],
        Limit(2),
    )
    came = {
        "one": Outcome(LEFT_OUT, "its pods do not go"),
        "two": Outcome(STUCK, "its Node is not back", is_unavailable=True),
        "three": Outcome(DONE),
        "four": Outcome(DONE),
    }
    assert rollout_result(plan, came) == RolloutResult(
        rebooted=["two"],
        verified=["three", "two"],
        left_out={"one": "its pods do not go"},
        failed={"two": "its Node is not back"},
        ended={},
    )


def test_a_reboot_without_an_outcome_counts_as_failed() -> None:
    plan = planned([due("one"), due("two")], Limit(1))
    assert wave_turns(plan, {}, 1)["two"].reason.startswith("The rollout of pool p stopped at one")
    assert rollout_result(plan, {}).failed == {"one": "The host did not respond."}


def test_only_pools_with_a_due_host_are_probed_fully() -> None:
    waits = {"bcd_before": {"ansible_facts": {"bcd": {"reboot_reasons": {"cpu": "reboot the node"}}}}}
    variables: dict[str, dict[str, Any]] = {
        "a1": {"bcd_pool": "a", **waits},
        "a2": {"bcd_pool": "a"},
        "b1": {"bcd_pool": "b", "bcd_before": {"unreachable": True}},
        "b2": {"bcd_pool": "b"},
        "alone": {},
        "stranger": {},
    }
    assert other_pool_hosts(["a1", "b1"], list(variables), ["a1", "b1"], variables) == ["a2"]
    variables["alone"].update(waits)
    assert other_pool_hosts(["alone"], list(variables), ["alone", "stranger"], variables) == ["stranger"]
    assert other_pool_hosts(["alone"], list(variables), ["alone"], variables) == []
