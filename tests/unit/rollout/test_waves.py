# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The plan of a pool's budget and waves, and its replay by the released filters."""

from __future__ import annotations

from dataclasses import asdict
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.legacy.host_state import other_pool_hosts
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.legacy.replay import rollout_result, wave_turns
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.budget import Limit, parse_limit
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.budget import allowed_hosts as budget_allowed
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.waves import (
    DONE,
    FAILED,
    LEFT_OUT,
    STUCK,
    HostState,
    Outcome,
    RolloutResult,
    plan_waves,
)

# -- the budget


@pytest.mark.parametrize(
    ("value", "size", "most"),
    [(1, 200, 1), ("3", 200, 3), ("10%", 200, 20), ("10%", 9, 1), ("10%", 19, 1), ("34%", 3, 1), ("100%", 7, 7)],
)
def test_a_budget_is_a_number_or_a_percentage_rounded_down_and_at_least_one(value: Any, size: int, most: int) -> None:
    assert budget_allowed(parse_limit(value), size) == most


@pytest.mark.parametrize(
    "value",
    [0, -1, "0", "0%", "-1", "101%", "abc", "1.5", 1.5, True, None, "", "%", "\u0661"],
)
def test_an_invalid_budget_is_refused_with_the_variable_name(value: Any) -> None:
    with pytest.raises(ValueError, match=r"^Invalid bcd_reboot_max_unavailable .*: use a number of hosts"):
        parse_limit(value)


# -- the plan


def due(name: str, **more: Any) -> HostState:
    return HostState(name, more.pop("pool", "p"), is_due=True, **more)


def planned(hosts: list[HostState], most: Limit) -> dict[str, Any]:
    """The plan where every host gives the same limit."""
    plan = plan_waves([one._replace(max_unavailable=most) for one in hosts])
    return {**asdict(plan), "queue": plan.queue}


def test_waves_alternate_between_sites_and_stay_within_the_budget() -> None:
    hosts = [due(f"f{at}", site="fra") for at in range(4)] + [due(f"a{at}", site="ams") for at in range(2)]
    plan = planned(hosts, Limit(2))
    assert plan["waves"] == [["a0", "f0"], ["a1", "f1"], ["f2", "f3"]]
    assert plan["queue"] == ["a0", "f0", "a1", "f1", "f2", "f3"]


def test_pools_run_in_parallel_within_their_own_budgets() -> None:
    hosts = [*(due(f"a{at}", pool="a") for at in range(2)), *(due(f"b{at}", pool="b") for at in range(20))]
    assert planned(hosts, Limit(10, True))["waves"][0] == ["a0", "b0", "b1"]


def test_hosts_outside_the_run_use_the_budget_and_get_no_action() -> None:
    hosts = [
        due("one"),
        HostState("two", "p", is_target=False, unavailable="cannot be probed", stays_unavailable=True, is_due=True),
    ]
    plan = planned(hosts, Limit(1))
    assert plan["queue"] == []
    assert plan["left_out"] == {
        "one": "The disruption budget of pool p (1 host) is used up by two (cannot be probed). Bring it back, or raise "
        "bcd_reboot_max_unavailable."
    }
    assert planned(hosts, Limit(2))["waves"] == [["one"]]


def test_an_error_ends_its_pools_rollout_and_no_others() -> None:
    hosts = [due("one", error="the record is damaged"), due("two"), due("other", pool="q")]
    plan = planned(hosts, Limit(5))
    assert plan["waves"] == [["other"]]
    assert plan["failed"] == {"one": "the record is damaged"}
    assert plan["left_out"] == {"two": "Reboots in pool p are blocked until one is fixed: the record is damaged"}


def test_verification_comes_first_and_unavailable_hosts_reboot_before_available_ones() -> None:
    hosts = [
        due("fresh"),
        due("closed", cordoned=True, unavailable="its Node was cordoned by an earlier run"),
        HostState("rebooted", "p", was_rebooted=True),
        HostState("left", "p", cordoned=True, unavailable="its Node was cordoned by an earlier run"),
    ]
    plan = planned(hosts, Limit(1))
    assert plan["waves"] == [["rebooted", "left"], ["closed"], ["fresh"]]
    assert plan["turns"] == {"rebooted": "prove", "left": "release", "closed": "reboot", "fresh": "reboot"}


def test_a_host_that_bcd_cordoned_is_uncordoned_if_it_may_not_reboot() -> None:
    gone = HostState("gone", "p", is_target=False, unavailable="cannot be probed", stays_unavailable=True)
    plan = planned([due("one", cordoned=True, unavailable="cordoned"), gone], Limit(1))
    assert plan["turns"] == {"one": "release"}
    assert list(plan["left_out"]) == ["one"]


def test_a_failure_ends_the_pools_rollout_and_the_others_go_on() -> None:
    hosts = [due("a1", pool="a"), due("a2", pool="a"), due("b1", pool="b"), due("b2", pool="b")]
    plan = planned(hosts, Limit(1))
    came = {"a1": Outcome(FAILED, "still required after the reboot: cpu: x", True), "b1": Outcome(DONE)}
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
    came = {"one": Outcome(STUCK, "its Node is not back", True), "two": Outcome(DONE)}
    taken = wave_turns(plan, came, 1)
    assert taken["three"] == ("reboot", "")
    assert taken["four"].turn == ""
    assert "is now used up by one (its Node is not back)" in taken["four"].reason


def test_a_host_skipped_for_lack_of_budget_does_not_end_the_rollout() -> None:
    plan = planned([due(name) for name in ("one", "two", "three", "four", "five", "six")], Limit(2))
    came = {"one": Outcome(STUCK, "its Node is not back", True), "two": Outcome(DONE), "three": Outcome(DONE)}
    last = wave_turns(plan, came, 2)
    assert last["five"] == ("reboot", "")
    assert last["six"].reason == wave_turns(plan, came, 1)["four"].reason
    end = rollout_result(plan, {**came, "five": Outcome(DONE)})
    assert (end.ended, list(end.failed), list(end.left_out)) == ({}, ["one"], ["four", "six"])


def test_a_skipped_host_that_was_already_unavailable_still_uses_the_budget() -> None:
    unready = [due(name, unavailable="its Node is not ready") for name in ("one", "two", "three", "four")]
    plan = planned([*unready, *(due(name) for name in ("five", "six", "seven"))], Limit(2))
    assert plan["waves"][:3] == [["one", "two"], ["three", "four"], ["five", "six"]]
    came = {"one": Outcome(STUCK, "its Node is not back", True), "two": Outcome(DONE), "three": Outcome(DONE)}
    assert [turn.turn for turn in wave_turns(plan, came, 1).values()] == ["reboot", ""]
    assert [turn.turn for turn in wave_turns(plan, came, 2).values()] == ["", ""]  # away are one and four
    assert (
        "used up by one (its Node is not back), four (its Node is not ready)"
        in wave_turns(plan, came, 2)["five"].reason
    )


def test_verification_does_not_make_a_node_cordoned_by_others_available() -> None:
    proof = HostState(
        "one",
        "p",
        was_rebooted=True,
        unavailable="its Node n is cordoned by others",
        skip_reason="others",
        stays_unavailable=True,
    )
    plan = planned([proof, due("two"), due("three")], Limit(1))
    assert (plan["turns"], list(plan["left_out"])) == ({"one": "prove"}, ["two", "three"])
    assert planned([proof, due("two"), due("three")], Limit(2))["waves"] == [["one"], ["two"], ["three"]]


def test_a_host_that_bcd_cordoned_is_uncordoned_if_the_rollout_stops_early() -> None:
    closed = [
        due(name, cordoned=True, unavailable="its Node was cordoned by an earlier run") for name in ("one", "two")
    ]
    plan = planned(closed, Limit(1))
    assert wave_turns(plan, {"one": Outcome(FAILED, "no return", True)}, 1)["two"] == (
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
        "two": Outcome(STUCK, "its Node is not back", True),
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


def test_a_skipped_host_is_not_verified() -> None:
    plan = planned([due("one", was_rebooted=True, skip_reason="whether its Node is cordoned cannot be told")], Limit(1))
    assert (plan["turns"], list(plan["left_out"])) == ({}, ["one"])


def test_a_lost_host_uses_the_budget_and_does_not_end_the_rollout() -> None:
    gone = HostState(
        "gone", "p", probe_error="Cannot probe the host: x", unavailable="cannot be probed", stays_unavailable=True
    )
    plan = planned([gone, due("two"), due("three")], Limit(2))
    assert plan["waves"] == [["two"], ["three"]]
    assert (plan["pools"]["p"]["ended"], list(plan["failed"])) == ("", ["gone"])


def test_a_pool_uses_the_lowest_limit_of_its_hosts() -> None:
    hosts = [due(f"a{at}", pool="a", max_unavailable=Limit(1)) for at in range(3)]
    hosts += [due(f"b{at}", pool="b", max_unavailable=Limit(50, True)) for at in range(3)]
    hosts += [
        due("b3", pool="b", max_unavailable=Limit(3)),
        HostState("b4", "b", is_target=False, max_unavailable=Limit(80, True)),
    ]
    plan = plan_waves(hosts)
    assert {pool: shown.allowed for pool, shown in plan.pools.items()} == {"a": 1, "b": 2}
    assert plan.waves[0] == ["a0", "b0", "b1"]


def test_a_host_that_is_shutting_down_is_not_uncordoned() -> None:
    going = due(
        "one",
        cordoned=True,
        skip_reason="The host is already shutting down",
        unavailable="shutting down",
        stays_unavailable=True,
    )
    held = due("two", cordoned=True, skip_reason="held", unavailable="its Node n was cordoned by an earlier run")
    plan = planned([going, held], Limit(3))
    assert plan["turns"] == {"two": "release"}
    assert list(plan["left_out"]) == ["one", "two"]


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
