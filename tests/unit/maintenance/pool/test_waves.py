# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The plan of a pool's budget and waves."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.blocker import Blocker, Effect
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.budget import Limit
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.outcome import UNCORDON, VERIFY, WORK
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.work import UnfinishedWork
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.pool.member import Member
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.pool.outages import end_long_drains
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.pool.plan import Plan
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.pool.waves import plan_waves

CORDONED = UnfinishedWork(needs_release=True)
REBOOTED = UnfinishedWork(needs_verification=True)
DAMAGED = Blocker("StateUnreadable", Effect.STOP_POOL, "The record is damaged.")


def due(name: str, **more: Any) -> Member:
    return Member(name, more.pop("pool", "p"), is_due=True, **more)


def planned(hosts: list[Member], most: Limit) -> Plan:
    """The plan where every host gives the same limit."""
    return plan_waves([one._replace(max_unavailable=most) for one in hosts], "reboot")


def test_waves_alternate_between_sites_and_stay_within_the_budget() -> None:
    hosts = [due(f"f{at}", site="fra") for at in range(4)] + [due(f"a{at}", site="ams") for at in range(2)]
    plan = planned(hosts, Limit(2))
    assert plan.waves == [["a0", "f0"], ["a1", "f1"], ["f2", "f3"]]
    assert plan.queue == ["a0", "f0", "a1", "f1", "f2", "f3"]


def test_pools_run_in_parallel_within_their_own_budgets() -> None:
    hosts = [*(due(f"a{at}", pool="a") for at in range(2)), *(due(f"b{at}", pool="b") for at in range(20))]
    assert planned(hosts, Limit(10, True)).waves[0] == ["a0", "b0", "b1"]


def test_hosts_outside_the_run_use_the_budget_and_get_no_action() -> None:
    hosts = [
        due("one"),
        Member("two", "p", is_target=False, unavailable="cannot be probed", stays_unavailable=True, is_due=True),
    ]
    plan = planned(hosts, Limit(1))
    assert plan.queue == []
    assert messages(plan, Effect.SKIP) == {
        "one": "The disruption budget of pool p (1 host) is used up by two (cannot be probed). Bring it back, or set "
        "bcd_reboot_max_unavailable: 2 for the pool."
    }
    assert planned(hosts, Limit(2)).waves == [["one"]]


def messages(plan, effect):
    return {host: blocker.message for host, blocker in plan.blockers_with(effect).items()}


def test_an_error_ends_its_pools_rollout_and_no_others() -> None:
    hosts = [
        due("one", blocker=Blocker("StateUnreadable", Effect.STOP_POOL, "the record is damaged.")),
        due("two"),
        due("other", pool="q"),
    ]
    plan = planned(hosts, Limit(5))
    assert plan.waves == [["other"]]
    assert messages(plan, Effect.STOP_POOL) == {"one": "the record is damaged."}
    assert messages(plan, Effect.SKIP) == {"two": "one stopped the pool: the record is damaged."}


def test_verification_comes_first_and_unavailable_hosts_reboot_before_available_ones() -> None:
    hosts = [
        due("fresh"),
        due("closed", unfinished_work=CORDONED, unavailable="its Node was cordoned by an earlier run"),
        Member("rebooted", "p", unfinished_work=REBOOTED),
        Member("left", "p", unfinished_work=CORDONED, unavailable="its Node was cordoned by an earlier run"),
    ]
    plan = planned(hosts, Limit(1))
    assert plan.waves == [["rebooted", "left"], ["closed"], ["fresh"]]
    assert plan.operations == {"rebooted": VERIFY, "left": UNCORDON, "closed": WORK, "fresh": WORK}


def test_a_host_that_bcd_cordoned_is_uncordoned_if_it_may_not_reboot() -> None:
    gone = Member("gone", "p", is_target=False, unavailable="cannot be probed", stays_unavailable=True)
    plan = planned([due("one", unfinished_work=CORDONED, unavailable="cordoned"), gone], Limit(1))
    assert plan.operations == {"one": UNCORDON}
    assert list(plan.blockers_with(Effect.SKIP)) == ["one"]


def test_verification_does_not_make_a_node_cordoned_by_others_available() -> None:
    unverified = Member(
        "one",
        "p",
        unfinished_work=REBOOTED,
        unavailable="its Node n is cordoned by others",
        blocker=Blocker("TakenOutByOthers", Effect.SKIP, "others"),
        stays_unavailable=True,
    )
    plan = planned([unverified, due("two"), due("three")], Limit(1))
    assert plan.operations == {"one": VERIFY}
    assert list(plan.blockers_with(Effect.SKIP)) == ["two", "three"]
    assert planned([unverified, due("two"), due("three")], Limit(2)).waves == [["one"], ["two"], ["three"]]


def test_a_skipped_host_is_not_verified() -> None:
    plan = planned(
        [
            due(
                "one",
                unfinished_work=REBOOTED,
                blocker=Blocker("SchedulerUnreachable", Effect.SKIP, "whether its Node is cordoned cannot be told"),
            )
        ],
        Limit(1),
    )
    assert plan.operations == {}
    assert list(plan.blockers_with(Effect.SKIP)) == ["one"]


def test_a_lost_host_uses_the_budget_and_does_not_end_the_rollout() -> None:
    gone = Member(
        "gone",
        "p",
        is_probed=False,
        blocker=Blocker("Unreachable", Effect.FAIL, "Cannot probe the host: x"),
        unavailable="cannot be probed",
        stays_unavailable=True,
    )
    plan = planned([gone, due("two"), due("three")], Limit(2))
    assert plan.waves == [["two"], ["three"]]
    assert plan.pools["p"].culprit == ""
    assert list(plan.blockers_with(Effect.FAIL)) == ["gone"]


def test_a_pool_uses_the_lowest_limit_of_its_hosts() -> None:
    hosts = [due(f"a{at}", pool="a", max_unavailable=Limit(1)) for at in range(3)]
    hosts += [due(f"b{at}", pool="b", max_unavailable=Limit(50, True)) for at in range(3)]
    hosts += [
        due("b3", pool="b", max_unavailable=Limit(3)),
        Member("b4", "b", is_target=False, max_unavailable=Limit(80, True)),
    ]
    plan = plan_waves(hosts, "reboot")
    assert {pool: shown.allowed for pool, shown in plan.pools.items()} == {"a": 1, "b": 2}
    assert plan.waves[0] == ["a0", "b0", "b1"]


def test_a_host_that_is_shutting_down_is_not_uncordoned() -> None:
    going = due(
        "one",
        unfinished_work=CORDONED,
        blocker=Blocker("ShuttingDown", Effect.SKIP, "The host is already shutting down"),
        unavailable="shutting down",
        stays_unavailable=True,
    )
    held = due(
        "two",
        unfinished_work=CORDONED,
        blocker=Blocker("DevicesHeld", Effect.SKIP, "held"),
        unavailable="its Node n was cordoned by an earlier run",
    )
    plan = planned([going, held], Limit(3))
    assert plan.operations == {"two": UNCORDON}
    assert list(plan.blockers_with(Effect.SKIP)) == ["one", "two"]


def test_a_pool_uses_the_smallest_canary_of_its_hosts() -> None:
    assert planned([due("one", canary=2), due("two", canary=1)], Limit(2)).waves == [["one"], ["two"]]


def test_a_host_whose_work_proves_little_is_not_the_canary() -> None:
    assert planned([due("one", is_harmless=True), due("two")], Limit(1)).queue == ["two", "one"]


def test_a_host_with_an_error_is_not_uncordoned() -> None:
    assert planned([due("one", blocker=DAMAGED, unfinished_work=CORDONED)], Limit(1)).operations == {}


def test_an_error_also_stops_the_hosts_that_are_exempt_from_the_budget() -> None:
    assert planned([due("one", blocker=DAMAGED), due("two", is_exempt_from_budget=True)], Limit(2)).queue == []


def test_exempt_hosts_go_one_at_a_time_once_the_budget_is_used_up() -> None:
    down = [Member(name, "p", unavailable="not ready") for name in ("one", "two")]
    exempt = [due(name, is_exempt_from_budget=True) for name in ("three", "four")]
    assert planned([*down, *exempt], Limit(2)).waves == [["three"], ["four"]]


def test_a_cordoned_host_that_only_another_run_would_return_uses_the_budget() -> None:
    outside = Member("two", "p", is_target=False, unavailable="cordoned", unfinished_work=CORDONED)
    assert planned([due("one"), outside], Limit(1)).queue == []


def test_a_host_without_work_can_abort_the_run() -> None:
    host = Member("one", "p", blocker=DAMAGED.with_effect(Effect.ABORT))
    assert planned([host], Limit(1)).blockers_with(Effect.ABORT)["one"].message == DAMAGED.message


@pytest.mark.parametrize(("budget", "ending"), [(2, ["older"]), (3, [])])
def test_long_drains_end_only_for_the_places_that_others_need(budget: int, ending: list[str]) -> None:
    hosts = [
        due("newer", unavailable="draining", has_jobs=True, drain_ends_at=20),
        due("older", unavailable="draining", has_jobs=True, drain_ends_at=10),
        due("queued"),
    ]
    judged = end_long_drains([host._replace(max_unavailable=Limit(budget)) for host in hosts], "reboot", now=30)
    assert [member.host for member in judged if member.blocker] == ending
