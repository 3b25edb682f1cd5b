# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A rolling reboot's budget and waves, and whole rollouts over fleets that fail and are interrupted, at any point."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.budget import Limit, RebootOptions, parse_limit
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.budget import allowed_hosts as budget_allowed
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.host_state import host_states, other_pool_hosts
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.rollout.replay import rollout_result, wave_turns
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
    return plan_waves([one._replace(max_unavailable=most) for one in hosts])


def test_waves_alternate_between_sites_and_stay_within_the_budget() -> None:
    hosts = [due(f"f{at}", site="fra") for at in range(4)] + [due(f"a{at}", site="ams") for at in range(2)]
    plan = planned(hosts, Limit(2))
    assert plan["waves"] == [["a0", "f0"], ["a1", "f1"], ["f2", "f3"]]
    assert plan["queue"] == ["a0", "f0", "a1", "f1", "f2", "f3"]
    assert plan["sizes"] == [2, 2, 2]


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
    assert {pool: shown["allowed"] for pool, shown in plan["pools"].items()} == {"a": 1, "b": 2}
    assert plan["waves"][0] == ["a0", "b0", "b1"]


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


# -- whole rollouts

FATES = ("well", "well", "well", "never back", "same boot", "still required", "others cordon", "stays cordoned")


@dataclass
class Machine:
    """A host as it really is."""

    name: str
    pool: str
    site: str
    reach: bool
    worker: bool
    fate: str
    due: bool
    rebooted: bool
    cordoned: str | None
    down: bool
    held: bool
    unready: bool = False
    reboots: int = 0

    @property
    def is_away(self) -> bool:
        return self.down or self.cordoned is not None or self.unready

    def look(self) -> dict[str, Any]:
        if self.down:
            return {"unreachable": True, "msg": "no route"}
        reasons = {"cpu": "cpu: reboot the node"}
        facts: dict[str, Any] = {
            "reboot_required": self.due,
            "reboot_reasons": reasons if self.due else {},
            "rebooted_for": reasons if self.rebooted and not self.due else {},
            "holds": [{"allocation_id": "a1"}] if self.held else [],
            "going_down": "",
            "node": {"name": self.name, "ready": not self.unready, "cordoned_by": self.cordoned} if self.worker else {},
        }
        return {"ansible_facts": {"bcd": facts}}


class Fleet:
    """Plays the playbook over machines; no pool is ever further down than it may be, or was in the beginning."""

    def __init__(self, machines: list[Machine], most: Limit) -> None:
        self.machines = {one.name: one for one in machines}
        self.most = most
        self.bound = {pool: max(self.allowed(pool), self.away(pool)) for pool in {one.pool for one in machines}}

    def allowed(self, pool: str) -> int:
        return budget_allowed(self.most, sum(one.pool == pool for one in self.machines.values()))

    def away(self, pool: str) -> int:
        return sum(one.is_away for one in self.machines.values() if one.pool == pool)

    def check(self) -> None:
        for pool, bound in self.bound.items():
            assert self.away(pool) <= bound, pool

    def run(self, steps: int) -> RolloutResult | None:
        """One run, killed after so many steps; None where it was."""
        variables = {
            one.name: {"bcd_pool": one.pool, "bcd_site": one.site, "bcd_before": one.look()}
            for one in self.machines.values()
        }
        reach = [one.name for one in self.machines.values() if one.reach]
        others = {
            name: variables[name]["bcd_before"] for name in other_pool_hosts(reach, variables, variables, variables)
        }
        wishes = dict.fromkeys(variables, RebootOptions(max_unavailable=self.most))
        plan = plan_waves(host_states(reach, others, variables, wishes))
        outcomes: dict[str, Outcome] = {}
        for at in range(len(plan["waves"])):
            running = {
                name: self.turn(self.machines[name], turn.turn, outcomes)
                for name, turn in wave_turns(plan, outcomes, at).items()
                if turn.turn
            }
            while running:  # side by side, as linear does it
                for name in list(running):
                    if steps == 0:
                        return None
                    steps -= 1
                    if next(running[name], "over") == "over":
                        del running[name]
                    self.check()
        return rollout_result(plan, outcomes)

    def turn(self, one: Machine, turn: str, outcomes: dict[str, Outcome]) -> Iterator[str]:
        if turn == "reboot":
            if one.worker:
                if one.fate == "others cordon" and one.cordoned is None:
                    one.cordoned = "others"
                if one.cordoned == "others":
                    outcomes[one.name] = Outcome(LEFT_OUT, "cordoned by others", True)
                    return
                one.cordoned = "us"
                yield "cordoned"
            one.down = True
            yield "down"
            if one.fate == "never back":
                outcomes[one.name] = Outcome(FAILED, "timed out", True)
                return
            one.down = False
            if one.fate == "same boot":
                outcomes[one.name] = Outcome(FAILED, "the boot id is the same", True)
                return
            one.reboots += 1
            one.due, one.rebooted = False, True
            one.unready = one.unready and one.fate == "stays cordoned"
            yield "up"
        if turn != "release":
            if one.fate == "still required":
                outcomes[one.name] = Outcome(FAILED, "still required", True)
                return
            yield "proved"
        if one.unready or (one.cordoned == "us" and one.fate == "stays cordoned"):
            one.cordoned = None if one.cordoned == "us" and one.fate != "stays cordoned" else one.cordoned
            outcomes[one.name] = Outcome(STUCK, "its Node is not back", True)
            return
        one.cordoned = None if one.cordoned == "us" else one.cordoned
        outcomes[one.name] = Outcome(DONE)


@st.composite
def machines(draw: st.DrawFn) -> list[Machine]:
    found = []
    for at in range(draw(st.integers(1, 14))):
        worker = draw(st.booleans())
        found.append(
            Machine(
                name=f"h{at}",
                pool=draw(st.sampled_from(["", "p", "q"])),
                site=draw(st.sampled_from(["ams", "fra"])),
                reach=draw(st.integers(0, 4)) > 0,
                worker=worker,
                fate=draw(st.sampled_from(FATES)),
                due=draw(st.integers(0, 3)) > 0,
                rebooted=draw(st.integers(0, 5)) == 0,
                cordoned=draw(st.sampled_from([None, None, None, "us", "others"])) if worker else None,
                down=draw(st.integers(0, 9)) == 0,
                held=draw(st.integers(0, 9)) == 0,
                unready=worker and draw(st.integers(0, 3)) == 0,
            )
        )
    return found


LIMITS = st.one_of(st.integers(1, 5).map(Limit), st.integers(1, 100).map(lambda it: Limit(it, True)))


NOT_READY_AFTER_REBOOT = Machine("h0", "", "ams", True, True, "well", False, True, None, False, False, unready=True)


@settings(max_examples=400, deadline=None)
@example(hosts=[NOT_READY_AFTER_REBOOT], most=Limit(1), kills=[])
@given(hosts=machines(), most=LIMITS, kills=st.lists(st.integers(0, 60), max_size=3))
def test_no_rollout_exceeds_its_budget_or_forgets_a_host(hosts: list[Machine], most: Limit, kills: list[int]) -> None:
    waits = [one.name for one in hosts if one.due and one.reach]
    fleet = Fleet([one for one in hosts if one.reach] + [one for one in hosts if not one.reach], most)
    for steps in kills:
        fleet.run(steps)
    end = fleet.run(-1)
    assert end is not None
    for name in waits:
        one = fleet.machines[name]
        assert one.reboots <= 1
        named = name in end.left_out or name in end.failed
        assert one.reboots == 1 or named, name
    assert set(end.rebooted) <= set(waits)
    assert all(one.reboots == 0 for one in hosts if not one.reach)
    # A host is verified and fails all the same only if its Node did not come back.
    for name in set(end.failed) & set(end.verified):
        assert fleet.machines[name].unready or fleet.machines[name].cordoned == "us"


@settings(max_examples=200, deadline=None)
@given(hosts=machines(), most=LIMITS)
def test_a_healthy_fleet_is_rebooted_completely(hosts: list[Machine], most: Limit) -> None:
    for one in hosts:
        one.fate, one.down, one.held, one.reach = "well", False, False, True
        one.unready = one.unready and one.due
        one.cordoned = None if one.cordoned == "others" else one.cordoned
    waits = {one.name for one in hosts if one.due}
    end = Fleet(hosts, most).run(-1)
    assert end is not None
    assert (set(end.rebooted), end.left_out, end.failed) == (waits, {}, {})
    assert all(not one.is_away for one in hosts)
